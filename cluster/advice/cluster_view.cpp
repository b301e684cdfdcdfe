#include "cluster/advice/cluster_view.hpp"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "cluster/advice/succession.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

Cluster_View::Cluster_View(const std::vector<Node_Status>& nodes)
    : all(nodes), last(find_last_primary(nodes)) {
  for (const Node_Status& node : all) {
    up_first.push_back(&node);
    if (node.is_standby()) standbys.push_back(&node);
    if (node.is_primary()) primaries.push_back(&node);
    if (node.writes()) writers.push_back(&node);
    if (!starting && node.server == Server::starting && !node.is_witness()) starting = &node;
    const auto ago = node.reigned();
    if (ago && (!former_primary || ago < former_primary->reigned())) former_primary = &node;
  }
  std::stable_partition(up_first.begin(), up_first.end(), std::mem_fn(&Node_Status::is_up));
  if (primaries.size() == 1) last = primary = primaries.front();
  // The database on the newest timeline may name a node that has never been the primary.
  const Node_Status* overtaker = last ? find_overtaker(*this, *last) : nullptr;
  if (overtaker && !overtaker->is_standby()) last = overtaker;
  for (const Node_Status& node : all) {
    const Node_Status* lost =
        find(node.has_diverged() ? node.failed_repair->target : node.lost_wal);
    if (lost && !lost->is_standby()) lacks_wal = lost;
  }
  // Nobody waits for that server. It can take a minute to stop, since its standbys are ahead.
  if (starting == lacks_wal) starting = nullptr;
  if (last) promotion = foresee_promotion(all, last->row);
}

bool Cluster_View::is_followed(const Node_Status& node) const {
  // A delayed standby may still name this node, and already stream from another.
  return std::ranges::any_of(all, [&](const Node_Status& standby) {
    const bool from_another = std::ranges::any_of(all, [&](const Node_Status& other) {
      return &other != &node && receives_from(standby, other);
    });
    return standby.lag.streaming && names_as_primary(standby, node) && !from_another;
  });
}

bool Cluster_View::is_delayed_on_purpose(const Node_Status& node) const {
  return is_delayed(node) && last && node.row.site != last->row.site;
}

Node_Pointers Cluster_View::standbys_that_would_replace(const Node_Status& node) const {
  Node_Pointers found;
  std::ranges::copy_if(standbys, std::back_inserter(found), [&](const Node_Status* standby) {
    return names_as_primary(*standby, node) && standby->repmgrd_may_act() &&
           standby->notes.repmgrd_paused == false && standby->conf.automatic == true;
  });
  return found;
}

const Node_Status* Cluster_View::best_standby() const {
  if (standbys.empty()) return nullptr;
  const Wal_Account account = reported_account(
      all,
      *std::ranges::max(standbys, {}, [](const Node_Status* node) { return timeline_of(*node); }));
  // While a primary writes, the standbys overtake each other, and the choice must not change
  // between --status and --repair. A switchover waits until the standby has caught up.
  const Lsn limit = primary ? negligible_wal : tolerated_lead(all);
  return std::ranges::max(standbys, {}, [&](const Node_Status* node) {
    const Standby_Wal& wal = account.at(node->row.name);
    const bool has_most = !is_outranked(limit, account, wal);
    // With --max-loss 0, a node that commits do not wait for has a quorum of its own.
    const bool may_lead = !is_delayed(*node) && (limit > 0 || account.configured.has(wal.name));
    return std::tuple(has_most && may_lead, wal.priority > 0,
                      last && node->row.site == last->row.site, wal.timeline,
                      primary && has_most ? 0 : wal.end(), wal.priority);
  });
}

bool is_repmgrd_paused(const Cluster_View& view) {
  return std::ranges::any_of(
      view.all, [](const Node_Status& node) { return node.notes.repmgrd_paused == true; });
}

int timeline_of(const Node_Status& node) {
  return node.replication.timeline.value_or(0);
}

bool names_as_primary(const Node_Status& node, const Node_Status& primary) {
  return names_equal(node.primary, primary.row.name);
}

bool is_vote_needed(const Node_Status& voter, const Node_Status& primary) {
  return primary.votes.spare() == 0 && std::ranges::any_of(primary.voters, [&](const Voter& vote) {
           return vote.counts && names_equal(vote.name, voter.row.name);
         });
}

bool receives_from(const Node_Status& standby, const Node_Status& sender) {
  return !sender.row.host.empty() && sender.row.host == standby.replication.from;
}

bool is_attached(const Node_Status& standby, const Node_Status& sender) {
  return std::ranges::any_of(sender.replication.standbys, [&](const Attached_Standby& attached) {
    return names_equal(attached.name, standby.row.name);
  });
}

std::vector<std::string> find_unregistered_replicas(const Node_Status& primary) {
  if (primary.nodes.empty()) return {};  // it has not read them
  std::vector<std::string> names;
  for (const Attached_Standby& standby : primary.replication.standbys) {
    // A backup or a WAL archiver replays nothing.
    const bool is_replica = standby.behind && standby.state != "logical";
    if (is_replica && !find_node(primary.nodes, standby.name)) names.push_back(standby.name);
  }
  return names;
}

bool is_delayed(const Node_Status& node) {
  return node.replication.apply_delay > max_late_vote;
}

bool is_held_back(const Node_Status& standby) {
  const Replication& replication = standby.replication;
  return replication.paused || replication.apply_delay > 0s || standby.notes.replay_blocked;
}

bool is_safe_to_start(const Node_Status& node) {
  return node.server == Server::stopped && !node.wrote() && !node.conf.no_data;
}

namespace {

bool has_received_past_promotion(const Node_Status& standby, const Node_Status& writer) {
  const auto& fork = writer.notes.promoted_at;
  return fork && standby.position > fork && timeline_of(standby) < timeline_of(writer);
}

}  // namespace

bool ends_in_partial_record(const Node_Status& standby, const Node_Status& writer) {
  return has_received_past_promotion(standby, writer) && !is_held_back(standby) &&
         standby.replication.position == writer.notes.promoted_at;
}

bool has_wal_past_promotion(const Node_Status& standby, const Node_Status& writer) {
  return has_received_past_promotion(standby, writer) && !ends_in_partial_record(standby, writer);
}

bool has_all_wal_of(const Node_Status& node, const Node_Status& other) {
  const auto& end = other.last_position;
  const auto& own = node.in_recovery ? node.position : node.notes.promoted_at;
  return end && own && *own >= *end;
}

}  // namespace primgr
