#include "cluster/advice/succession.hpp"

#include <algorithm>

namespace primgr {

namespace {

// A voter whose record shows that a promotion of the node is void. Null: there is none.
//
// A record alone does not show that. It also has standbys that are merely down, so the node must
// have been promoted. And the record of an old primary does not count: n1 records n2 while n2 is
// down, and then fails; n2 returns as a standby and is promoted rightly, but n1 has not seen that.
const Node_Status* find_refusing_voter(const Cluster_View& view, const Node_Status& node) {
  const auto had_quorum = [](const Node_Status& of) { return of.reigned() && !of.is_standby(); };
  const bool was_promoted = node.writes() || node.is_promoting() || (!node.is_up() && node.wrote());
  if (node.is_primary() || had_quorum(node) || (node.answered && !was_promoted)) return nullptr;
  const Node_Status* found = nullptr;
  for (const Node_Status& voter : view.all) {
    if (had_quorum(voter) && !voter.is_primary()) continue;
    // Only the voters that name an unreachable node show that it was promoted. It may have had a
    // quorum unless all of them refuse it.
    if (!node.answered && !names_as_primary(voter, node)) continue;
    if (holds_void(voter, node)) {
      found = &voter;
    } else if (!node.answered) {
      return nullptr;
    }
  }
  return found;
}

}  // namespace

bool holds_void(const Node_Status& voter, const Node_Status& node) {
  return std::ranges::any_of(
      voter.overtaken, [&](const std::string& name) { return names_equal(name, node.row.name); });
}

const Node_Status* find_overtaker(const Cluster_View& view, const Node_Status& node) {
  if (const Node_Status* voter = find_refusing_voter(view, node)) {
    return view.find(voter->overtaken_by);
  }
  const Node_Status* other = view.primary ? view.primary : view.former_primary;
  const bool is_shown =
      other && is_promoted_without_quorum(node) && time_past_promotion(*other, node);
  return is_shown ? other : nullptr;
}

bool is_timeline_taken_up(const Cluster_View& view, const Node_Status& writer) {
  return std::ranges::any_of(view.standbys, [&](const Node_Status* standby) {
    if (has_wal_past_promotion(*standby, writer)) return false;
    const bool has_timeline = writer.notes.promoted_at
                                  ? timeline_of(*standby) == timeline_of(writer)
                                  : names_as_primary(*standby, writer);
    return has_timeline || is_attached(*standby, writer) || standby->notes.has_restore_command;
  });
}

bool is_replaying(const Node_Status& standby) {
  const Replication& replication = standby.replication;
  if (!standby.is_standby() || !replication.position || is_held_back(standby)) return false;
  // What is left is a partial record. The daemon reads the note every 2 s.
  if (standby.notes.replay_awaits_wal && standby.replay_idle > 3s) return false;
  // After a start, nothing counts as received until all WAL on the disk has been replayed.
  return !replication.received || replication.position < replication.received;
}

bool is_replaying_towards(const Node_Status& standby, const Node_Status& writer) {
  const std::optional<Lsn>& fork = writer.notes.promoted_at;
  const bool is_at_fork =
      fork && standby.replication.position >= fork && timeline_of(standby) < timeline_of(writer);
  return is_replaying(standby) && !is_at_fork && timeline_of(standby) <= timeline_of(writer);
}

bool would_fail_promotion(const Node_Status& standby) {
  // A standby that has reached its target pauses there.
  return standby.is_standby() && !standby.notes.recovery_target.empty() &&
         !standby.replication.paused;
}

Advices with_recovery_target_cleared(Advices advices) {
  for (Advice& advice : advices) {
    const bool promotes = advice.repair == Repair::promote || advice.repair == Repair::switchover;
    if (!promotes || !would_fail_promotion(*advice.on)) continue;
    const std::string_view when = advice.when;
    advice = Advice(Repair::clear_recovery_target, *advice.on,
                    "Remove the {value} of {node}, so that it can be promoted.")
                 .with_value(advice.on->notes.recovery_target);
    advice.when = when;
  }
  return advices;
}

}  // namespace primgr
