#include "cluster/failover/promotion.hpp"

#include <algorithm>
#include <functional>

#include "base/text.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/failover/synchronous.hpp"
#include "cluster/reports/contact.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr {

namespace {

using Kind = Promotion_Obstacle::Kind;

enum class Counted { registered, up };

// Whether commits on `primary` wait for ever without the node `lost`.
bool waits_without(const std::vector<Node_Status>& nodes, Counted counted,
                   const Node_Status& primary, const std::string& lost) {
  const Synchronous synchronous = synchronous_of(primary);
  if (synchronous.needed == 0) return false;  // most are so, and a cluster may have 1,000 nodes
  return std::ranges::count_if(nodes, [&](const Node_Status& node) {
           return (counted == Counted::registered || node.is_up()) && !node.is_witness() &&
                  &node != &primary && !names_equal(node.row.name, lost) &&
                  synchronous.has(node.row.name);
         }) < synchronous.needed;
}

// The settings that end commits when one node is lost. A node that is down is no fault of a
// setting.
void find_waits(const std::vector<Node_Status>& nodes, const Node& primary, Promotion& promotion) {
  std::vector<std::string> all;
  const Node_Status* const now = find_status(nodes, primary.name);
  for (const Node_Status& member : nodes) {
    if (member.is_witness()) continue;
    all.push_back(member.row.name);
    if (member.is_standby() && waits_without(nodes, Counted::registered, member, primary.name))
      promotion.would_wait.push_back(&member);
    if (now && now != &member && !commits_wait(*now) &&
        waits_without(nodes, Counted::registered, *now, member.row.name)) {
      promotion.indispensable.push_back(member.row.name);
    }
  }
  if (all.size() > 2) promotion.anybody = print_standby_names(all);
}

// The longest of the voters' times, if the `spare` slowest ones are not needed.
Time longest_needed(std::vector<Time> times, std::size_t spare) {
  std::ranges::sort(times, std::greater());
  return spare < times.size() ? times[spare] : 0s;
}

// A standby votes for `chosen` once it has replayed the promotion.
Time replay_time(const std::vector<Node_Status>& nodes,
                 const std::vector<const Node_Status*>& attached, const Node_Status& chosen,
                 std::size_t spare) {
  std::vector<Time> voters;
  for (const Node_Status* member : attached) {
    const bool votes =
        have_same_voters(nodes, chosen, *member) && !find_follow_obstacle(nodes, *member, chosen);
    if (member != &chosen && votes) voters.push_back(member->lag.catch_up.value_or(0s));
  }
  return std::max(chosen.lag.catch_up.value_or(0s), longest_needed(std::move(voters), spare));
}

// When enough voters of `chosen` are free of their leases to a primary whose host is lost.
Time time_until_unbound(const std::vector<Node_Status>& nodes, const Node& primary,
                        const Node_Status& chosen, std::size_t spare) {
  const bool for_cluster = std::ranges::any_of(nodes, &Node_Status::votes_for_cluster);
  if (!have_same_voters(for_cluster, primary, chosen.row)) return 0s;
  std::vector<Time> leases;
  for (const Node_Status& node : nodes) {
    if (node.row.id != primary.id && node.is_up() &&
        have_same_voters(for_cluster, primary, node.row))
      leases.push_back(find_vote_lease(nodes, node).value_or(0s));
  }
  return longest_needed(std::move(leases), spare);
}

// The times that decide the write downtime if repmgrd promotes `chosen`. `attached`: the nodes
// that are up and attached to the primary.
Repmgrd_Times deciding_times(const std::vector<Node_Status>& nodes,
                             const std::vector<const Node_Status*>& attached, const Node& primary,
                             const Node_Status& chosen) {
  Repmgrd_Times times = with_limits_of(primary, chosen.conf.times);
  times.standbys = 0;
  // A standby stops its attempts when the winner notifies it, but finishes its election first.
  for (const Node_Status* member : attached) {
    if (!member->is_standby() || member->repmgrd_is_stopped()) continue;
    const Repmgrd_Times& other = member->conf.times;
    ++times.standbys;
    times.failover_delay = std::max(times.failover_delay, other.failover_delay);
    times.disconnect_timeout = std::max(times.disconnect_timeout, other.disconnect_timeout);
    times.notification_timeout = std::min(times.notification_timeout, other.notification_timeout);
    for (const std::string& name : other.commands) {
      const bool is_run = name != "promote_command" && name != "service_promote_command";
      if (is_run && !std::ranges::contains(times.commands, name)) times.commands.push_back(name);
    }
  }
  const std::optional<Failover_Votes> votes = foresee_quorum(nodes, chosen);
  // A witness sleeps through all of its attempts before it follows, and votes.
  const bool needs_all_votes = votes && votes->spare() == 0;
  const auto longest = [](const Repmgrd_Times& of) {
    return of.after_lost_host().value_or(of.after_crash());
  };
  for (const Node_Status* member : attached) {
    if (!needs_all_votes || !member->is_witness() || member->conf.user.empty()) continue;
    const Repmgrd_Times& own = member->conf.times;
    Repmgrd_Times witness = with_limits_of(primary, {own.attempts, own.interval, own.monitor});
    witness.promote_sleep = 0;
    witness.addresses = own.addresses;
    witness.commands = times.unknowns();
    if (longest(witness) > longest(times)) times = witness;
  }
  times.replay = replay_time(nodes, attached, chosen, votes ? votes->spare() : 0);
  times.vote_lease = time_until_unbound(nodes, primary, chosen, votes ? votes->spare() : 0);
  // After a crash, the primary's daemon releases the leases.
  const Node_Status* status = find_status(nodes, primary.name);
  const std::optional<Timing>& timing = status && status->timing ? status->timing : chosen.timing;
  if (status && status->restarts_after_crash) times.restart_delay = status->restart_delay;
  times.check_delay = timing ? std::min(timing->check_delay, times.vote_lease) : 0s;
  return times;
}

// How many more child nodes the primary may lose before its repmgrd runs
// child_nodes_disconnect_command. None: it runs no such command.
std::optional<std::size_t> spare_child_nodes(const std::vector<Node_Status>& nodes,
                                             const Node& primary) {
  const Node_Status* const status = find_status(nodes, primary.name);
  if (!status || !status->conf.child_nodes || status->repmgrd_is_stopped()) return std::nullopt;
  const Child_Node_Limits& limits = *status->conf.child_nodes;
  int registered = 0, connected = 0;
  for (const Node_Status& node : nodes) {
    if (node.row.upstream != primary.id || (node.is_witness() && !limits.include_witness)) continue;
    ++registered;
    if (node.is_witness() ? node.is_up() : node.lag.streaming) ++connected;
  }
  return static_cast<std::size_t>(std::max(connected - limits.required(registered), 0));
}

// Null: there are no candidates.
const Node_Status* find_elected(const std::vector<Node_Status>& nodes,
                                const std::vector<const Node_Status*>& candidates) {
  if (candidates.empty()) return nullptr;
  const std::vector<std::string> names = names_of(candidates);
  const Wal_Account account = reported_account(nodes, *candidates.front());
  const Standby_Wal* winner = find_winner(account, names);
  return winner ? find_status(nodes, winner->name) : candidates.front();
}

// The nodes that repmgr.nodes attaches to the primary, as its election sees them.
struct Electorate {
  std::size_t attached = 0;
  std::vector<const Node_Status*> visible = {}, candidates = {};
  std::vector<std::string> stopped = {}, excluded = {};  // without repmgrd; with priority = 0
  std::vector<std::string> inactive = {};  // running standbys, which are in none of these lists
  bool is_known = false, is_automatic = false;  // on some standby

  bool lacks_repmgrd(const Node_Status& node) const {
    return std::ranges::contains(stopped, node.row.name);
  }
};

bool has_failed(const std::vector<Node_Status>& nodes, const Node& primary) {
  const Node_Status* const status = find_status(nodes, primary.name);
  return !status || (!status->writes() && !status->is_primary());
}

Electorate find_electorate(const std::vector<Node_Status>& nodes, const Node& primary) {
  Electorate found;
  for (const Node_Status& member : nodes) {
    if (member.row.upstream != primary.id || names_equal(member.row.name, primary.name)) continue;
    if (member.row.active) ++found.attached;
    if (member.row.active && member.is_up()) found.visible.push_back(&member);
    if (!member.is_up() || !member.is_standby()) continue;
    found.is_known = found.is_known || (member.notes.repmgrd_runs && member.conf.automatic);
    found.is_automatic = found.is_automatic || member.conf.automatic == true;
    if (!member.row.active) {
      found.inactive.push_back(member.row.name);
      continue;
    }
    if (member.notes.repmgrd_runs != true) found.stopped.push_back(member.row.name);
    if (member.row.priority > 0) found.candidates.push_back(&member);
    if (member.row.priority <= 0) found.excluded.push_back(member.row.name);
  }
  return found;
}

// A repmgrd that meets a pause while it lacks the primary goes into degraded monitoring, and holds
// no election until it has seen that primary again. Each election against a primary with a quorum
// renews the record of a veto, so that state shows as a record that grows old, and then expires.
bool have_elections_ended(const std::vector<Node_Status>& nodes, const Node& primary,
                          const Node_Status& chosen) {
  const Node_Status* status = find_status(nodes, primary.name);
  if (!status || !status->is_primary() || !chosen.conf.times.asks_primgr) return false;
  const Time since_sight = chosen.time_without_upstream();
  Time since_election = since_sight;
  for (const Node_Status& node : nodes) {
    if (node.veto) since_election = std::min(since_election, node.veto->ago);
  }
  const bool has_had_veto = since_election < since_sight || since_sight > veto_lifetime;
  // repmgrd sleeps after a veto. Only --setup shortens its election_rerun_interval.
  const Time sleep = chosen.lacks_setup ? 15s : 0s;
  return has_had_veto && std::min(since_election, status->time_in_state) >
                             with_limits_of(primary, chosen.conf.times).longest_failover() + sleep;
}

bool lacks_more_than_size_limit(const std::vector<Node_Status>& nodes, const Node_Status& standby) {
  const Loss_Limit& limit = standby.conf.max_loss;
  const Wal_Account account = reported_account(nodes, standby);
  return limit.is_size() && find_lacking_wal(account, account.at(standby.row.name)) > limit.bytes;
}

// What keeps repmgrd from promoting the winner of its election.
std::optional<Promotion_Obstacle> find_election_obstacle(const std::vector<Node_Status>& nodes,
                                                         const Node& primary,
                                                         const Electorate& electorate,
                                                         const Node_Status& chosen) {
  const auto obstacle = [&](Kind kind) { return Promotion_Obstacle{kind, chosen.row.name}; };
  if (chosen.conf.automatic == false) return obstacle(Kind::winner_is_manual);
  if (electorate.lacks_repmgrd(chosen)) return obstacle(Kind::winner_lacks_repmgrd);
  if (const std::string_view fault = find_repmgrd_fault(nodes, chosen); !fault.empty()) {
    return Promotion_Obstacle{
        .kind = Kind::winner_is_not_ready, .subject = chosen.row.name, .fault = fault};
  }
  if (chosen.notes.repmgrd_paused == true) return obstacle(Kind::winner_is_paused);
  const auto is_near = [&](const Node_Status* node) { return node->row.site == primary.site; };
  if (std::ranges::none_of(electorate.visible, is_near))
    return Promotion_Obstacle{Kind::empty_location, primary.site};
  if (2 * electorate.visible.size() <= electorate.attached) {
    return Promotion_Obstacle{.kind = Kind::too_few_visible,
                              .visible = electorate.visible.size(),
                              .attached = electorate.attached};
  }
  // repmgrd holds no election either for a primary that has come back as a standby.
  const Node_Status* const status = find_status(nodes, primary.name);
  if ((status && status->is_standby()) || have_elections_ended(nodes, primary, chosen))
    return obstacle(Kind::winner_holds_no_election);
  return std::nullopt;
}

}  // namespace

Repmgrd_Times with_limits_of(const Node& row, Repmgrd_Times times) {
  times.connect_timeout = from_seconds(row.connect_timeout.value_or(0));
  times.user_timeout = from_seconds(row.user_timeout.value_or(0));
  return times;
}

bool is_waited_for(const Node_Status& primary, const std::string& standby) {
  return synchronous_of(primary).has(standby);
}

bool commits_wait(const Node_Status& primary) {
  return primary.replication.known &&
         std::ranges::count_if(primary.replication.standbys, [](const Attached_Standby& standby) {
           return standby.sync != "async" && standby.sync != "potential";
         }) < synchronous_of(primary).needed;
}

Promotion foresee_promotion(const std::vector<Node_Status>& nodes, const Node& primary) {
  Promotion promotion;
  // With --max-loss 0, commits are meant to wait when too many nodes are lost.
  if (!strictest_loss_limit(nodes).is_zero()) find_waits(nodes, primary, promotion);
  promotion.spare_child_nodes = spare_child_nodes(nodes, primary);
  const Electorate electorate = find_electorate(nodes, primary);
  promotion.known = electorate.is_known;
  promotion.manual = promotion.known && !electorate.is_automatic;
  if (!promotion.known || promotion.manual) return promotion;
  if (electorate.candidates.empty() && !electorate.inactive.empty()) {
    promotion.obstacle = {Kind::inactive, "", electorate.inactive};
    return promotion;
  }
  // Each repmgrd finds the same node. It skips a node whose repmgrd was stopped cleanly, but not
  // one whose repmgrd was killed.
  std::vector<const Node_Status*> candidates = electorate.candidates;
  const bool none_runs =
      electorate.stopped.size() == candidates.size() + electorate.excluded.size();
  std::erase_if(candidates, [&](const Node_Status* node) {
    return electorate.lacks_repmgrd(*node) && node->notes.repmgrd_registered == false;
  });
  const Node_Status* const winner = none_runs ? nullptr : find_elected(nodes, candidates);
  if (!winner) {
    promotion.obstacle = none_runs || !electorate.candidates.empty()
                             ? Promotion_Obstacle{Kind::no_repmgrd, "", electorate.stopped}
                             : Promotion_Obstacle{Kind::no_priority, "", electorate.excluded};
    return promotion;
  }
  const Node_Status& chosen = *winner;
  promotion.obstacle = find_election_obstacle(nodes, primary, electorate, chosen);
  if (promotion.obstacle) return promotion;
  promotion.by = chosen.row.name;
  if (waits_without(nodes, Counted::up, chosen, primary.name)) {
    promotion.obstacle = {Kind::commits_would_wait, promotion.by};
    return promotion;
  }
  const bool is_forecast = !has_failed(nodes, primary);
  const Primary_Host host = is_forecast ? Primary_Host::may_be_lost : Primary_Host::as_reported;
  if (const std::string veto = find_reported_veto(nodes, chosen, host); !veto.empty()) {
    if (!is_forecast) {
      promotion.veto = veto;
      promotion.obstacle = {Kind::is_vetoed, promotion.by};
    } else if (lacks_more_than_size_limit(nodes, chosen)) {
      promotion.obstacle = {Kind::lacks_too_much, promotion.by};
    } else {
      promotion.obstacle = {Kind::would_be_vetoed, veto};
    }
    return promotion;
  }
  if (chosen.repmgrd_is_outdated()) return promotion;  // it goes by other times
  const Repmgrd_Times& times =
      promotion.times.emplace(deciding_times(nodes, electorate.visible, primary, chosen));
  promotion.unknowns = times.unknowns();
  promotion.after_crash = in_seconds(times.after_crash());
  if (const auto lost = times.after_lost_host()) promotion.after_lost_host = in_seconds(*lost);
  return promotion;
}

}  // namespace primgr
