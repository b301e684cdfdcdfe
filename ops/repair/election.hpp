// The facts for the veto of --max-loss 0, read from the PostgreSQL servers.

#pragma once

#include "cluster/veto.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// The election of this node in place of its primary. That one is not asked, because its host may be
// lost. It needs only inspect_configuration(). Throws std::runtime_error unless this node's server
// is a running standby.
Election gather_election(const Host& host);

}  // namespace primgr::ops
