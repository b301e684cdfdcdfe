// Which of the two installations this host has: the health check alone, or a managed node.

#pragma once

#include <string>

namespace primgr {

// Where --setup saves root's copy of the nodes' addresses. `instance`: of primgr@.service; empty:
// the unit is primgr.service.
std::string saved_nodes_path_of(const std::string& instance);

// Whether --setup has run on this host for the cluster of that primgr.conf. Every run leaves that
// copy, and nothing else does. Any user may ask.
bool has_been_set_up(const std::string& config_file);

}  // namespace primgr
