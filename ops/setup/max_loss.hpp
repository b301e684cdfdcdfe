// The rows of the veto and of --max-loss. Without that option, they maintain the limit that
// repmgr.conf has.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// Both throw Input_Error if --max-loss is given, and this cluster cannot keep that promise.
void compare_synchronous_replication(const Inputs& inputs, Plan& plan);
void compare_loss_veto(const Inputs& inputs, Plan& plan);
// Installs the directory of the veto's record, and the veto itself on a node whose limit has no
// size.
void compare_validation_command(const Inputs& inputs, Plan& plan);

// Leaves only the operator's own part of failover_validation_command, and no record.
void plan_veto_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
