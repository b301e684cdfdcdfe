// `primgr --status` and `--history`.

#pragma once

#include "cli/options.hpp"

namespace primgr {

// With --watch, repeats it every 2 s. Returns the exit status.
int run_status(const Config& config, const Options& options);

}  // namespace primgr
