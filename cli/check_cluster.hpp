// `primgr --check-cluster`: what the daemons report, and the requirements of this host.

#pragma once

#include "cli/findings.hpp"
#include "cli/options.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::checks {

// The findings for the requirements that --check-cluster reports. It does no I/O of its own.
Findings check_requirements(const ops::Inputs& inputs);

// Takes 12 s. Returns the exit status. Throws std::runtime_error if the daemon does not answer.
int run_check_cluster(const Config& config, const Options& options);

}  // namespace primgr::checks
