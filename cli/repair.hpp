// `primgr --repair`: checks a repair against the cluster, plans it on this host, and runs it.

#pragma once

#include "cli/options.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

// Returns the exit status. Throws Input_Error if the configuration is the reason for a failure, and
// std::runtime_error if the host cannot be inspected.
int run_repair(const Options& options);

// Runs `--repair follow --unattended` for the cluster of these options.
int follow_for_repmgrd(const Options& options);

// For a command that repmgrd runs: inspect_configuration(), and the environment that it has
// inherited. Its logins need what repmgrd's need, such as PGSSLROOTCERT. Throws Input_Error.
ops::Host inspect_for_repmgrd(const Options& options);

}  // namespace primgr
