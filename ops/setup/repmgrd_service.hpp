// Plans the service of repmgrd, whichever package or administrator provides its unit.

#pragma once

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Adds what makes the unit start repmgrd with this node's repmgr.conf. Returns whether there will
// be such a unit. `is_wanted`: repmgrd is to run, so a unit is created or switched on for it.
bool plan_repmgrd_unit(const Host& host, Plan& plan, bool is_wanted);

// Makes systemd start repmgrd again. It exits if its own server or the primary does not answer when
// it starts, as after a power failure.
void plan_repmgrd_restart(const Host& host, Plan& plan);

}  // namespace primgr::ops
