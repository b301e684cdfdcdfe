// A start loses nothing, whereas a failover loses the last commits, and leaves a node to rejoin. So
// systemd restarts a server that a signal has killed. A server that was stopped stays stopped.

#pragma once

#include <optional>

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// The row `crash-restart`, and its part of --remove.
void compare_crash_restart(const Inputs& inputs, Plan& plan);
void plan_crash_restart_removal(const Host& host, Plan& plan);

// How long after a crash systemd restarts the running server, once the plan is applied. None: it
// does not.
std::optional<Time> find_planned_restart_delay(const Plan& plan);

}  // namespace primgr::ops
