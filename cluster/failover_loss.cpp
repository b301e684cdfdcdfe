#include "cluster/failover_loss.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace primgr {

namespace {

Standby_Wal reported_wal(const Node_Status& standby) {
  return {standby.row.name, standby.replication.received, standby.position.value_or(0),
          standby.primary};
}

// What that node knows of the position of `primary`, which may be the node itself.
std::optional<Primary_Position> known_position(const Node_Status& node,
                                               const std::string& primary) {
  if (names_equal(node.row.name, primary) && node.last_position) {
    return Primary_Position{primary, node.last_position, node.is_up() ? 0s : node.time_in_state};
  }
  const std::optional<Primary_Position>& seen = node.primary_position;
  return seen && seen->position && names_equal(seen->name, primary) ? seen : std::nullopt;
}

// The primary reads this together with its own position. The standby's report may be a second
// older, which is much WAL under load.
std::optional<Lsn> find_unsent_wal(const Node_Status& primary, const Node_Status& standby) {
  for (const Attached_Standby& attached : primary.replication.standbys) {
    if (names_equal(attached.name, standby.row.name) && attached.unsent) return attached.unsent;
  }
  if (!primary.position || !standby.position) return std::nullopt;
  return *primary.position - std::min(*primary.position, *standby.position);
}

}  // namespace

Election reported_election(const std::vector<Node_Status>& nodes, const Node_Status& candidate) {
  Election election{reported_wal(candidate), {}, synchronous_of(candidate)};
  for (const Node_Status& node : nodes) {
    if (&node != &candidate && node.is_standby()) election.others.push_back(reported_wal(node));
    const std::optional<Primary_Position> known = known_position(node, candidate.primary);
    if (!known) continue;
    std::optional<Primary_Position>& last = election.primary_position;
    const auto recency = [](const Primary_Position& of) { return std::pair(of.position, -of.age); };
    if (!last || recency(*known) > recency(*last)) last = known;
  }
  return election;
}

std::string find_reported_veto(const std::vector<Node_Status>& nodes,
                               const Node_Status& candidate) {
  const Loss_Limit& limit = candidate.conf.max_loss;
  return limit ? find_veto(*limit, reported_election(nodes, candidate)) : "";
}

Loss_Limit strictest_loss_limit(const std::vector<Node_Status>& nodes) {
  Loss_Limit strictest;
  for (const Node_Status& node : nodes) {
    const Loss_Limit& limit = node.conf.max_loss;
    if (limit && !node.is_witness()) strictest = std::min(strictest.value_or(*limit), *limit);
  }
  return strictest;
}

Loss_Forecast foresee_loss(const Node_Status& primary, const Node_Status& candidate) {
  const Loss_Limit& limit = candidate.conf.max_loss;
  if (limit == 0U && synchronous_of(primary).needed > 0) {
    return {0, false, "A failover would lose no acknowledged commit (--max-loss 0)."};
  }
  const std::optional<Lsn> bytes = find_unsent_wal(primary, candidate);
  const std::string& name = candidate.row.name;
  const std::string end = limit ? " (--max-loss " + print_loss_limit(limit) + ")." : ".";
  if (!bytes) return {{}, false, "It is not known what a failover would lose now" + end};
  if (*bytes == 0)
    return {0, false, "A failover now would lose nothing: " + name + " has all WAL" + end};
  return {bytes, limit > 0U && bytes > limit,
          "A failover now would lose " + describe_size(static_cast<double>(*bytes)) +
              " of WAL that " + name + " has not received" + end};
}

}  // namespace primgr
