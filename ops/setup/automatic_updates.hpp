// Automatic updates restart PostgreSQL at a time of their own. On the primary, a shutdown
// checkpoint of a few seconds is then enough to start a failover.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// The row `automatic-updates`, and its part of --remove.
void compare_automatic_updates(const Inputs& inputs, Plan& plan);
void plan_exemption_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
