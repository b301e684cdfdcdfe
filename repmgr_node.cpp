#include "repmgr_node.hpp"

#include <poll.h>

#include <algorithm>
#include <new>
#include <utility>

#include "node/auth/signature.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// How long a vote may wait for its turn and for the store together.
constexpr auto vote_timeout = 100ms;

// The promise from before this process started, as far as it is known.
Promise load_promise(const Node_Environment& environment, const Node_Settings& settings, Time now) {
  const Grant_Store& store = environment.grants;
  auto known = store.load ? store.load() : std::nullopt;
  const Time longest = std::max(settings.vote_lease, environment.voters.vote_lease);
  Grant last = known.value_or(Promise::silence(longest, now));
  std::optional<Grant> saved;
  if (store.save) {
    saved = known ? last : store.save(last, std::chrono::steady_clock::now() + vote_timeout);
  }
  return {{settings.vote_lease, settings.check_delay}, std::move(last), std::move(saved)};
}

}  // namespace

Repmgr_Node::Repmgr_Node(Node_Settings settings, Node_Environment environment)
    : settings_(std::move(settings)),
      environment_(std::move(environment)),
      refreshed_at_(environment_.clock()),
      database_(settings_, environment_.resolve, environment_.log,
                std::bind_front(&Authenticator::use_database_keys, environment_.authenticator)),
      address_probe_(environment_.resolve),
      core_(settings_, load_promise(environment_, settings_, environment_.clock()),
            std::move(environment_.voters)),
      journal_(std::move(environment_.history)),
      stop_detector_(environment_.other_clocks, environment_.clock()) {
  core_.settings.keeps_lists = environment_.store_voters != nullptr;
}

Repmgr_Node::~Repmgr_Node() {
  const Mutex_Lock lock(mutex_);
  while (under_way_ > 0) none_under_way_.wait(mutex_);
}

// ---- the refresher ------------------------------------------------------------------------------

void Repmgr_Node::stop() {
  stopping_ = true;
  wake_up_.wake();
}

void Repmgr_Node::look_now() {
  look_wanted_ = true;
  wake_up_.wake();
}

void Repmgr_Node::run(const std::function<bool()>& done) {
  Time look_began_at = environment_.clock() - settings_.refresh_interval;
  for (;;) {
    const Time now = environment_.clock();
    Time look_due = Time::max();
    if (!database_.looking()) {
      if (database_.look_needed()) look_wanted_ = true;
      look_due = this->look_due(look_began_at);
      if (now >= look_due) {
        look_began_at = now;
        database_.begin(now, begin_look());
      }
    }
    if (auto facts = database_.advance(now)) {
      const Reason address_problem = address_probe_.find_problem(*facts, name(), now);
      if (facts->login_problem.empty()) facts->login_problem = address_problem;
      learn(std::move(*facts));
      look_due = now;  // refresh() may change look_interval(), so loop again at once
    }
    const Time due = std::min({refresh(), database_.deadline(), look_due});
    if (stopping_ || (done && done())) break;
    wait(due);
  }
  database_.close();
}

Time Repmgr_Node::look_due(Time began_at) const {
  const Mutex_Lock lock(mutex_);
  const Time interval = core_.look_interval(environment_.clock());
  return began_at + (look_wanted_ ? std::min(interval, min_look_interval) : interval);
}

// Waits until `due`, or until the database or a peer has sent something.
void Repmgr_Node::wait(Time due) {
  const Time time = std::clamp(due - environment_.clock(), Time::zero(), Time(1h));
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(time);
  const timespec timeout{seconds.count(), (time - seconds).count()};
  std::vector<pollfd> watched = {{wake_up_.fd(), POLLIN, 0}};
  database_.add_pollfds(watched);
  if (ppoll(watched.data(), watched.size(), &timeout, nullptr) <= 0) return;
  if (watched[0].revents) wake_up_.clear();
}

void Repmgr_Node::learn(Facts facts) {
  {
    const Mutex_Lock lock(mutex_);
    take(Looked{std::move(facts)});
    journal_.looked(core_, environment_.clock());
  }
  write_log(&Journal::lines);
}

// Writes each waiting line. If there is no memory for one, it stays, and is written later. Nobody
// else removes lines.
void Repmgr_Node::write_log(std::list<Log_Line> Journal::*lines) {
  for (;;) {
    const Log_Line* line = nullptr;
    {
      const Mutex_Lock lock(mutex_);
      if ((journal_.*lines).empty()) return;
      line = &(journal_.*lines).front();
    }
    environment_.log(line->first, line->second);
    const Mutex_Lock lock(mutex_);
    (journal_.*lines).pop_front();
  }
}

Time Repmgr_Node::refresh() {
  refreshed_at_ = environment_.clock();
  notice_stop();
  if (in_turn(Turn{Phase::own_vote, random_token()}).busy) pass(Turn{Phase::own_vote, "", true});
  Voter_List voters = read([](const Core& core, Now) { return core.asked_for_votes(); });
  const std::size_t all = voters.size();
  const std::string candidate = name();
  std::erase_if(voters, [&](const Node& node) { return node.name == candidate; });
  if (all > 0) poll_other_nodes(voters, candidate, all);
  pass(Turn{Phase::states});
  decide();
  if (in_turn(Turn{Phase::lists}).busy) wake_up_.wake();
  {
    const Mutex_Lock lock(mutex_);
    // now() begins the next turn at once if this clock missed some time meanwhile.
    journal_.settled_lists(core_, now());
  }
  write_log(&Journal::lines);
  pass(Turn{Phase::hand_back});
  review_keys();
  const Mutex_Lock lock(mutex_);
  return core_.turn_due(environment_.clock());
}

// Voters that the operator has declared lost are not waited for.
void Repmgr_Node::review_keys() {
  if (!authenticator().has_keys()) return;
  const auto [id, peers] = read([](const Core& core, Now) {
    std::optional<Voter_List> others;
    if (core.self()) others = core.others();
    for (const Lost_Voter& lost : others ? core.lost.voters : std::vector<Lost_Voter>()) {
      std::erase_if(*others, [&](const Node& node) { return node.id == lost.node.id; });
    }
    return std::pair(core.id ? core.id : core.settings.node_id, std::move(others));
  });
  const std::optional<Saved_Keys> changed = authenticator().review(id, peers, environment_.log);
  if (changed && environment_.store_keys) environment_.store_keys(*changed);
}

void Repmgr_Node::notice_stop() {
  {
    const Mutex_Lock lock(mutex_);
    const Time missed = stop_detector_.missed(refreshed_at_);
    stop_detector_.restart(refreshed_at_);
    if (missed == Time::zero()) return;
    journal_.lines.splice(journal_.lines.end(),
                          step(core_, Turn{Phase::clock}, {refreshed_at_, missed}).log);
  }
  write_log(&Journal::lines);
}

void Repmgr_Node::decide() {
  History changed;  // empty: the state has not changed
  {
    const Mutex_Lock lock(mutex_);
    const Time time = environment_.clock();
    const Now now{time, stop_detector_.missed(time)};
    journal_.before_decision(core_, time);
    step(core_, Turn{Phase::decision}, now);
    journal_.decided(core_, now, environment_.wall_clock());
    if (environment_.on_change && journal_.has_new_change) changed = journal_.history();
  }
  write_log(&Journal::lines);
  if (!changed.empty()) {
    environment_.on_change(changed);
    const Mutex_Lock lock(mutex_);
    journal_.has_new_change = false;
  }
  write_log(&Journal::state_lines);
}

Effects Repmgr_Node::take(const Event& event) {
  Effects effects = step(core_, event, now());
  journal_.lines.splice(journal_.lines.end(), effects.log);
  if (effects.look) look_now();
  if (effects.turn) wake_up_.wake();
  return effects;
}

// ---- peers --------------------------------------------------------------------------------------

void Repmgr_Node::pass(const Event& event) {
  Effects effects;
  {
    const Mutex_Lock lock(mutex_);
    effects = take(event);
  }
  for (const Question& question : effects.ask) {
    try {
      std::function<void(Replied)> done = [this, now = environment_.clock()](Replied reply) {
        take_reply(std::move(reply), now);
      };
      {
        const Mutex_Lock lock(mutex_);
        journal_.asked(question);
        ++under_way_;
      }
      // A lost hand-back is sent again, so it has a shorter timeout.
      const int share = question.kind() == Question_Kind::hand_back ? 4 : 1;
      environment_.ask(question, settings_.peer_timeout / share, std::move(done));
    } catch (const std::bad_alloc&) {
      pass(Not_Sent{question.number});
      throw;
    }
  }
}

void Repmgr_Node::take_reply(Replied&& reply, Time asked_at) noexcept {
  const Event event = std::move(reply);
  const Mutex_Lock lock(mutex_);
  try {
    if (take(event).accepted) {
      const Replied& replied = std::get<Replied>(event);
      journal_.replied(replied, environment_.clock() - asked_at);
    }
  } catch (const std::bad_alloc&) {
    // The question counts as answered, but the content of the reply is lost. The next reply may be
    // stored.
  }
  wake_up_.wake();
  if (--under_way_ == 0) none_under_way_.notify_all();
}

bool Repmgr_Node::poll_other_nodes(const std::vector<Node>& nodes_to_poll,
                                   const std::string& candidate_node,
                                   std::size_t num_in_consensus) {
  pass(Turn{Phase::votes, "", false, nodes_to_poll});
  return read([&](const Core& core, Now now) {
    const Node* self = find_node(core.nodes, candidate_node);
    if (!self) return false;
    std::vector<Node> all = nodes_to_poll;
    all.push_back(*self);
    const Votes votes = core.votes();
    const auto described = describe_voters(all, {*self, votes, core.lease(), now.of_votes()});
    return check_consensus(count_votes(described).counted, votes_needed(num_in_consensus));
  });
}

// ---- promises -----------------------------------------------------------------------------------

Effects Repmgr_Node::in_turn(const Event& event) {
  const Deadline until = std::chrono::steady_clock::now() + vote_timeout;
  const Mutex_Lock lock(mutex_);
  Effects effects = take(event);
  while (effects.busy) {
    while (core_.awaits_store()) {
      if (!turn_over_.wait_until(mutex_, until) && core_.awaits_store()) return effects;
    }
    effects = take(event);
  }
  if (!effects.store && !effects.store_lists) return effects;
  try {
    effects = take(unlocked(mutex_, [&]() -> Event {
      if (effects.store) return Stored{environment_.grants.save(*effects.store, until)};
      const auto& store = environment_.store_voters;
      return Stored{{}, !store || store(*effects.store_lists, until)};
    }));
  } catch (...) {
    if (core_.awaits_store()) take(Stored{});
    turn_over_.notify_all();
    throw;
  }
  turn_over_.notify_all();
  return effects;
}

Ballot Repmgr_Node::grant_vote(const Vote_Question& question) {
  return in_turn(Asked{question, random_token()}).ballot.value_or(no_vote());
}

// ---- what the handlers read ---------------------------------------------------------------------

Now Repmgr_Node::now() const {
  const Time now = environment_.clock();
  if (core_.decision.state != State::primary) return {now, {}};
  const Time missed = stop_detector_.missed(now);
  const bool seems_primary = core_.state_at({now}) == State::primary;
  if (seems_primary && core_.state_at({now, missed}) != State::primary) wake_up_.wake();
  return {now, missed};
}

std::optional<std::string> Repmgr_Node::get_primary() const {
  return read([](const Core& core, Now now) {
    const Node* named = core.primary_at(now);
    return named ? std::optional(named->name) : std::nullopt;
  });
}

Real_Primary Repmgr_Node::get_real_primary() const {
  return read([](const Core& core, Now now) {
    return Real_Primary{!core.nodes.empty(), core.claimants(now)};
  });
}

std::optional<std::string> Repmgr_Node::get_node_site() const {
  return read([](const Core& core, Now) {
    return core.self() ? std::optional(core.self()->site) : std::nullopt;
  });
}

std::vector<Node> Repmgr_Node::get_all_other_nodes_in_site() const {
  return read([](const Core& core, Now) {
    std::vector<Node> site = core.self() ? electorate(core.nodes, core.self()->site) : Voter_List();
    std::erase_if(site, [&](const Node& node) { return node.id == core.id; });
    return site;
  });
}

Sync_Report Repmgr_Node::request_synchrony() {
  pass(Read_Wanted{});
  return read(&Core::synchrony_at);
}

Report Repmgr_Node::get_report() const {
  Authentication authentication = authenticator().status();
  const Mutex_Lock lock(mutex_);
  Report report = journal_.report(core_, now());
  report.authentication = std::move(authentication);
  report.drain = drain_;
  report.connections = database_.connections();
  return report;
}

void Repmgr_Node::set_drain(std::optional<Drain> drain) {
  const std::string line =
      drain ? describe_drain(*drain) + ": this node receives no new read connections"
            : "no longer drained: this node serves reads again";
  {
    const Mutex_Lock lock(mutex_);
    if (drain == drain_) return;
    drain_ = std::move(drain);
  }
  environment_.log(Log_Level::warning, line);
}

std::optional<Drain> Repmgr_Node::get_drain() const {
  const Mutex_Lock lock(mutex_);
  return core_.state_at(now()) == State::primary ? std::nullopt : drain_;
}

History Repmgr_Node::get_history() const {
  const Mutex_Lock lock(mutex_);
  return journal_.history();
}

bool Repmgr_Node::settled(bool cluster) const {
  const Mutex_Lock lock(mutex_);
  if (cluster && !core_.all_answered(Question_Kind::state)) return false;
  const Now at = now();
  // The wait for a primary that is gone is shorter than for other nodes.
  const Time patience = settings_.peer_timeout / 4;
  const Node* primary = settings_.asks_for_votes ? core_.followed() : nullptr;
  if (primary && !core_.members[primary->id].poll(Question_Kind::state).answered &&
      at.time < journal_.state_since().value_or(Time::max() - patience) + patience) {
    return false;
  }
  // The last decision does not include an answer that arrived after it.
  return core_.state_at(at) == State::primary || core_.complete;
}

}  // namespace primgr
