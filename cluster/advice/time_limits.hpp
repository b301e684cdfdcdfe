// The timeouts in conninfo, which repmgr's quickstart leaves out. Where --setup does not add them,
// the operator edits repmgr.conf, restarts repmgrd and registers the node again. The row comes
// last, because the advice ends with it.

#pragma once

#include <string>

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr {

// For a row of repmgr.nodes, or the result of conninfo_host().
bool lacks_time_limits(const Node& conninfo);

// One command for each node that lacks them. `why`: the text of the first step. If a command could
// not edit some node's repmgr.conf, there is only that text.
Advices advise_time_limits(const Cluster_View& view, const std::string& why);

// One of the repairs in such a command.
Advice apply_time_limits(Repair repair, const Node_Status& node);

// Whether that repair is a part of such a command for this node.
bool is_due_for_time_limits(const Cluster_View& view, const Node_Status& node, Repair repair);

// The upstream whose command must come first; null: none. If the node registered now, its advice
// would end while its repmgrd keeps the old conninfo of that upstream.
const Node_Status* find_upstream_without_time_limits(const Cluster_View& view,
                                                     const Node_Status& node);

}  // namespace primgr
