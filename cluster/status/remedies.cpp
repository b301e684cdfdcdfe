#include "cluster/status/remedies.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/status/outlook.hpp"

namespace primgr {

namespace {

// Such a standby learns of a new primary, and asks for more WAL, only when it has replayed the WAL
// that it has.
std::optional<Advice> advise_on_delay(const Node_Status& standby, const Node_Status& primary) {
  if (standby.replication.paused) {
    return Advice(Repair::by_hand, standby,
                  "Replay is paused on the delayed standby {node}. When you no longer need its "
                  "present data, run `SELECT pg_wal_replay_resume()` there.");
  }
  const bool knows_primary = names_as_primary(standby, primary);
  if (knows_primary && standby.lag.streaming) return std::nullopt;
  // The delay begins with the promotion, or with the last WAL that it has received.
  const Time waited =
      knows_primary ? standby.streamed.value_or(standby.time_in_state) : primary.time_in_state;
  const Time limit = standby.replication.apply_delay + 1min;
  return wait_until(
      Advice(Repair::wait, standby, primary,
             "Wait: {node} is a delayed standby, and follows {other} once it has replayed the "
             "earlier WAL. That should take at most {value} more.")
          .with_value(describe_duration(limit - std::min(waited, limit))),
      waited, limit,
      "The delayed standby {node} should follow {other} by now, and is overdue. Check in its log "
      "what its replay waits for.");
}

// What to do about that problem of the node. Empty: its text says that, or its kind is unknown.
std::string_view find_node_remedy(const Node_Status& node, const Problem& problem) {
  using enum Problem::Kind;
  switch (problem.cause) {
    case replication:  // its text is that of lag.problem
      return node.lag.problem.cause() == Cause::right
                 ? "Grant pg_read_all_stats to that role, or run primgr --setup on the primary."
                 : "Read PostgreSQL's log on {node}, which says why it receives no WAL.";
    case missing_votes:
    case no_quorum:
      return "Run `journalctl -u primgr` on each voter that is named, which logs why it gives no "
             "vote.";
    case no_primary:
    case old_node_list:
      return "Make `SELECT * FROM repmgr.nodes` work on {node}, with exactly one active primary.";
    case moved_node:
      return "Put that node's present host into conninfo in its repmgr.conf, and register it "
             "again.";
    case rival_primary:
    case wrong_primary:
      return "Run primgr --status on the node that is named, and follow its step.";
    default:
      return "";
  }
}

std::string find_obstacle_remedy(Promotion_Obstacle::Kind kind) {
  using enum Promotion_Obstacle::Kind;
  switch (kind) {
    case no_repmgrd:
    case winner_lacks_repmgrd:
    case winner_is_not_ready:
    case winner_holds_no_election:
      return "Restart repmgrd there.";
    case no_priority:
      return "Give a standby a priority above 0 in its repmgr.conf, register it again, and restart "
             "its repmgrd.";
    case inactive:
      return "Run `repmgr standby register --force` there.";
    case winner_is_manual:
      return "Set failover = automatic in its repmgr.conf, and restart its repmgrd.";
    case winner_is_paused:
      return "Run `repmgr service unpause`.";
    case empty_location:
      return "";
    case too_few_visible:
      return "Start the nodes that are down, or unregister those that are gone for good.";
    case commits_would_wait:
      return "List another standby in its synchronous_standby_names.";
    case is_vetoed:
    case would_be_vetoed:
    case lacks_too_much:
      break;
  }
  const std::string remedy =
      "Let the standbys catch up: pause bulk writes on {node}, or speed up their network or "
      "their disks. The veto ends as soon as one has received that WAL.";
  return kind == lacks_too_much ? remedy
                                : remedy + " " + std::string(situations::accept_longer_loss);
}

Advice by_hand(const Node_Status& node, std::string sentences) {
  return Advice(Repair::by_hand, node, "{value}").with_value(std::move(sentences));
}

Advice with_remedy(const Node_Status& node, const std::string& finding, std::string_view remedy) {
  const std::string action = by_hand(node, "").fill(remedy);
  return by_hand(node, std::string(trimmed(and_then(finding, action))));
}

}  // namespace

Advice advise_on_node(const Cluster_View& view, const Node_Status& node) {
  if (view.primary && view.is_delayed_on_purpose(node)) {
    if (std::optional<Advice> advice = advise_on_delay(node, *view.primary)) return *advice;
  }
  const Problem& problem = node.problems.front();
  return with_remedy(node, "On " + node.row.name + ", " + problem, find_node_remedy(node, problem));
}

Advice advise_on_site(const Node_Status& anywhere, const Problem& problem) {
  return by_hand(anywhere, problem.remedy.empty() ? problem : problem.remedy);
}

Advice advise_on_obstacle(const Node_Status& anywhere, const Promotion_Obstacle& obstacle) {
  return with_remedy(anywhere, "No standby would take over, because " + describe_obstacle(obstacle),
                     find_obstacle_remedy(obstacle.kind));
}

}  // namespace primgr
