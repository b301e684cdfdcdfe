// The planners of the repairs of a running server's settings, sessions and replication slots.

#pragma once

#include "ops/repair/planners.hpp"

namespace primgr::ops {

void plan_resume_replay(const Repair_Context& context, Plan& plan);
void plan_raise_limits(const Repair_Context& context, Plan& plan);
void plan_clear_recovery_target(const Repair_Context& context, Plan& plan);
void plan_clear_apply_delay(const Repair_Context& context, Plan& plan);
void plan_cancel_queries(const Repair_Context& context, Plan& plan);
void plan_unlock_nodes(const Repair_Context& context, Plan& plan);
void plan_allow_writes(const Repair_Context& context, Plan& plan);
void plan_commit_without_standby(const Repair_Context& context, Plan& plan);
void plan_wait_for_any_standby(const Repair_Context& context, Plan& plan);
void plan_drop_slots(const Repair_Context& context, Plan& plan);
void plan_archive_wal(const Repair_Context& context, Plan& plan);

}  // namespace primgr::ops
