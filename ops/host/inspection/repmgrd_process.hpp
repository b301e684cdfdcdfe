// What a running repmgrd shows of itself: its repmgr.conf and its environment. Any user can start a
// process of that name with any arguments. So a path from here is only compared and named, and is
// never taken for this node's repmgr.conf.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The repmgr.conf in a command line of repmgrd. Empty if it names none or a relative one, because
// the file then depends on a directory that repmgrd may have left. Not thread-safe: getopt(3).
std::string parse_repmgrd_conf(Strings arguments);

// The same for a process.
std::string read_repmgrd_conf(int pid);

// The environment of the repmgrd which `owner` runs with that repmgr.conf, found without the
// server's help. Empty: there is none, or it is not clear which of several it is.
Environment find_repmgrd_environment(const User& owner, const std::string& conf_path);

// For a host on which no repmgr.conf was found: "FILE (as USER)" for each repmgrd whose file is
// that of a server which the same user runs.
Strings list_confs_of_repmgrd();

}  // namespace primgr::ops
