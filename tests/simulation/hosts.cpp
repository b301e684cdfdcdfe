// The hosts, and what they send to each other.

#include "tests/simulation/simulation.hpp"

void Simulation::start(std::size_t i) {
  Host& host = hosts_[i];
  Node_Settings settings;
  settings.node_name = host.name;
  settings.consensus_cluster = cluster_;
  settings.vote_lease = host.lease;
  settings.check_delay = check_delay_;
  if (broken_ == Broken::no_check_delay || broken_ == Broken::handed_back_at_once) {
    settings.check_delay = 0s;
  }
  // The other rules must hold by themselves, and a primary that waits would hide their absence.
  if (broken_ != Broken::nothing && broken_ != Broken::nobody_overtaken && !changes_site_)
    settings.promotion_wait = 0s;
  Grant_Store store;
  if (host.file) {
    store.load = [&host] { return host.kept; };
    store.save = [&host](const Grant& grant, Deadline) {
      host.kept = grant;
      return grant;
    };
  }
  if (!std::exchange(host.started, true) && nothing_promised_) store.load = [] { return Grant{}; };
  if (broken_ == Broken::start_up_silence) store.load = [] { return Grant{}; };
  std::vector<Clock> other_clocks = {
      [this, rate = host.rate] { return Time(std::llround(rate * now_ * 1e9)); }};
  if (broken_ == Broken::one_clock) other_clocks.clear();
  host.node = std::make_unique<Repmgr_Node>(
      settings,
      Node_Environment{
          .ask = as_text([this, i](const Node& peer, const std::string& target, Time timeout,
                                   std::function<void(Http_Reply)> done) {
            ask(i, peer, target, timeout, std::move(done));
          }),
          .resolve = nullptr,
          .clock = [this, i] { return clock(i); },
          .other_clocks = std::move(other_clocks),
          .log = [this, i](Log_Level, const std::string& line) { trace(i, line); },
          .grants = std::move(store),
          .voters = host.lists,
          .store_voters =
              [this, i](const Voter_Lists& lists, Deadline) {
                trace(i, print_held(lists));
                const bool fails = members_ && chance(0.02), written = !fails || chance(0.5);
                if (written) note_confirmed(i, lists);
                if (written && broken_ != Broken::lists_not_kept) hosts_[i].lists = lists;
                return !fails;
              },
          .on_change = [this, i](const History& changes) { trace_change(i, changes.back()); }});
  host.looking = false;
  look(i);
}

void Simulation::crash(std::size_t i) {
  Host& host = hosts_[i];
  if (!host.node) return;
  for (auto& [id, done] : std::exchange(host.asked, {})) done({0, {}, "crashed"});
  host.node.reset();
  ++host.life;
  resume(host);
  ++host.turn;
}

Time Simulation::look_due(std::size_t i) const {
  const Host& host = hosts_[i];
  if (host.looking) return Time::max();
  return host.look_forced ? clock(i) : host.node->look_due(host.look_began);
}

void Simulation::wake(std::size_t i, double after) {
  const std::uint64_t turn = ++hosts_[i].turn;
  at(now_ + after, [this, i, turn] {
    Host& host = hosts_[i];
    if (host.turn != turn || !host.node) return;
    if (host.paused) return wake(i, 0.01);
    if (clock(i) >= look_due(i)) {
      if (members_ && host.db_up) replicate(i);
      Facts facts = host.db_up ? facts_of(i) : Facts{};
      facts.asked_at = clock(i);
      host.look_began = clock(i);
      host.look_forced = false;
      host.looking = true;
      host.node->begin_look();
      at(now_ + uniform() * uniform() * slowness_, [this, i, life = host.life, facts]() mutable {
        Host& looked = hosts_[i];
        if (looked.life != life) return;
        looked.looking = false;
        if (looked.paused) return;
        if (facts.replication.known)
          looked.starts_known = std::stoi(facts.replication.server_started);
        looked.node->learn(std::move(facts));
        wake(i);
      });
    }
    const Time due = std::min(host.node->refresh(), look_due(i));
    trace(i, std::to_string(due.count()));
    const double seconds = std::chrono::duration<double>(due - clock(i)).count() / host.rate;
    wake(i, std::max(seconds, 1e-6));
  });
}

void Simulation::ask(std::size_t i, const Node& peer, const std::string& target, Time timeout,
                     std::function<void(Http_Reply)> done) {
  if (target.starts_with("/standby")) return done({0, {}, "not simulated"});
  trace(i, peer.name + without_tokens(target));
  const std::size_t j = host_of(peer);
  const Time sent_at = clock(i);
  const std::uint64_t id = ++ids_;
  hosts_[i].asked[id] = std::move(done);
  const bool hands_back = target.find("&handback=") != target.npos;
  if (hands_back && broken_ == Broken::no_check_delay) return;
  if (hands_back) old_replies_[{i, j}] = granted_[{i, j}];
  if (const auto old = old_replies_.find({i, j});
      broken_ == Broken::old_reply_counted && !hands_back && old != old_replies_.end()) {
    const Http_Reply reply = old->second;
    old_replies_.erase(old);
    return at(now_, [=, this] { answer(i, id, reply); });
  }
  if (hands_back && chance(0.3)) {  // a copy comes much later
    at(now_ + uniform() * 8, [=, this] { serve(i, j, id, target, sent_at); });
  }
  at(now_ + std::chrono::duration<double>(timeout).count(), [=, this] {
    const auto old = states_.find({i, j});
    const bool repeats = broken_ == Broken::report_counts_for_ever && old != states_.end() &&
                         target.starts_with("/state");
    answer(i, id,
           repeats ? Http_Reply{old->second.status, old->second.body, "", sent_at}
                   : Http_Reply{0, {}, Cause::timed_out});
  });
  for (int copies = chance(0.05) ? 2 : 1; copies > 0; --copies) {
    if (chance(loss_) || cut_.contains({i, j})) continue;
    at(now_ + delay(i), [=, this] { serve(i, j, id, target, sent_at); });
  }
}

void Simulation::serve(std::size_t i, std::size_t j, std::uint64_t id, const std::string& target,
                       Time sent_at) {
  Host& voter = hosts_[j];
  if (!voter.node) return;
  if (voter.paused) return at(now_ + 0.01, [=, this] { serve(i, j, id, target, sent_at); });
  Params params = broken_ == Broken::grants_ignored ? Params() : parameters_of(target);
  if (target.starts_with("/state")) return serve_state(i, j, id, parameters_of(target), sent_at);
  if (target.starts_with("/lists")) {
    const Answer said = get_lists(*voter.node, parameters_of(target));
    trace(j, std::to_string(said.status) + said.body);
    return reply(i, j, id, {said.status, said.body, "", sent_at});
  }
  const std::string current = param(params, "current");
  if (broken_ == Broken::lists_not_compared) use_list_of(*voter.node, params);
  if (broken_ == Broken::timelines_ignored) params.erase("timeline");
  const bool hands_back = params.contains("handback");
  if (hands_back && broken_ == Broken::token_ignored) {
    params.erase("handback");
    params.emplace("handback", tokens_[j]);
  }
  Answer said = get_reported_primary(*voter.node, params);
  trace(j, std::to_string(said.status) + without_tokens(said.body));
  if (hands_back) look(j);
  Json body = Json::parse(said.body);
  if (body.contains("token")) tokens_[j] = body["token"];
  if (broken_ == Broken::lease_not_told) body.erase("lease");
  if (broken_ == Broken::handed_back_at_once && body.contains("lease")) {
    body["lease"] = body["lease"].get<int>() - static_cast<int>(check_delay_ * 1.02 / 1ms);
  }
  if (broken_ == Broken::lists_not_compared && body.contains("lists")) {
    body["lists"]["current"] = current;
  }
  if (broken_ == Broken::pending_not_reported && body.contains("lists")) {
    body["lists"].erase("held");
  }
  if (broken_ == Broken::acknowledged_unheard && params.contains("pending")) {
    if (body.contains("lists")) body["lists"]["acknowledged"] = param(params, "pending");
  }
  said.body = dump(body);
  if (body.contains("token")) granted_[{i, j}] = {said.status, said.body, "", sent_at};
  reply(i, j, id, {said.status, said.body, "", sent_at});
}

void Simulation::use_list_of(const Repmgr_Node& voter, Params& params) {
  const auto question = read_primary_question(params, voter.name());
  const auto* vote = std::get_if<Vote_Question>(&question);
  if (!vote || vote->candidate.empty()) return;
  const auto& asked = vote->lists;
  const lists::Number current = lists_of(voter, asked.scope).held.current.number;
  if (current <= asked.numbers.current) return;
  params.erase("current");
  params.emplace("current", std::to_string(current.round.number) + "." +
                                std::to_string(current.round.maker) + "." +
                                std::to_string(current.count));
}

void Simulation::serve_state(std::size_t i, std::size_t j, std::uint64_t id, const Params& params,
                             Time sent_at) {
  Answer said = get_reported_state(*hosts_[j].node, params);
  trace(j, std::to_string(said.status) + said.body);
  const bool claims_unbound = broken_ == Broken::staleness_stands_still ||
                              (broken_ == Broken::nobody_answers_primary && said.status != 200);
  if (claims_unbound) {
    Json body = Json::parse(said.body);
    body["idle"] = 3'600'000;
    body["idleUntil"] = 0;
    said.body = dump(body);
  }
  for (const auto& [broken, key] :
       {std::pair(Broken::nobody_overtaken, "absent"), std::pair(Broken::served_not_told, "served"),
        std::pair(Broken::holder_not_told, "holder")}) {
    if (broken_ != broken) continue;
    Json body = Json::parse(said.body);
    body.erase(key);
    said.body = dump(body);
  }
  states_[{i, j}] = {said.status, said.body, "", sent_at};
  reply(i, j, id, {said.status, said.body, "", sent_at});
}

void Simulation::answer(std::size_t i, std::uint64_t id, Http_Reply reply) {
  Host& host = hosts_[i];
  if (host.paused && host.asked.contains(id)) {
    return at(now_ + 0.01, [=, this] { answer(i, id, reply); });
  }
  const auto asked = host.asked.extract(id);
  if (asked.empty()) return;
  if (broken_ == Broken::counted_from_arrival) reply.sent_at = clock(i);
  asked.mapped()(std::move(reply));
  wake(i);
}

void Simulation::follow(std::size_t p, double seconds) {
  if (members_) return promote(p, seconds);
  set_recovery(p, false);
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    at(now_ + (i == p ? 0 : uniform() * seconds), [this, i, p] { hosts_[i].names = p; });
  }
}
