// Adds what this host knows by itself to what the daemons report.

#pragma once

#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The index of this host's node, which is added if the cluster does not list it. If its daemon did
// not answer, the state of its server is filled in from the host.
std::size_t locate_self(std::vector<Node_Status>& nodes, const Host& host, bool daemon_answered);

}  // namespace primgr::ops
