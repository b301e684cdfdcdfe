// The Crash_Policy of this host's server.

#pragma once

#include <string>

#include "config/crash_policy.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

std::string crash_drop_in_path(const Unit& unit);

// The policy that is in force, or would be if primgr's drop-in had that text.
Crash_Policy read_crash_policy(const Host& host);
Crash_Policy read_crash_policy(const Host& host, const std::string& drop_in);

// What the operator has decided. Only a file below /etc counts, because the others are a package's.
Crash_Policy read_operators_crash_policy(const Host& host);

}  // namespace primgr::ops
