// `primgr --look --watch`, the service that keeps repmgrd ready for a failover. The daemon and the
// rehearsal only read, so this is the process that acts on cluster/failover/repmgrd_state.hpp.

#pragma once

#include "cli/options.hpp"

namespace primgr {

// Returns the exit status when the program has been replaced, so that systemd starts the new one.
// Throws Input_Error if the configuration cannot be used at the start.
int run_repmgrd_watch(const Options& options);

}  // namespace primgr
