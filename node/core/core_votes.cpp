// Votes: the votes that this node gives, the votes that it asks for, and how they are handed back.

#include <algorithm>

#include "node/core/core_step.hpp"

namespace primgr {

namespace {

// For hand_back_time after a vote was handed back, the other voters are asked once a
// handed_back_interval: they may receive the hand-back a moment later.
constexpr Time hand_back_time = 1s, handed_back_interval = 50ms;

// Ends this node's candidacy in every site, when it is no candidate or has released its votes.
void drop_candidates(Core& core) {
  for (lists::Participant& part : core.parts) part.campaign = {};
  core.sites.clear();
  const auto self = core.members.all.find(core.id);
  if (self != core.members.all.end()) self->second.to_fetch.clear();
}

// Why a voter refuses a candidate, whichever membership the two hold.
enum class Refusal { none, not_named, bound, lost_wal, older_timeline, overtaken };

bool names_candidate(const Core::Awaited& asked) {
  return !asked.named.empty() && names_equal(asked.named, asked.question.candidate);
}

// A node that has just started does not know its last lease, and waits until any would have
// expired. The only voter need not wait, because no other node can have had its vote.
bool is_bound_to_another(const Promise& promise, const Core::Awaited& asked, Time now) {
  const bool is_lease_unknown = !promise.is_bound_to_another({}, now);
  return promise.is_bound_to_another(asked.question.caller(), now) &&
         !(asked.alone && is_lease_unknown);
}

// Whether the candidate has less WAL than a standby has received from it. The request is at most a
// peer_timeout old, because the candidate would not count a later response.
bool shows_lost_wal(const Core& core, const Core::Awaited& asked) {
  const auto& [scope, numbers, timeline, wal] = asked.question.lists;
  const Core::Voted::Wal& known = core.voted.wal;
  return wal && numbers.candidate == known.node && timeline == known.timeline &&
         has_lost_wal(known.received, wal->end,
                      asked.asked_at - wal->age - core.settings.peer_timeout);
}

Refusal find_refusal(const Core& core, const Core::Awaited& asked, Time now) {
  const auto& [scope, numbers, timeline, wal] = asked.question.lists;
  const Primary_Timeline& voted = core.voted.last;
  // A voter follows its own database, so that repmgr alone chooses the primary.
  if (!names_candidate(asked)) return Refusal::not_named;
  // One lease at a time, or two nodes could have a quorum.
  if (is_bound_to_another(core.promise, asked, now)) return Refusal::bound;
  // What this node remembers of one cluster says nothing about another, as after pg_upgrade.
  if (core.as_held(scope).system != voted.system) return Refusal::none;
  // Its new commits would replace those that only the standbys still have.
  if (shows_lost_wal(core, asked)) return Refusal::lost_wal;
  // It lacks the commits of the later primary for which this node has voted.
  if (timeline && timeline < voted.number) return Refusal::older_timeline;
  // It lacks the commits that another primary has acknowledged since its promotion.
  if (core.is_overtaken(numbers.candidate)) return Refusal::overtaken;
  return Refusal::none;
}

// Behind a firewall that admits no requests, these are the only messages with the primary's WAL.
void note_stated_wal(Known_Node& candidate, const Core::Awaited& asked) {
  const auto& [scope, numbers, timeline, wal] = asked.question.lists;
  if (!wal) return;
  const Lsn earlier = candidate.stated_wal ? candidate.stated_wal->lsn : 0;
  candidate.stated_wal = {{asked.asked_at - wal->age, std::max(earlier, wal->end)}, timeline};
}

}  // namespace

// ---- as a voter ---------------------------------------------------------------------------------

Caller Core_Step::as_caller(int id) const {
  if (id == core_.id) return {core_.settings.node_name, core_.settings.instance};
  return {core_.members[id].address.name, core_.members[id].instance};
}

void Core_Step::operator()(const Asked& event) {
  const Vote_Question& question = event.question;
  const std::string& candidate = question.candidate;
  const int asks = question.lists.numbers.candidate;
  const std::optional<const Node*> known = named_for(asks);
  const Node* named = known.value_or(nullptr);
  effects.look = !named || !names_equal(named->name, candidate);
  const bool down = !named && core_.state_at(now_) == State::down;
  // The response names nobody while this node is Down or does not know whom to name. The same holds
  // for a candidate that only shares the name of the named node.
  const bool namesake = named && !effects.look && named->id != asks;
  if (!known || down || namesake) {
    effects.ballot.emplace();
    return;
  }
  // A copy of the candidate, such as a restored backup, has its name and its database, but not its
  // address. So the request must come from the daemon that answers at that address. If none
  // answers, as behind a firewall, the request is accepted: the lease still goes to only one of the
  // two.
  const std::string& seen = core_.members[asks].instance;
  if (!seen.empty() && !question.instance.empty() && seen != question.instance) {
    return verify_candidate(asks);
  }
  if (must_wait()) return;
  Core::Awaited asked{event, named ? named->name : "", now_.time};
  if (named && named->id == asks && core_.promise.has_token(question.token)) {
    // The asking process has the token of the promise, and is the node that is named, by its
    // node_id. One of the two nodes has just read a new name of it. The node_id alone is not
    // enough, as it could come from another process.
    //
    // The token does not show that the name is right: any client obtains a token by asking in the
    // primary's name. If it could choose the new name, the primary itself would be refused from
    // then on. So the name must come from this node's database, or from the primary's own address.
    const bool is_its_name = names_equal(candidate, named->name) ||
                             names_equal(candidate, core_.members[asks].report().name);
    if (!is_its_name) return verify_candidate(asks);
    asked.named = candidate;
    core_.promise.rename(candidate);
  }
  vote(std::move(asked));
}

const Node* Core::supported_primary(Now now) const {
  const Node* named = primary_at(now);
  if (!named) return nullptr;
  const Node* holder = find_node(nodes, promise.bound_to(now.time));
  for (const Node* node : {holder, named, find_node(nodes, voted.last.node)}) {
    const bool is_refused =
        node && (has_void_promotion(*this, node->id) || node->id == voted.outdated);
    if (node && !is_refused) return node;
  }
  return nullptr;
}

// The request contradicts what the node last reported at its own address, so that address is asked
// again at once. The response names nobody, which leaves an earlier vote of this node in force.
void Core_Step::verify_candidate(int id) {
  ask_state_soon(id);
  effects.ballot.emplace();
}

void Core_Step::ask_state_soon(int id) {
  Known_Node::Poll& poll = core_.members.all[id].poll(Question_Kind::state);
  if (!poll.under_way) poll.asked_at.reset();
  effects.turn = true;
}

// Votes for this node or for another. The promise and the lists of voters are one decision: neither
// changes while the store works.
void Core_Step::vote(Core::Awaited&& asked) {
  core_.awaited.reset();
  std::optional<Ballot> ballot;
  Promise& promise = core_.promise;
  const Primary_Timeline& voted = core_.voted.last;
  const Vote_Question& question = asked.question;
  const auto& [scope, numbers, timeline, wal] = question.lists;
  const Refusal refusal = find_refusal(core_, asked, now_.time);
  const lists::Participant none{.forgetful = !core_.saved.unreadable.empty()};
  const lists::Participant* part = core_.part(scope);
  const lists::Stated said = lists::stated(part ? *part : none, numbers, refusal != Refusal::none);
  if (said.fetch) want(numbers.candidate, scope);
  asked.says = said.statement;
  switch (refusal) {
    case Refusal::none:
      if (!said.statement.vote) ballot.emplace();  // the two hold different memberships
      break;
    case Refusal::not_named:
    case Refusal::bound:
      break;  // Promise::vote() names the node that has this vote
    case Refusal::lost_wal:
    case Refusal::older_timeline:
      ballot = {.newer_timeline = voted.number,
                .lost_wal = refusal == Refusal::lost_wal || numbers.candidate == voted.lost};
      refuse(asked);
      break;
    case Refusal::overtaken:
      ballot = {.overtaken = true};
      break;
  }
  if (!ballot) ballot = promise.vote(question, asked.named, asked.fresh, now_.time, asked.alone);
  if (ballot) return give_ballot(std::move(*ballot), asked);
  core_.awaited = std::move(asked);
  effects.store = promise.to_store();
}

// Logs why a candidate gets no vote. Any client can claim an old timeline or WAL position in its
// name, so only what the candidate has reported at its own address is logged.
void Core_Step::refuse(const Core::Awaited& asked) {
  const int candidate = asked.question.lists.numbers.candidate;
  const bool lost_wal = candidate == core_.voted.last.lost;
  const int timeline =
      asked.own ? core_.timeline : core_.members[candidate].report().timeline.value_or(0);
  if (!lost_wal && (timeline == 0 || timeline >= core_.voted.last.number)) return;
  const std::string why =
      lost_wal
          ? " gets no vote: its server has lost WAL that a standby has already received, for "
            "example because it was restored from a snapshot. primgr --status shows the next step"
          : " gets no vote: its WAL is on timeline " + std::to_string(timeline) +
                ", and this node has voted for a Primary on timeline " +
                std::to_string(core_.voted.last.number);
  std::string line = asked.named + why +
                     ". If the whole cluster was restored from a backup, run on each voter that "
                     "logs this message: primgr --forget-timeline";
  if (line == core_.voted.refused) return;
  core_.voted.refused = line;
  log(Log_Level::warning, std::move(line));
}

void Core_Step::give_ballot(Ballot&& ballot, const Core::Awaited& asked) {
  if (asked.own) return own_ballot(ballot, asked);
  if (ballot.granted) {
    Promise_History& history = core_.promise.history;
    ballot.lease = core_.settings.vote_lease;
    core_.bound_until = now_.time + ballot.lease;
    const int candidate = core_.id_of(ballot.names);
    if (candidate) {
      core_.members.all[candidate].granted_at = asked.asked_at;
      note_stated_wal(core_.members.all[candidate], asked);
    }
    history.granted(ballot.names, now_.time);
    const auto& reported = core_.members[candidate].reported;
    if (reported && reported->first.state == State::primary) history.arrived(reported->second);
    if (const auto before = history.before(now_.time)) {
      ballot.before = before->name;
      ballot.since = std::max(now_.time - before->last_200, Time::zero());
      ballot.handed_back = before->handed_back;
    }
  }
  if (ballot.stored) ballot.lists = asked.says;
  effects.ballot = std::move(ballot);
}

// A candidate votes for itself by the same rule as any voter.
void Core_Step::vote_for_itself(const Turn& turn) {
  const Node* self = core_.candidate();
  if (!self) {
    for (auto& [id, member] : core_.members.all) member.poll(Question_Kind::vote).answered = false;
    return drop_candidates(core_);
  }
  const Node* named = named_primary(core_.facts.nodes);
  const std::string name = named ? named->name : "", token = core_.members[self->id].held.token;
  const Core_Settings& settings = core_.settings;
  Vote_Question question;
  question.candidate = settings.node_name;
  question.token = token;
  question.instance = settings.instance;
  Core::Awaited asked{{question, turn.fresh}, name, now_.time, true};
  if (turn.store_is_late) return own_ballot(no_vote(), asked);
  if (!settings.asks_for_votes) return own_ballot({.names = name}, asked);
  if (must_wait()) return;
  settle_votes();
  if (core_.promise.has_token(token)) core_.promise.rename(self->name);
  asked.question.lists = candidacy(core_.scope);
  asked.alone = core_.voters_in(core_.scope).size() == 1;
  vote(std::move(asked));
}

void Core_Step::own_ballot(const Ballot& ballot, const Core::Awaited& asked) {
  const Time vote_lease = core_.settings.vote_lease;
  Known_Node& self = core_.members.all[core_.id];
  if (ballot.bound_for > Time::zero()) core_.bound_until = asked.asked_at + ballot.bound_for;
  const Time bound_until = core_.bound_until.value_or(self.vote ? self.vote->bound_until : Time());
  if (ballot.granted) {
    self.held = {ballot.token, asked.asked_at + vote_lease};
    core_.bound_until.reset();  // its promise to another node is over
    core_.promise.history.granted(asked.question.candidate, asked.asked_at);
  }
  if (!ballot.stored) {
    // The earlier vote remains, and counts until it expires.
    if (!self.vote) self.vote.emplace();
    self.vote->why = "its lease cannot be stored in state_file";
    return;
  }
  const lists::Members votes = supporters(core_.scope);
  Reason why = asked.named.empty() ? "knows of no primary" : "is still bound by an earlier lease";
  if (asked.says && ballot.names.empty()) why = "does not know the membership yet";
  if (ballot.names.empty() && ballot.bound_for > Time::zero()) why = Cause::unknown_lease;
  if (ballot.newer_timeline) {
    why = Reason(Cause::newer_timeline, std::to_string(ballot.newer_timeline));
  }
  if (ballot.overtaken) why = Cause::overtaken;
  self.vote = {asked.asked_at, ballot.names, why, vote_lease};
  self.vote->to = core_.id_of(ballot.names);
  // If this node has been renamed since it asked, no row has the name in the ballot any more.
  if (self.vote->to == 0 && ballot.names == asked.question.candidate) self.vote->to = core_.id;
  self.vote->bound_until = bound_until;
  self.vote->forgetful = asked.says && asked.says->forgetful;
  if (ballot.granted) self.vote->before = core_.promise.history.before(asked.asked_at);
  if (!core_.candidate() || !asked.says) return;
  count({asked.question.lists.scope, core_.id, *asked.says, votes});
}

void Core_Step::operator()(const Handed_Back& event) {
  if (must_wait()) return;
  const std::optional<Time> bound_for = core_.promise.end(event.by, event.token, now_.time);
  if (!bound_for) return;
  effects.accepted = effects.look = true;
  core_.promise.history.handed_back(
      event.by, event.ago ? std::optional(now_.time - *event.ago) : std::nullopt);
  core_.freed_at = now_.time;
  core_.bound_until = now_.time + *bound_for;
  core_.members.hurry();
}

// ---- as a candidate -----------------------------------------------------------------------------

Votes Core::votes() const {
  Votes votes;
  const lists::Participant* own = part();
  for (const auto& [voter, member] : members.all) {
    if (!member.vote) continue;
    Vote& vote = votes[voter] = *member.vote;
    if (!settings.asks_for_votes || !own || vote.to != id) continue;
    if (own->campaign.reports.contains(voter)) continue;
    vote.to = 0;
    vote.names.clear();
  }
  return votes;
}

lists::Members Core_Step::supporters(const lists::Scope& of) const {
  lists::Members found = core_.candidate() ? core_.voters_in(of) : lists::Members();
  std::erase_if(found, [&](int voter) {
    const auto& vote = core_.members[voter].vote;
    return !vote || !is_counted(*vote, core_.id, core_.lease(), now_.of_votes());
  });
  return found;
}

Time vote_interval(const Core& core, Time now) {
  const bool just_freed = core.freed_at && now - *core.freed_at < hand_back_time;
  const bool primary = core.decision.state == State::primary;
  const Time interval = core.look_interval(now);
  return just_freed && !primary ? std::min(handed_back_interval, interval) : interval;
}

void Core_Step::ask_votes(const Voter_List& voters, const Candidacy& lists) {
  const Core_Settings& settings = core_.settings;
  const Time interval = vote_interval(core_, now_.time);
  for (const Node& voter : voters) {
    Vote_Question question;  // only whom it names
    if (settings.asks_for_votes) {
      question = {settings.node_name, core_.members[voter.id].held.token,
                  lists.scope == core_.scope ? candidacy(scope_to_ask(voter)) : lists,
                  settings.instance};
    }
    ask(std::move(question), voter, interval);
  }
}

void Core_Step::operator()(const Replied& event) {
  if (event.kind == Question_Kind::vote) return take_vote(event);
  if (const auto* state = std::get_if<State_Report>(&event.says)) return take_state(event, *state);
  Known_Node* from = core_.members.replied(event, now_.time);
  effects.accepted = from != nullptr;
  if (from && event.kind == Question_Kind::lists) take_lists(*from, event);
}

void Core_Step::take_vote(const Replied& event) {
  const Vote_Question asked = core_.members[event.from].asked_for_vote();
  const lists::Scope& scope = asked.candidate.empty() ? core_.scope : asked.lists.scope;
  const lists::Members before = supporters(scope);
  Known_Node* voter = core_.members.replied(event, now_.time);
  effects.accepted = voter != nullptr;
  const auto* ballot = std::get_if<Ballot>(&event.says);
  if (!voter || !ballot) return;
  const std::string& named = ballot->names;
  if (!named.empty()) {
    voter->vote->to = core_.id_of(named);
    // This node may have been renamed since it sent the request.
    if (voter->vote->to == 0 && named == asked.candidate) voter->vote->to = core_.id;
  }
  const lists::Participant* part = core_.part(scope);
  if (!core_.candidate() || !core_.settings.asks_for_votes || !part) return;
  // The Python service sends no lists: its vote counts under the current list.
  lists::Statement says =
      ballot->lists.value_or(lists::Statement{.current = part->held.current.number, .vote = true});
  const lists::Members with = supporters(scope);
  says.vote = says.vote && !named.empty() && lists::has(with, event.from);
  if (ballot->lists || says.vote) count({scope, event.from, says, before});
}

void Core_Step::take_state(const Replied& event, const State_Report& report) {
  // Another node has answered, because the address is wrong. It has sent no detailed report, since
  // the request did not have its name.
  if (!report.detailed && report.id && report.id != event.from) {
    Replied nothing = event;
    nothing.says = State_Report();
    effects.accepted = core_.members.replied(nothing, now_.time);
    return;
  }
  std::string original = event.from == core_.id ? core_.members[event.from].instance : "";
  Known_Node* from = core_.members.replied(event, now_.time);
  effects.accepted = from != nullptr;
  if (from && from->instance.empty()) from->instance = std::move(original);  // see Core::is_copy()
  if (from && report.wal) from->stated_wal.reset();
  // The address at which a peer has last answered is stored, and used for the next requests.
  const Node* row = find_node(core_.nodes, event.from);
  const bool elsewhere = !event.host.empty();
  const bool other_cluster = are_two_clusters(report.system, core_.voted.last.system);
  if (from && event.answered && !other_cluster && !from->address.name.empty() &&
      (elsewhere || row)) {
    from->address.host = elsewhere ? event.host : row->host;
    from->address.hostaddr = elsewhere ? event.hostaddr : row->hostaddr;
  }
  // From the Primary that it follows, it fetches the lists of other sites in which it is a voter.
  const Node* followed = core_.followed();
  if (report.state != State::primary || !followed || followed->id != event.from) return;
  for (const auto& [scope, members] : listed_elsewhere(core_)) want(event.from, scope);
}

// ---- handing votes back -------------------------------------------------------------------------

std::optional<Time> votes_over_at(const Core& core, Time now) {
  if (core.decision.state == State::primary || !core.settings.asks_for_votes) return std::nullopt;
  // While its own database names it, it continues to vote for itself and to ask for votes, so its
  // own vote alone is not handed back.
  const bool goes_on = core.names_itself();
  const bool holds = std::ranges::any_of(core.members.all, [&](const auto& entry) {
    return !entry.second.held.token.empty() && !(goes_on && entry.first == core.id);
  });
  if (!holds) return std::nullopt;
  if (goes_on) {
    const Votes votes = core.votes();
    const Tally tally{*core.candidate(), votes, core.lease(), now};
    const auto is_against = [&](const Voter_List& list) { return names_another(list, tally); };
    if (std::ranges::none_of(core.required(), is_against)) return std::nullopt;
  }
  const Time delay = hand_back_delay(core.settings.timing(), core.decision.state);
  return core.last_200 ? hand_back_due(*core.last_200, delay) : now;
}

// First drops the votes, so that this node does not count a vote that it hands back. Then sends the
// hand-back to each voter, repeatedly, until the voter has answered or its promise has expired.
void Core_Step::hand_votes_back() {
  const Time now = now_.time;
  const auto over_at = votes_over_at(core_, now);
  if (over_at && now >= *over_at) {
    for (auto& [id, member] : core_.members.all) member.give_up_vote();
    drop_candidates(core_);
  }
  const std::string& name = core_.settings.node_name;
  std::optional<Time> ago;  // none while it is Primary: then the vote was for another site's list
  if (core_.last_200 && core_.decision.state != State::primary) ago = now - *core_.last_200;
  for (auto& [id, member] : core_.members.all) {
    if (!member.has_to_hand_back(now)) continue;
    const std::string token = member.to_hand_back.token;
    if (id != core_.id) {
      ask(Handed_Back{name, token, ago}, core_.node_of(id), undecided_interval);
    } else if (!core_.awaits_store()) {  // else in the next turn
      member.to_hand_back = {};
      if (core_.promise.end(name, token, now)) {
        core_.promise.history.handed_back(name, core_.last_200);
      }
    }
  }
}

}  // namespace primgr
