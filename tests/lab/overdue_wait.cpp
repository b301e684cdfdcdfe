#include "tests/lab/overdue_wait.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <utility>
#include <vector>

std::string find_overdue_wait(const std::function<primgr::Cluster_Status()>& read_status,
                              const std::function<bool()>& accepts_writes) {
  const auto is_only_overdue = [](const std::vector<primgr::Step>& steps) {
    return !steps.empty() && std::ranges::all_of(steps, &primgr::Step::is_overdue);
  };
  if (!is_only_overdue(read_status().steps) || accepts_writes()) return {};
  // The write may have failed for a new reason, for which there is a step.
  const std::vector<primgr::Step> steps = read_status().steps;
  if (!is_only_overdue(steps)) return {};
  return "writes are down, and --status offers only an overdue wait: " + steps.front().why;
}

TEST_SUITE_BEGIN("scenes");

TEST_CASE("a campaign fails if writes are down and the only step is an overdue wait") {
  primgr::Step overdue, other;
  overdue.why = "The promotion is overdue.";
  overdue.is_overdue = true;
  const auto judge = [](std::vector<primgr::Step> steps, bool accepts_writes) {
    primgr::Cluster_Status status;
    status.steps = std::move(steps);
    return find_overdue_wait([&] { return status; }, [&] { return accepts_writes; });
  };
  CHECK(judge({overdue}, false).ends_with("an overdue wait: The promotion is overdue."));
  CHECK(judge({overdue}, true).empty());
  CHECK(judge({overdue, other}, false).empty());
  CHECK(judge({other}, false).empty());
  CHECK(judge({}, false).empty());
}

TEST_SUITE_END();
