// `primgr --look --watch`, the service that keeps repmgrd ready for a failover. The daemon and the
// rehearsal only read, so this is the process that acts on cluster/failover/repmgrd_state.hpp.

#pragma once

#include "cli/options.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"

namespace primgr {

// find_assistance() with the host's repmgr.conf, and with the timeouts and the addresses of the
// primary. Looks those up only if the election would be overdue by repmgr.conf alone.
Assistance choose_assistance(const ops::Host& host, const ops::Login& own,
                             const Repmgrd_State& state, Time notice_age);

// Returns the exit status when the program has been replaced, so that systemd starts the new one.
// Throws Input_Error if the configuration cannot be used at the start.
int run_repmgrd_watch(const Options& options);

}  // namespace primgr
