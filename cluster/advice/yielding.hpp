// A server that has a quorum, but leaves the state Primary to another node by the rules of
// node/rules/precedence.hpp. The other node's history goes on unless the operator overrides that.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr {

bool is_yielding(const Node_Status& node);

// The steps for the only writer if it yields, and stopping it is not the way on. Empty otherwise.
Advices resolve_yielding(const Cluster_View& view, const Node_Status& writer);

// Whether the writer yields to a node that had lost its quorum before the writer lost its own.
bool yields_to_earlier_primary(const Cluster_View& view, const Node_Status& writer);

// If the first step is against a node that yields, adds the way to prefer that node instead.
Advices with_override(const Cluster_View& view, Advices steps);

// `better`: the node that the writer yields to, which does not answer.
Advice start_host_of_better_primary(const Node_Status& better, const Node_Status& writer);

}  // namespace primgr
