// Root's copy of the nodes' addresses, which --setup saves from repmgr.nodes. A repair needs them
// while the local server is down, and sends repmgr's password there. So they must not come from a
// file or a report that the user primgr or another node could have written.

#pragma once

#include <string>
#include <vector>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

std::string saved_nodes_path(const Agent& agent);

// One JSON object on each line.
std::string print_saved_nodes(const std::vector<Registered_Node>& rows);
std::vector<Node> read_saved_nodes(const Host& host);

// The rows of the local repmgr.nodes; while the server does not answer, the saved nodes.
std::vector<Node> find_known_nodes(const Host& host);

}  // namespace primgr::ops
