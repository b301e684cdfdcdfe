#include "cluster/reports/leases.hpp"

#include <algorithm>

#include "config/config.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

std::optional<Time> find_vote_lease(const std::vector<Node_Status>& nodes,
                                    const Node_Status& node) {
  if (node.timing) return node.timing->vote_lease;
  for (const Node_Status& candidate : nodes) {
    for (const Voter& voter : candidate.voters) {
      if (voter.lease && names_equal(voter.name, node.row.name))
        return std::min(*voter.lease, longest_lease);
    }
  }
  return std::nullopt;
}

Time wait_for_leases(const std::vector<Node_Status>& nodes, const Node_Status& node) {
  Time longest = default_timing.vote_lease;
  for (const Node_Status& voter : nodes) {
    const Time lease = find_vote_lease(nodes, voter).value_or(0s);
    if (lease > longest && have_same_voters(nodes, node, voter)) longest = lease;
  }
  return longest;
}

bool counts_vote_from_before_boot(const Node_Status& primary, const Node_Status& voter) {
  return voter.unknown_lease && std::ranges::any_of(primary.voters, [&](const Voter& vote) {
           return vote.counts && names_equal(vote.name, voter.row.name);
         });
}

bool has_too_short_lease(const std::vector<Node_Status>& nodes, const Node_Status& voter,
                         const Node_Status& winner) {
  if (!winner.timing || !voter.answered) return false;
  const std::optional<Time> lease = find_vote_lease(nodes, voter);
  return lease && is_lease_too_short(*winner.timing, *lease) &&
         have_same_voters(nodes, voter, winner);
}

}  // namespace primgr
