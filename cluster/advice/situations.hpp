// The situations that the diagnosis recognizes, by the file that has them and their sentences.
// Each returns no advice if the cluster is not in that situation, and may assume that it is in none
// of the more urgent ones; diagnosis.cpp has the order.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr::situations {

// Conditions of alternatives that several files use.
constexpr std::string_view if_gone_for_good = "Only if that host is gone for good, and stays off";
constexpr std::string_view if_on_purpose = "Only if that was intended";
constexpr std::string_view if_clients_cannot_wait = "If clients cannot wait";
constexpr std::string_view if_it_stands_still = "If it does not advance";

constexpr std::string_view accept_longer_loss =
    "To let a standby take over that is further behind, give --max-loss of primgr --install or "
    "--setup a time, such as 30s.";

constexpr std::string_view promote_instead =
    "Promote {node}. {other} must then not be started before it has rejoined.";

// ---- split_brain.cpp: which of several servers continues as the primary

Advices two_primaries(const Cluster_View& view);
Advices primary_lost_wal(const Cluster_View& view);
Advices two_writers(const Cluster_View& view);
// Stops `node`, because `other` is to be the primary, and warns of the commits that `other` lacks.
Advice stop_in_favour_of(const Node_Status& node, const Node_Status& other, std::string_view why);
// Stops a promoted node that has never had a quorum, because `other` has commits that it lacks.
Advice stop_promoted(const Cluster_View& view, const Node_Status& node, const Node_Status& other);
// A node that has commits which `writer` lacks, and can replace it; null: there is none.
const Node_Status* find_better_primary(const Cluster_View& view, const Node_Status& writer);

// ---- no_quorum.cpp: one server accepts writes, and lacks votes

Advices no_quorum(const Cluster_View& view);
Advices timeline_was_given_up(const Cluster_View& view);
// `old` admits no new clients, and has left the state Primary because of that promotion.
Advices old_primary_gives_way(const Cluster_View& view, const Node_Status& old,
                              const Node_Status& promoted);
Advice register_as_primary(const Node_Status& node);

// ---- no_primary.cpp: no server accepts writes

Advices promotion_is_pending(const Cluster_View& view);
Advices failover_under_way(const Cluster_View& view);
Advices no_writer(const Cluster_View& view);
Advice start_host_of(const Node_Status& last);
Advice mount_last_primary(const Node_Status& node);

// ---- guesses.cpp: a node fails, and perhaps only because its configuration lacks a key

Advices guess_has_failed(const Cluster_View& view);

// ---- agent.cpp: primgr itself cannot do its work on a node

Advices primgr_is_too_old(const Cluster_View& view);
Advices wrong_identity(const Cluster_View& view);
Advices key_differs(const Cluster_View& view);
Advices primgr_is_down(const Cluster_View& view);
Advices database_refuses_primgr(const Cluster_View& view);
Advices next_login_would_fail(const Cluster_View& view);

// ---- standbys.cpp: a node does not replicate from the primary

Advices detached_node(const Cluster_View& view);
Advices no_reads(const Cluster_View& view);
Advices drained_node(const Cluster_View& view);
Advices delayed_voter(const Cluster_View& view);
Advices standby_is_starting(const Cluster_View& view);
Advices unexpected_standby(const Cluster_View& view);
// What one node needs in order to follow view.primary.
Advices reattach(const Cluster_View& view, const Node_Status& node);
// What a voter needs in order to name `writer` as the primary.
Advices win_vote(const Cluster_View& view, const Node_Status& voter, const Node_Status& writer);
// Waits while a voter replays its way to the promotion of `writer`, or its repmgrd is following.
Advices await_voter(const Node_Status& voter, const Node_Status& writer);
// `back` returns to the primary before `promoted`. Whether a standby takes up the new timeline
// shows only when it runs and has replayed its WAL, so the steps that lead there come first.
Advices after_replay(const Cluster_View& view, const Node_Status& promoted, const Advices& back);
// Waits for view.starting, which may need WAL that only `writer` has.
Advices await_start(const Cluster_View& view, const Node_Status& writer);

// ---- blocked_writes.cpp: there is a primary, but clients cannot write

Advices clients_cannot_write(const Cluster_View& view);
Advices read_only_database(const Cluster_View& view);
// Ends what keeps new clients out of a server. REQUIRES: node.clients_blocked is not empty.
Advices admit_clients(const Node_Status& node);

// ---- cut_off_standbys.cpp: the primary has a quorum, but standbys cannot reach it

Advices primary_is_unreachable(const Cluster_View& view);
Advices link_is_broken(const Cluster_View& view);
// The standby whose promotion is vetoed because view.primary is still in use; null: there is none.
const Node_Status* find_vetoed_successor(const Cluster_View& view);
// If there is such a standby, adds the veto to the first of the steps, and the way out below.
Advices with_veto(const Cluster_View& view, Advices steps);
// Empty unless that veto still stands although view.last is stopped. `start`: as for
// failover_is_vetoed().
Advices start_or_overrule_veto(const Cluster_View& view, const Advices& start,
                               const Node_Status& best);
// If it still stands although view.last has no quorum, adds it and its deadline to the first step.
Advices with_deadline_of_veto(const Cluster_View& view, Advices steps);
// Restarts view.primary without a failover. Empty: no standby confirms that it is cut off.
Advices restart_cut_off_primary(const Cluster_View& view);
Advices last_primary_is_running(const Cluster_View& view);
// A node whose vote view.last keeps renewing, although no node reaches it; null: there is none.
const Node_Status* find_voter_of_unreachable_primary(const Cluster_View& view);

// ---- membership.cpp: repmgr.nodes does not match the cluster

Advices nodes_table_is_locked(const Cluster_View& view);
Advices wrong_rows(const Cluster_View& view);
Advices lost_node_is_registered(const Cluster_View& view);
Advices node_is_gone(const Cluster_View& view);
// The value of `consensus` that all nodes should have. REQUIRES: there is a view.primary.
std::string common_consensus(const Cluster_View& view);

// ---- readiness.cpp: the next failover would not work

Advices commits_would_wait(const Cluster_View& view);
Advices missing_prerequisite(const Cluster_View& view);
Advices repmgrd_is_waking(const Cluster_View& view);

// ---- loss_promise.cpp: the limits on data loss

// Gives a promotion --yes and the amount, if it would lose more than is allowed.
Advice with_consent_if_needed(const Cluster_View& view, Advice promote);
// `start`: the step that brings a server back; empty: there is none. REQUIRES: no server accepts
// writes, and there is a view.last.
Advices failover_is_vetoed(const Cluster_View& view, const Advices& start, const Node_Status& best);
Advices loss_limit_is_not_kept(const Cluster_View& view);
Advices veto_cannot_judge(const Cluster_View& view);
Advices veto_is_missing(const Cluster_View& view);
// Whether it is a standby that repmgrd may promote without asking primgr.
bool lacks_veto(const Node_Status& node);

// ---- timing.cpp: the timing differs between the nodes, or does not suit a load balancer

Advices votes_do_not_count(const Cluster_View& view);
Advices checks_are_too_slow(const Cluster_View& view);
Advices timing_differs(const Cluster_View& view);
Advices restart_changes_timing(const Cluster_View& view);

// ---- doubts.cpp: what speaks against a failover

Advices limit_is_too_low(const Cluster_View& view);
Advices rehearsal_has_failed(const Cluster_View& view);

// ---- archive.cpp: the WAL archive

Advices timeline_is_abandoned(const Cluster_View& view);
Advices archive_has_gap(const Cluster_View& view);

// ---- slots.cpp: replication slots

Advices slot_retains_wal(const Cluster_View& view);

}  // namespace primgr::situations
