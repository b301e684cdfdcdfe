// The step for a problem that none of the diagnosis's situations covers. Each names an action, or a
// wait with its deadline.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr {

// REQUIRES: the node reports a problem.
Advice advise_on_node(const Cluster_View& view, const Node_Status& node);

// `anywhere`, here and below: any node; the step has no command.
Advice advise_on_site(const Node_Status& anywhere, const Problem& problem);

Advice advise_on_obstacle(const Node_Status& anywhere, const Promotion_Obstacle& obstacle);

}  // namespace primgr
