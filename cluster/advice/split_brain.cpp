// Several servers accept writes, or one does that should not: which of them continues.

#include <algorithm>
#include <tuple>
#include <utility>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr::situations {

namespace {

// Whether a primary that has lost WAL may still count votes that it got before the voters saw the
// loss. They see it within about a lease of the server's start, and a vote lasts for another.
bool may_lose_quorum(const Cluster_View& view, const Node_Status& primary) {
  const std::optional<double>& started = primary.notes.started;
  return started && *started < in_seconds(2 * wait_for_leases(view.all, primary));
}

Advices await_refusal(const Node_Status& primary) {
  return {Advice(Repair::wait, primary,
                 "Wait: {node} has lost WAL, and may lose its quorum when its votes expire.")
              .with_warning("Run no query on {node}, and do not shut it down: its new WAL can "
                            "overwrite those commits on the standbys.")};
}

// Whether the writer has come after a Primary whose commits `other` lacks. Any promotion gets a new
// timeline, even that of a standby which has never heard of that Primary. So the writer must have
// voted for it, or have chosen a timeline after that Primary's.
bool supersedes(const Cluster_View& view, const Node_Status& writer, const Node_Status& other) {
  const Node_Status* voter = find_voter_of_successor(view.all, other);
  if (!voter || find_voter_of_successor(view.all, writer)) return false;
  const int timeline = voter->last_vote.timeline;
  return writer.last_vote.timeline == timeline || timeline_of(writer) > timeline;
}

// The node that had a quorum last, unless another of these supersedes it. Without a history, only
// the timeline shows which node was promoted last. On a single timeline, a standby may have been
// started as a primary.
const Node_Status* writer_to_keep(const Cluster_View& view, const Node_Pointers& nodes) {
  return std::ranges::max(nodes, {}, [&](const Node_Status* node) {
    // Between two nodes that have a quorum now, it does not matter which had one before.
    const auto ago = node->is_primary() ? std::nullopt : node->reigned();
    const bool is_superseded = std::ranges::any_of(
        nodes, [&](const Node_Status* other) { return supersedes(view, *other, *node); });
    return std::tuple(node->is_primary(), !is_overtaken(view, *node), !is_superseded,
                      ago.has_value(), -ago.value_or(0), timeline_of(*node),
                      node->position.value_or(0));
  });
}

bool has_write_sessions(const Node_Status* node) {
  return std::ranges::any_of(node->balancers, [](const Load_Balancer& balancer) {
    return balancer.for_writes && balancer.is_recent() && balancer.state &&
           balancer.state->sessions > 0;
  });
}

// The only one of these primaries that has sessions for writes through a load balancer, or else the
// only one that was sent writes since they have all been Primary. Sessions count first, because a
// load balancer in the site of a drill routes to the drill's node too, but has no clients.
// Null: there is none, there are several, or it is not known.
const Node_Status* find_primary_in_use(const Node_Pointers& primaries) {
  if (std::ranges::any_of(primaries, [](const Node_Status* node) { return !node->without_writes; }))
    return nullptr;
  if (std::ranges::count_if(primaries, has_write_sessions) == 1)
    return *std::ranges::find_if(primaries, has_write_sessions);
  const Time side_by_side =
      std::ranges::min(primaries, {}, &Node_Status::time_in_state)->time_in_state;
  const Node_Status* found = nullptr;
  for (const Node_Status* node : primaries) {
    if (node->without_writes < side_by_side && std::exchange(found, node)) return nullptr;
  }
  return found;
}

const Node_Status& primary_to_keep(const Cluster_View& view) {
  const Node_Pointers& primaries = view.primaries;
  const auto declared_other_lost = std::ranges::find_if(primaries, [&](const Node_Status* node) {
    return std::ranges::any_of(primaries, [&](const Node_Status* other) {
      return std::ranges::contains(node->lost, other->row.name);
    });
  });
  if (declared_other_lost != primaries.end()) return **declared_other_lost;
  const Node_Status* in_use = find_primary_in_use(primaries);
  return *(in_use ? in_use : writer_to_keep(view, primaries));
}

// Whether repmgr.nodes on `observer` has the node as a failed primary.
bool is_listed_as_failed(const Node_Status& observer, const Node_Status& node) {
  const Node* row = find_node(observer.nodes, node.row.name);
  return row && row->type == "primary" && !row->active;
}

// Whether the former primary can start again, and no unreachable node may have succeeded it.
bool can_resume(const Cluster_View& view, const Node_Status& former, const Node_Status& writer) {
  if (&former == &writer || &former == view.lacks_wal || former.conf.no_space) return false;
  if (former.server != Server::stopped && former.server != Server::silent) return false;
  // The operator has promoted the writer because that server does not start.
  if (former.failed_repair && former.failed_repair->name == find_repair(Repair::start)->name)
    return false;
  const bool writer_came_next =
      former.reigned().value_or(0) < in_seconds(writer.time_in_state) + 600;
  // A failed primary that `former` already knew of came before it.
  return writer_came_next || std::ranges::none_of(view.all, [&](const Node_Status& node) {
           return !node.answered && is_listed_as_failed(writer, node) &&
                  !is_listed_as_failed(former, node);
         });
}

// Whether the writer has every complete record that `former` is known to have written. A standby
// that has received all of that WAL, and whose replay has ended at the promotion, shows that the
// rest is a partial record.
bool has_all_records_of(const Cluster_View& view, const Node_Status& writer,
                        const Node_Status& former) {
  return has_all_wal_of(writer, former) ||
         std::ranges::any_of(view.standbys, [&](const Node_Status* standby) {
           return ends_in_partial_record(*standby, writer) && has_all_wal_of(*standby, former);
         });
}

// Whether the standby received WAL of the old primary beyond the writer's promotion.
bool is_ahead_of_promotion(const Cluster_View& view, const Node_Status& standby,
                           const Node_Status& writer) {
  if (view.is_delayed_on_purpose(standby)) return false;
  // The point of the promotion is not known after a restart, which a void node has often had.
  if (is_overtaken(view, writer)) {
    return timeline_of(standby) < timeline_of(writer) &&
           standby.position > writer.notes.promoted_at;
  }
  // A standby that is not meant to be promoted must have WAL that is worth it.
  const bool is_candidate = standby.row.priority > 0 && standby.row.site == writer.row.site;
  return has_wal_past_promotion(standby, writer) &&
         (is_candidate ||
          is_protected(tolerated_lead(view.all), synchronous_of(writer), standby.row.name,
                       standby.position.value_or(0), writer.notes.promoted_at.value_or(0)));
}

// The primary wrote past the end of its lost WAL before any voter noticed; a repair has found that
// on a standby. Each side now has commits of its own, so only the operator can choose.
Advices histories_have_forked(const Cluster_View& view, const Node_Status& primary) {
  const auto standby = std::ranges::find_if(view.standbys, &Node_Status::has_diverged);
  if (!primary.writes() || standby == view.standbys.end()) return {};
  const Advices choose = {{Repair::by_hand, primary, **standby,
                           "{node} has lost its last WAL, as after a power failure, and has "
                           "accepted writes since. {other} has commits that {node} lacks. Decide "
                           "which history to keep, and save the other one with pg_dump first."}};
  return or_else(
      or_else(choose, "To keep the commits from before the failure",
              {stop_in_favour_of(primary, **standby, "Stop {node}, then promote a standby.")}),
      "To keep the commits since the failure",
      {{Repair::clone, **standby, primary, "Clone {node} from {other}."}});
}

}  // namespace

Advice stop_in_favour_of(const Node_Status& node, const Node_Status& other, std::string_view why) {
  if (const std::optional<Time> time = time_past_promotion(node, other)) {
    return Advice(Repair::stop, node, other, why)
        .with_value(describe_duration(*time))
        .with_warning(
            "{node} was the primary until {value} after the promotion of {other}, so {other} lacks "
            "the commits that {node} acknowledged in that time. They are lost for the cluster. A "
            "rejoin counts them, and keeps their WAL.");
  }
  return Advice(Repair::stop, node, other, why)
      .with_warning(
          "{node} may have acknowledged commits that {other} lacks. They are then lost for the "
          "cluster. A rejoin counts them, and keeps their WAL.");
}

Advice stop_promoted(const Cluster_View& view, const Node_Status& node, const Node_Status& other) {
  return {Repair::stop, node, other,
          is_overtaken(view, node)
              ? "Stop {node}: its promotion counts as overtaken, so it may lack commits that the "
                "primary has acknowledged since."
              : "Stop {node}: it was promoted but never had a quorum, and it may lack commits that "
                "{other} has."};
}

const Node_Status* find_better_primary(const Cluster_View& view, const Node_Status& writer) {
  // A writer that never had a quorum has no acknowledged commits of its own.
  if (writer.reigned()) return nullptr;
  const Node_Status* overtaker = find_overtaker(view, writer);
  const Node_Status* former = overtaker ? overtaker : view.former_primary;
  const auto found = std::ranges::find_if(view.standbys, [&](const Node_Status* standby) {
    return is_ahead_of_promotion(view, *standby, writer) && !supersedes(view, writer, *standby);
  });
  const Node_Status* ahead = found == view.standbys.end() ? nullptr : *found;
  // If the former primary's data are gone for good, that standby has the only copy of its commits.
  if (!former || !can_resume(view, *former, writer) || (ahead && former->conf.no_data))
    return ahead;
  const bool has_more = !has_all_records_of(view, writer, *former) &&
                        !is_timeline_taken_up(view, writer) && !supersedes(view, writer, *former);
  return overtaker || has_more ? former : ahead;
}

Advices two_primaries(const Cluster_View& view) {
  const Node_Pointers& primaries = view.primaries;
  if (primaries.size() < 2) return {};
  for (const Node_Status* node : primaries) {
    if (node->answered) continue;
    return {{Repair::by_hand, *node,
             "Two nodes accept writes (split brain), and {node} does not answer here. Run primgr "
             "--status on a host that reaches both."}};
  }
  const Node_Status& keep = primary_to_keep(view);
  const Node_Status& other = *primaries[primaries[0] == &keep ? 1 : 0];
  const char* why =
      &keep == find_primary_in_use(primaries)
          ? "Two nodes accept writes (split brain). Stop {node}; {other} remains the primary, "
            "because the clients of a load balancer have been using {other}."
          : "Two nodes accept writes (split brain). Stop {node}; {other} remains the primary.";
  return or_else({stop_in_favour_of(other, keep, why)}, "To keep {other} instead",
                 {stop_in_favour_of(keep, other, "Stop {node}.")});
}

Advices primary_lost_wal(const Cluster_View& view) {
  const Node_Status* lost = view.lacks_wal;
  if (!lost || (view.primary && view.primary != lost)) return {};
  const auto voter = std::ranges::find_if(view.all, [&](const Node_Status& node) {
    return names_equal(node.lost_wal, lost->row.name);
  });
  if (voter == view.all.end()) return histories_have_forked(view, *lost);
  Advices accept = {Advice(Repair::forget_timeline, *voter, *lost,
                           "Let {node} vote for {other} again, although {other} has lost commits.")
                        .with_warning("Commits that exist only on the standbys are lost, and each "
                                      "standby has to be cloned again.")};
  if (view.primary) return may_lose_quorum(view, *lost) ? await_refusal(*lost) : accept;
  const Node_Status* best = view.best_standby();
  if (!lost->writes() || !best) return {};
  Advice stop(Repair::stop, *lost, *best,
              "{node} has lost commits that {other} still has, as after a restore from a snapshot "
              "or a lost disk cache. Stop {node}, so that {other} can be promoted.");
  stop.warning =
      "Run no query on {node}, and do not shut it down in any other way: its new WAL can overwrite "
      "those commits on the standbys. Anything written on {node} since the loss is not kept.";
  if (best->position && lost->position > best->position) {
    stop.remark = stop.fill(
        "{node} has already written past the WAL of {other}, which may therefore crash when it is "
        "promoted. Before the stop, save the data of {other} with pg_dump.");
  }
  return or_else({stop}, if_on_purpose, accept);
}

Advices two_writers(const Cluster_View& view) {
  if (view.primary || view.writers.size() < 2) return {};
  const Node_Status& keep = *writer_to_keep(view, view.writers);
  const Node_Status& other = *view.writers[view.writers[0] == &keep ? 1 : 0];
  if (timeline_of(other) > timeline_of(keep) && is_promoted_without_quorum(other) &&
      !is_overtaken(view, other) && is_timeline_taken_up(view, other)) {
    return {stop_in_favour_of(keep, other,
                              "Stop {node}, an old primary: {other} was promoted after it, and a "
                              "standby has that timeline or can fetch it.")};
  }
  if (other.reigned() && !keep.reigned() && supersedes(view, keep, other)) {
    return {stop_in_favour_of(other, keep,
                              "Stop {node}, an old primary: another node has had a quorum after "
                              "it, and {other} was promoted later still.")};
  }
  if (timeline_of(other) != timeline_of(keep) || find_better_primary(view, keep)) {
    if (other.reigned()) {
      return {stop_in_favour_of(other, keep,
                                "Both {node} and {other} were promoted, and neither has a quorum. "
                                "Stop {node}, because {other} was the primary last.")};
    }
    return {stop_promoted(view, other, keep)};
  }
  if (!names_as_primary(keep, keep)) return {register_as_primary(keep)};
  return {{Repair::clone, other, keep,
           "Clone {node} from {other}. Both accept writes on the same timeline, so pg_rewind "
           "cannot tell where they diverged."}};
}

}  // namespace primgr::situations
