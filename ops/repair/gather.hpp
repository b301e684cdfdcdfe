// Gathers the evidence for a repair, by logging in to the PostgreSQL servers.

#pragma once

#include <string>

#include "cluster/guards/evidence.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Asks this host's server, the servers of find_known_nodes(), and those that they list in turn. No
// address comes from a daemon. Takes a few seconds if a host does not answer.
//
// `typed`: the node that the operator has named, if any. If it is not reached in that way, the
// server at its host is asked for the nodes. Without a host, its name is tried as one, but only if
// neither this host nor a server lists that node. The port 0 stands for that of this node's
// conninfo.
Evidence gather_evidence(const Host& host, const Node& typed = {});

// The same, once repmgr has registered the promotion of the only server that accepts writes, and
// this standby has replayed what it has or finds in the archive up to there. Both waits are
// limited.
Evidence gather_evidence_after_promotion(const Host& host);

}  // namespace primgr::ops
