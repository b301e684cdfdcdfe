#include "cli/clock_check.hpp"

#include <doctest/doctest.h>

using namespace primgr;

TEST_SUITE_BEGIN("clocks");

namespace {

// An answer of n1, whose daemon was started at the time 0.
Cluster_Status answer_with_uptimes(Time of_n1, Time of_n2, Time collection_time = 5ms) {
  Cluster_Status cluster;
  cluster.from = "n1";
  cluster.fetched_at = of_n1;
  cluster.collection_time = collection_time;
  Site_Status& site = cluster.sites.emplace_back();
  for (const auto& [name, uptime] : {std::pair("n1", of_n1), std::pair("n2", of_n2)}) {
    Cluster_Node& node = site.nodes.emplace_back();
    node.row.name = name;
    node.uptime = uptime;
    node.answered = true;
  }
  return cluster;
}

checks::Level level_of_clocks(const Cluster_Status& before, const Cluster_Status& after) {
  const checks::Findings findings = checks::check_clocks(before, after);
  REQUIRE(findings.size() == 1);
  return findings.front().level;
}

}  // namespace

TEST_CASE("a clock is blamed or confirmed only beyond the error of the measurement") {
  using enum checks::Level;
  const Cluster_Status before = answer_with_uptimes(100s, 50s);
  CHECK(level_of_clocks(before, answer_with_uptimes(112s, 62s)) == ok);
  CHECK(level_of_clocks(before, answer_with_uptimes(112s, 61'500ms)) == problem);
  CHECK(level_of_clocks(before, answer_with_uptimes(112s, 61'500ms, 500ms)) == skipped);
  CHECK(level_of_clocks(before, answer_with_uptimes(112s, 62s, 500ms)) == skipped);
  CHECK(level_of_clocks(answer_with_uptimes(100s, 49'500ms, 500ms),
                        answer_with_uptimes(112s, 62s)) == skipped);
  // 8 % fast
  CHECK(level_of_clocks(before, answer_with_uptimes(112s, 62'960ms, 500ms)) == problem);
}

TEST_CASE("a daemon that restarts during the check has no slow clock") {
  CHECK(level_of_clocks(answer_with_uptimes(100s, 2s), answer_with_uptimes(112s, 8s)) ==
        checks::Level::skipped);
}

TEST_SUITE_END();
