// The requirements on each node's conninfo. When the primary's host is lost, repmgrd waits for as
// long as the primary's conninfo in repmgr.nodes allows, and it reads that row only when it starts.
// Their rows are in repmgr_requirements.cpp.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// In the order in which they must be applied.
void compare_time_limits(const Inputs& inputs, Plan& plan);
void compare_upstream_limits(const Inputs& inputs, Plan& plan);
void compare_registration(const Inputs& inputs, Plan& plan);
void compare_repmgrd_conninfo(const Inputs& inputs, Plan& plan);

// Whether the node's row has a tcp_user_timeout.
bool has_time_limits(const Inputs& inputs, const Registered_Node& node);

}  // namespace primgr::ops
