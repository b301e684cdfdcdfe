// What the histories of the nodes show of a promotion.

#pragma once

#include <optional>

#include "cluster/reports/node_status.hpp"

namespace primgr {

// Whether the node was promoted, according to its history, and has never had a quorum since.
bool is_promoted_without_quorum(const Node_Status& node);

// For how long `node` was still the primary after the promotion of `promoted`. None: it was not, or
// their histories do not show it. Each node measures its own times, so no two clocks are compared.
std::optional<Time> time_past_promotion(const Node_Status& node, const Node_Status& promoted);

}  // namespace primgr
