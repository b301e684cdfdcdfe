// What a failover would lose, and whether primgr vetoes it, from what all nodes report in /node.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/node_status.hpp"
#include "cluster/veto.hpp"

namespace primgr {

// The election of that standby in place of the primary that its repmgr.nodes names. The reports are
// too old to tell whether a standby still hears from the primary.
Election reported_election(const std::vector<Node_Status>& nodes, const Node_Status& candidate);

// find_veto() for that election, under the candidate's own limit.
std::string find_reported_veto(const std::vector<Node_Status>& nodes, const Node_Status& candidate);

// The smallest --max-loss of any node that has data.
Loss_Limit strictest_loss_limit(const std::vector<Node_Status>& nodes);

// What the promotion of a standby would lose if its primary, which is running, failed now.
struct Loss_Forecast {
  std::optional<Lsn> bytes = {};  // none: not known
  bool exceeds_limit = false;
  std::string sentence = {};
};
Loss_Forecast foresee_loss(const Node_Status& primary, const Node_Status& candidate);

}  // namespace primgr
