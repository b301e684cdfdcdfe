#include "cli/status_plugin.hpp"

#include <algorithm>

#include "base/format.hpp"

namespace primgr {

namespace {

// The sentence on a critical condition that the verdict does not name. Empty: there is none.
std::string describe_emergency(const Cluster_Status& cluster) {
  constexpr Time critical_validity = 3 * 24h;  // as in PrimgrCertificateExpires
  for (const Site_Status& site : cluster.sites) {
    if (!site.failover.veto.empty()) return site.failover.veto;
  }
  for (const Cluster_Node* node : cluster.nodes()) {
    const std::string& name = node->row.name;
    if (!node->clients_blocked.empty()) return "On " + name + ", " + node->clients_blocked + ".";
    const Time left = node->certificate_left.value_or(Time::max());
    if (left >= critical_validity) continue;
    return formatted("The TLS certificate of {} {}.", name,
                     left > 0s ? "expires in " + describe_duration(left) : "has expired");
  }
  return {};
}

std::string print_performance(const Cluster_Status& cluster) {
  const std::vector<const Cluster_Node*> nodes = cluster.nodes();
  const auto streaming =
      std::ranges::count_if(nodes, [](const Cluster_Node* node) { return node->lag.streaming; });
  std::optional<Lsn> lag;
  for (const Cluster_Node* node : nodes) lag = std::max(lag, node->lag.replay);
  return formatted("primaries={};;;0 {} streaming_standbys={};;;0 replay_lag={};;;0",
                   cluster.real_primary.empty() ? cluster.claimants.size() : 1,
                   checks::print_reachable_nodes(cluster), streaming,
                   lag ? std::to_string(*lag) + "B" : "U");
}

}  // namespace

checks::Plugin_Result rate_for_nagios(const Cluster_Status& cluster) {
  using checks::Plugin_Status;
  if (!cluster.verdict) return checks::plugin_failure("the node that answered gives no verdict");
  const Cluster_Verdict& verdict = *cluster.verdict;
  const std::string emergency = describe_emergency(cluster);
  Plugin_Status status =
      verdict.health == Health::healthy ? Plugin_Status::ok : Plugin_Status::warning;
  if (verdict.cannot_write || !emergency.empty()) status = Plugin_Status::critical;
  return checks::make_plugin_result(status,
                                    verdict.summary + (emergency.empty() ? "" : " " + emergency),
                                    print_performance(cluster));
}

}  // namespace primgr
