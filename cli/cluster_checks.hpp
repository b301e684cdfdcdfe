// The checks of --check-cluster that rest on what the daemons report. An answer to /cluster is not
// trusted: it may be any JSON. These functions have no state and do no I/O.

#pragma once

#include <optional>

#include "base/json.hpp"
#include "cli/findings.hpp"

namespace primgr::checks {

// `before`, `after`: two answers, some seconds apart, which show how fast the nodes' clocks run.
// `is_automatic`: whether this host's repmgr.conf has failover = automatic; none: not known.
Findings check_answers(const Json& before, const Json& after, std::optional<bool> is_automatic);

}  // namespace primgr::checks
