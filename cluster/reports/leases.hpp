// The leases of a cluster, by what its nodes report.

#pragma once

#include <optional>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

// The node's vote_lease. If it does not answer here, a candidate may know that from its vote. None:
// not known.
std::optional<Time> find_vote_lease(const std::vector<Node_Status>& nodes, const Node_Status& node);

// For how long a lease can keep a voter of this node from voting for it: after the voter's last
// vote for another node, or after a boot of either. Never less than the default vote_lease.
Time wait_for_leases(const std::vector<Node_Status>& nodes, const Node_Status& node);

// Whether the primary still counts a vote that the voter gave before its boot. That vote expires
// before the voter renews it.
bool counts_vote_from_before_boot(const Node_Status& primary, const Node_Status& voter);

// Whether the voter's vote is known not to count for `winner`, because their timings differ.
bool has_too_short_lease(const std::vector<Node_Status>& nodes, const Node_Status& voter,
                         const Node_Status& winner);

}  // namespace primgr
