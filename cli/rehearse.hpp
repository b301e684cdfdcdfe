// primgr --rehearse: tries what a failover will need of this node, and leaves the result for the
// daemon. The commands that change or check a host end with it too.

#pragma once

#include <optional>
#include <string>

#include "cli/options.hpp"
#include "cluster/reports/rehearsal.hpp"
#include "cluster/status/cluster_status.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr {

// Adds what the requirements take from the daemons. `elapsed`: since the probes began.
void add_reports_of_daemons(ops::Inputs& inputs, const Cluster_Status& cluster, Time elapsed);

// Rehearses, if this host has the timer and the caller may. A failure to do so is left to the
// timer's next run. `probed`: inputs that the caller has just gathered. Whether they show an
// abandoned timeline is recorded on a host without the timer, too.
void refresh_rehearsal(const std::string& config_file,
                       const ops::Inputs* probed = nullptr) noexcept;

// Returns 0 if the rehearsal has passed, and otherwise 2. Throws std::runtime_error, and what
// inspect_configuration() throws.
int run_rehearse(const Options& options);

}  // namespace primgr
