// The settings in the server's configuration files. `postgres -C` reads them, and needs no running
// server.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"
#include "ops/host/server_files/edits.hpp"

namespace primgr::ops {

// The arguments that run the program `postgres` with these. The server's unit may raise the limit
// of the stack, with which max_stack_depth is compared, so it is raised as far as possible.
Strings postgres_command(const Host& host, const Strings& arguments);

// `options`: further arguments of the program.
Program_Result show_setting(const Host& host, const std::string& name, const Strings& options);

// Empty: it has no value, or the files cannot be read.
std::string read_server_setting(const Host& host, const std::string& name);

// The values of standby_limits on the running server of that login.
Settings query_standby_limits(const Host& host, const Login& login);

// Those of `needed` whose value is higher than in the files.
Settings find_low_limits(const Host& host, Settings needed);

constexpr const char* timeline_setting = "recovery_target_timeline";

// What a standby with this value of timeline_setting needs in order to follow a promotion.
Settings find_timeline_reset(const std::string& value);

}  // namespace primgr::ops
