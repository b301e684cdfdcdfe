// An operator who knows nothing types the first line of --status: searched over all that breaks.

#include <doctest/doctest.h>

#include <cstdlib>

#include "prove/operator.hpp"
#include "tests/support.hpp"

using primgr::prove::Layout;
using primgr::prove::Operator_Result;
using primgr::prove::search_cures;
using primgr::prove::search_losses;

TEST_SUITE_BEGIN("operator");

// CURE_FAULTS=4 searches what four faults make.
TEST_CASE("whatever three faults make, the first line heals it, and keeps the rows") {
  const char* most = std::getenv("CURE_FAULTS");
  for (const Layout layout : {Layout::standbys, Layout::witness, Layout::archive}) {
    CAPTURE(layout);
    for (int faults = 1; faults <= (most ? std::atoi(most) : 3); ++faults) {
      const Operator_Result found = search_cures(faults, layout);
      for (const std::string& story : found.stories) MESSAGE(story);
      CHECK(found.healed == found.states);
      MESSAGE(faults << " faults: " << found.states << " states");
    }
  }
}

// A standby that is still replaying votes for the old primary, and then fetches the new timeline.
TEST_CASE("with an archive, the advice does not go back and forth between two histories") {
  // The operator is quick, and the daemons refuse no promotion.
  const Operator_Result found =
      search_cures(2, Layout::archive, {.voids = false, .since = std::chrono::seconds(25)});
  for (const std::string& story : found.stories) FAIL_CHECK(story);
  CHECK(found.states > 100);
}

TEST_CASE("each rule for advice is found missing when it is left out") {
  CHECK_FALSE(search_cures(3, Layout::standbys, {.reigns = false}).stories.empty());
  CHECK_FALSE(search_cures(3, Layout::standbys, {.names = false}).stories.empty());
  CHECK_FALSE(search_cures(3, Layout::standbys, {.logs_in_first = false}).stories.empty());
  CHECK_FALSE(search_cures(3, Layout::archive, {.archives = false}, 1).stories.empty());
  CHECK_FALSE(search_cures(2, Layout::standbys, {.backlogs = false}, 1).stories.empty());
  CHECK_FALSE(search_cures(2, Layout::standbys, {.progress = false}, 1).stories.empty());
  CHECK_FALSE(search_cures(3, Layout::archive, {.records = false}, 1).stories.empty());
}

// LOSS_EVENTS=9 searches longer sequences.
TEST_CASE("no acknowledged commit disappears from all nodes without consent") {
  const int events = static_cast<int>(from_environment("LOSS_EVENTS", 7));
  for (const Layout layout : {Layout::standbys, Layout::witness, Layout::two_sites}) {
    CAPTURE(layout);
    const Operator_Result found = search_losses(events, layout, {}, 3);
    for (const std::string& story : found.stories) FAIL_CHECK(story);
    CHECK(found.states > 100);
    MESSAGE(events << " events: " << found.states << " states");
  }
}

TEST_CASE("each rule that protects commits is found missing when it is left out") {
  const auto finds = [](Layout layout, const primgr::prove::Known& known, const char* culprit) {
    const Operator_Result found = search_losses(6, layout, known, 1);
    REQUIRE_FALSE(found.stories.empty());
    MESSAGE(found.stories.front());
    CHECK(count(found.stories.front(), culprit) > 0);
  };
  finds(Layout::two_sites, {.sites = false}, "by the timer");
  finds(Layout::standbys, {.histories = false}, "by the timer");
  finds(Layout::standbys, {.order = false}, "by the timer");
  finds(Layout::witness, {.intent = false}, "by the timer");
  finds(Layout::standbys, {.promotions = false}, "--repair start");
  finds(Layout::two_sites, {.fallbacks_ask = false}, "--repair follow");
  finds(Layout::standbys, {.held_replay = false}, "follows for repmgrd");
  finds(Layout::two_sites, {.older_histories = false}, "--repair rejoin");
}

TEST_SUITE_END();
