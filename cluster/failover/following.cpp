#include "cluster/failover/following.hpp"

#include <algorithm>
#include <sstream>
#include <utility>

#include "cluster/reports/contact.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr {

namespace {

// An operator who promotes it instead also makes the others follow.
bool is_promoted_by_repmgrd(const Node_Status& winner) {
  return winner.is_standby() && winner.promotes_itself() && is_electable(winner) &&
         winner.repmgrd_may_act() && winner.notes.repmgrd_paused != true;
}

// Whether it is up to the voter's repmgrd to follow. A cascading standby keeps its upstream.
bool follows_by_repmgrd(const Node_Status& voter, const Node_Status& winner) {
  return is_promoted_by_repmgrd(winner) && voter.row.upstream == winner.row.upstream;
}

// The standby through which the voter would get the winner's WAL. Null: it would get it directly.
const Node_Status* find_relay(const std::vector<Node_Status>& nodes, const Node_Status& voter,
                              const Node_Status& winner) {
  if (voter.is_witness() || voter.row.upstream == winner.row.upstream) return nullptr;
  const auto relay = std::ranges::find_if(nodes, [&](const Node_Status& node) {
    return node.row.id == voter.row.upstream && node.row.id != winner.row.id && node.is_standby();
  });
  return relay == nodes.end() ? nullptr : &*relay;
}

// A daemon keeps the last address of a name, so a brief failure of the name service does not count.
bool cannot_resolve(const Node_Status& node, const Node_Status& other) {
  return std::ranges::any_of(node.unanswered, [&](const Missing_Vote& peer) {
    return names_equal(peer.name, other.row.name) && peer.why.cause() == Cause::unresolved;
  });
}

// `source`: the winner, or the voter's relay.
std::optional<Follow_Obstacle> find_own_obstacle(const std::vector<Node_Status>& nodes,
                                                 const Node_Status& voter,
                                                 const Node_Status& winner,
                                                 const Node_Status& source) {
  using enum Follow_Obstacle::Kind;
  const auto because = [&](Follow_Obstacle::Kind kind, std::string why) {
    return Follow_Obstacle{kind, &voter, &winner, std::move(why)};
  };
  if (voter.is_standby()) {
    if (!voter.notes.fixed_timeline.empty())
      return because(fixed_timeline, "its recovery_target_timeline is not latest");
    if (is_stranded(voter, source))
      return because(lacks_wal, "it needs WAL that " + source.row.name + " has recycled");
    if (is_stranded(winner, voter))
      return because(is_ahead, "it has WAL that " + winner.row.name + " cannot get");
    if (const std::string setting = find_lower_limit(voter, winner); !setting.empty())
      return because(low_limit, "it has a lower " + setting + " than " + winner.row.name);
  }
  if (!follows_by_repmgrd(voter, winner)) return std::nullopt;
  if (const std::string_view fault = find_repmgrd_fault(nodes, voter); !fault.empty())
    return because(repmgrd, "its repmgrd " + std::string(fault));
  if (cannot_resolve(voter, winner))
    return because(repmgrd, "it cannot resolve the host name of " + winner.row.name);
  // The repmgrd of a witness follows in spite of these two.
  if (voter.is_witness()) return std::nullopt;
  if (voter.notes.repmgrd_paused == true) return because(repmgrd, "its repmgrd is paused");
  if (voter.conf.automatic == false) return because(is_manual, "it has failover = manual");
  return std::nullopt;
}

// Whether the node is one of the other voters that `votes` has counted for the winner.
bool is_counted_in(const Failover_Votes& votes, const std::vector<Node_Status>& nodes,
                   const Node_Status& node, const Node_Status& winner) {
  return (node.is_standby() || node.is_witness()) && node.row.id != winner.row.id &&
         !names_equal(node.row.name, winner.primary) && have_same_voters(nodes, winner, node) &&
         !std::ranges::contains(votes.missing, node.row.name, &Missing_Vote::name);
}

// Those of the voters that the winner's daemon has counted.
std::vector<Follow_Obstacle> find_obstacles(const std::vector<Node_Status>& nodes,
                                            const Node_Status& winner) {
  std::vector<Follow_Obstacle> obstacles;
  if (!winner.failover) return obstacles;
  for (const Node_Status& voter : nodes) {
    const auto obstacle = find_follow_obstacle(nodes, voter, winner);
    if (obstacle && is_counted_in(*winner.failover, nodes, voter, winner))
      obstacles.push_back(*obstacle);
  }
  return obstacles;
}

bool lacks_fallback(const Node_Status& node) {
  return node.promotes_itself() && node.conf.lacks_follow_fallback && !node.is_witness();
}

bool depends_on_fallback(const std::vector<Node_Status>& nodes, const Node_Status& winner) {
  const std::optional<Failover_Votes> quorum = foresee_quorum(nodes, winner);
  if (!quorum || !quorum->enough()) return false;
  const Failover_Votes& votes = *quorum;
  const auto at_risk = std::ranges::count_if(nodes, [&](const Node_Status& voter) {
    const Node_Status* relay = find_relay(nodes, voter, winner);
    const Node_Status& follower = relay ? *relay : voter;
    return lacks_fallback(follower) && follows_by_repmgrd(follower, winner) &&
           is_counted_in(votes, nodes, voter, winner);
  });
  return std::cmp_greater(at_risk, votes.spare());
}

}  // namespace

std::optional<Follow_Obstacle> find_follow_obstacle(const std::vector<Node_Status>& nodes,
                                                    const Node_Status& voter,
                                                    const Node_Status& winner) {
  const Node_Status* node = &voter;
  // The upstreams in repmgr.nodes may form a circle.
  for (std::size_t hops = 0; node && hops < nodes.size(); ++hops) {
    const Node_Status* relay = find_relay(nodes, *node, winner);
    if (auto obstacle = find_own_obstacle(nodes, *node, winner, relay ? *relay : winner)) {
      if (node == &voter) return obstacle;
      return Follow_Obstacle{Follow_Obstacle::Kind::upstream, &voter, &winner,
                             "it streams through " + node->row.name + ", which would not follow"};
    }
    node = relay;
  }
  if (!has_too_short_lease(nodes, voter, winner)) return std::nullopt;
  return Follow_Obstacle{Follow_Obstacle::Kind::short_lease, &voter, &winner,
                         Reason(Cause::short_lease, winner.row.name)};
}

std::optional<Failover_Votes> foresee_quorum(const std::vector<Node_Status>& nodes,
                                             const Node_Status& winner) {
  if (!winner.failover) return std::nullopt;
  Failover_Votes votes = *winner.failover;
  for (const Follow_Obstacle& obstacle : find_obstacles(nodes, winner)) {
    if (votes.counted > 0) --votes.counted;
    votes.missing.push_back({obstacle.voter->row.name, Reason(obstacle.why)});
  }
  return votes;
}

bool is_electable(const Node_Status& standby) {
  const Node* upstream = find_node(standby.nodes, standby.row.upstream);
  return standby.row.priority > 0 && (!upstream || upstream->type != "standby");
}

std::vector<Follow_Obstacle> find_decisive_obstacles(const std::vector<Node_Status>& nodes) {
  std::vector<Follow_Obstacle> decisive;
  for (const Node_Status& winner : nodes) {
    if (!winner.lag.streaming || !is_electable(winner)) continue;
    const std::vector<Follow_Obstacle> obstacles = find_obstacles(nodes, winner);
    if (obstacles.size() > winner.failover.value_or(Failover_Votes()).spare())
      decisive.append_range(obstacles);
  }
  return decisive;
}

std::vector<std::string> find_needed_fallbacks(const std::vector<Node_Status>& nodes) {
  std::vector<const Node_Status*> winners;
  for (const Node_Status& node : nodes) {
    if (depends_on_fallback(nodes, node)) winners.push_back(&node);
  }
  // The primary is among them, because it is a standby after the next switchover.
  std::vector<std::string> names;
  for (const Node_Status& node : nodes) {
    const auto is_elected_by_it = [&](const Node_Status* winner) {
      return have_same_voters(nodes, *winner, node);
    };
    if (lacks_fallback(node) && std::ranges::any_of(winners, is_elected_by_it))
      names.push_back(node.row.name);
  }
  return names;
}

bool is_stranded(const Node_Status& standby, const Node_Status& source) {
  // After a start, nothing counts as received until all WAL on the disk has been replayed.
  const bool may_get_wal =
      standby.lag.streaming || standby.notes.has_restore_command || !standby.replication.received;
  return !may_get_wal && standby.position && standby.position < source.notes.oldest_wal;
}

std::string find_lower_limit(const Node_Status& standby, const Node_Status& other) {
  if (standby.notes.limits == other.notes.limits) return {};
  std::istringstream own(standby.notes.limits), others(other.notes.limits);
  for (const char* setting : standby_limits) {
    int limit = 0, needed = 0;
    if (own >> limit && others >> needed && limit < needed) return setting;
  }
  return {};
}

}  // namespace primgr
