// The steps of the scopes with histories, which check the rules of node/rules/overtaking.hpp. n1 is
// the primary, n2 may be promoted, and n3 is a standby or a witness. The request for the promotion,
// its end, the following of n3, each fault and the end of each fault are separate steps. Messages
// are not: in each step of time, every node takes two turns.
//
// Each step of time in which a node is Primary has commits.
//
// With two sites, or with a voter that forgets, the rules of node/rules/precedence.hpp are checked.
// They promise something only as far as the nodes reach each other.

#include <algorithm>
#include <utility>

#include "prove/core/search.hpp"

namespace primgr::prove {

namespace {

enum Stage : std::uint8_t { standby, requested, promoted_n2 };
enum Partition : std::uint8_t { whole, n1_from_n2, n1_from_all, n2_from_all };
enum Story_Event : std::uint8_t {
  time_passes,
  is_requested,
  is_promoted,
  n3_follows,
  server_starts,
  network_heals,
  boots,  // node `a`
  // The faults:
  server_stops,
  network_splits,  // `a`: a Partition
  loses_power,     // node `a`
  daemon_stops,
};

constexpr int n1 = 0, n2 = 1, n3 = 2;

bool is_split(int partition, int a, int b) {
  const auto has = [&](int k) { return a != b && (a == k || b == k); };
  return (partition == n1_from_n2 && has(n1) && has(n2)) || (partition == n1_from_all && has(n1)) ||
         (partition == n2_from_all && has(n2));
}

// The nodes that the host knows to have had a regular role at most that long ago. Bit 0 is n1.
std::uint8_t seen_in_regular_role(const Host& host, Time age) {
  std::uint8_t seen = 0;
  for (const auto& [id, member] : host.core.members.all) {
    if (member.regular_role && member.regular_role->at >= host.now - age)
      seen |= static_cast<std::uint8_t>(1U << (id - 1));
  }
  return seen;
}

}  // namespace

bool Core_Search::has_server(const State& state, int k) {
  if (k == n1 && state.story.server_stopped) return false;
  return !(state.gone >> k & 1) || (k == n2 && state.story.only_daemon_stopped);
}

Database_State Core_Search::database_in_story(const State& state, int k) const {
  const Story& story = state.story;
  const bool is_witness = scope_.witness && k == n3;
  const auto names_n2 = [&](int of) {
    return of == n2 ? story.stage == promoted_n2 : of == n3 && story.n3_follows;
  };
  Database_State says{.up = has_server(state, k), .names = names_n2(k) ? 2 : 1, .rows = 7};
  if (scope_.two_sites) says.rows = rows_of_sites;
  says.in_recovery = says.names != k + 1 && !is_witness;
  says.timeline = names_n2(k) && !is_witness ? 2 : 1;
  says.promoting = k == n2 && story.stage == requested;
  for (const int other : {n2, n3}) {
    const bool streams = other == n2 ? story.stage == standby : !scope_.witness;
    if (streams && (names_n2(other) ? n2 : n1) == k && has_server(state, other) &&
        !is_split(story.partition, k, other)) {
      says.followers |= static_cast<std::uint8_t>(1U << other);
    }
  }
  return says;
}

std::vector<Core_Search::Action> Core_Search::story_steps(const State& state) const {
  const Story& story = state.story;
  std::vector<Action> steps;
  const auto step = [&](bool is_possible, Story_Event event, int a = 0) {
    if (is_possible) steps.push_back({Action::continues, static_cast<std::uint8_t>(a), event});
  };
  if (!state.units) return steps;
  step(true, time_passes);
  step(story.stage == standby && has_server(state, n2), is_requested);
  step(story.stage == requested && has_server(state, n2), is_promoted);
  step(story.stage == promoted_n2 && !story.n3_follows && has_server(state, n2) &&
           has_server(state, n3) && !is_split(story.partition, n2, n3),
       n3_follows);
  step(story.server_stopped, server_starts);
  step(story.partition != whole, network_heals);
  for (const int k : {n1, n2, n3}) step(state.gone >> k & 1, boots, k);
  const int faults = state.changes ? scope_.faults : 0;
  step(faults & stops_of_the_server && !story.server_stopped, server_stops);
  for (const int partition : {n1_from_n2, n1_from_all, n2_from_all}) {
    step(faults & partitions && story.partition == whole, network_splits, partition);
  }
  for (const int k : {n1, n2, n3}) {
    const int kind = k == n3 ? power_cuts_of_the_voter : power_cuts_of_database_nodes;
    step(faults & kind && !(state.gone >> k & 1), loses_power, k);
  }
  step(faults & stops_of_the_daemon && !(state.gone >> n2 & 1), daemon_stops);
  return steps;
}

void Core_Search::boot(State& state, int k) {
  state.gone &= static_cast<std::uint8_t>(~(1U << k));
  if (k == n2) state.story.only_daemon_stopped = false;
  // Only the result of the wait is stored, so a new daemon begins to count afresh.
  if (k == n2 && state.story.n2_waited < units_until_void()) state.story.n2_waited = 0;
  look(state, k, database_in_story(state, k));
  apply(state, k, {.kind = Operation::restarts}, nullptr, 0, nullptr);
}

void Core_Search::take_turns(State& state) {
  Story& story = state.story;
  const bool n1_was_primary = primary(state, n1);
  // Until its first turn, a daemon that has just started says Down, which tells nothing.
  const Host& second = known(state, n2).host;
  const bool n2_can_tell = !(state.gone >> n2 & 1) &&
                           second.core.state_at({second.now, second.missed}) != primgr::State::down;
  // At the end of its wait n1 returns in any case, and a voter that has rebooted may not keep it.
  const Host& first = known(state, n1).host;
  const bool may_be_given_up =
      story.forgot &&
      first.now - first.core.overtaking.returns_since.value_or(first.now) >= scope_.promotion_wait;
  for (const int k : {n1, n2, n3}) {
    if (!(state.gone >> k & 1)) look(state, k, database_in_story(state, k));
  }
  for (int i = 0; i < 2 * scope_.nodes; ++i) {
    const int k = i % scope_.nodes;
    std::uint8_t fates[most_nodes] = {};
    for (const int peer : {n1, n2, n3}) {
      fates[peer] = is_split(story.partition, k, peer) ? is_lost : arrives;
    }
    if (state.gone >> k & 1) continue;
    const bool was_primary = primary(state, k);
    turn(state, k, fates, Store::works);
    if (scope_.checks_precedence()) check_precedence(state, k, was_primary);
    rename_tokens(state);
  }
  check_records(state);
  const bool could_know =
      story.stage != standby && n2_can_tell && !is_split(story.partition, n1, n2);
  if (could_know && !may_be_given_up && !n1_was_primary && primary(state, n1))
    story.returned_knowing = true;
}

void Core_Search::pass_in_story(State& state) {
  Story& story = state.story;
  take_turns(state);
  for (const int k : {n1, n2}) {
    if (!primary(state, k) || state.gone >> k & 1) continue;
    if (k == n1 && story.stage == standby) {
      const bool streams = known(state, n1).host.database.followers >> n2 & 1;
      story.lagged = !streams || (story.lagged && state.gone);
    } else if (std::uint8_t& lacks = story.lacks[1 - k]; lacks <= most_lost_units()) {
      ++lacks;
    }
  }
  if (scope_.two_sites) count_wait(state);
  pass(state, -1);
}

void Core_Search::fail_over_in_story(State& state) {
  state.gone |= 1U << n1;
  state.story.stage = promoted_n2;
  state.story.n3_follows = !scope_.two_sites;
  state.story.forgot = true;
  for (int unit = 0; unit <= longest_units_ + 1; ++unit) pass_in_story(state);
}

int Core_Search::most_lost_units() const {
  const Time longest = longest_loss({scope_.vote_lease, scope_.check_delay}, scope_.unit);
  return static_cast<int>(longest / scope_.unit);
}

void Core_Search::continue_story(State& state, const Action& action) {
  Story& story = state.story;
  const int k = action.a;
  if (action.b >= server_stops) {
    --state.changes;
    story.returned_knowing = false;
  }
  switch (static_cast<Story_Event>(action.b)) {
    case time_passes:
      say("the nodes take their turns, and " + describe(scope_.unit) + " pass");
      --state.units;
      return pass_in_story(state);
    case is_requested:
      say("n2's server is told to promote");
      story.stage = requested;
      return;
    case is_promoted:
      say("n2's server is promoted");
      story.stage = promoted_n2;
      return;
    case n3_follows:
      say("n3's database follows n2");
      story.n3_follows = true;
      return;
    case server_starts:
    case server_stops:
      story.server_stopped = action.b == server_stops;
      return say(story.server_stopped ? "n1's server stops" : "n1's server starts");
    case network_heals:
    case network_splits:
      story.regular_standbys = 0;
      if (k == n1_from_all && primary(state, n1)) {
        const Host& first = known(state, n1).host;
        story.regular_standbys = first.database.followers & database_in_story(state, n1).followers &
                                 seen_in_regular_role(first, scope_.unit);
      }
      story.partition = action.a;
      return say(k == whole        ? "the network heals"
                 : k == n1_from_n2 ? "n1 and n2 are cut off from each other"
                                   : n(k == n1_from_all ? n1 : n2) + " is cut off from all");
    case boots:
      say(n(k) + " starts again");
      return boot(state, k);
    case loses_power:
      say(n(k) + " loses power");
      state.gone |= static_cast<std::uint8_t>(1U << k);
      story.forgot = true;
      if (k == n3 && scope_.restored) story.n3_follows = false;
      return;
    case daemon_stops:
      say("primgr on n2 is stopped");
      state.gone |= 1U << n2;
      story.only_daemon_stopped = story.forgot = true;
      return;
  }
}

// REQUIRES: node k is Primary.
void Core_Search::check_history(const State& state, int k) {
  if (k == n3) return;
  if (state.story.lacks[k] > most_lost_units()) {
    result = n(k) + " is Primary, and lacks the commits of more than " +
             describe(most_lost_units() * scope_.unit);
  } else if (k == n2 && state.story.returned_knowing) {
    result =
        "n2 is Primary, and lacks what n1 acknowledged after it had returned within reach of "
        "the promotion";
  }
}

bool Core_Search::reaches(const State& state, int a, int b) const {
  return !(state.gone >> a & 1) && !(state.gone >> b & 1) && !is_split(state.story.partition, a, b);
}

// With one step for the report to arrive.
int Core_Search::units_until_void() const {
  return static_cast<int>(time_until_void({scope_.vote_lease, scope_.check_delay}) / scope_.unit) +
         1;
}

void Core_Search::count_wait(State& state) {
  Story& story = state.story;
  if (story.n2_waited >= units_until_void()) return;
  const bool sees_n1 = story.stage == promoted_n2 && !story.n2_served && primary(state, n1) &&
                       reaches(state, n1, n2);
  story.n2_waited = sees_n1 ? static_cast<std::uint8_t>(story.n2_waited + 1) : std::uint8_t{};
}

// After a turn of node k. `was_primary`: before it.
void Core_Search::check_precedence(State& state, int k, bool was_primary) {
  Story& story = state.story;
  const bool becomes_primary = !was_primary && primary(state, k);
  if (k == n1 && !was_primary && has_server(state, n1) && reaches(state, n1, n2)) {
    const bool is_overtaken = known(state, n1).host.core.is_overtaken(n2 + 1);
    story.n1_has_seen = story.n1_has_seen || (story.n2_served && !is_overtaken);
  }
  if (k == n1 && becomes_primary && story.n1_has_seen)
    result =
        "n1 becomes Primary, although it has seen that n2 has been Primary on a newer timeline";
  if (k != n2 || !becomes_primary || std::exchange(story.n2_served, true)) return;
  const Host& witness = known(state, n3).host;
  const bool is_told = reaches(state, n2, n3) && reaches(state, n3, n1) &&
                       witness.core.promise.bound_to(witness.now) == n(n1) &&
                       witness.core.members[n1 + 1].state() == primgr::State::primary;
  if (scope_.two_sites && primary(state, n1) && (reaches(state, n2, n1) || is_told))
    result = "n2 becomes Primary, although it can see that n1 is";
  if (story.n2_waited >= units_until_void())
    result = "n2 becomes Primary, although n1 has outlasted its promotion";
}

// A partition that leaves a quorum on the other side is an ordinary failover. A voter that recorded
// a regular standby in it would refuse that node later, when a second failure makes its vote count.
void Core_Search::check_records(const State& state) {
  for (const int voter : {n1, n2, n3}) {
    for (const int id : known(state, voter).host.core.voted.last.overtaken) {
      if (!result.empty() || !(state.story.regular_standbys >> (id - 1) & 1)) continue;
      result = n(voter) + " records " + n(id - 1) +
               " as overtaken, which was a regular standby until n1 was cut off";
    }
  }
}

// All faults end, a requested promotion finishes, and n3 follows it. Then a node must be Primary.
// `without_n1`: the server of n1 stops instead, and n2 must be Primary unless it lacks commits of
// the time after its promotion. If it has lagged and a daemon has restarted, nobody can know that.
bool Core_Search::story_ends_well(const State& from, bool without_n1) {
  State state = from;
  Story& story = state.story;
  if (without_n1 && (story.lacks[n2] || (story.lagged && story.forgot))) return true;
  say(without_n1 ? "all faults end, but n1's server stops, and n2 is promoted" : "all faults end");
  story.partition = whole;
  story.regular_standbys = 0;
  story.server_stopped = without_n1;
  if (without_n1) story.returned_knowing = false;
  if (story.stage != standby || without_n1) story.stage = promoted_n2, story.n3_follows = true;
  for (const int k : {n1, n2, n3}) {
    if (state.gone >> k & 1) boot(state, k);
  }
  const int bound = 2 * longest_units_ + static_cast<int>(scope_.promotion_wait / scope_.unit) + 2;
  // A Primary that outlasts its leases has renewed them, so nothing changes any more.
  int steady = 0;
  for (int unit = 0; result.empty() && (steady || unit < bound); ++unit) {
    pass_in_story(state);
    say_states(state);
    steady = primary(state, n1) || primary(state, n2) ? steady + 1 : 0;
    if (steady == longest_units_) return result.empty();
  }
  return false;
}

}  // namespace primgr::prove
