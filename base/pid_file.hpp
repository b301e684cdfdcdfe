// postmaster.pid, whose lines are listed in PostgreSQL's pidfile.h.

#pragma once

#include <string>

namespace primgr {

// A server writes the lines one after the other while it starts. A missing one is empty.
struct Pid_File {
  int pid = 0;  // negative in single-user mode
  std::string port = {}, socket_directory = {};
  std::string status = {};  // starting, ready, standby or stopping
};

Pid_File parse_pid_file(const std::string& text);

}  // namespace primgr
