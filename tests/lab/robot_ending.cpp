#include "tests/lab/robot_ending.hpp"

#include <algorithm>
#include <iostream>
#include <regex>
#include <utility>

#include "tests/lab/hosts.hpp"

namespace robot {

namespace {

using primgr::Cluster_Status;

// Several clusters share the processors, and a failed write takes some seconds.
constexpr double allowance = 15;
constexpr double longest_settling = 120;
constexpr std::size_t most_steps = 6;

// Runs the first step, if it has a command. Returns what is wrong with that step; empty: nothing.
std::string take_step(const Scene_Cluster& cluster, const Scene& scene,
                      const Cluster_Status& status, Outcome& outcome) {
  const primgr::Step& step = status.steps.front();
  if (std::exchange(outcome.last_advice, step.why) != step.why)
    std::cout << "  " << primgr::print_time() << " " << step.why << '\n' << std::flush;
  if (step.command.empty()) return "";
  // That rare fault of repmgrd may follow any restart of a primary.
  if (register_repmgrd_if_advised(cluster.lab(), status)) return "";
  const std::string command = step.prompt_and_command();
  if (scene.steps.empty() || !std::regex_search(command, std::regex(scene.steps)))
    return "a needless step: " + command;
  if (outcome.commands.size() == most_steps) return "the commands do not help";
  const Ran ran = cluster.type({step.user, step.node, step.command});
  outcome.commands.push_back(command);
  std::cout << "    " << command << '\n'
            << (ran.status == 0 ? "" : ran.output + "\n") << std::flush;
  return "";
}

// Returns what has gone wrong; empty: nothing has.
std::string crash_primary(Scene_Cluster& cluster, const Cluster_Status& status) {
  const auto site = std::ranges::find_if(status.sites, [](const primgr::Site_Status& each) {
    return each.failover.promotion_seconds.has_value();
  });
  if (site == status.sites.end()) return "HEALTHY, but the downtime is not estimated";
  const double expected = site->failover.promotion_seconds.value_or(0);
  cluster.apply("kill " + status.real_primary);
  const auto crash = Steady::now();
  const bool has_resumed = eventually(expected + allowance, [&] {
    std::this_thread::sleep_for(300ms);
    return cluster.accepts_writes();
  });
  std::cout << "  " << status.real_primary << " has crashed; the estimate is " << expected
            << " s, and " << seconds_since(crash) << " s have passed\n"
            << std::flush;
  return has_resumed ? "" : "HEALTHY, but writes have not resumed within the estimate";
}

}  // namespace

Outcome crash_when_healthy(Scene_Cluster& cluster, const Scene& scene) {
  Outcome outcome;
  Cluster_Status status;
  const bool has_ended = eventually(longest_settling, [&] {
    std::this_thread::sleep_for(100ms);
    status = cluster.read_status();
    if (status.verdict && status.verdict->health == primgr::Health::healthy) return true;
    if (!status.steps.empty()) outcome.failure = take_step(cluster, scene, status, outcome);
    return !outcome.failure.empty();
  });
  if (!has_ended) outcome.failure = "the verdict is not HEALTHY";
  if (outcome.failure.empty()) outcome.failure = crash_primary(cluster, status);
  if (!outcome.failure.empty()) std::cout << cluster.status() << '\n';
  outcome.lost_rows = cluster.count_lost_rows();
  if (cluster.had_two_write_servers()) outcome.failure = "HAProxy had two servers for writes";
  return outcome;
}

}  // namespace robot
