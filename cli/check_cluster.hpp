// `primgr --check-cluster`: what the daemons report, and the requirements of this host.

#pragma once

#include <functional>

#include "base/json.hpp"
#include "cli/findings.hpp"
#include "cli/options.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::checks {

// The findings for the requirements that --check-cluster reports. It does no I/O of its own.
Findings check_requirements(const ops::Inputs& inputs);

// `ask`: returns the answer to /cluster, or throws std::runtime_error. Takes 12 s. Returns the exit
// status.
int run_check_cluster(const Options& options, const std::function<Json()>& ask, bool colour);

}  // namespace primgr::checks
