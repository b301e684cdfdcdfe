// Gathers the evidence for a repair, by logging in to the PostgreSQL servers.

#pragma once

#include <string>

#include "cluster/guards/evidence.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Asks this host's server, the servers of find_known_nodes(), and those that they list in turn. No
// address comes from a daemon. `typed_name`: a node that the operator has named; empty: none. If
// this host knows no node at all, that name is tried as a host name. Takes a few seconds if a host
// does not answer.
Evidence gather_evidence(const Host& host, const std::string& typed_name);

// The same, once this standby has replayed what it has or finds in the archive, up to the promotion
// of the only server that accepts writes.
Evidence gather_evidence_after_replay(const Host& host);

}  // namespace primgr::ops
