// The steps that pause and restart repmgrd.

#pragma once

#include "ops/repair/repair_plan.hpp"

namespace primgr::ops {

// Restarts the unit of this cluster's repmgrd, and waits until the server knows its process. Throws
// Repair_Error if there is no unit.
void add_repmgrd_restart(const Host& host, Repair_Plan& plan);

// Pauses repmgrd if it would otherwise promote a standby of the server that is about to be stopped.
void add_pause_if_replaceable(const Repair_Context& context, Repair_Plan& plan);

}  // namespace primgr::ops
