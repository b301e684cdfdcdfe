// A second event inside a failover. The request for a promotion, its end, the following of each
// voter and the return of the old primary are separate steps, at drawn times.

#include <doctest/doctest.h>

#include "tests/simulation/simulation.hpp"

void Simulation::step_after(double seconds, const std::function<void()>& event) {
  faults_end_ = std::max(faults_end_, now_ + seconds);
  at(now_ + seconds, event);
}

void Simulation::lose_power(std::size_t i, double seconds) {
  crash(i);
  hosts_[i].kept.reset();
  hosts_[i].db_up = false;
  step_after(seconds, [this, i] {
    hosts_[i].db_up = true;
    if (!hosts_[i].node) start(i);
  });
}

void Simulation::when(const std::function<bool()>& is_possible,
                      const std::function<void()>& event) {
  if (is_possible()) return event();
  step_after(0.1, [=, this] { when(is_possible, event); });
}

void Simulation::promote_in_steps(std::size_t successor) {
  Host& host = hosts_[successor];
  host.promoting = true;
  host.requested_at = primary_time_;
  const auto is_up = [&host] { return host.db_up; };
  const auto finish = [=, this] {
    hosts_[successor].promoting = false;
    hosts_[successor].names = successor;
    set_recovery(successor, false);
    for (std::size_t i = 1; i < hosts_.size(); ++i) {
      // The old primary's site has often been lost with it, and then follows nobody.
      if (hosts_[i].site != hosts_[successor].site && chance(0.8)) continue;
      const double delay = chance(0.2) ? 15 : 4;
      step_after(uniform() * delay,
                 [=, this] { when(is_up, [=, this] { hosts_[i].names = successor; }); });
    }
  };
  const double delay = chance(0.2) ? 25 : 0.3;
  step_after(uniform() * delay, [=, this] { when(is_up, finish); });
}

void Simulation::begin_failover() {
  const std::size_t successor = 1;
  const double requested = 1 + uniform() * 6;
  const double lasts = chance(0.5) ? requested + 1 + uniform() * 1.5 : 1 + uniform() * 20;
  const auto fault = random_() % 4;
  std::vector<std::size_t> others;
  for (std::size_t i = 1; i < hosts_.size(); ++i) others.push_back(i);
  if (fault == 0) hosts_[0].db_up = false;
  if (fault == 1) lose_power(0, lasts);
  if (fault == 2) separate({0}, others);
  if (fault == 3) separate({0}, {successor});
  step_after(requested, [=, this] {
    when([=, this] { return hosts_[successor].db_up; }, [=, this] { promote_in_steps(successor); });
  });
  const bool second_event = chance(0.5);
  // By then the old primary has lost its quorum, and the successor's daemon has seen the request.
  const bool can_know = fault != 3 && !second_event && lasts > std::max(requested + 1.2, 4.0);
  step_after(lasts, [=, this] {
    cut_.clear();
    hosts_[0].db_up = hosts_[0].node != nullptr;
    if (can_know) returned_at_ = primary_time_;
  });
  if (!second_event) return;
  const std::size_t victim = chance(0.5) ? successor : any_host();
  const double after = requested + (chance(0.5) ? uniform() : uniform() * 15);
  step_after(after, [=, this] { lose_power(victim, 1 + uniform() * 15); });
}

std::string Simulation::lost_too_much(std::size_t i, const std::deque<Commit>& lost) const {
  if (!plays_failover_ || changes_site_ || lost.empty()) return {};
  const std::string lacks = "n" + std::to_string(i + 1) + " is Primary at " + std::to_string(now_) +
                            " s, and lacks the commits of ";
  const Commit& last = lost.back();
  if (last.timeline == hosts_[0].timeline && returned_at_ && last.primary_time > *returned_at_) {
    return lacks + "a primary that has returned within reach of its promotion";
  }
  const double seconds =
      last.primary_time - std::max(lost.front().primary_time, hosts_[i].requested_at);
  const Time bound =
      longest_loss({hosts_[0].lease, check_delay_}, Node_Settings().refresh_interval);
  if (from_seconds(seconds) <= bound) return {};
  return lacks + std::to_string(seconds) + " s after its promotion";
}

// The promise of node/rules/precedence.hpp. It holds once there has been time for a report, whose
// predecessor may have had to time out.
std::string Simulation::ignores_other_site() {
  constexpr double report_time = 2.5;
  if (!cut_.empty()) cut_until_ = now_;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    Host& host = hosts_[i];
    if (!is_primary(i)) host.primary_since.reset();
    if (!is_primary(i) || host.primary_since) continue;
    host.primary_since = now_;
    const bool has_served = std::exchange(host.served_on, host.timeline) == host.timeline;
    for (const Host& other : hosts_) {
      const bool is_visible =
          other.primary_since && now_ - std::max(*other.primary_since, cut_until_) > report_time;
      if (other.site == host.site || !is_visible) continue;
      if (has_served && other.timeline <= host.timeline) continue;
      return host.name + " becomes Primary at " + std::to_string(now_) + " s beside " +
             (has_served ? "the newer timeline of " : "the running primary ") + other.name;
    }
  }
  return {};
}

bool Simulation::run_failover() {
  step_after(6, [this] { begin_failover(); });
  const auto ends_well = [this] {
    // An even number of voters can be split in half, as doc/guarantees.md says.
    return is_primary(0) || is_primary(1) || (!changes_site_ && hosts_.size() % 2 == 0);
  };
  while (now_ < faults_end_ + (ends_well() ? settle_bound() : 40)) {
    if (!step()) return false;
  }
  if (!ends_well()) what_ = "no node is Primary in the end: " + votes_of(*hosts_[1].node);
  return what_.empty();
}

TEST_SUITE_BEGIN("simulation");

TEST_CASE("a second event inside a failover loses the commits of a few seconds at most") {
  const std::uint64_t first = from_environment("SIM_SEED", 1);
  const std::uint64_t seeds = getenv("SIM_SEED") ? 1 : from_environment("SIM_SEEDS", 500) / 20 + 1;
  std::uint64_t overtaken = 0;
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    Simulation simulation(seed, Simulation::Broken::nothing, Simulation::Play::failover);
    const bool held = simulation.run_failover();
    INFO("replay with SIM_SEED=" << seed << ": " << simulation.what());
    REQUIRE(held);
    overtaken += simulation.last_primary() == 0;
  }
  MESSAGE(seeds, " failovers, of which ", overtaken, " were overtaken");
  if (seeds > 20) CHECK((overtaken > 0 && overtaken < seeds));
}

TEST_CASE("each rule is needed: without it a second event inside a failover loses commits") {
  const std::pair<Simulation::Broken, const char*> rules[] = {
      {Simulation::Broken::nobody_overtaken, " s after its promotion"},
      {Simulation::Broken::returns_without_looking, "has returned within reach"}};
  for (const auto& [broken, words] : rules) {
    std::string found;
    for (std::uint64_t seed = 1; seed <= 200 && found.find(words) == found.npos; ++seed) {
      Simulation simulation(seed, broken, Simulation::Play::failover);
      simulation.run_failover();
      found = "seed " + std::to_string(seed) + ": " + simulation.what();
    }
    CHECK(found.find(words) != found.npos);
    MESSAGE(found);
  }
}

TEST_CASE("no node becomes Primary beside a better one that it can see in another site") {
  const std::uint64_t first = from_environment("SIM_SEED", 1);
  const std::uint64_t seeds = getenv("SIM_SEED") ? 1 : from_environment("SIM_SEEDS", 500) / 20 + 1;
  std::uint64_t superseded = 0, voided = 0;
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    Simulation simulation(seed, Simulation::Broken::nothing,
                          Simulation::Play::failover_to_other_site);
    const bool held = simulation.run_failover();
    INFO("replay with SIM_SEED=" << seed << ": " << simulation.what());
    REQUIRE(held);
    superseded += simulation.standing(0).newer_timeline != 0;
    voided += simulation.standing(1).void_timeline != 0;
  }
  MESSAGE(seeds, " failovers: ", superseded, " old primaries yielded, ", voided, " were void");
  if (seeds > 20) CHECK((superseded > 0 && voided > 0));
}

TEST_CASE("each rule is needed: without it a node becomes Primary beside that of another site") {
  const std::pair<Simulation::Broken, const char*> rules[] = {
      {Simulation::Broken::served_not_told, "beside the newer timeline"},
      {Simulation::Broken::holder_not_told, "beside the running primary"}};
  for (const auto& [broken, words] : rules) {
    std::string found;
    for (std::uint64_t seed = 1; seed <= 200 && found.find(words) == found.npos; ++seed) {
      Simulation simulation(seed, broken, Simulation::Play::failover_to_other_site);
      simulation.run_failover();
      found = "seed " + std::to_string(seed) + ": " + simulation.what();
    }
    CHECK(found.find(words) != found.npos);
    MESSAGE(found);
  }
}

TEST_SUITE_END();
