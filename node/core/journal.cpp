#include "node/core/journal.hpp"

#include <algorithm>
#include <chrono>

#include "base/text.hpp"

namespace primgr {

namespace {

// Why the node is Down when the last answer of its database has expired. A server that refuses
// primgr is alive, and must not be reported as hanging.
Reason describe_expired_answer(const Facts& facts) {
  if (!facts.refusal.empty()) {
    return {"the database has refused primgr for longer than cache_ttl: " + facts.refusal,
            facts.refusal.cause()};
  }
  return {"the database has not responded for longer than cache_ttl" +
              (facts.blocked.empty() ? "" : ": " + facts.blocked),
          Cause::silent};
}

// The decision at that time, with the problem of the primary's row in repmgr.nodes added to the
// reason, if it matters.
Decision decision_at(const Core& core, Now now) {
  Decision decision = core.decision;
  const State state = core.state_at(now);
  if (core.looks.first_over && state != decision.state) {
    decision = {state, Time::max(),
                state == State::down ? describe_expired_answer(core.facts)
                                     : "it has no quorum: the leases have expired"};
  }
  const std::vector<Node>& nodes = core.facts.nodes;
  const bool concerned = state == State::standby || (state == State::unknown && core.candidate());
  if (!concerned || nodes.empty() || named_primary(nodes)) return decision;
  std::vector<std::string> active, inactive;
  for (const Node& node : nodes) {
    if (node.type == "primary") (node.active ? active : inactive).push_back(node.name);
  }
  decision.reason += active.size() > 1
                         ? ": repmgr.nodes has " + std::to_string(active.size()) +
                               " active primary rows (" + joined(active) + ")"
                         : ": repmgr.nodes has no active primary row" +
                               (inactive.empty() ? "" : " (not active: " + joined(inactive) + ")");
  return decision;
}

// The voters of a candidate, with their votes, one entry for each list. Empty if this node is no
// candidate.
std::vector<std::vector<Voter>> voters_at(const Core& core, Time now) {
  const Node* self = core.candidate();
  if (!self) return {};
  const Votes votes = core.votes();
  std::vector<std::vector<Voter>> described;
  for (const Voter_List& list : core.required()) {
    described.push_back(describe_voters(list, {*self, votes, core.lease(), now}));
    for (std::size_t i = 0; i < list.size(); ++i) {
      Voter& voter = described.back()[i];
      voter.late = !voter.counts && !voter.names.empty() &&
                   core.members[list[i].id].report().late > max_late_vote;
    }
  }
  return described;
}

// Whether a node keeps asking for this node's vote, although nothing answers at its address. A host
// that is lost stops doing both at about the same time, which is no such case.
bool renews_vote_unreached(const Known_Node& member, Time max_age, Time now) {
  if (!member.silent || !member.granted_at || now - *member.granted_at > max_age) return false;
  return !member.something_answered || *member.granted_at - *member.something_answered > max_age;
}

// "took over from n1 1.1 s after its last 200 (…)".
std::string describe_handover(const Handover& handover) {
  return "took over from " + handover.from + " " + describe_duration(handover.total()) +
         " after its last 200 (" + describe_duration(handover.database) + " for the database, " +
         describe_duration(handover.promise) +
         (handover.handed_back ? " until it released its lease, " : " until its lease expired, ") +
         describe_duration(handover.votes) + " for votes)";
}

Last_Vote last_vote_of(const Core& core) {
  const Primary_Timeline& voted = core.voted.last;
  const std::string system = voted.system ? std::to_string(voted.system) : "";
  if (voted.node) return {system, voted.number, core.node_of(voted.node).name};
  // After a Primary has lost WAL, the number is that of the timeline which must follow.
  return {system, std::max(voted.number - 1, 0)};
}

// A node that knows its own promotion to be void reports that as its voters would.
void report_precedence(const Core& core, Report& report) {
  const Standing& standing = core.voted.last.standing;
  if (find_precedence(standing, core.timeline, core.precedence.evidence) == Cause::none) return;
  if (standing.yields_to_node == 0) return;
  report.yields_to = core.node_of(standing.yields_to_node).name;
  if (!is_void(standing, core.timeline)) return;
  if (!lists::has(core.voted.last.overtaken, core.id))
    report.overtaken.push_back(core.settings.node_name);
  report.overtaken_by = report.yields_to;
}

std::optional<Primary_Position> find_stated_position(const Core& core, Time now) {
  const Node* primary = named_primary(core.nodes);
  const auto& stated = core.members[primary ? primary->id : 0].stated_wal;
  if (!primary || !stated) return std::nullopt;
  return Primary_Position{
      primary->name, stated->lsn, now - stated->at, {}, core.settings.refresh_interval};
}

}  // namespace

// ---- the database -------------------------------------------------------------------------------

// repmgrd reads the type of its upstream only when it starts or gets another upstream. If a standby
// is promoted, the repmgrd of a node that streams from it therefore never holds an election.
// Neither a reload nor a restart of the server changes that. The rows do not prove that repmgrd has
// read that type, so in doubt, as after the demotion of its upstream, it is to be restarted.
void Journal::note_cascade(const Core& core) {
  const Node* self = find_node(core.nodes, core.id);
  const int pid = core.facts.notes.repmgrd_pid;
  if (!self || pid <= 0) return;
  const Node* upstream = self->type == "standby" ? find_node(core.nodes, self->upstream) : nullptr;
  const bool is_cascading = upstream && upstream->type == "standby";
  if (is_cascading) {
    relay_id_ = upstream->id;
    relay_watcher_ = pid;
  }
  if (!upstream || upstream->id != relay_id_ || pid != relay_watcher_) relay_id_ = 0;
  repmgrd_missed_promotion_ = relay_id_ != 0 && !is_cascading;
}

void Journal::looked(const Core& core, Time now) {
  const Facts& facts = core.facts;
  // Facts come twice for one query of the database if the survey ended later than the pulse.
  if (std::exchange(looked_at_, facts.asked_at) != facts.asked_at) {
    ++(facts.reachable ? looks_.replied : looks_.failed);
    looks_.total_time += now - facts.asked_at;
  }
  if (facts.notes.end.has_crashed && !is_down_after_crash_) ++crashes_;
  is_down_after_crash_ = facts.notes.end.has_crashed;
  if (facts.reachable && facts.replication.known) {
    last_position_ = facts.in_recovery ? std::nullopt : facts.replication.position;
  }
  if (facts.replication.transactions) transactions_ = facts.replication.transactions;
  if (facts.replication.status == "streaming") streamed_at_ = now;
  if (facts.notes.repmgrd_runs == true) repmgrd_seen_at_ = facts.notes.read_at;
  note_cascade(core);
  note_wal_progress(facts);
  note_replay_progress(facts);
  const bool is_starting = !facts.reachable && facts.problem.cause() == Cause::starting;
  starting_since_ = is_starting ? std::optional(starting_since_.value_or(now)) : std::nullopt;
  if (const Reason blocked = why_clients_are_blocked(facts); blocked.cause() != logged_block_) {
    if (!blocked.empty()) lines.emplace_back(Log_Level::warning, blocked);
    logged_block_ = blocked.cause();
  }
  named_since_ = core.names_itself() ? std::optional(named_since_.value_or(now)) : std::nullopt;
  if (facts.superuser && !superuser_logged_) {
    lines.emplace_back(Log_Level::warning,
                       "primgr is logged in as a superuser, but needs no such privileges: see "
                       "doc/health-check.md#log-in-without-superuser-privileges");
    superuser_logged_ = true;
  }
  const Reason problem = nodes_problem(core);
  if (!problem.empty() && !stale_since_) {
    lines.emplace_back(Log_Level::warning,
                       describe_old_list(problem, facts.asked_at - facts.nodes_read_at));
    stale_since_ = facts.nodes_read_at;
  } else if (problem.empty() && stale_since_ && facts.reachable) {
    if (facts.nodes_known) {
      lines.emplace_back(Log_Level::info,
                         "repmgr.nodes can be read again, after " +
                             describe_duration(facts.nodes_read_at - *stale_since_));
    }
    stale_since_.reset();
  }
}

void Journal::note_wal_progress(const Facts& facts) {
  const std::optional<Lsn>& flushed = facts.replication.stored;
  if (!facts.reachable || facts.in_recovery || !facts.notes.waits_for_wal) {
    wal_awaited_.reset();
  } else if (flushed && (!wal_awaited_ || wal_awaited_->lsn != *flushed)) {
    wal_awaited_ = {facts.asked_at, *flushed};
  }
}

void Journal::note_replay_progress(const Facts& facts) {
  const Replication& replication = facts.replication;
  if (!facts.reachable || !facts.in_recovery) return replay_.reset();
  const bool is_promoting = facts.notes.promotion_pending == true;
  const bool has_nothing_to_do = replication.status == "streaming" && !is_promoting &&
                                 replication.position >= replication.received;
  const Lsn position = replication.position.value_or(replay_ ? replay_->lsn : 0);
  const bool was_promoting = std::exchange(was_promoting_, is_promoting);
  if (!replay_ || replay_->lsn != position || has_nothing_to_do || was_promoting != is_promoting)
    replay_ = {facts.asked_at, position};
}

Reason Journal::why_clients_are_blocked(const Facts& facts) const {
  constexpr Time longest_flush = 10s;
  if (!facts.reachable) return {};
  if (wal_awaited_ && facts.asked_at - wal_awaited_->at >= longest_flush) {
    return {"commits hang, because a write or sync of WAL makes no progress", Cause::wal_stalled};
  }
  if (!facts.login_problem.empty()) return facts.login_problem;
  if (facts.notes.free_connections != 0) return {};
  return {"new clients are refused, because max_connections is used up", Cause::connections};
}

// A busy server may be slow once without being reported. A server that is always slow is reported
// once, not with each of its answers.
Reason Journal::nodes_problem(const Core& core) const {
  const Facts& facts = core.facts;
  const bool no_answer_yet = facts.blocked.empty() && !stale_since_;
  const Time max_age = 2 * core.settings.refresh_interval + (no_answer_yet ? 11s : 1s);
  if (!facts.nodes_known || facts.asked_at - facts.nodes_read_at <= max_age) return {};
  return facts.blocked.empty() ? Reason("no answer yet") : facts.blocked;
}

// ---- decisions ----------------------------------------------------------------------------------

// The previous decision held until now, unless it ended by itself while this process stood still.
// If its votes are older than they seemed (Phase::clock), it seems to have ended before it was
// made.
void Journal::before_decision(const Core& core, Time now) {
  const Time ended =
      std::min({now, core.decision.until, core.looks.decided_on + core.settings.cache_ttl});
  over_at_ = decided_at_ && ended >= *decided_at_ ? ended : now;
}

// A primary that has lost its quorum may still commit for clients that connect to it directly, so
// its reports continue to count.
void Journal::note_primary_position(const Core& core, Now now) {
  const Node* primary = core.primary_at(now);
  if (!primary) return;
  const auto note = [&](State state, const std::optional<Stored_Wal>& wal, Time asked_at,
                        const std::optional<Commit_Wait>& commit_wait) {
    const bool is_known = primary_position_ && primary_position_->name == primary->name;
    const bool counts = state == State::primary || (state == State::unknown && is_known);
    if (!counts || !wal || wal->from != primary->id) return;
    primary_position_ = {primary->name, wal->end, {}, commit_wait, core.settings.refresh_interval};
    primary_read_at_ = asked_at - wal->age;
  };
  if (primary->id == core.id) {
    note(state_, core.stored_wal(now), now.time, core.facts.notes.commit_wait);
  } else if (const auto& reported = core.members[primary->id].reported) {
    const auto& [report, asked_at] = *reported;
    note(report.state, report.wal, asked_at, report.commit_wait);
  }
}

// The point of the promotion may be read only after the node has become the primary.
void Journal::note_lost_wal(const Core& core) {
  if (!predecessor_ || !core.facts.notes.promoted_at) return;
  const Primary_Position former = *std::exchange(predecessor_, std::nullopt);
  const Lsn lost = count_lost_wal(core.facts.notes, former.position);
  if (lost == 0 || names_equal(former.name, core.settings.node_name)) return;
  changes_.back().lost = Lost_Wal{former.name, lost};
  state_lines.emplace_back(Log_Level::warning, describe_loss(*changes_.back().lost));
}

void Journal::note_answers(const Core& core) {
  constexpr std::size_t most_last_answers = 32;
  for (const auto& [id, member] : core.members.all) {
    if (member.reported) answered_at_[id] = member.reported->second;
  }
  std::erase_if(answered_at_, [&](const auto& answer) {
    if (core.members[answer.first].reported) return false;
    last_answers_.emplace_back(answer);
    if (last_answers_.size() > most_last_answers) last_answers_.pop_front();
    return true;
  });
}

void Journal::decided(const Core& core, Now at, Wall_Time wall) {
  if (!core.looks.first_over) return;
  note_answers(core);
  note_primary_position(core, at);
  note_lost_wal(core);
  const Time now = at.time;
  decided_at_ = now;
  const Decision decision = decision_at(core, at);
  const bool is_primary = decision.state == State::primary;
  const Time changed_at = is_primary ? now : over_at_;
  const Node* self = core.candidate();
  if (self && is_primary && state_ != State::primary) {
    const Votes votes = core.votes();
    auto handover = find_handover(core.registered_voters(), {*self, votes, core.lease(), now},
                                  named_since_.value_or(now), core.last_200);
    if (handover) handover_ = std::move(handover);
  }
  if (!state_since_ || decision.state != state_) {
    state_ = decision.state;
    state_since_ = changed_at;
  }
  // Makes the log line, unless it was logged before, or the decision is not final yet: until the
  // first answers have come, Unknown is not final.
  if (decision.state == State::unknown && !core.complete) return;
  // A server that is restarted at once leaves no other trace of its crash.
  const std::string reason =
      decision.reason + (is_down_after_crash_ ? " (after a crash or an immediate stop)" : "");
  std::string words = std::string(to_string(decision.state)) + ": " + reason;
  if (words == logged_) return;
  const auto lists = voters_at(core, now);
  const std::string votes = lists.empty() ? "" : " (" + describe_lists(lists) + ")";
  std::string line = "state " + words + votes;
  if (!lists.empty() && decision.state == State::unknown) {
    line = and_then(line + describe_checks(lists), "What to do: primgr --status");
  }
  State_Change change;
  change.at = wall - std::chrono::duration_cast<Wall_Time::duration>(now - changed_at);
  change.to = decision.state;
  change.reason = bounded_reason(reason + votes);
  const Node* primary = named_primary(core.facts.nodes);
  if (core.facts.reachable && primary) change.primary = primary->name;
  if (handover_ && handover_->at == changed_at) change.handover = handover_->total();
  const std::optional<State> last = logged_since_ ? changes_.back().to : std::nullopt;
  const bool changed = decision.state != last;
  if (changed && last) {
    change.from = last;
    change.lasted = std::max(changed_at - *logged_since_, Time::zero());
    line += std::string("; was ") + to_string(*last) + " for " + describe_duration(change.lasted);
  }
  if (handover_ && handover_->at == now) line += "; " + describe_handover(*handover_);
  const bool well = is_primary || decision.state == State::standby;
  std::optional<Primary_Position> position = primary_position_;
  std::list<Log_Line> made = {{well ? Log_Level::info : Log_Level::warning, line}};
  if (changed) {
    add_change(changes_, std::move(change));
    logged_since_ = changed_at;
    has_new_change = true;
    predecessor_ = is_primary ? std::move(position) : std::nullopt;
  }
  state_lines.splice(state_lines.end(), made);
  logged_ = std::move(words);
  note_lost_wal(core);
}

// ---- the lists of voters ------------------------------------------------------------------------

void Journal::settled_lists(const Core& core, Now now) {
  if (!core.looks.first_over) return;
  std::list<Log_Line> made;
  std::vector<std::string> answering;
  for (const Lost_Voter& lost : core.lost.voters) {
    const Known_Node& member = core.members[lost.node.id];
    if (!member.reported) continue;
    answering.push_back(lost.node.name + " was declared lost at " + lost.since +
                        ", but it answers, and its state is " + to_string(member.state()) +
                        (member.state() == State::primary
                             ? ": two nodes accept writes (split brain). Stop one of them"
                             : ""));
    if (!std::ranges::contains(logged_answering_lost_, answering.back())) {
      made.emplace_back(Log_Level::error, answering.back());
    }
  }
  std::vector<std::string> primaries = other_primaries(core, now);
  for (const std::string& name : primaries) {
    if (std::ranges::contains(logged_other_primaries_, name)) continue;
    made.emplace_back(
        Log_Level::error,
        name +
            " is Primary too: two nodes of one site accept writes (split brain). Stop one of them");
  }
  for (const std::string& name : logged_other_primaries_) {
    if (std::ranges::contains(primaries, name)) continue;
    made.emplace_back(
        Log_Level::error,
        (state_ == State::primary ? name + " no longer reports the state Primary"
                                  : "this node has left the state Primary, and " + name +
                                        " was still in that state at the last request") +
            ": until now, two nodes of one site accepted writes (split brain). Before you rejoin "
            "the old primary, save the commits that exist only there");
  }
  lines.splice(lines.end(), made);
  logged_answering_lost_ = std::move(answering);
  logged_other_primaries_ = std::move(primaries);
  std::erase_if(counts_,
                [&](const auto& entry) { return !core.members.all.contains(entry.first.first); });
  std::erase_if(last_states_,
                [&](const auto& entry) { return !core.members.all.contains(entry.first); });
}

std::vector<std::string> Journal::other_primaries(const Core& core, Now now) const {
  std::vector<std::string> found;
  if (state_ != State::primary || core.state_at(now) != State::primary) return found;
  const lists::Members voters = core.voters_in(core.scope);
  for (const Node& node : core.others()) {
    const bool of_other_site = find_node(core.nodes, node.id) && !lists::has(voters, node.id);
    const Known_Node& member = core.members[node.id];
    if (of_other_site || member.state() != State::primary) continue;
    if (member.reported->second > *state_since_) found.push_back(node.name);
  }
  return found;
}

// ---- questions ----------------------------------------------------------------------------------

void Journal::asked(const Question& question) {
  const Question_Kind kind = question.kind();
  counts_[{question.peer.id, kind}].kind = question_kinds[static_cast<int>(kind)];
}

void Journal::replied(const Replied& reply, Time took) {
  Poll_Count& count = counts_[{reply.from, reply.kind}];
  ++(reply.answered ? count.replied : count.failed);
  count.total_time += took;
  count.error = reply.answered ? Reason() : reply.why;
  const auto* state = std::get_if<State_Report>(&reply.says);
  if (state && reply.answered) {
    last_states_[reply.from] = *state;
  } else if (state && (reply.something_answers || reply.why.cause() != Cause::timed_out)) {
    last_states_.erase(reply.from);
  }
}

// ---- the report ---------------------------------------------------------------------------------

// One lost packet makes a request time out, because TCP repeats a SYN only after a second. So what
// people are told rests on a peer's last reply while that is recent. Null: there is no such reply.
const State_Report* Journal::recent_state(const Core& core, int peer, Time now) const {
  const Known_Node& member = core.members[peer];
  if (member.reported) return &member.reported->first;
  const auto last = last_states_.find(peer);
  const bool is_recent = member.something_answered > now - core.max_peer_age();
  return last != last_states_.end() && is_recent ? &last->second : nullptr;
}

// Why a peer has no recent_state(); empty: it has one, or its first reply is still awaited.
Reason Journal::state_error(const Core& core, int peer, Time now) const {
  const Known_Node& member = core.members[peer];
  if (recent_state(core, peer, now) || !member.poll(Question_Kind::state).answered) return {};
  const auto count = counts_.find({peer, Question_Kind::state});
  const bool is_known = count != counts_.end() && !count->second.error.empty();
  return is_known ? count->second.error : "it does not answer";
}

// REQUIRES: this node is a standby.
Failover_Votes Journal::failover_votes(const Core& core, Now now) const {
  const Node* primary = core.followed();
  // A Primary asks only its own voters. Those of another site promise nothing meanwhile.
  const bool asked = primary && core.members[primary->id].state() == State::primary &&
                     std::ranges::any_of(core.required(), [&](const Voter_List& voters) {
                       return find_node(voters, primary->id) != nullptr;
                     });
  const auto why_not = [&](const Node& voter) -> Reason {
    const bool self = voter.id == core.id;
    Reason error = self ? Reason() : state_error(core, voter.id, now.time);
    if (!error.empty()) return error;
    const State_Report* const recent = recent_state(core, voter.id, now.time);
    if (!self && !recent) return "it has not answered yet";
    const State_Report report = self ? core.state_report(now) : *recent;
    if (report.state == State::down) return "its PostgreSQL is down";
    if (report.state != State::standby && voter.type != "witness") {
      return Reason(std::string("it is ") + to_string(report.state) +
                    " and not a standby, so it votes for no other node");
    }
    // If this node is promoted, it need not learn that.
    if (!self && report.late > max_late_vote) {
      return Reason("it would see a promotion " + describe_duration(*report.late) + " late");
    }
    // The Primary asks for each vote once a second. A voter that is bound by no promise has given
    // it none, so it would give none to another node either.
    if (asked && report.unbound > 2s) return "it is not voting for any node: see its log";
    // Only a detailed report has the list.
    const bool another = report.detailed && report.list != core.list_digest();
    return another ? "it has a different membership" : "";
  };
  return foresee_votes(core.required(), primary ? primary->name : "", why_not);
}

Report Journal::report(const Core& core, Now at) const {
  const Time now = at.time;
  const Facts& facts = core.facts;
  Report report;
  report.name = core.settings.node_name;
  if (const Node* self = core.self()) report.self = *self;
  report.decision = decision_at(core, at);
  report.timing = core.settings.timing();
  report.time_in_state =
      report.decision.state == state_ && state_since_ ? now - *state_since_ : Time();
  const bool is_up = report.decision.state != State::down;
  if (const Node* primary = core.primary_at(at)) report.primary = primary->name;
  report.lists = voters_at(core, now);
  if (!report.lists.empty()) report.voters = report.lists.front();
  report.votes = count_votes(report.voters);
  report.other_primaries = other_primaries(core, at);
  report.answering_lost = logged_answering_lost_;
  report.declaration = core.lost.declaration;
  report.declaration_pending = core.lost.declared_at.has_value();
  for (const Lost_Voter& lost : core.lost.voters) report.lost.push_back(lost.node.name);
  if (report.decision.state == State::primary) report.lease = core.decision.until - now;
  report.handover = handover_;
  if (handover_) report.handover_age = now - handover_->at;
  report.in_recovery = is_up && facts.in_recovery;
  const Cause cause = report.decision.reason.cause();
  report.server = is_up                      ? Server::up
                  : cause == Cause::starting ? Server::starting
                  : cause == Cause::stopping ? Server::stopping
                  : cause == Cause::silent   ? Server::silent
                  : facts.gone               ? Server::stopped
                                             : Server::refuses;
  if (is_up) report.replication = facts.replication;
  if (is_up) report.notes = facts.notes;
  report.notes.end = facts.notes.end;
  report.crashes = crashes_;
  if (auto& seen = report.notes.upstream_seen) *seen += in_seconds(now - facts.notes.read_at);
  if (is_up) report.clients_blocked = why_clients_are_blocked(facts);
  report.refuses_own_login = is_up && facts.refuses_own_login;
  report.last_position = last_position_;
  report.transactions = transactions_;
  report.primary_position = primary_position_;
  if (primary_position_) report.primary_position->age = now - primary_read_at_;
  report.stated_position = find_stated_position(core, now);
  if (replay_ && is_up) report.replay_idle = now - replay_->at;
  if (starting_since_) report.time_starting = now - *starting_since_;
  if (repmgrd_seen_at_) report.repmgrd_seen = now - *repmgrd_seen_at_;
  report.repmgrd_missed_promotion = repmgrd_missed_promotion_;
  if (streamed_at_) report.streamed = now - *streamed_at_;
  report.position = report.replication.position;
  if (report.position && report.in_recovery) {
    report.position = std::max(report.position, report.replication.received);
  }
  report.nodes = core.nodes;
  report.ignored_rows = core.ignored_rows;
  if (report.in_recovery) report.lag = core.lag_at(now);
  if (report.decision.state == State::standby) report.failover = failover_votes(core, at);
  for (const Node& node : core.nodes) {
    Reason error = state_error(core, node.id, now);
    if (!error.empty()) report.unanswered.push_back({node.name, std::move(error)});
    const Known_Node& member = core.members[node.id];
    if (renews_vote_unreached(member, core.max_peer_age(), now))
      report.votes_for_unreachable = node.name;
    const std::string& host = member.address.host;
    const std::vector<Node_Host> hosts = hosts_of(node);
    const bool listed = node.host == host || std::ranges::contains(hosts, host, &Node_Host::name);
    if (member.reported && !listed) report.elsewhere.push_back({node.name, host, node.host});
  }
  for (const auto& [id, answered_at] : last_answers_) {
    if (const Node* peer = find_node(core.nodes, id))
      report.last_answers.push_back({peer->name, now - answered_at});
  }
  report.last_vote = last_vote_of(core);
  report.unknown_lease = core.promise.silence_left(now);
  if (const Node* lost = find_node(core.nodes, core.voted.last.lost)) report.lost_wal = lost->name;
  for (const int id : core.voted.last.overtaken) report.overtaken.push_back(core.node_of(id).name);
  if (const Node* by = find_node(core.nodes, core.voted.last.node); by && !report.overtaken.empty())
    report.overtaken_by = by->name;
  report_precedence(core, report);
  report.cannot_store = core.store_again_at.has_value();
  report.namesakes = core.namesakes;
  report.cache_age = now - core.looks.decided_on;
  if (facts.nodes_known) report.nodes_age = std::max(now - facts.nodes_read_at, Time::zero());
  report.nodes_problem = nodes_problem(core);
  if (!report.nodes_problem.empty()) report.primary_rows = facts.primary_rows;
  report.claimants = core.claimants(at);
  report.looks = looks_;
  for (const auto& [asked, count] : counts_) {
    if (!core.members.all.contains(asked.first)) continue;
    report.polls.push_back(count);
    report.polls.back().peer = core.node_of(asked.first).name;
  }
  return report;
}

}  // namespace primgr
