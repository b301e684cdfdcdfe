// A node has been promoted, and another one was the primary before it: whose history goes on.
//
// The promoted node's history goes on once a standby has its timeline, or can fetch it. Such a
// standby may vote for the old primary as long as it replays older WAL, but it turns to the
// promoted node afterwards, and the old primary's new commits would then stand against the
// promotion.
//
// The exception is a promotion that has been overtaken: another node has had a quorum since, and
// has acknowledged commits without any bound. That node's history goes on.
//
// No advice goes back behind a timeline that has had a quorum, as far as a voter remembers one. The
// operator ends that memory with --forget-timeline, as after a restore of the whole cluster.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "cluster/reports/promotion_times.hpp"

namespace primgr {

// Whether that voter refuses the node, should it be promoted; see node/rules/overtaking.hpp.
bool holds_void(const Node_Status& voter, const Node_Status& node);

// The primary that has had a quorum after the promotion of this node, which has never had one. The
// voters record that. If none of them answers with such a record, the histories may still show it.
// Null: there is none.
const Node_Status* find_overtaker(const Cluster_View& view, const Node_Status& node);
inline bool is_overtaken(const Cluster_View& view, const Node_Status& node) {
  return find_overtaker(view, node) != nullptr;
}

// Whether a standby has the timeline of this running server, or can fetch it from an archive.
bool is_timeline_taken_up(const Cluster_View& view, const Node_Status& writer);

// Whether the standby is working through WAL that it has, and nothing holds it back. It looks for a
// newer timeline only afterwards.
bool is_replaying(const Node_Status& standby);
// The same, unless it has come as far as the promotion of `writer` on the old timeline.
bool is_replaying_towards(const Node_Status& standby, const Node_Status& writer);

// Whether the standby has a recovery target that it has not reached. PostgreSQL then ends with
// "recovery ended before configured recovery target was reached" when it is promoted.
bool would_fail_promotion(const Node_Status& standby);
// Replaces each step that promotes such a standby by the one that removes its recovery target.
Advices with_recovery_target_cleared(Advices advices);

}  // namespace primgr
