#include "cluster/failover/validation.hpp"

#include <algorithm>

#include "cluster/failover/failover_loss.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr {

namespace {

Validation veto_because(std::string reason) {
  return {Validation::Result::vetoed, std::move(reason)};
}

// A notice to repeat the election makes repmgrd skip its attempts to reconnect, and ignore a pause.
// So if n3 has left such a notice on n2, and n1 later restarts for one second, n2 holds an election
// at once. That election has to wait as long as the attempts would have taken.
bool is_premature(const Repmgrd_State& self, const Repmgrd_Times& times) {
  return self.notice == rerun_notice && self.unseen && *self.unseen < times.shortest_fault();
}

// Whether the primary has a quorum and admits clients, although the winner cannot reach it.
bool primary_serves_clients(const Election_Evidence& evidence, const Repmgrd_Times& times) {
  if (evidence.primary == Primary_Answer::rejects) return false;
  const Node_Status* report = find_status(evidence.reports, evidence.self.primary);
  if (report && report->answered) return report->is_primary() && report->clients_blocked.empty();
  std::size_t watching = 0, seeing = 0;
  for (const Repmgrd_State& sibling : evidence.siblings) {
    if (!sibling.runs || sibling.is_cascading || sibling.writes()) continue;
    if (!names_equal(sibling.primary, evidence.self.primary)) continue;
    ++watching;
    if (sibling.sees_upstream(times)) ++seeing;
  }
  if (report) return report->is_primary() && (seeing > 0 || watching == 0);
  return seeing > 0 && 2 * (seeing + 1) > evidence.registered;
}

// Whether the primary has a quorum, and its open sessions still commit although it admits no new
// clients. A promotion would fork the history: the other standbys would stream past it, and could
// not vote for the promoted node.
bool primary_sends_wal(const Election_Evidence& evidence, Time window) {
  const Node_Status* report = find_status(evidence.reports, evidence.self.primary);
  return report && report->is_primary() && evidence.since_new_wal &&
         *evidence.since_new_wal < window;
}

// Whether a promotion would discard a transaction of the primary. None: the daemons cannot tell.
//
// WAL positions would not do, because a server that has only restarted writes WAL too. Neither
// would a quiet interval, because clients that pause have still committed since the link broke.
std::optional<bool> winner_lacks_transaction(const Election_Evidence& evidence) {
  const Node_Status* primary = find_status(evidence.reports, evidence.self.primary);
  const Node_Status* winner = find_status(evidence.reports, evidence.self.name);
  if (!primary || !primary->transactions || !winner || !winner->transactions) return std::nullopt;
  // The winner's snapshot lacks what it has received but not replayed, which a promotion keeps.
  const bool has_all_wal =
      primary->last_position && evidence.self.received >= *primary->last_position;
  if (has_all_wal || primary->transactions->have_all_ended_on(*winner->transactions)) return false;
  if (primary->transactions->has_more_than(*winner->transactions)) return true;
  return std::nullopt;
}

// Clients can commit although no new one is admitted at the registered address: sessions stay open,
// and a pooler or a second network may reach the server. A winner that is cut off hears no WAL of
// them.
bool primary_has_unsent_transactions(const Election_Evidence& evidence) {
  const Node_Status* report = find_status(evidence.reports, evidence.self.primary);
  return report && report->is_primary() && winner_lacks_transaction(evidence) == true;
}

// What shows that a primary with a quorum is in use, as a predicate; empty: nothing does.
std::string find_sign_of_use(const Election_Evidence& evidence, const Repmgrd_Times& times,
                             Time window) {
  if (primary_serves_clients(evidence, times)) return "admits clients";
  if (primary_sends_wal(evidence, window)) return "sends new WAL";
  if (primary_has_unsent_transactions(evidence))
    return "transactions that " + evidence.self.name + " lacks";
  return {};
}

// After its start, a daemon needs up to this long to learn about its server and its peers.
constexpr Time time_to_learn = 5s;

// After its start, a primary needs up to this long to regain its quorum, because a reboot makes it
// wait for its own old leases. It gets less if the other standbys would stop waiting for the
// winner.
Time time_for_votes(const Election_Evidence& evidence, const Node_Status& primary,
                    const Repmgrd_Times& times) {
  const Time spare = times.longest_validation() - times.restart_patience();
  return std::max(time_to_learn, std::min(wait_for_leases(evidence.reports, primary) + 1s, spare));
}

// A daemon that has started after its server went down knows neither when nor how that happened.
bool has_seen_server_end(const Node_Status& primary) {
  return primary.is(State::down) && primary.last_position.has_value();
}

// Whether the node's server has gone down so recently that systemd may not have started it yet.
bool awaits_systemd(const Node_Status& node) {
  return node.restarts_after_crash && node.server == Server::stopped &&
         node.time_in_state < node.restart_delay + time_to_restart;
}

// A shutdown waits until the standbys have confirmed its last WAL. For those that are cut off, it
// waits until wal_sender_timeout, so a restart under a veto needs that much more time.
constexpr Time default_wal_sender_timeout = 1min;

Time duration_of_veto(const Repmgrd_Times& times) {
  return times.restart_patience() + default_wal_sender_timeout;
}

// Since the last sign of use that any standby has recorded. None: no veto stands, because there is
// no such record, or its standby has reached the primary since.
std::optional<Time> time_since_use(const Election_Evidence& evidence) {
  std::vector<Time> ages;
  if (evidence.since_in_use && *evidence.since_in_use < evidence.self.time_without_upstream())
    ages.push_back(*evidence.since_in_use);
  for (const Node_Status& node : evidence.reports) {
    if (node.is_vetoed_for(Veto_Cause::primary_in_use) &&
        names_equal(node.primary, evidence.self.primary))
      ages.push_back(node.veto->ago);
  }
  return ages.empty() ? std::nullopt : std::optional(std::ranges::min(ages));
}

// Whether there is positive evidence that the primary will not return by itself, or that its
// replacement loses nothing. A missing report is none, and neither is that of a daemon which has
// just started, so an upgrade of primgr ends no veto.
bool is_veto_needless(const Election_Evidence& evidence) {
  const auto is_settled = [](const Node_Status* report) {
    return report && report->answered && report->uptime >= time_to_learn;
  };
  if (!is_settled(find_status(evidence.reports, evidence.self.name))) return false;
  if (is_host_silent(evidence.reports, evidence.self.primary)) return true;
  const Node_Status* primary = find_status(evidence.reports, evidence.self.primary);
  if (!is_settled(primary)) return false;
  const bool was_killed = has_seen_server_end(*primary) && primary->server == Server::stopped &&
                          !primary->notes.end.was_shut_down && !awaits_systemd(*primary);
  return was_killed || winner_lacks_transaction(evidence) == false;
}

// Null: the primary's daemon does not report that its server is down after a clean shutdown.
const Node_Status* find_shut_down_primary(const Election_Evidence& evidence) {
  const Node_Status* report = find_status(evidence.reports, evidence.self.primary);
  return report && report->is(State::down) && report->notes.end.was_shut_down ? report : nullptr;
}

// The time since a clean shutdown that may still deliver a transaction which the winner lacks.
// None: there is no such shutdown. An older one has had its time, whatever the records say.
std::optional<Time> time_since_undelivered_shutdown(const Election_Evidence& evidence,
                                                    const Repmgrd_Times& times) {
  const Node_Status* primary = find_shut_down_primary(evidence);
  if (!primary || winner_lacks_transaction(evidence) != true) return std::nullopt;
  if (primary->time_in_state >= duration_of_veto(times)) return std::nullopt;
  return primary->time_in_state;
}

// A WAL sender exits when the standby has confirmed everything. While a backlog is known, a slow
// link or disk may interrupt the stream for as long as that sender would wait.
bool shutdown_sends_wal(const Election_Evidence& evidence, Time window) {
  const Time longest_gap = evidence.has_wal_backlog ? default_wal_sender_timeout : window;
  return evidence.primary == Primary_Answer::rejects && evidence.since_new_wal &&
         *evidence.since_new_wal < longest_gap;
}

// Whether the node's server has just come up again, and is still collecting its votes. Its history
// has the new state only when the voters have answered.
bool is_regaining_quorum(const Node_Status& node, Time limit) {
  if (!node.writes() || node.is_primary() || node.history.empty()) return false;
  const State_Change& last = node.history.back();
  const bool was_down = last.to == State::down || last.from == State::down;
  return was_down && node.time_in_state < limit;
}

// Whether the node's server is down, but should be back soon, according to its daemon.
bool is_restarting(const Node_Status& node, Time patience) {
  return node.server == Server::starting || node.server == Server::stopping ||
         node.notes.end.was_shut_down || (awaits_systemd(node) && node.restart_delay < patience);
}

// A node that has taken the primary's place; empty: none. repmgrd ignores such a node if it takes
// a partial record on this standby for WAL that the node lacks. A node that does lack commits of
// this standby counts only if it has a quorum.
std::string find_new_primary(const Election_Evidence& evidence) {
  const Repmgrd_State& self = evidence.self;
  for (const Repmgrd_State& sibling : evidence.siblings) {
    if (sibling.writes() && sibling.replayed >= self.replayed) return sibling.name;
  }
  const Node_Status* own = find_status(evidence.reports, self.name);
  for (const Node_Status& node : evidence.reports) {
    const bool has_same_voters = own && have_same_voters(evidence.reports, *own, node);
    if (has_same_voters && node.is_primary() && !names_equal(node.row.name, self.primary))
      return node.row.name;
  }
  return {};
}

// The standby that would win an election now, by its WAL; empty: the winner still would.
std::string find_sibling_ahead(const Election_Evidence& evidence) {
  const auto ahead = std::ranges::find_if(evidence.siblings, [&](const Repmgrd_State& sibling) {
    return sibling.is_candidate && names_equal(sibling.primary, evidence.self.primary) &&
           sibling.received > evidence.self.received;
  });
  return ahead == evidence.siblings.end() ? "" : ahead->name;
}

}  // namespace

bool keeps_crashing(const Node_Status& node) {
  const std::vector<Time>& earlier = node.notes.end.earlier_crashes;
  return earlier.size() > 1 && earlier[1] < 10min;
}

bool is_host_silent(const std::vector<Node_Status>& reports, const std::string& name) {
  const Node_Status* report = find_status(reports, name);
  if (!report || report->answered || report->is_claimant) return false;
  return report->error.cause() == Cause::timed_out || report->error.cause() == Cause::unreachable;
}

std::optional<Standing_Veto> find_standing_veto(const Election_Evidence& evidence,
                                                const Repmgrd_Times& times) {
  const std::optional<Time> since_use = time_since_use(evidence);
  const Time deadline = duration_of_veto(times);
  if (!since_use || *since_use >= deadline || is_veto_needless(evidence)) return std::nullopt;
  return Standing_Veto{.reason = evidence.self.primary + " was in use until recently, and may " +
                                 "return with commits that " + evidence.self.name + " lacks",
                       .since_use = *since_use,
                       .time_left = deadline - *since_use};
}

bool shutdown_begins_veto(const Election_Evidence& evidence, const Repmgrd_Times& times) {
  const std::optional<Time> since_shutdown = time_since_undelivered_shutdown(evidence, times);
  if (!since_shutdown) return false;
  // A veto whose deadline lies beyond the patience of this shutdown is its one veto.
  const std::optional<Time> since_use = time_since_use(evidence);
  return !since_use || *since_use >= *since_shutdown + default_wal_sender_timeout;
}

std::string find_lack_of_reports(const Election_Evidence& evidence) {
  const std::string& name = evidence.self.name;
  if (evidence.reports.empty()) return "primgr does not answer on " + name;
  const Node_Status* own = find_status(evidence.reports, name);
  return own && !own->nodes.empty() ? "" : "primgr on " + name + " has not read repmgr.nodes";
}

Wal_Account election_account(const Election_Evidence& evidence) {
  const Repmgrd_State& self = evidence.self;
  std::vector<Node_Status> nodes = evidence.reports;
  if (!find_status(nodes, self.name)) nodes.emplace_back().row.name = self.name;
  Node_Status& winner = *std::ranges::find_if(
      nodes, [&](const Node_Status& node) { return names_equal(node.row.name, self.name); });
  if (!winner.is_standby()) {
    winner.answered = true;
    winner.decision.state = State::standby;
    winner.primary = self.primary;
    winner.position = std::max(self.received, self.replayed);
    winner.notes.upstream_seen = self.unseen.transform([](Time time) { return in_seconds(time); });
  }
  winner.veto = evidence.last_veto;
  return reported_account(nodes, winner);
}

bool Election_Judge::awaits_restart(const Election_Evidence& evidence, Time now) {
  const std::string& name = evidence.self.primary;
  const Node_Status* report = find_status(evidence.reports, name);
  const Time patience = times_.restart_patience();
  if (is_host_silent(evidence.reports, name) || (report && keeps_crashing(*report))) return false;
  // No server listens between the stop and the start, so only the daemon can tell a dead one. A
  // login that meets the server's exit or a busy start can fail in any way, which ends no wait.
  const bool is_down = report && report->is(State::down);
  const bool is_gone = is_down && report->server == Server::stopped;
  const bool is_under_way = evidence.primary == Primary_Answer::rejects ||
                            (is_down && is_restarting(*report, patience)) ||
                            (has_awaited_restart_ && !is_gone);
  last_seen_ = std::min(last_seen_, now - evidence.self.time_without_upstream());
  if (is_down) {
    const Time down_since = now - report->time_in_state;
    last_seen_ = std::min(last_seen_, down_since);
    if (has_seen_server_end(*report)) went_down_ = std::min(went_down_.value_or(now), down_since);
  }
  return (is_under_way && now < restart_began() + patience) ||
         (report && is_regaining_quorum(*report, time_for_votes(evidence, *report, times_)));
}

// The patience counts from repmgrd's last probe before the shutdown. If the winner was cut off, the
// last one that succeeded is long ago, and the restart would get no time at all.
Time Election_Judge::restart_began() const {
  return went_down_ ? std::max(last_seen_, *went_down_ - times_.monitor * 1s) : last_seen_;
}

Validation Election_Judge::judge(const Election_Evidence& evidence, Time now) {
  if (evidence.primary == Primary_Answer::writes)
    return veto_because(evidence.self.primary + " is running");
  const std::optional<Standing_Veto> standing = find_standing_veto(evidence, times_);
  Validation validation = decide(evidence, standing, now);
  if (const Primary_Wal primary = election_account(evidence).primary; primary.end)
    validation.primary_position = {evidence.self.primary, primary.end, primary.age};
  const bool has_shutdown_had_veto =
      time_since_undelivered_shutdown(evidence, times_) && !shutdown_begins_veto(evidence, times_);
  validation.keeps_record = (standing || has_shutdown_had_veto) &&
                            validation.cause != Veto_Cause::primary_in_use &&
                            !validation.has_successor;
  return validation;
}

Validation Election_Judge::decide(const Election_Evidence& evidence,
                                  const std::optional<Standing_Veto>& standing, Time now) {
  const std::string& primary = evidence.self.primary;
  const Time began = began_.emplace(began_.value_or(now));
  const Time window = (times_.monitor + 1) * 1s;
  const std::string sign = find_sign_of_use(evidence, times_, window);
  // A sign of use must be recorded during a pause too, or the deadline would pass meanwhile.
  if (evidence.self.is_paused && sign.empty()) return veto_because("repmgrd is paused");
  if (is_premature(evidence.self, times_)) return {Validation::Result::pending};
  if (!sign.empty()) {
    // Just after a failure, the other nodes may not have noticed it yet. And a single record, such
    // as an idle server writes by itself, is no sign of commits.
    return {now <= began + window ? Validation::Result::pending : Validation::Result::vetoed,
            primary + " still has a quorum and " + sign, Veto_Cause::primary_in_use};
  }
  if (const std::string successor = find_new_primary(evidence); !successor.empty()) {
    return {Validation::Result::vetoed, successor + " has been promoted already", Veto_Cause::other,
            true};
  }
  if (awaits_restart(evidence, now)) {
    has_awaited_restart_ = true;
    return {Validation::Result::pending};
  }
  // The other standbys would not wait any longer for the result, and might hold an election of
  // their own. So from here on, a shutdown is vetoed instead of awaited.
  if (!standing && shutdown_begins_veto(evidence, times_)) {
    return {Validation::Result::vetoed,
            primary + " was shut down with transactions that " + evidence.self.name + " lacks",
            Veto_Cause::primary_in_use};
  }
  if (shutdown_sends_wal(evidence, window))
    return veto_because(primary + " is still sending WAL to " + evidence.self.name);
  if (standing) {
    const bool has_patience =
        standing->since_use < times_.restart_patience() && !find_shut_down_primary(evidence);
    return has_patience ? Validation{Validation::Result::pending} : veto_because(standing->reason);
  }
  // Without a wait, the election has just compared the same positions.
  const std::string ahead = now > began ? find_sibling_ahead(evidence) : "";
  return ahead.empty() ? Validation() : veto_because(ahead + " has received more WAL by now");
}

}  // namespace primgr
