// repmgrd logs its conninfo and its commands, with their passwords, and creates its log_file so
// that every user can read it.

#pragma once

#include <string>

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// The log_file that --setup chooses.
std::string usual_log_file(const Host& host);

// The log_file, or else the usual one, and its rotated copies, as far as any user can read them.
std::vector<Public_Log> find_public_logs(const Host& host);

// The row `private-log`.
void compare_private_log(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
