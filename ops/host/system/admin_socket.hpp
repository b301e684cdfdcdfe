// The client of HAProxy's runtime API.

#pragma once

#include <optional>
#include <string>
#include <vector>

namespace primgr::ops {

struct Admin_Socket {
  std::string path;
  bool is_master = false;  // it belongs to the master process, which passes commands on
};

// Sends the commands over one connection, and returns all answers. None: nothing listens there, or
// it has been silent for 10 s.
std::optional<std::string> ask_haproxy(const Admin_Socket& socket,
                                       const std::vector<std::string>& commands);

}  // namespace primgr::ops
