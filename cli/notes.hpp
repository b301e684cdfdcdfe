// The commands that leave a file for the daemon in its state_directory, and wait until it has acted
// on it. Each returns the exit status, and throws std::runtime_error.

#pragma once

#include "cli/options.hpp"
#include "daemon/http/tls.hpp"

namespace primgr {

// --lost and --found. Waits until the daemon has asked the voters whether they are alive.
int run_lost(const Config& config, const Tls& tls, const Options& options);
int run_forget_timeline(const Config& config, const Tls& tls);
// --drain and --undrain.
int run_drain(const Config& config, const Tls& tls, const Options& options);

}  // namespace primgr
