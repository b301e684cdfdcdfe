// The steps of the scopes with histories, which check the rules of node/rules/overtaking.hpp. n1 is
// the primary, n2 may be promoted, and n3 is a standby or a witness. The request for the promotion,
// its end, the following of n3, each fault and the end of each fault are separate steps. Messages
// are not: in each step of time, every node takes two turns.
//
// Each step of time in which a node is Primary has commits.
//
// With two sites, or with a voter that forgets, claims.cpp checks the rules of
// node/rules/precedence.hpp instead.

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
  server_starts,  // of node `a`
  network_heals,
  boots,  // node `a`, or only its daemon
  // The faults:
  server_stops,    // of node `a`
  network_splits,  // `a`: a Partition
  loses_power,     // node `a`
  daemon_stops,    // of node `a`
  overrides,       // on node `a`
  rejoins,
  reports_are_late,  // `a`: for these nodes; bit 0 is n1
};

constexpr int all_nodes = 7;

bool has(int nodes, int k) {
  return nodes >> k & 1;
}

void set(std::uint8_t& nodes, int k, bool is_in) {
  nodes = static_cast<std::uint8_t>(is_in ? nodes | 1U << k : nodes & ~(1U << k));
}

bool is_split(int partition, int a, int b) {
  const auto is_end = [&](int k) { return a != b && (a == k || b == k); };
  return (partition == n1_from_n2 && is_end(n1) && is_end(n2)) ||
         (partition == n1_from_all && is_end(n1)) || (partition == n2_from_all && is_end(n2));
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
  const bool has_power = !has(state.gone, k) || has(state.story.stopped_daemons, k);
  return has_power && !has(state.story.stopped_servers, k);
}

// Whether the daemons do.
bool Core_Search::reaches(const State& state, int a, int b) {
  return !has(state.gone, a) && !has(state.gone, b) && !is_split(state.story.partition, a, b);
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
  step(scope_.n3_may_follow && story.stage == promoted_n2 && !story.n3_follows &&
           has_server(state, n2) && has_server(state, n3) && !is_split(story.partition, n2, n3),
       n3_follows);
  step(story.partition != whole, network_heals);
  const Story_Faults faults = state.changes ? scope_.faults : Story_Faults();
  for (const int partition : {n1_from_n2, n1_from_all, n2_from_all}) {
    step(faults.partitions && story.partition == whole, network_splits, partition);
  }
  for (const int k : {n1, n2, n3}) {
    const bool runs = !has(state.gone, k);
    step(has(story.stopped_servers, k), server_starts, k);
    step(!runs, boots, k);
    step(has(faults.server_stops, k) && has_server(state, k), server_stops, k);
    step(has(faults.power_cuts, k) && runs, loses_power, k);
    step(has(faults.daemon_stops, k) && runs, daemon_stops, k);
    step(has(faults.overrides, k) && runs, overrides, k);
  }
  step(faults.rejoins && story.stage == promoted_n2, rejoins);
  step(faults.stale_reports, reports_are_late, all_nodes);
  step(faults.stale_reports_of_n2, reports_are_late, 1 << n2);
  return steps;
}

void Core_Search::boot(State& state, int k) {
  const bool had_power = has(state.story.stopped_daemons, k);
  set(state.gone, k, false);
  set(state.story.stopped_daemons, k, false);
  look(state, k, database_in_story(state, k));
  apply(state, k, {.kind = had_power ? Operation::restarts : Operation::reboots}, nullptr, 0,
        nullptr);
  const Host& host = known(state, k).host;
  if (scope_.checks_precedence() && k != n3)
    expect_after_boot(state, k, host.core.promise.bound_to(host.now) == n(k));
}

// `without_reports`: these nodes ask for no states; bit 0 is n1.
void Core_Search::take_turns(State& state, int without_reports) {
  Story& story = state.story;
  const bool n1_was_primary = primary(state, n1), n2_was_primary = primary(state, n2);
  // Until its first turn, a daemon that has just started says Down, which tells nothing.
  const Host& second = known(state, n2).host;
  const bool n2_can_tell = !(state.gone >> n2 & 1) &&
                           second.core.state_at({second.now, second.missed}) != primgr::State::down;
  // At the end of its wait n1 returns in any case, and a voter that has rebooted may not keep it.
  const Host& first = known(state, n1).host;
  const bool wait_is_over =
      first.now - first.core.overtaking.returns_since.value_or(first.now) >= scope_.promotion_wait;
  const bool may_be_given_up = story.forgot && wait_is_over;
  const bool n1_looks = !n1_was_primary && !story.expected[n1].continues && !wait_is_over &&
                        !has(without_reports, n1) && reaches(state, n1, n2);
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
    const bool was_primary = primary(state, k), asks_states = !has(without_reports, k);
    turn(state, k, fates, Store::works, asks_states);
    if (scope_.checks_precedence() && k != n3) check_precedence(state, k, was_primary, asks_states);
    rename_tokens(state);
  }
  check_records(state);
  if (n1_looks && !n2_was_primary && primary(state, n1) && primary(state, n2) && result.empty())
    result = "n1 and n2 become Primary together, although n1 could see that n2 was promoted";
  const bool could_know =
      story.stage != standby && n2_can_tell && !is_split(story.partition, n1, n2);
  if (could_know && !may_be_given_up && !n1_was_primary && primary(state, n1))
    story.returned_knowing = true;
}

void Core_Search::pass_in_story(State& state) {
  Story& story = state.story;
  take_turns(state, 0);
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
  for (Expected_Claim& expected : story.expected) expected.continues = false;
  pass(state, -1);
}

void Core_Search::open_story(State& state) {
  Story& story = state.story;
  const auto outlast_leases = [&] {
    for (int unit = 0; unit <= longest_units_ + 1; ++unit) pass_in_story(state);
  };
  if (scope_.opening == Opening::healthy) return;
  story.stage = promoted_n2;
  if (scope_.opening == Opening::drill) {
    story.partition = n2_from_all;
    outlast_leases();
    story.partition = whole;
    return pass_in_story(state);
  }
  set(state.gone, n1, true);
  story.n3_follows = !scope_.two_sites;
  story.forgot = true;
  outlast_leases();
  if (scope_.opening == Opening::failed_over) return;
  if (scope_.opening == Opening::given_up) {
    set(state.gone, n2, true);
    story.n3_follows = false;
    boot(state, n3);
    outlast_leases();
  }
  boot(state, n1);
  outlast_leases();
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
      set(story.stopped_servers, k, action.b == server_stops);
      return say(n(k) + (action.b == server_stops ? "'s server stops" : "'s server starts"));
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
      set(state.gone, k, true);
      story.forgot = true;
      if (k == n3 && scope_.restored) story.n3_follows = false;
      return;
    case daemon_stops:
      say("primgr on " + n(k) + " is stopped");
      set(state.gone, k, true);
      set(story.stopped_daemons, k, true);
      story.forgot = true;
      return;
    case overrides:
      say("the operator runs --forget-timeline on " + n(k));
      apply(state, k, {.kind = Operation::forgets}, nullptr, 0, nullptr);
      return expect_after_override(state, k);
    case rejoins:
      say("n2's server is rewound, and is a standby of n1 from now on");
      story.stage = standby;
      story.n3_follows = false;
      return;
    case reports_are_late:
      say(k == all_nodes ? "the nodes take their turns before new reports of states arrive"
                         : "the nodes take their turns before new reports of states arrive at n2");
      return take_turns(state, k);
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
  // Only the operator may give up the timeline of a node that has been rewound.
  if (!without_n1 && story.stage == standby && story.n1_has_seen) return true;
  say(without_n1 ? "all faults end, but n1's server stops, and n2 is promoted" : "all faults end");
  story.partition = whole;
  story.regular_standbys = 0;
  story.stopped_servers = without_n1 ? 1U << n1 : 0;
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
