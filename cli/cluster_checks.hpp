// The checks of --check-cluster that rest on what the daemons report. These functions
// have no state and do no I/O.

#pragma once

#include <optional>

#include "cli/findings.hpp"

namespace primgr::checks {

// `before`, `after`: two answers, some seconds apart, which show how fast the nodes' clocks run.
// `is_automatic`: whether this host's repmgr.conf has failover = automatic; none: not known.
Findings check_answers(const Cluster_Status& before, const Cluster_Status& after,
                       std::optional<bool> is_automatic);

}  // namespace primgr::checks
