// Plans the service of repmgrd, whichever package or administrator provides its unit.

#pragma once

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Adds what makes the unit start repmgrd with this node's repmgr.conf. Returns whether there will
// be such a unit. `is_wanted`: repmgrd is to run, so a unit is created or switched on for it.
bool plan_repmgrd_unit(const Host& host, Plan& plan, bool is_wanted);

// Whether /etc/default/repmgrd keeps Debian's service from starting repmgrd, as it does until
// somebody edits it. systemd then reports success for a start that does nothing.
bool is_repmgrd_service_off(const Host& host);

// Adds the change of that file, if the service is off and the plan does not have it yet.
void turn_repmgrd_service_on(const Host& host, Plan& plan);

// Whether this user can restart repmgrd by a service that the operator already uses.
bool can_restart_repmgrd(const Host& host);

// Makes systemd start repmgrd again. It exits if its own server or the primary does not answer when
// it starts, as after a power failure.
void plan_repmgrd_restart(const Host& host, Plan& plan);

}  // namespace primgr::ops
