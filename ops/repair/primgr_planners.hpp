// The planners of the repairs of primgr's own configuration and database role.

#pragma once

#include "ops/repair/planners.hpp"

namespace primgr::ops {

void plan_set_node_name(const Repair_Context& context, Plan& plan);
void plan_set_consensus(const Repair_Context& context, Plan& plan);
void plan_reset_conninfo(const Repair_Context& context, Plan& plan);
void plan_grant_role(const Repair_Context& context, Plan& plan);

}  // namespace primgr::ops
