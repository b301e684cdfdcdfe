// The privileges that repmgr's role lacks if it is no superuser. --setup grants none of them. Each
// function adds a task with the GRANT for the operator.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

void require_rewind_privileges(const Inputs& inputs, Plan& plan);

// For a follow after a failure in the middle of a WAL record.
void require_follow_privileges(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
