#include "cluster/reports/node_status.hpp"

#include <algorithm>
#include <limits>
#include <ranges>
#include <tuple>
#include <utility>

#include "base/format.hpp"

namespace primgr {

namespace {

// Whether nothing keeps the node's repmgrd from seeing the primary. Otherwise it is rightly busy
// with a failover.
bool is_primary_in_sight(const Node_Status& node) {
  // A WAL receiver notices a lost host only after wal_receiver_timeout.
  const bool is_silent = (node.primary_position && node.primary_position->age > 10s) ||
                         std::ranges::contains(node.unanswered, node.primary, &Missing_Vote::name);
  return !is_silent && (node.is_witness() ? node.primary_ages.has_value() : node.lag.streaming);
}

// For how many seconds a repmgrd that works may not see its upstream: it sleeps between its
// attempts to reconnect. If a restart of the primary has outlasted them, a witness also waits for a
// notice, and would follow a new primary meanwhile.
double longest_absence(const Node_Status& node) {
  const Repmgrd_Times& times = node.conf.times;
  const std::optional<double> started = node.primary_ages.value_or(Primary_Ages()).started;
  const bool may_await_notice = node.is_witness() && started && started < node.notes.upstream_seen;
  return times.monitor + in_seconds(times.shortest_fault()) + 15 +
         (may_await_notice ? times.notification_timeout : 0);
}

// repmgrd does not check the role of the server that answers its probe. If the former primary was
// down for less than monitor_interval_secs, one more probe sees that server. A witness goes on
// until its next witness_sync_interval, but has the switchover's notice for as long. The age of a
// sight is rounded down to seconds.
bool has_seen_present_primary(const Node_Status& node, double seen) {
  const std::optional<double> took_over = node.primary_ages.value_or(Primary_Ages()).took_over;
  return !took_over || seen + 1 + node.conf.times.monitor <= *took_over;
}

}  // namespace

// repmgrd keeps its process ID and its last sight of the upstream in the server's shared memory, so
// a start of the server erases both. It writes them again only when it wakes up.
Repmgrd_Readiness Node_Status::repmgrd() const {
  using enum Repmgrd_Readiness;
  if (!notes.repmgrd_runs) return unknown;
  if (!*notes.repmgrd_runs) {
    const Time longest_sleep = from_seconds(conf.times.monitor + conf.times.interval + 5);
    return is_within(notes.started, longest_sleep) ? waking : stopped;
  }
  if (!is_standby() && !is_witness()) return ready;
  if (repmgrd_missed_promotion) return missed_promotion;
  const std::optional<double>& seen = notes.upstream_seen;
  if (seen && !is_primary_in_sight(*this)) return ready;
  const double longest = longest_absence(*this);
  if (seen && *seen <= longest && has_seen_present_primary(*this, *seen)) return ready;
  // A repmgrd that has just started has had no time for a probe.
  if (notes.repmgrd_connected && *notes.repmgrd_connected <= longest) return waking;
  return in_seconds(time_without_upstream()) <= longest ? waking : hangs;
}

// The daemon reads the last sight every 2 s.
bool Node_Status::has_stale_notice() const {
  return notes.repmgrd_has_notice && !writes() && repmgrd_is_ready() &&
         is_within(notes.upstream_seen, from_seconds(conf.times.monitor + 4));
}

Time Node_Status::time_without_upstream() const {
  return from_seconds(notes.upstream_seen.value_or(notes.started.value_or(0)));
}

bool Node_Status::is_vetoed_for(Veto_Cause cause) const {
  if (!veto || veto->cause != cause || !is_standby() || repmgrd_is_stopped()) return false;
  // In an ordinary failover, --max-loss can veto once while the standbys settle.
  const bool has_lasted = cause != Veto_Cause::loss || veto->lasted >= 5s;
  return has_lasted && veto->ago < time_without_upstream();
}

std::optional<Primary_Position> Node_Status::position_of_veto() const {
  if (!veto || writes()) return std::nullopt;
  return veto->remembered_position(notes.upstream_seen.transform(from_seconds));
}

// It connects anew when it reads other settings. Both ages are some seconds old.
bool Node_Status::repmgrd_is_outdated() const {
  return conf.changed && *conf.changed + 5 < notes.repmgrd_connected.value_or(0);
}

bool Node_Status::is_unused(bool for_writes, bool others) const {
  return std::ranges::any_of(balancers, [&](const Load_Balancer& balancer) {
    return balancer.is_recent() && balancer.state && !balancer.state->up &&
           balancer.for_writes == for_writes && (balancer.state->total_weight > 0) == others;
  });
}

bool Node_Status::wrote() const {
  const auto last = std::ranges::find_last_if(
      history, [](const auto& change) { return change.from && change.from != State::down; });
  return !last.empty() && last.front().from != State::standby;
}

std::optional<double> Node_Status::reigned() const {
  for (const Reported_Change& change : std::views::reverse(history)) {
    if (change.from == State::primary)
      return change.ago < 0s ? std::nullopt : std::optional(in_seconds(change.ago));
    // Without votes it still is the one that was Primary.
    const bool went_on = change.from == State::unknown && change.to != State::standby;
    if (change.from && change.from != State::down && !went_on) return std::nullopt;
  }
  return std::nullopt;
}

std::optional<double> Node_Status::took_over() const {
  std::optional<double> first;
  for (const Reported_Change& change : std::views::reverse(history)) {
    if (change.ago < 0s) break;
    if (change.to == State::primary) first = in_seconds(change.ago);
    if (change.from == State::standby) return first;
  }
  return std::nullopt;
}

const Node_Status* find_status(const std::vector<Node_Status>& nodes, const std::string& name) {
  const auto found = std::ranges::find_if(
      nodes, [&](const Node_Status& node) { return names_equal(node.row.name, name); });
  return found == nodes.end() ? nullptr : &*found;
}

std::vector<std::string> names_of(const std::vector<const Node_Status*>& nodes) {
  return nodes | std::views::transform([](const Node_Status* node) { return node->row.name; }) |
         std::ranges::to<std::vector>();
}

std::string describe_too_old(const std::vector<const Node_Status*>& nodes) {
  std::vector<std::string> names;
  for (const Node_Status* node : nodes)
    names.push_back(node->row.name + (node->version.empty() ? "" : " (" + node->version + ")"));
  return formatted(
      "primgr is too old on {}. Upgrade it to {} first, by the manual of that release.",
      listed(names), previous_release);
}

bool have_same_voters(bool votes_for_cluster, const Node& one, const Node& other) {
  return votes_for_cluster || one.site == other.site;
}

bool have_same_voters(const std::vector<Node_Status>& nodes, const Node_Status& one,
                      const Node_Status& other) {
  return have_same_voters(std::ranges::any_of(nodes, &Node_Status::votes_for_cluster), one.row,
                          other.row);
}

bool remembers_higher_timeline(const Node_Status& voter, const Node_Status& node) {
  const Last_Vote& vote = voter.last_vote;
  const int timeline = node.replication.timeline.value_or(node.last_vote.timeline);
  if (timeline == 0 || vote.timeline <= timeline) return false;
  // A major upgrade counts the timelines afresh.
  const std::string& system = node.last_vote.system;
  return system.empty() || vote.system.empty() || system == vote.system;
}

namespace {

bool remembers_successor(const std::vector<Node_Status>& nodes, const Node_Status& voter,
                         const Node_Status& node) {
  if (!remembers_higher_timeline(voter, node)) return false;
  const Last_Vote& vote = voter.last_vote;
  // Two nodes can have had a quorum side by side, in two sites or after --lost. Then a higher
  // timeline is not a later one, and the histories decide as far as they are known.
  const Node_Status* successor = find_status(nodes, vote.primary);
  if (successor && node.reigned() && node.reigned() < successor->reigned()) return false;
  // A voter of another site refuses this node nothing, so the operator has had no reason to make it
  // forget a timeline that was given up. Its server shows whether that has happened.
  return have_same_voters(nodes, voter, node) || voter.replication.timeline >= vote.timeline;
}

const Node_Status* find_last_primary_by_servers(const std::vector<Node_Status>& nodes) {
  const Node_Status* found = nullptr;
  const auto is_later = [&](const Node_Status& node) {
    const auto reigned = node.reigned();
    return reigned && (!found || !found->reigned() || *reigned < *found->reigned());
  };
  if (std::ranges::none_of(nodes, &Node_Status::is_up)) {
    for (const Node_Status& node : nodes) {
      if (is_later(node)) found = &node;
    }
    if (found) return found;
  }
  int newest = -1;
  for (const Node_Status& node : nodes) {
    const int timeline =
        node.is_primary() ? std::numeric_limits<int>::max() : node.replication.timeline.value_or(0);
    const Node* named = named_primary(node.nodes);
    const Node_Status* known = named ? find_status(nodes, named->name) : nullptr;
    if (!known || timeline <= newest) continue;
    newest = timeline;
    found = known;
  }
  // That database may be of a witness, which an old primary has status that it is the one.
  for (const Node_Status& node : nodes) {
    const bool is_rival = found && !found->is_primary() && found->reigned() && node.reigned();
    if (is_rival && node.reigned() < found->reigned()) found = &node;
  }
  return found;
}

}  // namespace

const Node_Status* find_voter_of_successor(const std::vector<Node_Status>& nodes,
                                           const Node_Status& node) {
  const auto rank = [](const Node_Status& voter) {
    return std::tuple(voter.last_vote.timeline, voter.is_down_with_data(), voter.wrote());
  };
  const Node_Status* found = nullptr;
  for (const Node_Status& voter : nodes) {
    if (remembers_successor(nodes, voter, node) && (!found || rank(voter) > rank(*found)))
      found = &voter;
  }
  return found;
}

const Node_Status* find_last_primary(const std::vector<Node_Status>& nodes) {
  const Node_Status* last = find_last_primary_by_servers(nodes);
  const Node_Status* voter =
      last && !last->is_primary() ? find_voter_of_successor(nodes, *last) : nullptr;
  if (!voter) return last;
  // That voter has followed the successor, and was then promoted in its place.
  if (voter->is_down_with_data() && voter->wrote()) return voter;
  const Node_Status* successor = find_status(nodes, voter->last_vote.primary);
  return successor && !successor->is_up() ? successor : last;
}

void combine_reports(std::vector<Node_Status>& nodes, const std::vector<Node>& own) {
  const auto newest = std::ranges::max_element(nodes, {}, [](const Node_Status& node) {
    return std::tuple(!node.nodes.empty(), node.is_primary(),
                      node.replication.timeline.value_or(0));
  });
  std::optional<Primary_Ages> ages;
  for (const Node_Status& node : nodes) {
    if (node.is(State::primary)) ages = {node.took_over(), node.notes.started};
  }
  for (Node_Status& node : nodes) {
    node.primary_ages = ages;
    const Node* row = find_node(newest->nodes, node.row.name);
    if (!row) continue;
    const Node before = std::exchange(node.row, *row);
    node.row.host = before.host;
    node.row.hostaddr = before.hostaddr;
    const Node* known = find_node(own, before.name);
    if (!own.empty()) node.row.reached_by = known ? known->reached_by : "";
  }
}

}  // namespace primgr
