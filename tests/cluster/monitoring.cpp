// --check-cluster and the metrics follow the verdict, in every state of the operator's model.

#include <doctest/doctest.h>

#include <set>

#include "cluster/status/assessment.hpp"
#include "prove/operator_model.hpp"
#include "tests/monitoring_rule.hpp"
#include "tests/support.hpp"

using namespace primgr;
namespace model = primgr::prove::model;

TEST_SUITE_BEGIN("operator");

namespace {

// The model's nodes list no problems, and expect every vote in a failover. So nothing but the
// verdict can report most of their faults.
Cluster_Status assess(const model::Cluster& cluster) {
  std::vector<Cluster_Node> members;
  for (const Node_Status& told : model::tell(cluster, {})) {
    Cluster_Node& node = members.emplace_back(Cluster_Node{told, ""});
    node.is_reachable = node.answered;
    node.conf.times.asks_primgr = true;
    if (node.is_standby()) node.failover = Failover_Votes{{2, 2, 3}, {}};
  }
  return assess_cluster("n1", std::move(members), {});
}

std::set<model::Cluster> states_after(long faults, prove::Layout layout) {
  const std::vector<model::Fault> all = model::curable_faults();
  std::set<model::Cluster> states = {model::healthy_cluster(layout, true)};
  for (long round = 0; round < faults; ++round) {
    for (const model::Cluster& state : std::vector(states.begin(), states.end())) {
      for (const model::Fault& fault : all) {
        model::Cluster broken = state;
        fault.happens(broken);
        broken.settle();
        if (broken.is_answered()) states.insert(broken);
      }
    }
  }
  return states;
}

bool is_healthy_but_for_drains(model::Cluster cluster) {
  for (model::Host& host : cluster.hosts) host.drained = false;
  return cluster.is_healthy();
}

// Empty: the verdict is true of the model, and monitoring gets it.
std::string find_mistake(const model::Cluster& cluster) {
  const Cluster_Status status = assess(cluster);
  const Cluster_Verdict verdict = status.verdict.value();
  const int primary = cluster.primary();
  const bool can_write = primary >= 0 && !cluster.hosts.at(primary).read_only;
  if (verdict.cannot_write == can_write) return "it is wrong about writes: " + verdict.summary;
  if (verdict.health == Health::healthy) {
    if (!cluster.is_healthy()) return "it is HEALTHY";
    if (worst_finding(status) != checks::Level::ok) return "--check-cluster raises a false alarm";
  }
  if (verdict.may_be_intended && !is_healthy_but_for_drains(cluster))
    return "a fault is taken for intended";
  return find_monitoring_gap(status);
}

}  // namespace

TEST_CASE("whatever faults make, the verdict reaches --check-cluster and the metrics") {
  using prove::Layout;
  for (const Layout layout : {Layout::standbys, Layout::witness, Layout::archive}) {
    CAPTURE(layout);
    CHECK(assess(model::healthy_cluster(layout, true)).verdict.value().health == Health::healthy);
    const std::set<model::Cluster> states =
        states_after(from_environment("CURE_FAULTS", 2), layout);
    CHECK(states.size() > 100);
    for (const model::Cluster& state : states) {
      const std::string mistake = find_mistake(state);
      if (!mistake.empty()) FAIL(model::describe(state), ": ", mistake);
    }
  }
}

TEST_SUITE_END();
