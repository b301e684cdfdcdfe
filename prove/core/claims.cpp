// Checks the rules of node/rules/precedence.hpp in a story (story.cpp). What each node has been
// able to see is derived from the story, and not from its Core. The rules promise something only as
// far as the nodes reach each other. n1 is on timeline 1, and n2 on timeline 2 once it is promoted.

#include "prove/core/search.hpp"

namespace primgr::prove {

namespace {

bool yields(const Host& host) {
  const Cause cause = host.core.decision.reason.cause();
  return cause == Cause::superseded || cause == Cause::other_site || cause == Cause::void_promotion;
}

}  // namespace

// `has_lease`: the new daemon is still bound to its own node.
void Core_Search::expect_after_boot(State& state, int k, bool has_lease) const {
  Story& story = state.story;
  Expected_Claim& expected = story.expected[k];
  expected.continues = expected.had_quorum && has_lease && has_server(state, k);
  expected.was_down = true;
  if (k == n1) story.n2_reported = Reported_Claim::no_answer;
  // Only the result of the wait is stored, so a new daemon begins to count afresh.
  if (k == n2 && story.n2_waited < units_until_void()) story.n2_waited = 0;
}

void Core_Search::expect_after_override(State& state, int k) {
  Story& story = state.story;
  story.expected[k] = {
      .was_down = true, .continues = story.expected[k].continues, .is_preferred = true};
  if (k == n2) {
    story.n2_waited = 0;
    return;
  }
  story.n1_has_seen = story.n1_awaits = false;
  if (story.n2_reported == Reported_Claim::running) story.n2_reported = Reported_Claim::outdated;
}

// Whether node k gets a report that the other one is Primary. Only n1 has a voter that can tell.
bool Core_Search::sees_primary(const State& state, int k) const {
  const int other = k == n1 ? n2 : n1;
  if (reaches(state, k, other)) return primary(state, other);
  const Host& witness = known(state, n3).host;
  return scope_.two_sites && k == n2 && !known(state, k).host.core.nodes.empty() &&
         reaches(state, n2, n3) && witness.core.promise.bound_to(witness.now) == n(n1) &&
         witness.core.members[n1 + 1].state() == primgr::State::primary;
}

Core_Search::Reported_Claim Core_Search::claim_of_n2(const State& state) const {
  using enum Reported_Claim;
  if (!reaches(state, n1, n2)) return no_answer;
  const Host& host = known(state, n2).host;
  const bool is_standby = host.database.up && host.database.in_recovery;
  if (!state.story.expected[n2].claims || is_standby) return none;
  return host.database.up ? running : down;
}

// What n1 concludes from that claim as a candidate without a quorum.
void Core_Search::expect_of_n1(State& state) const {
  using enum Reported_Claim;
  Story& story = state.story;
  const Reported_Claim claim =
      known(state, n1).host.core.is_overtaken(n2 + 1) ? none : story.n2_reported;
  if (claim != no_answer) story.n1_awaits = claim != none;
  if (story.expected[n1].is_preferred && (claim == down || claim == no_answer))
    story.n1_awaits = false;
  if (claim == running) story.n1_has_seen = true;
}

// Empty: node k, which is not Primary, does not wait, or has a reason to.
std::string Core_Search::find_needless_wait(const State& state, int k) const {
  const Story& story = state.story;
  const Cause cause = known(state, k).host.core.decision.reason.cause();
  if (cause == Cause::superseded && !(k == n1 && (story.n1_has_seen || story.n1_awaits)))
    return "yields to a claim that has ended or was overridden";
  if (cause == Cause::other_site && reaches(state, n1, n2) && !sees_primary(state, k))
    return "waits for a node which has told it that it is not Primary";
  if (cause == Cause::awaits_promotion && k == n1 && story.n2_waited >= units_until_void())
    return "waits for a promotion that is void";
  return {};
}

// Empty: the last decision of node k is right.
std::string Core_Search::find_broken_precedence(const State& state, int k, bool was_primary) const {
  const Story& story = state.story;
  const Expected_Claim& expected = story.expected[k];
  const Host& host = known(state, k).host;
  if (was_primary || expected.continues)
    return yields(host) ? "yields, although its quorum is unbroken" : "";
  if (!primary(state, k)) return find_needless_wait(state, k);
  if (k == n1 && story.n1_has_seen)
    return "becomes Primary, although it has seen that n2 has been Primary on a newer timeline";
  if (k == n1 && story.n1_awaits)
    return "becomes Primary, although n2 has claimed a newer timeline while its server was down";
  if (scope_.two_sites && !expected.claims && sees_primary(state, k))
    return "becomes Primary without a claim, although it can see another Primary";
  if (k == n2 && story.n2_waited >= units_until_void())
    return "becomes Primary, although n1 has outlasted its promotion";
  return {};
}

// After a turn of n1 or n2. `was_primary`: before it. `has_reports`: it has asked for the states in
// that turn. If not, the rules promise nothing for this decision, but it must not harm later ones.
void Core_Search::check_precedence(State& state, int k, bool was_primary, bool has_reports) {
  Story& story = state.story;
  Expected_Claim& expected = story.expected[k];
  const Database_State& database = known(state, k).host.database;
  if (!database.up) expected.was_down = true;
  if (database.up && database.in_recovery) {
    expected.claims = expected.is_preferred = false;
    story.n2_waited = 0;
  }
  if (k == n1 && has_reports) story.n2_reported = claim_of_n2(state);
  if (!was_primary && !expected.continues) {
    if (has_reports && expected.was_down && sees_primary(state, k))
      expected.claims = expected.is_preferred = false;
    if (k == n1 && database.up) expect_of_n1(state);
  }
  if (has_reports && result.empty()) {
    const std::string broken = find_broken_precedence(state, k, was_primary);
    if (!broken.empty()) result = n(k) + " " + broken;
  }
  expected.had_quorum = primary(state, k) || (expected.had_quorum && expected.continues);
  if (!primary(state, k)) return;
  expected = {.claims = true, .had_quorum = true};
  if (k == n1) story.n1_has_seen = story.n1_awaits = false;
}

// With one step for the report to arrive.
int Core_Search::units_until_void() const {
  const Time time = time_until_void({scope_.vote_lease, scope_.check_delay});
  return static_cast<int>(time / scope_.unit) + 1;
}

void Core_Search::count_wait(State& state) const {
  Story& story = state.story;
  if (story.n2_waited >= units_until_void()) return;
  const bool waits = has_server(state, n2) && promoted(state, n2) && !story.expected[n2].claims &&
                     primary(state, n1) && reaches(state, n1, n2);
  story.n2_waited = waits ? static_cast<std::uint8_t>(story.n2_waited + 1) : std::uint8_t{};
}

}  // namespace primgr::prove
