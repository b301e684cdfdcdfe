// Finds the Unix socket of a server that does not listen where repmgr.conf suggests. Its port
// differs if other hosts reach it through NAT or through a container's published port.

#pragma once

#include <string>

#include "node/database/conninfo.hpp"

namespace primgr {

// The port of the socket in `directory` on which the server of `data_directory` listens. For users
// who may not read its postmaster.pid: the server is recognized by the option -D in its command
// line, so the socket of another cluster is never returned. Empty if the socket of `expected_port`
// exists, if the server does not run, or if /proc hides it. Does not block. Thread-safe.
std::string find_server_port(const std::string& directory, const std::string& expected_port,
                             const std::string& data_directory);

// The `host` and `port` that replace those of `values` for the server of `data_directory`: by
// server_place(), or else by find_server_port(). Empty: none are known.
Conninfo_Values locate_server(const Conninfo_Values& values, const std::string& data_directory);

// Why there is no connection to that port in `directory` although a server listens: its socket is
// hidden from this process, or, with `may_be_in_tmp`, it is in /tmp instead. Empty: neither is so.
// The kernel lists the sockets of the whole network namespace. Does not block. Thread-safe.
std::string describe_other_socket(const std::string& directory, const std::string& port,
                                  bool may_be_in_tmp);

}  // namespace primgr
