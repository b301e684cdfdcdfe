// The systemd timer of --auto-rejoin, and its service, which runs `primgr --repair --unattended`.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// With --auto-rejoin, installs and starts the timer. Without it, only keeps the units of an
// installed timer up to date, so a timer that the administrator has disabled stays disabled.
void compare_rejoin_timer(const Inputs& inputs, Plan& plan);

// A repair that is running is not interrupted.
void plan_rejoin_timer_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
