// Model-checks --max-loss: every order of commits, replication, replay, restarts, network
// partitions, reports, elections and promotions, with the shipped rules. No time passes here, so no
// standby is stale; lost_span.hpp covers that.

#pragma once

#include <cstddef>
#include <string>

#include "base/text.hpp"
#include "config/loss_limit.hpp"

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
  only_listed_standbys_count,
  cascade_hears_no_primary,
  primary_reports_its_setting,
  earlier_commits_have_not_waited,
  report_is_current,
  opt_out_is_named,
  any_wal_of_a_voter_is_protected,
  timeline_is_that_of_the_wal,
  older_timeline_holds_nothing,
  older_timeline_needs_a_quorum,
};

// What the last standby is.
enum class Last_Standby {
  ordinary,
  priority_zero,
  non_voter,  // in a location of its own, with priority = 0
  cascade,    // a voter that was moved to another standby after --setup
};

// What else can happen.
enum Loss_Events : unsigned {
  restarts = 1,         // of standbys, whose replay then lags too
  setting_changes = 2,  // the primary stops waiting for standbys, and resumes
  stale_reports = 4,    // the primary runs on without its daemon
  opt_out = 8,          // a database does not wait
  second_failover = 16,
};

struct Loss_Scope {
  std::size_t data_nodes = 3, witnesses = 0;
  unsigned commits = 1;  // on each timeline
  Loss_Rule left_out = Loss_Rule::none;
  Last_Standby last = Last_Standby::ordinary;
  unsigned events = restarts;
  Loss_Limit limit = zero_loss;  // in commits
};

struct Loss_Search {
  std::size_t states = 0;
  // The states in which a node that was approved in the last failover has a quorum, and a commit.
  std::size_t quorums = 0;
  std::string violation;  // empty: there is none
};

// Checks that no assurance is false:
// - A node of which primgr says that it has every acknowledged commit has them when it is promoted,
//   unless a standby has reconnected to the old primary since.
// - While all commits wait, the same holds for any approved node, and for any node with a quorum,
//   also if it was promoted by hand and standbys were rewound without --yes.
// - With a size, an approved node lacks at most the limit, and what was written since a current
//   report.
// - A standby of which a rejoin says that no commit exists only there has none.
// It also checks that no veto lasts: once the primary is gone and the standbys have settled, an
// eligible standby is approved if their WAL and the primary's report show it to be within the
// limit.
Loss_Search search_loss(const Loss_Scope& scope);

}  // namespace primgr::prove
