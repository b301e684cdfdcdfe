// A start loses nothing, whereas a failover loses the last commits, and leaves a node to rejoin. So
// systemd restarts a server that a signal has killed. A server that was stopped stays stopped.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// The row `crash-restart`, and its part of --remove.
void compare_crash_restart(const Inputs& inputs, Plan& plan);
void plan_crash_restart_removal(const Host& host, Plan& plan);

// Whether systemd restarts the running server after a crash, once the plan of --setup is applied.
bool will_restart_after_crash(const Plan& plan);

}  // namespace primgr::ops
