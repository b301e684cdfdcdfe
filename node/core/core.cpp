#include "node/core/core.hpp"

#include <algorithm>
#include <new>

#include "node/core/core_step.hpp"
#include "node/rules/report.hpp"

namespace primgr {

namespace {

// For this time after a promise to another node has ended, the database is queried once a
// min_look_interval to find a new primary. The same holds for a database that has just gone.
constexpr Time vacancy = 2min;
// The time from one fetch of a node's lists to the next.
constexpr Time fetch_interval = 50ms;
// For this time after the last Read_Wanted, the primary is asked: a load balancer may check less
// often than once a refresh_interval.
constexpr Time sync_interest = 20s;

// How long the oldest WAL that a standby has received has been waiting for replay. `otherwise`: if
// that WAL arrived before this process started.
std::optional<Time> wait_for_replay(const Core& core, std::optional<Time> otherwise) {
  const Replication& replication = core.facts.replication;
  if (!replication.position) return std::nullopt;
  if (replication.has_awaited_wal) return 0s;
  const auto waited = core.reads.receipt.delay(core.facts.asked_at, *replication.position);
  return waited ? waited : otherwise;
}

// This node, if it checks at its own address whether another process has its name. Null: it does
// not check.
const Node* who_asks_itself(const Core& core) {
  return core.settings.instance.empty() ? nullptr : core.candidate();
}

// The latest time in which no node could be Primary in this site, nor in the site of the primary
// that this node followed last. This must hold by each list of voters that counts. A voter whose
// database lists other voters does not count: it may have voted under a list that this node does
// not know.
std::optional<Interval> time_without_primary(const Core& core, Time now) {
  std::vector<Voter_List> lists = core.required();
  const std::size_t own = lists.size();
  const std::string& site = core.reads.followed_site;
  if (core.scope.site && site != *core.scope.site) lists.push_back(electorate(core.nodes, site));
  std::optional<Interval> shared = Interval{Time::min(), Time::max()};
  for (std::size_t i = 0; shared && i < lists.size(); ++i) {
    const Voter_List& list = lists[i];
    std::vector<Interval> idle;
    const std::string known = i < own ? core.list_digest() : digest(members_of(list));
    for (const Node& voter : list) {
      const Known_Node& member = core.members[voter.id];
      const auto time = voter.id == core.id         ? core.idle_time(now)
                        : member.idle_list == known ? member.idle
                                                    : std::nullopt;
      if (time) idle.push_back(*time);
    }
    const auto time = primgr::time_without_primary(std::move(idle), list.size());
    shared = time ? overlap(*shared, *time) : std::nullopt;
  }
  return shared;
}

// Since when no client can have committed on this node because of a 200 of an earlier process.
// REQUIRES: the first look is over.
//
// That process may have answered 200 until this one started, and a load balancer obeys within
// check_delay. But a witness is never Primary. And a server in recovery has been in recovery since
// its start, so it has committed nothing since then, whoever routed to it.
Time end_of_earlier_use(const Core& core, Time now) {
  const Facts& facts = core.facts;
  const Node* self = core.self();
  if (self && self->type == "witness") return Time::min();
  const Time obeyed = hand_back_due(*core.looks.first_over, core.settings.check_delay);
  if (!facts.reachable || !facts.in_recovery || !facts.notes.started) return obeyed;
  // The server's age was read before now, so it started no later than this.
  return std::min(obeyed, now - from_seconds(*facts.notes.started));
}

bool has_asked_itself(const Core& core) {
  const Node* self = who_asks_itself(core);
  return !self || core.members[self->id].poll(Question_Kind::state).answered;
}

// Why this process may not be Primary under its node's name: another process answers at that node's
// address, or this is not known yet. Empty: it may be.
//
// A vote names a node by its name. So if two processes have that name, as after a machine was
// cloned, both would be Primary. The process that answers at the address in repmgr.nodes is the
// node. If no process has ever answered there, this node may be unable to reach its own address, so
// it may be Primary.
std::string why_not_itself(const Core& core) {
  const Node* self = who_asks_itself(core);
  if (!self) return {};
  if (!has_asked_itself(core)) {
    return "it has not checked yet whether another primgr answers as " + self->name;
  }
  if (!core.is_copy()) return {};
  return "another primgr answers as " + self->name + " at " + self->host +
         ", its address in repmgr.nodes, or did so last: give each node a node_name of its own, or "
         "correct the "
         "conninfo";
}

}  // namespace

Core::Core(Core_Settings with, Promise promised, Voter_Lists known)
    : settings(std::move(with)), promise(std::move(promised)) {
  for (auto& [node_id, address] : known.addresses) members.all[node_id].address = address;
  for (const lists::Held& held : known.held) parts.push_back({.held = held});
  lost.voters = known.lost;
  voted.last = known.voted;
  scope.system = known.voted.system;
  saved = std::move(known);
}

Effects step(Core& core, const Event& event, Now now) {
  const std::uint64_t asked_before = core.members.questions;
  const bool awaited_before = core.promise.awaits_store();
  const bool storing_before = core.storing.has_value();
  Core_Step step(core, now);
  try {
    std::visit(step, event);
  } catch (const std::bad_alloc&) {
    // The effects are lost, so nobody carries them out: undoes what depends on them.
    core.members.forget_questions(asked_before + 1);
    if (!awaited_before && core.promise.awaits_store()) core.promise.stored(std::nullopt);
    if (!storing_before) core.storing.reset();
    throw;
  }
  return std::move(step.effects);
}

// ---- the database -------------------------------------------------------------------------------

void Core_Step::operator()(const Looked& event) {
  const Facts before = std::exchange(core_.facts, event.facts);
  const Facts& facts = core_.facts;
  if (!core_.looks.first_over) {
    core_.looks.first_over = now_.time;
    if (facts.reachable && core_.voted.last.standing.has_quorum &&
        names_equal(core_.promise.bound_to(now_.time), core_.settings.node_name))
      core_.overtaking.continues_until = now_.time + core_.settings.peer_timeout;
  }
  if (facts.reachable) core_.looks.answered_at = facts.asked_at;
  const Replication& r = facts.replication;
  if (!facts.reachable) core_.timeline = 0;
  if (r.known && r.timeline) core_.timeline = *r.timeline;
  watch_own_wal();
  Core::Reads& reads = core_.reads;
  if (!r.known || !r.paused) reads.paused_since.reset();
  if (r.known && r.paused && !reads.paused_since) reads.paused_since = r.asked_at;
  if (r.known && std::exchange(reads.server_started, r.server_started) != r.server_started) {
    reads.staleness.forget();
    reads.flushed_wal.forget();
  }
  if (r.known && r.position && facts.in_recovery) {
    // Without a WAL receiver, what was received may be of an older timeline than what is replayed.
    const std::optional<Lsn> received = r.receiving ? r.received : std::nullopt;
    reads.staleness.holds(*r.position, received, r.timeline);
    reads.flushed_wal.holds(*r.position, received, r.timeline);
  }
  reads.primary_end = reads.flushed_wal.missing_position();
  if (r.sender_lsn && r.position) {
    reads.replay.add(r.asked_at, std::max(r.end(), reads.primary_end.value_or(0)), *r.position);
    reads.receipt.add(r.asked_at, std::max(r.received.value_or(0), *r.position), *r.position);
  } else if (!r.known || !facts.in_recovery) {
    reads.replay.forget();
    reads.receipt.forget();
  }
  reads.has_conflict =
      facts.notes.replay_blocked ||
      (reads.has_conflict && wait_for_replay(core_, r.since_commit) > max_late_vote);
  if (facts.nodes_known) limit_rows();
  if (!facts.nodes_known) return;
  keep_working_rows(before);
  leave_out_namesakes();
  take_names();
  core_.nodes = facts.nodes;
  // If this node is not listed, its site is that in which it was.
  if (const Node* self = core_.self()) core_.scope.site = self->site;
  if (core_.settings.consensus_cluster) core_.scope.site.reset();
  have_own_part();
  note_role_and_confirmations(before);
  forget_others();
}

void Core_Step::operator()(const Read_Wanted&) {
  auto& wanted_at = core_.reads.wanted_at;
  effects.turn = !wanted_at || now_.time - *wanted_at > sync_interest;
  wanted_at = now_.time;
}

void Core_Step::operator()(const Not_Sent& event) {
  core_.members.forget_questions(event.number);
}

void Core_Step::operator()(const Told& event) {
  if (event.forget_timeline) core_.voted.to_forget = true;
  if (event.lost) {
    core_.lost.declaration = *event.lost;
    core_.lost.declared_at = now_.time;
    if (core_.storing) core_.storing->judged = false;
  }
  effects.turn = true;
}

// ---- a turn -------------------------------------------------------------------------------------

void Core_Step::operator()(const Turn& event) {
  switch (event.phase) {
    case Phase::clock:
      if (now_.missed == Time::zero()) return;
      // Until the next decision, a client that asks for the state gets the last one, which rests on
      // these votes.
      if (core_.decision.until != Time::max()) core_.decision.until -= now_.missed;
      core_.reads.staleness.age(now_.missed);
      core_.reads.flushed_wal.age(now_.missed);
      core_.reads.downtime = {};
      core_.facts.replication.stored.reset();  // its age is not known any more
      core_.members.age(now_.missed);
      if (auto& kept_until = core_.overtaking.kept_until) *kept_until -= now_.missed;
      log(Log_Level::warning, "this machine was stopped for " + describe_duration(now_.missed) +
                                  ", or its clock was set forward by that time: all leases expire "
                                  "earlier by that time");
      now_.missed = Time::zero();  // it is in the age of the votes now
      return settle_votes();
    case Phase::own_vote:
      return vote_for_itself(event);
    case Phase::votes:
      settle_votes();
      if (core_.candidate()) ask_votes(event.voters, candidacy(core_.scope));
      return;
    case Phase::states:
      look_before_return();
      return ask_states();
    case Phase::decision:
      watch_staleness();
      settle_votes();
      return decide_state();
    case Phase::lists:
      return decide_lists();
    case Phase::hand_back:
      return hand_votes_back();
  }
}

void Core_Step::ask_states() {
  const Time interval = core_.settings.refresh_interval;
  const Voter_List others = core_.watched();
  const State_Question question{core_.scope.system};
  for (const Node& peer : others) ask(question, peer, interval);
  if (const Node* self = who_asks_itself(core_)) ask(question, *self, interval);
  if (const Node* source = core_.sync_source(now_.time)) {
    ask(Standby_Question{core_.settings.node_name}, *source, interval);
  }
  for (const Node& peer : others) {
    const std::vector<lists::Scope>& wanted = core_.members[peer.id].to_fetch;
    if (!wanted.empty()) ask(Lists_Question{wanted.front()}, peer, fetch_interval);
  }
  ask_sites();
}

Decision Core_Step::decide_by_votes() const {
  Decision decision = decide(core_.facts, core_.settings.node_name, core_.votes(), core_.lease(),
                             now_.of_votes(), core_.required());
  if (decision.state != State::primary) return decision;
  if (now_.time < core_.own_wal.waits_until) {
    return {State::unknown, Time::max(),
            "its server has less WAL than before, so it waits for the voters to compare that with "
            "the standbys"};
  }
  std::string why = why_lists_forbid();
  if (why.empty()) why = why_not_itself(core_);
  Reason withheld = why.empty() ? why_it_yields() : Reason(std::move(why));
  return withheld.empty() ? decision : Decision{State::unknown, Time::max(), std::move(withheld)};
}

void Core_Step::decide_state() {
  if (!core_.looks.first_over) return;
  core_.looks.decided_on = core_.facts.asked_at;
  if (core_.decision.state == State::primary) core_.last_200 = now_.time;
  watch_precedence();
  Decision next = decide_by_votes();
  note_return(next);
  Reason waits = why_return_waits();
  core_.complete = !core_.facts.nodes_pending && core_.all_answered(Question_Kind::vote) &&
                   has_asked_itself(core_) && !lists_may_change() &&
                   waits.cause() != Cause::awaited && next.reason.cause() != Cause::awaited;
  if (waits.empty()) {
    core_.overtaking.returns_since.reset();
  } else {
    next = {State::unknown, Time::max(), std::move(waits)};
  }
  count_time_as_primary(next);
  note_service(next);
  core_.decision = std::move(next);
}

// ---- what can be read ---------------------------------------------------------------------------

State Core::state_at(Now now) const {
  if (now.time - looks.decided_on > settings.cache_ttl) return State::down;
  return now.of_votes() >= decision.until ? State::unknown : decision.state;
}

bool Core::is_copy() const {
  const std::string& answered = members[id].instance;
  return !answered.empty() && answered != settings.instance;
}

const Node* Core::candidate() const {
  if (!facts.reachable || facts.in_recovery || !facts.nodes_known) return nullptr;
  const Node* row = self();
  return row && row->type != "witness" ? row : nullptr;
}

bool Core::names_itself() const {
  const Node* named = named_primary(facts.nodes);
  return candidate() && named && named->id == id;
}

const Node* Core::followed() const {
  if (!facts.reachable || !facts.in_recovery) return nullptr;
  const Node* primary = named_primary(facts.nodes);
  return primary && primary->id != id ? primary : nullptr;
}

const Node* Core::sync_source(Time now) const {
  const bool wanted = reads.wanted_at && now - *reads.wanted_at <= sync_interest;
  return wanted ? followed() : nullptr;
}

bool Core::all_answered(Question_Kind kind) const {
  const bool votes = kind == Question_Kind::vote;
  if (votes && !candidate()) return true;
  return std::ranges::all_of(votes ? voters_in(scope) : members_of(nodes), [&](int peer) {
    return peer == id || members[peer].poll(kind).answered;
  });
}

std::vector<std::string> Core::claimants(Now now) const {
  std::vector<std::string> found;
  for (const Node& node : nodes) {
    const State state = node.id == id ? state_at(now) : members[node.id].state();
    if (state == State::primary) found.push_back(node.name);
  }
  return found;
}

// ---- the other nodes ----------------------------------------------------------------------------

// If another node has its last known name by now, that address is not used.
Node Core::node_of(int node_id) const {
  if (const Node* node = find_node(nodes, node_id)) return *node;
  const std::string site = scope.site.value_or("");
  const auto& [name, host, hostaddr] = members[node_id].address;
  if (name.empty() || find_node(nodes, name)) {
    return {.id = node_id, .name = "node_id " + std::to_string(node_id), .site = site};
  }
  return {.id = node_id, .name = name, .site = site, .host = host, .hostaddr = hostaddr};
}

Voter_List Core::nodes_of(const lists::Members& node_ids) const {
  Voter_List found;
  found.reserve(node_ids.size());
  for (const int node_id : node_ids) found.push_back(node_of(node_id));
  return found;
}

Voter_List Core::others() const {
  Voter_List all = nodes;
  for (const int voter : voters_in(scope)) {
    if (!find_node(all, voter)) all.push_back(node_of(voter));
  }
  const auto add = [&](const Node& node) {
    if (!find_node(all, node.id)) all.push_back(node);
  };
  for (const Site& site : sites) std::ranges::for_each(site.voters, add);
  for (const Lost_Voter& voter : lost.voters) add(voter.node);
  std::erase_if(all, [&](const Node& node) { return node.id == id; });
  return all;
}

Voter_List Core::watched() const {
  const Standing& standing = voted.last.standing;
  if (!nodes.empty() || standing == without_claim(standing)) return others();
  Voter_List all;
  for (const auto& [node_id, address] : addresses()) {
    if (!names_equal(address.name, settings.node_name)) all.push_back(node_of(node_id));
  }
  return all;
}

int Core::id_of(std::string_view name) const {
  if (const Node* node = find_node(nodes, name)) return node->id;
  const Voter_List asked = others();
  const Node* node = find_node(asked, name);
  return node ? node->id : 0;
}

Addresses Core::addresses() const {
  Addresses known;
  for (const auto& [node_id, member] : members.all) {
    if (!member.address.name.empty()) known.emplace(node_id, member.address);
  }
  return known;
}

// ---- when to act next ---------------------------------------------------------------------------

// Short while the node is undecided or its votes are about to expire. A witness is always Unknown,
// and does not count as undecided.
Time Core::look_interval(Time now) const {
  const bool short_of_votes =
      decision.until != Time::max() && decision.until < now + vote_lifetime(lease()) / 2;
  const bool witness =
      facts.reachable && facts.nodes_known && !facts.in_recovery && !candidate() && self();
  const bool undecided = decision.state == State::unknown && !witness;
  // The node that this one voted for is gone: its promise is over, and it does not report that it
  // is Primary. (A Primary that has only made another site's list does report that.) Usually
  // another node is about to be promoted.
  const Time since_promise = bound_until ? now - *bound_until : vacancy;
  const Node* named = followed();
  const bool vacant = decision.state != State::down && since_promise >= Time::zero() &&
                      since_promise < vacancy &&
                      !(named && members[named->id].state() == State::primary);
  // Usually the server is being restarted. A server that refuses for another reason logs each
  // attempt, so it is not queried more often.
  const bool just_gone = decision.state == State::down && facts.gone && looks.answered_at &&
                         now - *looks.answered_at < vacancy;
  if (vacant || just_gone) return std::min(min_look_interval, settings.refresh_interval);
  return undecided || short_of_votes ? std::min(undecided_interval, settings.refresh_interval)
                                     : settings.refresh_interval;
}

Time Core::turn_due(Time now) const {
  // At least once a refresh_interval, so that a stalled query of the database is noticed and
  // reported.
  const Time refresh = settings.refresh_interval;
  Time due = std::min(now + refresh, decision.until);
  const auto consider = [&](Question_Kind kind, int peer, Time interval) {
    due = std::min(due, members[peer].due(kind, interval, now));
  };
  if (const Node* node = sync_source(now)) consider(Question_Kind::standby, node->id, refresh);
  if (who_asks_itself(*this)) consider(Question_Kind::state, id, refresh);
  if (members[id].has_to_hand_back(now)) due = std::min(due, now + undecided_interval);
  if (const auto over_at = votes_over_at(*this, now)) due = std::min(due, *over_at);
  if (has_to_look(*this)) return now;
  if (bound_until && *bound_until > now) due = std::min(due, *bound_until);
  const lists::Members voters = candidate() ? voters_in(scope) : lists::Members();
  const Time interval = vote_interval(*this, now);
  for (const Node& node : others()) {
    const Known_Node& member = members[node.id];
    consider(Question_Kind::state, node.id, refresh);
    if (!member.to_fetch.empty()) consider(Question_Kind::lists, node.id, min_look_interval);
    if (member.has_to_hand_back(now)) {
      consider(Question_Kind::hand_back, node.id, undecided_interval);
    }
    const auto votes_there = [&](const Site& site) { return find_node(site.voters, node.id); };
    if (!lists::has(voters, node.id) && std::ranges::none_of(sites, votes_there)) continue;
    consider(Question_Kind::vote, node.id, interval);
  }
  return due;
}

// ---- whether clients may read from this node ----------------------------------------------------

// Passes the last answers of the peers, and the promise of this node, to `staleness`.
void Core_Step::watch_staleness() {
  const Facts& facts = core_.facts;
  if (!facts.reachable) return;
  Staleness& staleness = core_.reads.staleness;
  const Node* primary = core_.followed();
  if (primary) core_.reads.followed_site = primary->site;
  const Known_Node& member = core_.members[primary ? primary->id : 0];
  Core::Reads& reads = core_.reads;
  if (const auto& stated = member.stated_wal)
    reads.downtime.reported_running(stated->at, stated->timeline, reads.flushed_wal);
  if (const auto& reported = member.reported) {
    const auto& [report, asked_at] = *reported;
    const Replication& r = facts.replication;
    const bool is_primary = report.state == State::primary;
    // The positions of another cluster do not apply to this node's data.
    const bool applies = report.timeline && !are_two_clusters(report.system, facts.system);
    if (applies && report.wal && (is_primary || report.state == State::unknown)) {
      const Time read_at = asked_at - report.wal->age;
      reads.flushed_wal.reported(read_at, report.wal->end, *report.timeline);
      reads.downtime.reported_running(read_at, *report.timeline, reads.flushed_wal);
    }
    if (report.state == State::down)
      reads.downtime.reported_down(asked_at, core_.settings.refresh_interval);
    if (is_primary && applies && report.position) {
      const Lsn flushed = report.wal ? report.wal->end : *report.position;
      staleness.reported(asked_at, flushed, *report.timeline);
    } else if (is_primary && !report.detailed && !report.id && r.status == "streaming") {
      // The Python service sends nothing more. (A daemon that was asked by another name than its
      // own sends its node_id.)
      staleness.fresh(std::min(asked_at, r.asked_at));
    }
  }
  const Time now = now_.time;
  if (staleness.rule(now, core_.settings.refresh_interval) == Staleness_Rule::fresh) return;
  // Primaries of any site count. If there is one, the voters' reports about the primary's site add
  // nothing.
  const std::vector<std::string> claimants = core_.claimants({now, {}});
  for (const std::string& name : claimants) {
    if (const auto& answered = core_.members[core_.id_of(name)].reported) {
      staleness.primary_at(answered->second);
    }
  }
  if (!claimants.empty()) return;
  if (const auto time = time_without_primary(core_, now)) staleness.no_primary(*time);
}

bool Core::may_serve_reads(Now now) const {
  return state_at(now) == State::standby;
}

std::optional<Interval> Core::idle_time(Time now) const {
  if (decision.state == State::primary || !looks.first_over) return std::nullopt;
  const auto [last, since] = promise.last();
  Interval time{since, now};
  if (!names_equal(last, settings.node_name)) {
    const Known_Node& bound_to = members[id_of(last)];
    // Only while its latest answer still reports such a time.
    const auto idle = bound_to.report().idle ? bound_to.idle : std::nullopt;
    const auto unbound = promise.unbound_since(now);
    if (unbound && idle && idle->to >= *unbound) {
      time.from = std::max(since, idle->from);
    } else if (idle && (!unbound || now - idle->to <= 2 * settings.refresh_interval)) {
      // Its next answer covers the time between, which would be lost if the interval began anew.
      time = {std::max(since, idle->from), std::min(now, idle->to)};
    } else if (unbound) {
      time.from = *unbound;
    } else {
      return std::nullopt;
    }
  }
  const Time used_until =
      last_200 ? hand_back_due(*last_200, settings.check_delay) : end_of_earlier_use(*this, now);
  return overlap(time, {used_until, now});
}

Lag Core::lag_at(Time now) const {
  Lag lag = without_partial_record(measure_lag(facts, reads.replay), facts.replication);
  lag = with_primary_position(std::move(lag), facts.replication, reads.primary_end, reads.replay);
  const std::optional<Time> waited = wait_for_replay(*this, lag.delay);
  if (reads.has_conflict && waited)
    lag = with_conflict(std::move(lag), *waited, facts.notes.conflict_limit);
  lag.received_age = reads.flushed_wal.at(now);
  lag.paused = now - reads.paused_since.value_or(now);
  lag.stale = reads.staleness.at(now);
  lag.rule = reads.staleness.rule(now, max_peer_age());
  if (lag.rule == Staleness_Rule::fresh) return lag;
  const Node* primary = followed();
  if (!primary) {
    lag.unheard = "its repmgr.nodes lists no other node as the primary";
  } else if (const auto& reported = members[primary->id].reported; !reported) {
    lag.unheard = primary->name + " does not answer";
  } else if (const State_Report& report = reported->first; report.state != State::primary) {
    lag.unheard = primary->name + " is " + to_string(report.state);
  } else if (are_two_clusters(report.system, facts.system)) {
    lag.unheard =
        primary->name + " belongs to another cluster than this database: clone this standby again";
  } else if (report.detailed && !report.position) {
    lag.unheard = primary->name + " does not report its WAL position";
  } else {
    lag.unheard = "it has not yet received all WAL from " + primary->name;
  }
  return lag;
}

State_Report Core::state_report(Now at) const {
  const Time now = at.time;
  State_Report report;
  report.state = state_at(at);
  report.detailed = true;
  if (const auto since = promise.unbound_since(now)) report.unbound = now - std::min(*since, now);
  if (const auto idle = idle_time(now)) report.idle = {now - idle->from, now - idle->to};
  report.list = list_digest();
  report.instance = settings.instance;
  const Replication& r = facts.replication;
  const Node* row = self();
  if (row) report.id = id;
  // The system identifier of a witness's own server is not that of the cluster.
  report.system = row && row->type == "witness" ? voted.last.system : facts.system;
  report.claim = claim(at);
  // A server that is down cannot be asked.
  if (report.claim.served_timeline != 0 && report.system == 0) report.system = voted.last.system;
  const Time max_age = std::max<Time>(2 * settings.refresh_interval, 1s);
  if (r.known && now - r.asked_at <= max_age) {
    if (report.state == State::primary) report.position = r.position;
    report.timeline = r.timeline;
    report.wal = stored_wal(at);
    report.commit_wait = facts.notes.commit_wait;
  }
  if (const std::optional<Regular_Role>& own = members[id].regular_role) {
    report.regular_role = {now - own->at + at.missed, own->primary};
  }
  report.promoting = is_promoting();
  report.absentees = absentees(at);
  const Lag lag = report.state == State::standby ? lag_at(now) : Lag();
  if (lag.delay && r.position) {
    // WAL that has not arrived delays nothing: a new primary sends what it has of it.
    // A conflict that PostgreSQL ends lengthens a failover, but does not prevent it.
    const Time replay_lag = lag.conflict_ends ? 0s : wait_for_replay(*this, lag.delay).value_or(0s);
    report.late = std::max({std::min(*lag.delay, replay_lag), r.apply_delay, lag.paused});
  }
  if (!facts.blocked.empty()) {
    report.late = std::max(report.late.value_or(Time::zero()), now - facts.nodes_read_at);
  }
  return report;
}

Sync_Report Core::synchrony_at(Now now) const {
  if (state_at(now) != State::standby) return unknown_sync("it is not a standby");
  const Node* primary = sync_source(now.time);
  if (!primary) return unknown_sync("its repmgr.nodes lists no other node as the primary");
  const auto& [report, asked_at] = members[primary->id].sync;
  // Not used if the primary queried its standbys too long ago.
  const Time age = now.time - asked_at + report.age;
  if (age <= max_peer_age() && !report.sync.empty()) {
    return {report.sync == "potential" ? "async" : report.sync, age, ""};
  }
  return unknown_sync(primary->name + " did not report whether this standby is synchronous: " +
                      (report.why.empty() ? "its last report is too old" : report.why));
}

}  // namespace primgr
