// `primgr --check-config`.

#pragma once

#include "base/log.hpp"
#include "config/config.hpp"

namespace primgr {

// Throws Input_Error if a daemon of this process's user could not use a file that the configuration
// names.
void check_named_files(const Config& config, const Stderr_Log& log);

// Checks the files, folders and programs that the configuration names, and prints the
// configuration. Root checks them with the rights of the daemon's user.
int run_check_config(const Config& config, const Stderr_Log& log);

}  // namespace primgr
