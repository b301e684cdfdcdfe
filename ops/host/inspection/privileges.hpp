// What repmgr's role needs on the primary if it is no superuser. doc/security.md lists the grants.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The signatures of the functions with which pg_rewind reads its source.
Strings rewind_functions();
// The same for a standby that gets past an incomplete record; see partial_record.hpp.
Strings partial_record_functions();

// The functions below ask about `role`, or about the role of the login if that is empty. They throw
// std::runtime_error.

// Those of the functions that the role may not execute.
Strings find_denied_functions(const Host& host, const Login& login, const std::string& role,
                              const Strings& functions);

// Before PostgreSQL 15, only a superuser may.
bool may_run_checkpoint(const Host& host, const Login& login, const std::string& role);

}  // namespace primgr::ops
