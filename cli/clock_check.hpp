// Whether the clocks of the nodes run at the same rate. A pure function.

#pragma once

#include "cli/findings.hpp"

namespace primgr::checks {

// Compares how far the uptime of each daemon has advanced between two answers of one node.
Findings check_clocks(const Cluster_Status& before, const Cluster_Status& after);

}  // namespace primgr::checks
