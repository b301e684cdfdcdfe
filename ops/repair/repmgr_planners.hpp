// The planners of the repairs of repmgr.nodes, repmgr.conf and repmgrd.

#pragma once

#include "ops/repair/planners.hpp"

namespace primgr::ops {

void plan_register(const Repair_Context& context, Plan& plan);
void plan_unregister(const Repair_Context& context, Plan& plan);
void plan_unpause_repmgrd(const Repair_Context& context, Plan& plan);
void plan_restart_repmgrd(const Repair_Context& context, Plan& plan);
void plan_enable_failover(const Repair_Context& context, Plan& plan);
void plan_remove_invalid_setting(const Repair_Context& context, Plan& plan);

}  // namespace primgr::ops
