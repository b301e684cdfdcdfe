// --status as a Nagios plugin.

#pragma once

#include "cli/findings.hpp"

namespace primgr {

// CRITICAL for what the critical alerts of deploy/alerts.yml report, as far as one answer shows it.
// Otherwise OK for a healthy cluster, and WARNING for any other verdict.
checks::Plugin_Result rate_for_nagios(const Cluster_Status& cluster);

}  // namespace primgr
