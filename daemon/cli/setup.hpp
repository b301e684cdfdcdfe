// `primgr --setup`: plans what is missing on this host, shows the plan, and applies it.

#pragma once

#include <functional>

#include "base/json.hpp"
#include "daemon/cli/options.hpp"

namespace primgr {

// Returns the exit status. Throws Input_Error if the configuration is wrong, and std::runtime_error
// for other failures. With --json, it has then printed an object with the error.
// `ask_cluster` returns the answer to /cluster of the daemon with that configuration, or null.
int run_setup(const Options& options, const std::function<Json(const Config&)>& ask_cluster);

}  // namespace primgr
