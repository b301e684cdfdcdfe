// The environment of this host's server. Its archive_command and restore_command may take their
// destination or their credentials from there, so its values are never shown.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Empty: the process has ended, or is not that user's.
Environment read_process_environment(const User& user, int pid);

// That of the postmaster. For a stopped server, it is what Debian's file `environment` or else the
// server's unit sets.
Environment find_server_environment(const Postgres& postgres);

// The arguments that run archive_command or restore_command for one file, as PostgreSQL does.
// `path` may be relative to the data directory.
Strings server_command(const Postgres& postgres, const std::string& command,
                       const std::string& path, const std::string& name);

}  // namespace primgr::ops
