// Finds the Unix socket of a server whose port is not the one in repmgr.conf. That is so if other
// hosts reach the server through NAT or through a container's published port.

#pragma once

#include <string>

namespace primgr {

// The port of the socket in `directory` on which the server of `data_directory` listens. For users
// who may not read its postmaster.pid: the server is recognized by the option -D in its command
// line, so the socket of another cluster is never returned. Empty if the socket of `expected_port`
// exists, if the server does not run, or if /proc hides it. Does not block. Thread-safe.
std::string find_server_port(const std::string& directory, const std::string& expected_port,
                             const std::string& data_directory);

}  // namespace primgr
