// The lock that --setup and --repair hold while they change this host.

#pragma once

#include <functional>
#include <vector>

#include "base/file.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

enum class Lock_Scope {
  cluster,  // a repair: it may take hours, and must not hold up the host's other clusters
  host,     // --setup: it also changes the program, users and files that all clusters share
};

// Keeps other commands out until the descriptors are closed. If another one holds the lock, calls
// `before_waiting`, which may throw, and waits. A command that the holder has started passes.
// `host` needs only what inspect_configuration() reads. Throws std::runtime_error.
std::vector<Descriptor> lock_host(const Host& host, Lock_Scope scope,
                                  const std::function<void()>& before_waiting);

}  // namespace primgr::ops
