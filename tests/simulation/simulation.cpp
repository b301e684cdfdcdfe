#include "tests/simulation/simulation.hpp"

#include <doctest/doctest.h>

#include <cstdio>
#include <future>

Simulation::Simulation(std::uint64_t seed, Broken broken, Play play)
    : random_(seed),
      broken_(broken),
      plays_failover_(play != Play::faults),
      changes_site_(play == Play::failover_to_other_site),
      reads_standbys_(plays_failover_ || (broken == Broken::nothing && seed % 2 == 0)),
      cluster_(chance(0.25) && !changes_site_),
      tempo_(0.3 + 3 * uniform()) {
  members_ = broken_ == Broken::nothing && !plays_failover_ ? chance(0.5) : needs_members();
  const int sites = (chance(0.5) || breaks_reads() || plays_failover_) && !changes_site_ ? 1 : 2;
  const int size = plays_failover_                     ? 3 + static_cast<int>(random_() % 3)
                   : needs_members() || breaks_reads() ? 3 + static_cast<int>(random_() % 5)
                                                       : 1 + static_cast<int>(random_() % 7);
  hosts_.resize(static_cast<std::size_t>(size));
  const bool mixed = chance(0.5) && !plays_failover_;
  nothing_promised_ = chance(0.7);
  check_delay_ = chance(0.5) || broken_ == Broken::no_check_delay ? 1s : 100ms;
  for (int i = 0; i < size; ++i) {
    Host& host = hosts_[static_cast<std::size_t>(i)];
    host.site = host.site_served = sites == 2 && i % 2 ? "b" : "a";
    host.rate = 1 + (uniform() - 0.5) * 0.005;  // any two are 0.5 % apart at most
    host.offset = uniform() * 1e6;
    host.file = chance(0.5);
    host.lease = 3s + check_delay_;
    if (mixed) host.lease += std::chrono::milliseconds(random_() % 3000);
    rows_.push_back(make_node(i + 1, "n" + std::to_string(i + 1), "standby", host.site));
    if (i == size - 1 && size > 2 && chance(plays_failover_ ? 0.4 : 0.1))
      rows_.back().type = "witness";
  }
  history_.push_back({0, rows_, 0});
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    hosts_[i].name = rows_[i].name;
    lists::Held held;  // it was well before
    held.scope = scope_of(i);
    held.current = lists::first_list(members_of(list_of(i)));
    hosts_[i].lists.held.push_back(held);
    start(i);
  }
  one_primary_ = cluster_ || sites == 1;
  follow(0, 0);
  write_wal();
  for (int i = chance(0.5) ? 1 : 2; i > 0; --i) add_balancer();
}

bool Simulation::run(double seconds) {
  // What breaks the rules of lists, of reads or of leases shows in a cluster that is well before,
  // and to which nothing else happens for a while. Its first Primary comes after a lease at most.
  const bool cuts_reads =
      breaks_reads() || (broken_ == Broken::nothing && !members_ && chance(0.2));
  const bool breaks_leases =
      broken_ == Broken::counted_from_arrival || broken_ == Broken::lease_not_told;
  double faults_begin = uniform();
  if (needs_members() || cuts_reads || breaks_leases) {
    at(needs_members() ? 2 + uniform() : 8 + uniform(), [=, this] {
      if (needs_members()) return split();
      cuts_reads ? cut_off_standby() : lose_primary();
    });
    faults_begin = 18;
    seconds += 5;
  }
  at(faults_begin, [this] { fault(); });
  faults_end_ = seconds;
  while (now_ < seconds) {
    if (!step()) return false;
  }
  settle();
  if (reads_standbys_) promote_leader_afresh();
  const double bound = now_ + settle_bound();
  const auto leader = [&] { return is_primary(leader_); };
  while (now_ < bound && !leader()) {
    if (!step()) return false;
  }
  if (!leader() && !lacks_renamed_voters()) {
    what_ = "n" + std::to_string(leader_ + 1) + " is not Primary " +
            std::to_string(settle_bound()) +
            " s after the last fault: " + votes_of(*hosts_[leader_].node);
    return false;
  }
  return members_ || reads_outlive_the_primary();
}

double Simulation::settle_bound() const {
  const Node_Settings settings;
  Time lease{};
  for (const Host& host : hosts_) lease = std::max(lease, host.lease);
  // And that a newer list is fetched first, or a higher round noted.
  const Time fetched = members_ ? 2 * settings.refresh_interval : Time();
  const Time bound =
      lease + lease / 4 + settings.refresh_interval + settings.peer_timeout + 500ms + fetched;
  return std::chrono::duration<double>(bound).count();
}

std::size_t Simulation::a_primary() {
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (is_primary(i)) return i;
  }
  return any_host();
}

std::size_t Simulation::another_of_its_site(std::size_t i) {
  std::vector<std::size_t> others;
  for (std::size_t k = 0; k < hosts_.size(); ++k) {
    if (k != i && hosts_[k].site == hosts_[i].site) others.push_back(k);
  }
  return others.empty() ? i : others[random_() % others.size()];
}

Time Simulation::clock(std::size_t i) const {
  const Host& host = hosts_[i];
  const double counted = host.stopped_at.value_or(now_) - host.stopped;
  return Time(std::llround((host.offset + host.jump + host.rate * counted) * 1e9));
}

void Simulation::resume(Host& host) {
  host.paused = false;
  if (!host.stopped_at) return;
  if (now_ - *host.stopped_at >= 1) host.stopped += now_ - *host.stopped_at;
  host.stopped_at.reset();
}

void Simulation::add_balancer() {
  Check_Times times{0.1 + uniform(), 0.1 + uniform(), 0.1 + uniform(),
                    1 + static_cast<int>(random_() % 3)};
  times.scale((0.997 + 0.005 * uniform()) * std::chrono::duration<double>(check_delay_).count() /
              times.delay());
  balancers_.emplace_back(times, hosts_.size());
  for (std::size_t j = 0; j < hosts_.size(); ++j) check(balancers_.size() - 1, j, uniform());
}

void Simulation::check(std::size_t b, std::size_t j, double wait) {
  const double timeout = balancers_[b].times().timeout;
  const double takes = timeout * (chance(0.5) ? 0.99 : uniform());  // as late as it may be, or not
  const double there = wait + uniform() * takes, back = wait + takes;
  const bool lost = chance(0.02);
  at(now_ + there, [=, this] {
    const bool success = is_primary(j) && !lost;
    at(now_ + (success ? back : wait + timeout) - there,
       [=, this] { check(b, j, balancers_[b].checked(j, success)); });
  });
}

std::string Simulation::two_up() const {
  for (const Balancer& balancer : balancers_) {
    std::map<std::string, std::size_t> up;
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
      if (!balancer.is_up(i)) continue;
      const auto [other, only] = up.emplace(cluster_ ? "" : hosts_[i].site_served, i);
      if (!only) {
        return "n" + std::to_string(other->second + 1) + " and n" + std::to_string(i + 1) +
               " are both up in a load balancer at " + std::to_string(now_) + " s";
      }
    }
  }
  return {};
}

std::string Simulation::without_tokens(std::string text) {
  for (const char* key : {"token=", "handback=", "\"token\":\""}) {
    const auto at = text.find(key);
    if (at == text.npos) continue;
    const auto from = at + std::string_view(key).size();
    text.erase(from, std::min(text.find_first_of("&\"", from), text.size()) - from);
  }
  return text;
}

void Simulation::trace_states() {
  trace(std::to_string(std::bit_cast<std::uint64_t>(now_)));
  std::string states;
  for (const Host& host : hosts_) {
    states += host.node ? to_string(host.node->get_state())[0] : '-';
    if (host.paused) states += 'p';
  }
  trace(states);
}

void Simulation::trace_lag(std::size_t i) {
  if (!hosts_[i].node) return;
  const auto lag = lag_of(*hosts_[i].node);
  if (!lag) return;
  trace(i, lag->unheard + to_string(lag->rule) +
               (lag->stale ? std::to_string(lag->stale->count()) : ""));
}

void Simulation::trace_change(std::size_t i, const State_Change& change) {
  trace(i, std::string(change.from ? to_string(*change.from) : "") + to_string(*change.to) +
               change.reason + change.primary + std::to_string(change.lasted.count()) +
               (change.handover ? std::to_string(change.handover->count()) : ""));
}

bool Simulation::step() {
  if (events_.empty()) return false;
  auto first = events_.extract(events_.begin());
  now_ = first.key();
  first.mapped()();
  ++steps_;
  if (is_traced) trace_states();
  std::map<std::string, std::size_t> primary;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (!is_primary(i)) continue;
    ++primaries_;
    last_primary_ = i;
    // By what it knows itself: one that was moved may not know it yet.
    if (!hosts_[i].in_recovery) {
      hosts_[i].site_served = hosts_[i].node->get_node_site().value_or("");
    }
    const auto [other, only] = primary.emplace(cluster_ ? "" : hosts_[i].site_served, i);
    if (!only) {
      what_ = "n" + std::to_string(other->second + 1) + " and n" + std::to_string(i + 1) +
              " are both Primary at " + std::to_string(now_) + " s";
      return false;
    }
  }
  if (what_.empty()) what_ = two_up();
  if (what_.empty() && changes_site_) what_ = ignores_other_site();
  for (const auto& [site, i] : primary) {
    if (what_.empty()) what_ = older_timeline(i);
  }
  return what_.empty();
}

TEST_SUITE_BEGIN("simulation");

TEST_CASE(
    "never two primaries in a site, nor two up in a load balancer, nor stale reads; the one that "
    "is followed becomes Primary in time, and reads outlive it") {
  const std::uint64_t first = from_environment("SIM_SEED", 1);
  const std::uint64_t seeds = getenv("SIM_SEED") ? 1 : from_environment("SIM_SEEDS", 100);
  long steps = 0, primaries = 0, outlived = 0, forged = 0;
  std::uint64_t trace = 0;
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    Simulation simulation(seed);
    const bool held = simulation.run(15);
    steps += simulation.steps();
    primaries += simulation.primaries();
    outlived += simulation.outlived();
    forged += simulation.forged();
    trace = trace * 31 + simulation.trace();
    if (Simulation::is_traced)
      std::printf("%llu %016llx\n", static_cast<unsigned long long>(seed),
                  static_cast<unsigned long long>(simulation.trace()));
    INFO("replay with SIM_SEED=" << seed << ": " << simulation.what());
    REQUIRE(held);
  }
  MESSAGE(seeds, " seeds, ", steps, " steps, in ", primaries, " of them a Primary; ", outlived,
          " standbys served without one; 0 violations");
  if (Simulation::is_traced) MESSAGE("hash of the traces: ", trace);
  if (seeds >= 100) CHECK(steps >= 2'000 * static_cast<long>(seeds));
  CHECK(primaries > steps / 20);  // without a Primary the test proves nothing
  CHECK(outlived > static_cast<long>(seeds) / 4);
  if (seeds >= 100) CHECK(forged > 0);
}

TEST_CASE(
    "each rule is needed: without it the simulation finds two primaries, two servers up or a stale "
    "read") {
  struct Rule {
    const char* name;
    Simulation::Broken broken;
    std::uint64_t seed;  // finds it, as long as the simulation goes the same way; searched first
  };
  const Rule rules[] = {
      {"the silence after a start", Simulation::Broken::start_up_silence, 397},
      {"a vote counts from its sending, not from its arrival",
       Simulation::Broken::counted_from_arrival, 21},
      {"a grant binds until it expires", Simulation::Broken::grants_ignored, 4},
      {"a voter tells for how long it promises", Simulation::Broken::lease_not_told, 5},
      {"a vote expires check_delay before its promise", Simulation::Broken::no_check_delay, 42},
      {"votes are handed back check_delay after the last 200",
       Simulation::Broken::handed_back_at_once, 4},
      {"replies to questions from before a hand-back do not count",
       Simulation::Broken::old_reply_counted, 30},
      {"who hands a vote back shows its token", Simulation::Broken::token_ignored, 539},
      {"lists of voters are kept over a restart", Simulation::Broken::lists_not_kept, 15},
      {"a list counts when majorities of it and of the one before have stored it",
       Simulation::Broken::list_counts_at_once, 26},
      {"who has another list has no vote", Simulation::Broken::lists_not_compared, 191},
      {"a voter reports the list that it holds besides", Simulation::Broken::pending_not_reported,
       44},
      {"a voter acknowledges a list that it has stored", Simulation::Broken::acknowledged_unheard,
       13},
      {"the clock is not the wall clock", Simulation::Broken::wall_clock, 993},
      {"another clock tells that the machine was stopped", Simulation::Broken::one_clock, 948},
      {"votes never go back in time", Simulation::Broken::timelines_ignored, 10},
      {"no node can be Primary: a majority is bound by no promise, not: nobody who answers is",
       Simulation::Broken::nobody_answers_primary, 1},
      {"data get staler while a Primary lives", Simulation::Broken::staleness_stands_still, 1},
      {"what follows a voter's last report counts", Simulation::Broken::report_counts_for_ever, 1},
  };
  const std::string only = getenv("SIM_RULE") ? getenv("SIM_RULE") : "";
  const auto search = [](Simulation::Broken broken, std::uint64_t first) {
    // Without a rule of lists there are two primaries; what else goes wrong is not enough.
    const bool lists = broken >= Simulation::Broken::lists_not_kept &&
                       broken <= Simulation::Broken::acknowledged_unheard;
    for (std::uint64_t i = 0; i <= 2000; ++i) {
      const std::uint64_t seed = i == 0 ? first : i;
      Simulation simulation(seed, broken);
      const bool held = simulation.run(15);
      const std::string& what = simulation.what();
      const auto has = [&](const char* words) { return what.find(words) != what.npos; };
      if (!held && (has(" are both ") || (!lists && (has(" stale ") || has(" older timeline "))))) {
        return "seed " + std::to_string(seed) + ": " + what;
      }
    }
    return std::string();
  };
  std::map<std::string, std::future<std::string>> searches;  // all at a time
  for (const auto& [rule, broken, seed] : rules) {
    if (std::string(rule).find(only) == std::string::npos) continue;
    searches.emplace(rule, std::async(std::launch::async, search, broken, seed));
  }
  for (auto& [rule, found_by] : searches) {
    const std::string found = found_by.get();
    const std::string which(rule);
    CAPTURE(which);
    CHECK_FALSE(found.empty());
    MESSAGE("without \"" << rule << "\": " << found);
  }
}

TEST_SUITE_END();
