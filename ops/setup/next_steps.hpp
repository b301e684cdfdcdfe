// How --install ends: the timing with its price, and what the operator does next.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// Adds tasks and notes, and no action. `timing`: the one that this node has after the plan.
void add_next_steps(const Inputs& inputs, const Timing& timing, Plan& plan);

// On a database node that joins a running cluster: notes how to add it to HAProxy.
void add_server_step(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
