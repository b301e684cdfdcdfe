#include "cli/clock_check.hpp"

#include <algorithm>
#include <cmath>
#include <map>

#include "base/format.hpp"
#include "base/text.hpp"

namespace primgr::checks {

namespace {

// A vote counts for 1 % less than it is promised, since clocks tick at different rates.
constexpr double tolerated_drift = 0.01;

// The seconds between the two answers, by the clock of each daemon that has run throughout.
std::map<std::string, double> measure_intervals(const Cluster_Status& before,
                                                const Cluster_Status& after) {
  // The extra second is for the daemon's cache, and for the way of the first answer.
  const Time longest_interval =
      after.fetched_at - before.fetched_at + before.collection_time.value_or(0s) + 1s;
  std::map<std::string, Time> first_uptimes;
  for (const Cluster_Node* node : before.nodes()) {
    if (node->answered) first_uptimes[node->row.name] = node->uptime;
  }
  std::map<std::string, double> intervals;
  for (const Cluster_Node* node : after.nodes()) {
    const auto first = first_uptimes.find(node->row.name);
    if (first != first_uptimes.end() && node->uptime > std::max(first->second, longest_interval))
      intervals[node->row.name] = in_seconds(node->uptime - first->second);
  }
  return intervals;
}

std::string describe_drift(const std::string& name, const std::string& reference, double drift) {
  return formatted(
      "the clock of {} differs in rate from that of {} by {:+.1f} %, but leases allow for only 1 "
      "%. Check the clock source of both hosts.",
      name, reference, 100 * drift);
}

}  // namespace

Findings check_clocks(const Cluster_Status& before, const Cluster_Status& after) {
  const std::map<std::string, double> intervals = measure_intervals(before, after);
  const auto own = intervals.find(after.from);
  if (own == intervals.end()) {
    return {
        {Level::skipped, "clocks",
         "could not compare the clocks, because primgr on " + after.from + " has just started"}};
  }
  // The daemon reads its own uptime last, so that of a peer is older by up to the collection time.
  const Time slowest = std::max(before.collection_time, after.collection_time).value_or(0s);
  const double error = in_seconds(slowest) / own->second;
  Findings findings;
  std::vector<std::string> undecided;
  for (const Cluster_Node* node : after.nodes()) {
    const std::string& name = node->row.name;
    const auto interval = intervals.find(name);
    if (interval == own) continue;
    if (interval == intervals.end()) {
      undecided.push_back(name);
      continue;
    }
    const double drift = interval->second / own->second - 1;
    if (std::abs(drift) - error > tolerated_drift) {
      findings.push_back({Level::problem, "clocks", describe_drift(name, after.from, drift)});
    } else if (std::abs(drift) + error > tolerated_drift) {
      undecided.push_back(name);
    }
  }
  if (!undecided.empty()) {
    findings.push_back({Level::skipped, "clocks",
                        joined(undecided) +
                            ": the rate of the clock could not be measured to within 1 %. That "
                            "takes two prompt answers of a daemon that keeps running."});
  }
  if (!findings.empty()) return findings;
  return {{Level::ok, "clocks", "the clocks of the nodes run at the same rate"}};
}

}  // namespace primgr::checks
