#include "cluster/succession.hpp"

#include <algorithm>

namespace primgr {

namespace {

// How long ago the node first ran as a primary after it had been a standby. None: it has not, or
// its history does not go back that far.
std::optional<Time> time_since_promotion(const Node_Status& node) {
  std::optional<Time> ago;
  for (auto change = node.history.rbegin(); change != node.history.rend(); ++change) {
    if (change->to == State::standby) return ago;
    const bool runs = change->to == State::unknown || change->to == State::primary;
    if (runs && change->ago >= 0s) ago = change->ago;
    if (change->from == State::standby) return ago;
  }
  return std::nullopt;
}

}  // namespace

bool is_promoted_without_quorum(const Node_Status& node) {
  return time_since_promotion(node) && !node.is_primary() && !node.reigned();
}

std::optional<Time> time_past_promotion(const Node_Status& node, const Node_Status& promoted) {
  // Each daemon notices a change a little late, and the reports are not of the same instant.
  constexpr Time inaccuracy = 2s;
  const std::optional<Time> promotion = time_since_promotion(promoted);
  const std::optional<double> end = node.is_primary() ? 0 : node.reigned();
  if (&node == &promoted || !promotion || !end) return std::nullopt;
  const Time time = *promotion - from_seconds(*end);
  return time > inaccuracy ? std::optional(time) : std::nullopt;
}

bool is_overtaken(const Cluster_View& view, const Node_Status& node) {
  const Node_Status* other = view.primary ? view.primary : view.former_primary;
  return other && is_promoted_without_quorum(node) && time_past_promotion(*other, node);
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
  // After a start, nothing counts as received until all WAL on the disk has been replayed.
  return !replication.received || replication.position < replication.received;
}

bool is_replaying_towards(const Node_Status& standby, const Node_Status& writer) {
  const std::optional<Lsn>& fork = writer.notes.promoted_at;
  const bool is_at_fork =
      fork && standby.replication.position >= fork && timeline_of(standby) < timeline_of(writer);
  return is_replaying(standby) && !is_at_fork && timeline_of(standby) <= timeline_of(writer);
}

}  // namespace primgr
