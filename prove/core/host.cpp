#include "prove/core/host.hpp"

#include <algorithm>
#include <utility>

#include "node/rules/voting.hpp"
#include "prove/private_members.hpp"

namespace primgr::prove {

using namespace std::chrono_literals;

namespace {

// The first time. It is far from zero, because zero stands for "long ago".
constexpr Time start = 100'000s;

Http_Reply reply_of(const Answer& answer) {
  return {answer.status, answer.body, "", {}};
}

void replace(std::string& text, std::string_view from, std::string_view to) {
  const std::size_t at = text.find(from);
  if (at != text.npos) text.replace(at, from.size(), to);
}

// Removes `"key":value`, with the comma before or after it.
void erase_key(std::string& body, const std::string& key) {
  const std::size_t from = body.find("\"" + key + "\":");
  if (from == body.npos) return;
  std::size_t to = body.find_first_of(",}", from);
  std::size_t begin = from;
  if (body[to] == ',') {
    ++to;
  } else if (begin > 0 && body[begin - 1] == ',') {
    --begin;
  }
  body.erase(begin, to - begin);
}

void leave_out_of_claim(Left_Out left_out, State_Report& report) {
  Claim& claim = report.claim;
  if (left_out == Left_Out::served_told ||
      (left_out == Left_Out::claim_kept && report.state == State::down)) {
    claim.served_timeline = 0;
  }
  if (left_out == Left_Out::void_told) claim.is_void = false;
  if (left_out == Left_Out::contends_told) claim.contends = false;
  if (left_out == Left_Out::contends_ends && claim.is_void) claim.contends = true;
  if (left_out == Left_Out::other_site ||
      (left_out == Left_Out::holder_told && report.state != State::primary)) {
    claim.holder_node = 0;
  }
}

Promise remembered(const Core_Settings& settings, const std::optional<Grant>& kept, bool has_file,
                   Time now) {
  const Grant last = kept.value_or(Promise::silence(settings.vote_lease, now));
  std::optional<Grant> saved;
  if (has_file) saved = last;
  return {{settings.vote_lease, settings.check_delay}, last, saved};
}

}  // namespace

Host::Host(const Host_Settings& of, Core_Settings with, const lists::List& list, bool file,
           Database_State first)
    : settings(&of),
      self(with.node_name[1] - '1'),
      core(with, remembered(with, Grant{}, file, start), {}),
      now(start),
      database(first),
      has_file(file),
      kept(file ? std::optional(Grant{}) : std::nullopt) {
  lists::Held held;
  if (!with.consensus_cluster) held.scope.site = first.rows >> (4 + self) & 1 ? "t" : "s";
  held.current = list;
  if (list.number) lists.held.push_back(held);
  core = Core(with, remembered(with, Grant{}, file, start), lists);
  first_look();
  lists.addresses = core.addresses();
  lists.vote_lease = core.settings.vote_lease;
  core.saved = lists;
}

// A standby also takes its first turn here, in which it reaches no other node. Without that turn it
// would not vote.
void Host::first_look() {
  read_database(database);
  if (!database.up || !database.in_recovery) return;
  begin_turn("", Store::works);
  ask_others();
  for (const Question_Kind kind : {Question_Kind::state, Question_Kind::lists}) {
    for (int peer = 0; peer < settings->nodes; ++peer) {
      if (under_way(kind, peer)) take(kind, peer, true, {});
    }
  }
  decide(Store::works);
  asked.clear();
}

// ---- its database -------------------------------------------------------------------------------

void Host::read_database(const Database_State& says) {
  Facts facts;
  facts.asked_at = now;
  facts.reachable = says.up;
  if (says.up) {
    facts.in_recovery = says.in_recovery;
    facts.nodes_known = true;
    facts.nodes_read_at = now;
    for (int k = 0; k < settings->nodes; ++k) {
      if (!(says.rows >> k & 1)) continue;
      Node node;
      node.id = k + 1;
      node.name = name(k);
      node.site = says.rows >> (4 + k) & 1 ? "t" : "s";
      node.active = true;
      node.type = k + 1 == says.names ? "primary" : "standby";
      if (settings->witness && k == 2) node.type = "witness";
      facts.nodes.push_back(std::move(node));
    }
    if (settings->to_cluster && settings->left_out != Left_Out::lists_lost) {
      facts.replication.known = true;
      facts.replication.timeline = says.timeline;
    }
    if (settings->reads) {
      Replication& r = facts.replication;
      r.known = true;
      r.asked_at = now;
      r.position = says.position;
      r.timeline = says.timeline;
      if (settings->snapshots) r.stored = says.position;
      if (says.in_recovery) r.received = says.position;
    }
    if (settings->histories) read_history(says, facts);
  }
  // The other scopes check that the voters alone refuse a server, as they must after a reboot.
  if (!settings->at_once || settings->left_out == Left_Out::less_wal) core.own_wal = {};
  run(Looked{std::move(facts)});
}

void Host::read_history(const Database_State& says, Facts& facts) const {
  facts.notes.promotion_pending = says.promoting && settings->left_out != Left_Out::pending_seen;
  Replication& r = facts.replication;
  r.stored = says.position;
  r.standbys_asked_at = now;
  for (int k = 0; k < settings->nodes && settings->left_out != Left_Out::confirmations; ++k) {
    if (!(says.followers >> k & 1)) continue;
    Attached_Standby& standby = r.standbys.emplace_back();
    standby.name = name(k);
    standby.flushed = says.position;
  }
}

void Host::look(const Database_State& says) {
  if (settings->left_out == Left_Out::lists_at_once && says.rows != database.rows) {
    for (lists::Held& held : lists.held) {
      lists::Members members;
      for (int k = 0; k < settings->nodes; ++k) {
        if (says.rows >> k & 1) members.push_back(k + 1);
      }
      held.current = {{{lists::noted(held).number + 1, self + 1}, 0}, false, members};
      held.pending = {};
    }
    database = says;
    restart();
    return;
  }
  const bool moves = (says.rows ^ database.rows) >> (4 + self) & 1;
  database = says;
  read_database(database);
  if (settings->left_out == Left_Out::former_voters && moves) {
    std::erase_if(core.parts, [&](const auto& part) { return part.held.scope != core.scope; });
    run(Looked{core.facts});
  }
}

// ---- steps --------------------------------------------------------------------------------------

Now Host::moment() const {
  const bool counts =
      settings->left_out != Left_Out::clock_stop && core.decision.state == State::primary;
  return {now, counts ? missed : Time::zero()};
}

bool Host::is_primary() const {
  if (settings->left_out == Left_Out::expiry) return core.decision.state == State::primary;
  return core.state_at(moment()) == State::primary;
}

Time Host::primary_for() const {
  if (settings->left_out == Left_Out::expiry) return 1h;
  const Time missed_time = settings->left_out == Left_Out::clock_stop ? Time() : missed;
  return core.decision.until - now - missed_time;
}

void Host::send(const Effects& effects) {
  for (const Question& question : effects.ask) {
    // How long ago the last 200 was is only for users, so it is left out.
    const std::string target = print_question(question);
    asked.push_back(
        {question.kind(), question.peer.id - 1, target.substr(0, target.find("&ago="))});
  }
}

Effects Host::run(const Event& event) {
  Effects effects = step(core, event, moment());
  was_primary = was_primary || is_primary();
  send(effects);
  return effects;
}

Effects Host::in_turn(const Event& event, Store store) {
  Effects effects = run(event);
  if (effects.store) {
    if (has_file && store != Store::fails) kept = effects.store;
    const bool taken = store == Store::works || settings->left_out == Left_Out::promise_stored;
    const Grant grant = *effects.store;
    effects = run(Stored{taken ? std::optional(grant) : std::nullopt});
  } else if (effects.store_lists) {
    if (store != Store::fails) lists = *effects.store_lists;
    const bool taken = store == Store::works || settings->left_out == Left_Out::lists_stored;
    effects = run(Stored{{}, taken});
  }
  return effects;
}

void Host::begin_turn(const std::string& fresh, Store store) {
  if (missed != Time::zero()) {
    const Time before = std::exchange(missed, Time::zero());
    if (settings->left_out != Left_Out::clock_stop) step(core, Turn{Phase::clock}, {now, before});
  }
  read_database(database);
  if (settings->left_out == Left_Out::own_promise && core.candidate() &&
      core.promise.is_bound_to_another({core.settings.node_name}, now)) {
    core.promise = remembered(core.settings, Grant{}, has_file, now);
  }
  if (in_turn(Turn{Phase::own_vote, fresh}, store).busy) run(Turn{Phase::own_vote, "", true});
  Voter_List voters = core.asked_for_votes();
  std::erase_if(voters, [&](const Node& node) { return node.id == core.id; });
  run(Turn{Phase::votes, "", false, voters});
}

void Host::ask_others() {
  run(Turn{Phase::states});
}

void Host::take_decision() {
  const Left_Out left_out = settings->left_out;
  Standing& standing = core.voted.last.standing;
  Time& down_since = core.precedence.down_since;
  if (left_out == Left_Out::awaited_kept) standing.awaited_timeline = 0;
  if (left_out == Left_Out::unbroken && is_primary()) core.decision.until = now;
  if (left_out == Left_Out::successor_later && !database.up) down_since = Time::min();
  const bool reaches_primary = !core.claimants(moment()).empty() || core.nodes.empty();
  // Only in n2, so that the counterexample is a node that was given up.
  const bool keeps_claim = self == 1 && left_out == (reaches_primary ? Left_Out::successor_seen
                                                                     : Left_Out::successor_told);
  const Standing before = standing;
  const Time was_down_since = keeps_claim ? std::exchange(down_since, Time::max()) : down_since;
  const lists::Members record = core.voted.last.overtaken;
  if (left_out == Left_Out::overtaken_claim) core.voted.last.overtaken.clear();
  const auto of_n1 = core.members[1].reported;
  const bool hides_denial =
      left_out == Left_Out::denial && of_n1 && of_n1->first.claim.holder_node != 1;
  if (hides_denial) core.members.all[1].reported.reset();
  run(Turn{Phase::decision});
  if (hides_denial) core.members.all[1].reported = of_n1;
  if (left_out == Left_Out::overtaken_claim) core.voted.last.overtaken = record;
  const bool is_standby = database.up && database.in_recovery;
  if (keeps_claim && !is_standby && !is_primary()) {
    standing.served_timeline = before.served_timeline;
    down_since = std::min(down_since, was_down_since);
  }
  if (left_out == Left_Out::standby_forgets && is_standby) standing = before;
  if (left_out == Left_Out::preferred_ends && !is_primary())
    standing.is_preferred = before.is_preferred;
  if (left_out == Left_Out::awaited_ends)
    standing.newer_timeline = std::max(standing.newer_timeline, standing.awaited_timeline);
}

void Host::decide(Store store) {
  take_decision();
  // A node updates its record in this phase. With a long peer_timeout, every vote is recent.
  const Time peer_timeout = core.settings.peer_timeout;
  if (settings->left_out == Left_Out::recent_quorum) core.settings.peer_timeout = 1h;
  in_turn(Turn{Phase::lists}, store);
  core.settings.peer_timeout = peer_timeout;
  if (settings->left_out == Left_Out::refused_for_now) core.overtaking.for_now.clear();
  for (Standing* standing : {&core.voted.last.standing, &lists.voted.standing}) {
    if (settings->left_out == Left_Out::newer_kept) standing->newer_timeline = 0;
    if (settings->left_out == Left_Out::void_kept) standing->void_timeline = 0;
  }
  if (settings->left_out == Left_Out::hand_back_delay) core.last_200.reset();
  const auto members = core.members.all;
  const auto parts = core.parts;
  const Timing timing = core.settings.timing();
  if (settings->left_out == Left_Out::only_standbys)
    core.settings.check_delay = timing.switchover_delay;
  run(Turn{Phase::hand_back});
  core.settings.check_delay = timing.check_delay;
  if (settings->left_out == Left_Out::votes_dropped) {
    for (const auto& [id, member] : members) core.members.all[id].vote = member.vote;
    core.parts = parts;
  }
}

// ---- as a voter ---------------------------------------------------------------------------------

Http_Reply Host::serve(const std::string& target, const std::string& fresh, Store store) {
  const Params params = parameters_of(target);
  if (target.starts_with("/state")) {
    if (!is_state_question(params, core.settings.node_name)) return {};
    if (!settings->reads) return reply_of(state_answer(core.state_at(moment())));
    State_Report report = core.state_report(moment());
    const Left_Out left_out = settings->left_out;
    if (left_out == Left_Out::unbound ||
        (left_out == Left_Out::nobody_primary && report.state != State::primary)) {
      report.idle = {1h, 0s};
    }
    // A voter that hears nothing of what a primary has only compares what that asks with.
    const bool tells = report.state == State::standby || left_out != Left_Out::lost_remembered;
    if (left_out == Left_Out::lost_wal || !tells) report.wal.reset();
    if (left_out == Left_Out::overtaking) report.absentees.reset();
    if (left_out == Left_Out::following_told && report.state != State::standby) {
      report.regular_role.reset();
    }
    leave_out_of_claim(left_out, report);
    return reply_of(state_answer(report));
  }
  if (target.starts_with("/lists")) {
    const auto scope = read_lists_question(params, core.settings.node_name);
    return scope ? reply_of(lists_answer({core.served_lists(*scope), core.addresses()}))
                 : Http_Reply();
  }
  return serve_vote(target, fresh, store);
}

// The same steps as in get_reported_primary() and Repmgr_Node. A test compares the two.
Http_Reply Host::serve_vote(const std::string& target, const std::string& fresh, Store store) {
  const Left_Out left_out = settings->left_out;
  const Params params = parameters_of(target);
  const auto asked_for = read_primary_question(params, core.settings.node_name);
  const auto* handed_back = std::get_if<Handed_Back>(&asked_for);
  Vote_Question question = handed_back ? Vote_Question() : std::get<Vote_Question>(asked_for);
  // The request is treated as if it named the voter's own membership.
  std::optional<lists::Number> another_list;
  if (left_out == Left_Out::lists_compared && !handed_back) {
    const lists::Participant* part = core.part(question.lists.scope);
    if (part && part->held.current.number != question.lists.numbers.current) {
      another_list = std::exchange(question.lists.numbers.current, part->held.current.number);
    }
  }
  if (left_out == Left_Out::lost_wal) question.lists.wal.reset();
  // With any_database, the database may name any node. So it names the candidate while the question
  // is answered.
  const bool obliging = settings->any_database && database.up && database.in_recovery;
  if (obliging && !handed_back) {
    Database_State says = database;
    says.names = question.candidate[1] - '0';
    says.rows = static_cast<std::uint8_t>((1 << settings->nodes) - 1);
    read_database(says);
  }
  Ballot ballot;
  if (handed_back) {
    const std::string token =
        left_out == Left_Out::token ? at(Promise_Grant{}, core.promise).token : handed_back->token;
    // How long ago the candidate's last 200 was is only for users.
    in_turn(Handed_Back{handed_back->by, token, {}}, store);
    if (const Node* named = core.primary_at(moment())) ballot.names = named->name;
  } else if (left_out == Left_Out::grants ||
             (left_out == Left_Out::stays_with_primary && question.candidate == name(0) &&
              core.is_overtaken(database.names))) {
    if (const Node* named = core.primary_at(moment())) ballot.names = named->name;
  } else {
    if (left_out == Left_Out::token_shown) {
      question.token = at(Promise_Grant{}, core.promise).token;
    }
    const Node* primary = core.primary_at(moment());
    if (left_out == Left_Out::name_verified && primary) {
      core.members.all[primary->id].reported.emplace().first.name = question.candidate;
    }
    ballot = in_turn(Asked{question, fresh}, store).ballot.value_or(no_vote());
    if (left_out == Left_Out::name_verified && primary) {
      core.members.all[primary->id].reported.reset();
    }
    if (left_out == Left_Out::instance_kept && ballot.granted) {
      at(Promise_Grant{}, core.promise).instance = question.instance;
    }
    if (another_list) ballot.lists = {.current = *another_list, .vote = ballot.granted};
    ballot.before.clear();  // only for users, like the next one
    ballot.newer_timeline = 0;
    ballot.lost_wal = ballot.overtaken = false;
    if (left_out == Left_Out::kept_promise) at(Promise_Grant{}, core.promise).kept_until = {};
  }
  if (obliging && !handed_back) read_database(database);
  Http_Reply reply = reply_of(primary_answer(ballot, core.state_at(moment()) == State::down));
  if (left_out == Left_Out::lease_told) erase_key(reply.body, "lease");
  if (left_out == Left_Out::pending_reported) erase_key(reply.body, "held");
  if (left_out == Left_Out::acknowledged_heard && params.contains("pending")) {
    erase_key(reply.body, "acknowledged");
    replace(reply.body, "\"lists\":{",
            "\"lists\":{\"acknowledged\":\"" + param(params, "pending") + "\",");
  }
  return reply;
}

// ---- as a candidate -----------------------------------------------------------------------------

std::uint64_t Host::under_way(Question_Kind kind, int peer) const {
  return core.members[peer + 1].poll(kind).under_way;
}

void Host::take(Question_Kind kind, int peer, bool current, const Http_Reply& reply) {
  const Known_Node::Poll& poll = core.members[peer + 1].poll(kind);
  const bool old = settings->left_out == Left_Out::old_reply && kind == Question_Kind::vote;
  if (old && reply.status == 200 && reply.body.find("token") != reply.body.npos) {
    erase_key(reports[peer] = reply.body, "token");
  }
  if (old && reply.status == 0 && !reports[peer].empty()) {
    return take(kind, peer, current, {200, reports[peer], "", {}});
  }
  static const Question::Content contents[] = {Vote_Question(), State_Question(), Handed_Back(),
                                               Standby_Question(), Lists_Question()};
  Http_Reply said = reply;
  said.sent_at = poll.under_way ? poll.asked_at.value_or(now) : now;
  if (settings->left_out == Left_Out::counted_from_arrival) said.sent_at = now;
  run(read_reply(
      {{.id = peer + 1}, contents[static_cast<int>(kind)], current ? poll.under_way : UINT64_MAX},
      said));
}

std::vector<Sent> Host::take_questions() {
  return std::exchange(asked, {});
}

// ---- what happens to it -------------------------------------------------------------------------

void Host::restart() {
  const Left_Out left_out = settings->left_out;
  std::optional<Grant> known = has_file ? kept : std::nullopt;
  if (left_out == Left_Out::silence && !known) known = Grant{};
  if (left_out == Left_Out::promise_kept) known = Grant{};
  if (left_out == Left_Out::lists_kept) {
    for (lists::Held& held : lists.held) held.pending = {};
  }
  if (left_out == Left_Out::record_kept) lists.voted.overtaken.clear();
  if (left_out == Left_Out::served_kept) lists.voted.standing.served_timeline = 0;
  if (left_out == Left_Out::successor_asked) lists.addresses.clear();
  Standing& standing = lists.voted.standing;
  if (left_out == Left_Out::quorum_stored) standing.has_quorum = standing.yields_to_node == 0;
  if (left_out == Left_Out::quorum_continued) standing.has_quorum = false;
  if (settings->restored && self == 2) lists.voted = {};
  if (settings->new_disks >> self & 1 || left_out == Left_Out::former_lists) lists = {};
  if (settings->to_cluster >> self & 1) core.settings.consensus_cluster = true;
  core = Core(core.settings, remembered(core.settings, known, has_file, now), lists);
  if (has_file && !known) kept = Promise::silence(core.settings.vote_lease, now);
  if (left_out == Left_Out::down_assumed) core.precedence.down_since = Time::max();
  missed = {};
  asked.clear();
  first_look();
}

void Host::reboot() {
  kept.reset();
  restart();
}

void Host::pass(Time counted) {
  now += counted;
}

void Host::stand_still(Time time) {
  missed += time;
}

void Host::declare_lost(int other) {
  run(Told{Lost_Declaration{{name(other)}, "now"}});
}

void Host::forget_timeline() {
  run(Told{.lost = {}, .forget_timeline = true});
  in_turn(Turn{Phase::lists}, Store::works);
  if (settings->left_out == Left_Out::preferred)
    core.voted.last.standing.is_preferred = lists.voted.standing.is_preferred = false;
  if (settings->left_out == Left_Out::forgot_later) core.precedence.forgot_at = Time::min();
}

bool Host::is_apart(const Host& other) const {
  if (core.scope == other.core.scope) return false;
  const auto is_in = [](const Host& of, int id) {
    const lists::Participant* part = of.core.part();
    return !part || std::binary_search(part->held.current.members.begin(),
                                       part->held.current.members.end(), id);
  };
  return !is_in(*this, other.self + 1) && !is_in(other, self + 1);
}

bool Host::serves_reads(Time delay) const {
  if (!core.may_serve_reads(moment())) return false;
  return lag_problem(core.lag_at(now), std::nullopt, delay, core.max_peer_age(),
                     core.settings.vote_lease)
      .empty();
}

}  // namespace primgr::prove
