// Model-checks --max-loss 0: every order of commits, replication, replay, restarts, network
// partitions, an election and a promotion, with the shipped rules.

#pragma once

#include <cstddef>
#include <string>

namespace primgr::prove {

// A rule is left out by hiding from it the fact that it reads.
enum class Loss_Rule {
  none,
  enough_standbys_answer,
  none_has_more,
  none_hears_primary,
  replayed_counts_too,
  replaying_standby_does_not_count,
  commits_wait_for_quorum,
  follower_keeps_received_wal,
};

struct Loss_Scope {
  std::size_t data_nodes = 3, witnesses = 0;
  unsigned commits = 1;
  Loss_Rule left_out = Loss_Rule::none;
};

struct Loss_Search {
  std::size_t states = 0;
  std::size_t quorums = 0;  // states in which an approved node has a quorum, and a commit to keep
  std::string violation;    // empty: there is none
};

// Checks two properties:
// - A node that was approved and promoted has every acknowledged commit, unless a standby has
//   reconnected to the old primary since the approval.
// - A node that has a quorum has every acknowledged commit, also if it was promoted by hand.
Loss_Search search_loss(const Loss_Scope& scope);

}  // namespace primgr::prove
