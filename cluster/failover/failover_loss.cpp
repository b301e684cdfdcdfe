#include "cluster/failover/failover_loss.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/reports/promotion_times.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// ---- the primary

// What that node knows of the WAL of `primary`, which may be the node itself.
std::optional<Primary_Position> known_position(const Node_Status& node,
                                               const std::string& primary) {
  const std::optional<Primary_Position>& seen = node.primary_position;
  if (seen && seen->position && names_equal(seen->name, primary)) return seen;
  if (!names_equal(node.row.name, primary) || !node.last_position) return std::nullopt;
  return Primary_Position{primary, node.last_position, node.is_up() ? 0s : node.time_in_state};
}

// What the nodes know of the WAL of that primary. A position that a veto has recorded counts only
// if no daemon has a later one, because it may be from before a failover and a switch back.
std::vector<Primary_Position> list_positions(const std::vector<Node_Status>& nodes,
                                             const std::string& primary) {
  std::vector<Primary_Position> positions;
  Time youngest = Time::max();
  for (const Node_Status& node : nodes) {
    const std::optional<Primary_Position> known = known_position(node, primary);
    if (!known) continue;
    positions.push_back(*known);
    youngest = std::min(youngest, known->age);
  }
  for (const Node_Status& node : nodes) {
    const std::optional<Primary_Position> recorded = node.position_of_veto();
    if (recorded && recorded->position && names_equal(recorded->name, primary) &&
        recorded->age <= youngest)
      positions.push_back(*recorded);
  }
  return positions;
}

// How long ago the primary is last known to have run. Without a witness of its end, it may still.
Time time_since_running(const std::vector<Node_Status>& nodes, const Node_Status& primary) {
  std::optional<double> seen;
  for (const Node_Status& node : nodes) {
    const std::optional<double>& own = node.notes.upstream_seen;
    const bool watches = node.row.upstream == primary.row.id;
    if (watches && own && node.notes.repmgrd_runs == true)
      seen = std::min(seen.value_or(*own), *own);
  }
  if (seen) return from_seconds(*seen);
  return primary.server == Server::stopped ? primary.time_in_state : 0s;
}

// Whether the primary can have had a quorum for longer than these nodes know. A standby that is cut
// off takes the moment of the cut for the primary's end, so its silence proves nothing.
//
// The primary's own daemon knows. Otherwise, each voter asks for the primary's position for as long
// as it votes, but forgets it when its daemon restarts. So if the voters that do not answer, or
// have restarted since the position was read, are no quorum, any later quorum would have included a
// voter with a later position. tests/cluster/primary_position.cpp model-checks this.
bool may_have_run_unseen(const std::vector<Node_Status>& nodes, const Node_Status& primary,
                         Time position_age) {
  if (known_position(primary, primary.row.name)) return false;
  std::size_t voters = 0, unaware = 0;
  for (const Node_Status& node : nodes) {
    if (!have_same_voters(nodes, primary, node)) continue;
    ++voters;
    if (&node == &primary || !node.answered || node.uptime < position_age) ++unaware;
  }
  return unaware >= votes_needed(voters);
}

// A request for a vote is not known to be recent, and a client without the key may have sent it. So
// it only moves the end of the WAL and of the span forward, which can delay a promotion but never
// allow one.
void add_vote_requests(const std::vector<Node_Status>& nodes, const std::string& name,
                       Primary_Wal& primary) {
  for (const Node_Status& node : nodes) {
    const std::optional<Primary_Position>& stated = node.stated_position;
    if (!stated || !stated->position || !names_equal(stated->name, name)) continue;
    primary.age = primary.end ? std::min(primary.age, stated->age) : stated->age;
    if (stated->position > primary.end) primary.transactions.reset();
    primary.end = std::max(primary.end, stated->position);
  }
}

Primary_Wal last_report_of(const std::vector<Node_Status>& nodes, const std::string& name) {
  const std::vector<Primary_Position> positions = list_positions(nodes, name);
  if (positions.empty()) return {};
  Primary_Wal primary{
      .end = std::ranges::max(positions, {}, &Primary_Position::position).position,
      .age = std::ranges::min(positions, {}, &Primary_Position::age).age,
      .interval = std::ranges::max(positions, {}, &Primary_Position::interval).interval};
  // A setting that is too long to send is known only to the primary.
  const auto last = std::ranges::max_element(positions, {}, [](const Primary_Position& known) {
    return std::pair(known.commit_wait.has_value(), -known.age);
  });
  // The position is read, and then asked for, once per interval. repmgrd counts whole seconds.
  const Time usual_delay = 2 * last->interval + 4s;
  const Node_Status* status = find_status(nodes, name);
  primary.is_current = status && last->age <= time_since_running(nodes, *status) + usual_delay &&
                       !may_have_run_unseen(nodes, *status, last->age);
  if (status && status->last_position >= primary.end) primary.transactions = status->transactions;
  if (last->commit_wait) {
    primary.waited_for = parse_synchronous(last->commit_wait->standby_names);
    primary.waited_since = last->commit_wait->since;
  }
  return primary;
}

// ---- the standbys

Standby_Wal reported_wal(const std::vector<Node_Status>& nodes, const Node_Status& standby) {
  const auto upstream = std::ranges::find(nodes, standby.row.upstream,
                                          [](const Node_Status& node) { return node.row.id; });
  return {.name = standby.row.name,
          .received = standby.replication.received,
          .replayed = standby.position.value_or(0),
          .primary = standby.primary,
          .is_cascading = upstream != nodes.end() && upstream->is_standby(),
          .timeline = standby.replication.timeline.value_or(0),
          .priority = standby.row.priority,
          .id = standby.row.id,
          .freshness = {standby.lag.stale, standby.lag.received_age, standby.transactions}};
}

const Attached_Standby* find_attached(const Node_Status& primary, const std::string& name) {
  const auto& standbys = primary.replication.standbys;
  const auto found = std::ranges::find_if(standbys, [&](const Attached_Standby& attached) {
    return names_equal(attached.name, name) && attached.unsent;
  });
  return found == standbys.end() ? nullptr : &*found;
}

// The primary reads this together with its own position. The standby's report may be a second
// older, which is much WAL under load.
std::optional<Lsn> find_unsent_wal(const Node_Status& primary, const Node_Status& standby) {
  if (const Attached_Standby* attached = find_attached(primary, standby.row.name))
    return attached->unsent;
  if (!primary.position || !standby.position) return std::nullopt;
  return *primary.position - std::min(*primary.position, *standby.position);
}

// While a primary writes, the standbys that keep up with it overtake each other all the time, and
// are usually level when it fails. Such a standby confirms each write at once. Behind a slow link,
// little WAL can still be the commits of a long time.
bool keeps_up(const Node_Status& primary, const Node_Status& standby, Time longest_span) {
  constexpr Lsn in_flight = 1 << 20;
  const Attached_Standby* attached = find_attached(primary, standby.row.name);
  const Loss_Limit& limit = standby.conf.max_loss;
  return attached && attached->silent.value_or(0s) < 1s &&
         standby.lag.stale.value_or(0s) <= longest_span &&
         attached->unsent <= (limit.is_size() ? std::min(*limit.bytes, in_flight) : in_flight);
}

void assume_failure_now(const std::vector<Node_Status>& nodes, const Node_Status& primary,
                        Wal_Account& account) {
  const Lsn end = primary.position.value_or(0);
  account.primary.end = primary.position;
  account.primary.age = 0s;
  account.primary.is_current = true;
  if (!account.primary.waited_for && primary.notes.synchronous_commit)
    account.primary.waited_for = synchronous_of(primary);
  account.primary.waited_since = std::min(account.primary.waited_since, end);
  for (Standby_Wal& standby : account.standbys) {
    const Node_Status& node = *find_status(nodes, standby.name);
    const bool is_level = keeps_up(primary, node, longest_lost_span(account));
    const std::optional<Lsn> unsent = is_level ? 0 : find_unsent_wal(primary, node);
    if (!unsent || !names_equal(standby.primary, primary.row.name)) continue;
    standby.received = standby.replayed = end - std::min(end, *unsent);
  }
}

// ---- in words

// repmgrd does not elect a standby with priority = 0, even if it alone has the last commits.
std::string describe_possible_veto(const Wal_Account& account) {
  std::vector<std::string> excluded;
  for (const Standby_Wal& standby : account.standbys) {
    if (standby.priority <= 0 && account.configured.has(standby.name))
      excluded.push_back(standby.name);
  }
  if (excluded.empty() || std::ssize(excluded) < account.configured.needed) return {};
  return " If " + listed(excluded) + " (priority = 0) then " +
         (excluded.size() == 1 ? "has" : "have") +
         " more WAL than the other standbys, primgr vetoes it, and an operator has to promote.";
}

// From the report of the old primary itself. The new one stops asking for its position when it is
// promoted, or cannot reach it. Empty: that report shows no loss.
std::string describe_late_loss(const Node_Status& old, const Node_Status& primary) {
  if (old.is_standby() || !old.reigned()) return {};
  if (const std::optional<Time> time = time_past_promotion(old, primary)) {
    return formatted(
        "the failover lost the WAL that {} wrote as the primary until {} after the promotion of {}",
        old.row.name, describe_duration(*time), primary.row.name);
  }
  const Lsn lost = count_lost_wal(primary.notes, old.last_position);
  if (lost == 0) return {};
  return formatted("the failover may have lost commits: {} has {} of WAL that {} lacks",
                   old.row.name, describe_size(static_cast<double>(lost)), primary.row.name);
}

}  // namespace

Wal_Account reported_account(const std::vector<Node_Status>& nodes, const Node_Status& judge) {
  Wal_Account account{last_report_of(nodes, judge.primary), {}, synchronous_of(judge)};
  add_vote_requests(nodes, judge.primary, account.primary);
  const Node_Status* primary = find_status(nodes, judge.primary);
  for (const Node_Status& node : nodes) {
    if (node.is_standby()) account.standbys.push_back(reported_wal(nodes, node));
    // The settings of roles and databases are replicated.
    if (!node.is_witness() && account.primary.opted_out.empty())
      account.primary.opted_out = node.notes.opted_out;
  }
  if (primary && primary->writes()) assume_failure_now(nodes, *primary, account);
  return account;
}

std::string find_loss_veto(const std::vector<Node_Status>& nodes, const Node_Status& candidate,
                           Primary_Host host) {
  Wal_Account account = reported_account(nodes, candidate);
  const bool is_forecast = host == Primary_Host::may_be_lost;
  if (is_forecast) account.primary.transactions.reset();
  const std::string veto =
      find_veto(candidate.conf.max_loss, account, account.at(candidate.row.name));
  const bool stands = !is_forecast && candidate.is_vetoed_for(Veto_Cause::loss);
  return veto.empty() && stands ? candidate.veto->reason : veto;
}

std::string find_reported_veto(const std::vector<Node_Status>& nodes, const Node_Status& candidate,
                               Primary_Host host) {
  if (const Veto_Fault* fault = candidate.blocking_fault()) return fault->cause;
  const bool is_asked = candidate.conf.has_veto() || candidate.is_vetoed_for(Veto_Cause::loss);
  return is_asked ? find_loss_veto(nodes, candidate, host) : "";
}

Loss_Limit strictest_loss_limit(const std::vector<Node_Status>& nodes) {
  Loss_Limit strictest;
  for (const Node_Status& node : nodes) {
    const Loss_Limit& limit = node.conf.max_loss;
    if (limit.allows_any() || node.is_witness()) continue;
    if (strictest.allows_any() || limit.bytes < strictest.bytes) strictest.bytes = limit.bytes;
  }
  return strictest;
}

Lsn tolerated_lead(const std::vector<Node_Status>& nodes) {
  return std::min(strictest_loss_limit(nodes).bytes.value_or(negligible_wal), negligible_wal);
}

Loss_Forecast foresee_loss(const std::vector<Node_Status>& nodes, const Node_Status& primary,
                           const Node_Status& candidate) {
  const Loss_Limit& limit = candidate.conf.max_loss;
  const std::string& name = candidate.row.name;
  const std::string end =
      limit == any_loss ? "." : " (--max-loss " + print_loss_limit(limit) + ").";
  const Wal_Account account = reported_account(nodes, candidate);
  const Standby_Wal& wal = account.at(name);
  if (limit.is_zero() && find_gap_in_proof(account, wal).empty()) {
    return {0,
            "A failover would lose no acknowledged commit" + end + describe_possible_veto(account)};
  }
  const std::optional<Lsn> bytes = find_unsent_wal(primary, candidate);
  if (limit.is_zero()) {
    // A veto is part of the site's summary.
    if (!find_veto(limit, account, wal).empty()) return {bytes, ""};
    return {bytes, "A failover can lose acknowledged commits in spite of --max-loss 0, because " +
                       find_gap_in_proof(account, wal) + "." + describe_possible_veto(account)};
  }
  if (!bytes) return {{}, "It is not known what a failover would lose now" + end};
  // The primary acknowledges commits all the time, so having all WAL at one instant proves nothing.
  const std::string now = *bytes == 0
                              ? " is up to date"
                              : " lacks " + describe_size(static_cast<double>(*bytes)) + " of WAL";
  return {bytes, "A failover can lose the last commits; at the moment, " + name + now + end};
}

std::optional<Lost_Wal> find_unresolved_loss(const std::vector<Node_Status>& nodes,
                                             const Node_Status& primary) {
  const auto last = std::ranges::find_last_if(primary.history, [](const Reported_Change& change) {
    return change.lost || change.from == State::standby;
  });
  if (last.empty() || !last.front().lost) return std::nullopt;
  const std::optional<Lost_Wal>& lost = last.front().lost;
  const Node_Status* former = find_status(nodes, lost->primary);
  return former && former->row.type == "primary" ? lost : std::nullopt;
}

std::vector<std::string> describe_unresolved_losses(const std::vector<Node_Status>& nodes,
                                                    const Node_Status& primary) {
  const std::optional<Lost_Wal> counted = find_unresolved_loss(nodes, primary);
  std::vector<std::string> problems;
  for (const Node_Status& node : nodes) {
    if (node.is_primary()) continue;
    const bool is_counted = counted && names_equal(counted->primary, node.row.name) &&
                            !time_past_promotion(node, primary);
    const std::string loss =
        is_counted ? describe_loss(*counted) : describe_late_loss(node, primary);
    if (loss.empty()) continue;
    problems.push_back(loss + ". Its rejoin counts the commits in that WAL, and keeps it");
  }
  return problems;
}

}  // namespace primgr
