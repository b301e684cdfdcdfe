// When the primary's last position counts as current: checked for every way in which the voters can
// lose contact with the primary, restart, and fail to answer.

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "cluster/failover/failover_loss.hpp"
#include "node/rules/voting.hpp"

TEST_SUITE_BEGIN("primary position");

namespace primary_position {

using namespace primgr;

// The primary n1 fails at `failure`, and n2 is judged at `now`.
constexpr Time early = 100s, failure = 200s, now = 230s;

// What has happened to a node other than the primary.
struct Fate {
  bool was_cut_off = false;  // from the primary, at `early`
  bool has_restarted = false, answers = true;

  Time last_contact() const { return was_cut_off ? early : failure; }
};

struct Course {
  std::vector<Fate> others;       // the first one is n2
  bool is_in_other_site = false;  // n2
};

// A fact is left out by hiding it from the rule.
enum class Hidden { nothing, restarts, silence };

// Whether the primary had a quorum, and so acknowledged commits, until it failed.
bool has_run_until_failure(const Course& course) {
  const auto first = course.others.begin() + (course.is_in_other_site ? 1 : 0);
  const auto votes = 1 + std::count_if(first, course.others.end(),
                                       [](const Fate& fate) { return !fate.was_cut_off; });
  const auto voters = 1 + (course.others.end() - first);
  return static_cast<std::size_t>(votes) >= votes_needed(static_cast<std::size_t>(voters));
}

std::vector<Node_Status> reports_after(const Course& course, Hidden hidden) {
  std::vector<Node_Status> nodes(1);
  nodes[0].row = {.id = 1, .name = "n1", .type = "primary"};
  for (const Fate& fate : course.others) {
    const int id = static_cast<int>(nodes.size()) + 1;
    Node_Status& node = nodes.emplace_back();
    node.row = {.id = id, .name = "n" + std::to_string(id), .type = "standby", .upstream = 1};
    if (id == 2 && course.is_in_other_site) node.row.site = "elsewhere";
    node.answered = fate.answers || hidden == Hidden::silence;
    node.decision.state = State::standby;
    node.primary = "n1";
    node.uptime = fate.has_restarted && hidden != Hidden::restarts ? 10s : now;
    if (!fate.answers || fate.has_restarted) continue;
    const Time age = now - fate.last_contact();
    node.primary_position = {"n1", Lsn{fate.was_cut_off ? 1U : 2U}, age};
    node.notes.repmgrd_runs = true;
    node.notes.upstream_seen = in_seconds(age);
  }
  return nodes;
}

Primary_Wal judge(const Course& course, Hidden hidden = Hidden::nothing) {
  const std::vector<Node_Status> nodes = reports_after(course, hidden);
  return reported_account(nodes, nodes[1]).primary;
}

// In how many courses of two to five nodes a position is current although the primary has
// acknowledged commits long after it.
int count_false_assurances(Hidden hidden) {
  int count = 0;
  for (unsigned others = 1; others <= 4; ++others) {
    for (unsigned choice = 0; choice < 2U << (3 * others); ++choice) {
      Course course{.others = {}, .is_in_other_site = (choice & 1U) != 0};
      for (unsigned bits = choice >> 1U, i = 0; i < others; ++i, bits >>= 3U)
        course.others.push_back({(bits & 1U) != 0, (bits & 2U) != 0, (bits & 4U) != 0});
      if (!course.others.front().answers) continue;
      const Primary_Wal primary = judge(course, hidden);
      if (primary.is_current && primary.end == 1U && has_run_until_failure(course)) ++count;
    }
  }
  return count;
}

TEST_CASE("no position is current if the primary has had a quorum long after it") {
  CHECK(count_false_assurances(Hidden::nothing) == 0);
}

TEST_CASE("each condition for a current position is found missing when it is left out") {
  CHECK(count_false_assurances(Hidden::restarts) > 0);
  CHECK(count_false_assurances(Hidden::silence) > 0);
}

TEST_CASE("the position is current after the loss of the primary's host, and of a spare voter") {
  CHECK(judge({.others = {{}, {}}}).is_current);
  CHECK(judge({.others = {{}, {}, {}, {.answers = false}}}).is_current);
  CHECK(judge({.others = {{}, {}, {}, {.has_restarted = true}}}).is_current);
}

TEST_CASE("a reboot of the witness leaves a standby that was cut off without a current position") {
  CHECK(judge({.others = {{.was_cut_off = true}, {}}}).end == 2U);
  CHECK_FALSE(judge({.others = {{.was_cut_off = true}, {.has_restarted = true}}}).is_current);
}

TEST_CASE("the primary's own daemon vouches for its position, also to another site") {
  std::vector<Node_Status> nodes =
      reports_after({.others = {{}}, .is_in_other_site = true}, Hidden::nothing);
  CHECK_FALSE(reported_account(nodes, nodes[1]).primary.is_current);
  nodes[0].answered = true;
  nodes[0].server = Server::stopped;
  nodes[0].time_in_state = now - failure;
  nodes[0].last_position = 2;
  CHECK(reported_account(nodes, nodes[1]).primary.is_current);
}

}  // namespace primary_position

TEST_SUITE_END();
