// One planner for each repair, by the file that has it. Each tests its preconditions on this host,
// and adds its steps to the plan. Each throws Repair_Error or std::runtime_error.

#pragma once

#include "ops/repair/repair_plan.hpp"

namespace primgr::ops {

// ---- server_repairs.cpp
void plan_start(const Repair_Context& context, Repair_Plan& plan);
void plan_stop(const Repair_Context& context, Repair_Plan& plan);
void plan_restart(const Repair_Context& context, Repair_Plan& plan);
void plan_promote(const Repair_Context& context, Repair_Plan& plan);
void plan_switchover(const Repair_Context& context, Repair_Plan& plan);

// ---- follow.cpp, rejoin.cpp, clone.cpp
void plan_follow(const Repair_Context& context, Repair_Plan& plan);
void plan_rejoin(const Repair_Context& context, Repair_Plan& plan);
void plan_clone(const Repair_Context& context, Repair_Plan& plan);

// ---- repmgr_repairs.cpp
void plan_register(const Repair_Context& context, Repair_Plan& plan);
void plan_unregister(const Repair_Context& context, Repair_Plan& plan);
void plan_unpause_repmgrd(const Repair_Context& context, Repair_Plan& plan);
void plan_restart_repmgrd(const Repair_Context& context, Repair_Plan& plan);
void plan_enable_failover(const Repair_Context& context, Repair_Plan& plan);
void plan_remove_invalid_setting(const Repair_Context& context, Repair_Plan& plan);

// ---- agent_repairs.cpp
void plan_set_node_name(const Repair_Context& context, Repair_Plan& plan);
void plan_set_consensus(const Repair_Context& context, Repair_Plan& plan);
void plan_reset_conninfo(const Repair_Context& context, Repair_Plan& plan);
void plan_grant_role(const Repair_Context& context, Repair_Plan& plan);

// ---- database_repairs.cpp
void plan_resume_replay(const Repair_Context& context, Repair_Plan& plan);
void plan_raise_limits(const Repair_Context& context, Repair_Plan& plan);
void plan_clear_recovery_target(const Repair_Context& context, Repair_Plan& plan);
void plan_clear_apply_delay(const Repair_Context& context, Repair_Plan& plan);
void plan_cancel_queries(const Repair_Context& context, Repair_Plan& plan);
void plan_unlock_nodes(const Repair_Context& context, Repair_Plan& plan);
void plan_allow_writes(const Repair_Context& context, Repair_Plan& plan);
void plan_commit_without_standby(const Repair_Context& context, Repair_Plan& plan);
void plan_wait_for_any_standby(const Repair_Context& context, Repair_Plan& plan);
void plan_drop_slots(const Repair_Context& context, Repair_Plan& plan);

}  // namespace primgr::ops
