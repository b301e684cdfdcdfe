// `primgr --once`.

#pragma once

#include "cli/options.hpp"
#include "daemon/http/tls.hpp"

namespace primgr {

// Asks the daemon of this host, or looks at the database itself if there is no daemon. If a missing
// permission made the look fail, prints that on standard error.
int run_once(Config config, const Tls& tls, const Options& options, const Stderr_Log& log);

}  // namespace primgr
