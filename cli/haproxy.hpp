// `primgr --haproxy`: configures the HAProxy of this host, and keeps it in step with the nodes.

#pragma once

#include "cli/options.hpp"

namespace primgr {

// Returns the exit status. Throws std::runtime_error if it is refused, or fails.
int run_haproxy(const Options& options);

}  // namespace primgr
