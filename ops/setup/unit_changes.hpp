// What the operator has changed in primgr's unit, which --install and --setup replace.

#pragma once

#include <string>

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Throws Input_Error if the command was given no --config, although the service has one. All its
// changes would then be for a file that the daemon does not read.
void require_config_of_service(const Host& host);

// Makes the service start with this host's primgr.conf and with all other arguments that it has
// now, by a drop-in. `is_replaced`: the unit file is about to be replaced or removed. Returns false
// if that must wait, because the drop-in is left to the operator. Throws Input_Error if an argument
// could be lost.
bool plan_unit_arguments(const Host& host, bool is_replaced, Plan& plan);

// Throws Input_Error if the plan replaces or removes a file of primgr's units in which the operator
// has set variables, credentials or groups. Without them, the service might no longer log in.
void require_no_lost_variables(const Host& host, const Plan& plan);

// Adds a note if the unit file has other settings than this version's, apart from the user and the
// arguments, which are kept.
void note_lost_unit_settings(const Host& host, Plan& plan);

}  // namespace primgr::ops
