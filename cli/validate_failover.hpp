// `primgr --validate-failover`, which repmgrd runs on the winner of an election.

#pragma once

#include "cli/options.hpp"

namespace primgr {

// Returns 0 if this node may be promoted. Otherwise it prints the reason as one line, which is all
// that repmgrd logs.
int run_validate_failover(const Options& options);

}  // namespace primgr
