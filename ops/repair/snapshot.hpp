// The cluster as a repair sees it: an answer to /cluster, and what this host knows by itself.

#pragma once

#include <string>
#include <vector>

#include "base/json.hpp"
#include "cluster/node_status.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// The nodes from which the daemon that answered has made its diagnosis. The answer is not trusted.
std::vector<Node_Status> read_cluster_nodes(const Json& cluster);

// The index of this host's node, which is added if the cluster does not list it. If its daemon did
// not answer, the state of its server is filled in from the host.
std::size_t locate_self(std::vector<Node_Status>& nodes, const Host& host, bool daemon_answered);

}  // namespace primgr::ops
