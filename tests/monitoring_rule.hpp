// The rule that the model and the robot check in every state: whatever makes the verdict worse than
// HEALTHY reaches a monitoring system.

#pragma once

#include <algorithm>
#include <string>

#include "cli/cluster_checks.hpp"
#include "daemon/api/metrics.hpp"

// The most severe finding of --check-cluster on a cluster that stays as it is. The checks that the
// verdict does not depend on are left out, so that they cannot stand in for it.
inline primgr::checks::Level worst_finding(const primgr::Cluster_Status& cluster) {
  const bool has_faulty_balancer = std::ranges::any_of(
      cluster.balancers, [](const auto& section) { return !section.problem.empty(); });
  primgr::checks::Level worst = primgr::checks::Level::ok;
  for (const auto& finding : primgr::checks::check_answers(cluster, cluster, true)) {
    const std::string& name = finding.check;
    if (name == "verdict" || name == "primary" || name == "nodes" || name == "failover" ||
        (name == "load-balancers" && has_faulty_balancer))
      worst = std::max(worst, finding.level);
  }
  return worst;
}

// Whether an answer to /metrics has that verdict.
inline bool shows_verdict(const std::string& metrics, const primgr::Cluster_Verdict& verdict) {
  const auto has = [&](const std::string& name, bool value) {
    return metrics.find("\nprimgr_verdict" + name + (value ? " 1\n" : " 0\n")) != std::string::npos;
  };
  return has("{health=\"" + std::string(to_string(verdict.health)) + "\"}", true) &&
         has("{health=\"healthy\"}", verdict.health == primgr::Health::healthy) &&
         has("_cannot_write", verdict.cannot_write) &&
         has("_may_be_intended", verdict.may_be_intended);
}

// What a monitoring system would miss of the verdict. Empty: nothing, or there is no verdict.
inline std::string find_monitoring_gap(const primgr::Cluster_Status& cluster) {
  using primgr::checks::Level;
  if (!cluster.verdict) return "";
  const primgr::Cluster_Verdict& verdict = *cluster.verdict;
  primgr::Metrics metrics;
  write_verdict_metrics(metrics, verdict);
  if (!shows_verdict(metrics.text, verdict)) return "the metrics miss: " + verdict.summary;
  if (verdict.cannot_write && verdict.may_be_intended) return "no alert for: " + verdict.summary;
  const Level due = verdict.cannot_write                        ? Level::problem
                    : verdict.health != primgr::Health::healthy ? Level::warning
                                                                : Level::ok;
  return worst_finding(cluster) < due ? "--check-cluster misses: " + verdict.summary : "";
}
