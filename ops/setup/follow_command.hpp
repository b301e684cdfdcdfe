// What the operator's follow_command does, as far as that can be read without running it.

#pragma once

#include <optional>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Whether the command names a script that has the two calls of primgr.
bool has_fallback_in_script(const Host& host, const std::string& command);

// The variables of libpq that follow_command assigns at its beginning, as in `PGPASSWORD=secret
// repmgr standby follow`. None: the command or its script provides a password in another way, which
// only a shell can work out.
std::optional<Environment> find_follow_variables(const Host& host);

}  // namespace primgr::ops
