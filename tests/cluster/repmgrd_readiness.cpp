// HEALTHY rests only on a repmgrd that has been seen to watch its upstream.

#include "cluster/status/assessment.hpp"
#include "tests/monitoring_rule.hpp"
#include "tests/settled_nodes.hpp"

namespace {

// With repmgr's default times, a repmgrd may be silent for 67 s, and sleeps for up to 17 s.
struct Default_Nodes : Settled_Nodes {
  explicit Default_Nodes(bool has_witness) {
    for (Json& document : documents) {
      document["repmgr"].update({{"reconnectAttempts", 6}, {"reconnectInterval", 10}});
      if (has_witness) document["nodes"][2]["type"] = "witness";
    }
    if (!has_witness) return;
    at(3).update({{"state", "Unknown"}, {"replication", nullptr}, {"failover", nullptr}});
    at(1)["standbys"].erase(1);
  }

  bool is_healthy() const { return status().verdict.value().health == Health::healthy; }
  bool awaits(const std::string& node) const {
    const Cluster_Status cluster = status();
    return cluster.verdict.value().is_settling && cluster.steps.size() == 1 &&
           cluster.steps.front().why.starts_with("Wait: repmgrd on " + node) &&
           worst_finding(cluster) == checks::Level::warning;
  }
  bool restarts(const std::string& node) const {
    return step().repair == "restart-repmgrd" && step().node == node;
  }
  bool promises_failover() const { return status().sites.at(0).failover.losses > 0U; }
};

}  // namespace

TEST_SUITE_BEGIN("repmgrd_readiness");

TEST_CASE("a repmgrd that has not appeared since its server started gets a wait, then a restart") {
  for (const bool has_witness : {false, true}) {
    for (const int id : {1, 2, 3}) {
      CAPTURE(has_witness);
      CAPTURE(id);
      const std::string name = "n" + std::to_string(id);
      Default_Nodes nodes(has_witness);
      REQUIRE(nodes.is_healthy());
      nodes.at(id)["repmgr"].update({{"running", false}, {"primarySeenSeconds", nullptr}});
      nodes.at(id)["startedSeconds"] = 12;
      CHECK(nodes.awaits(name));
      CHECK(nodes.promises_failover() == (id == 1));
      nodes.at(id)["startedSeconds"] = 17;
      CHECK(nodes.restarts(name));
    }
  }
}

TEST_CASE("a repmgrd counts only once it has seen the primary that has taken over") {
  for (const bool has_witness : {false, true}) {
    for (const int id : {2, 3}) {
      CAPTURE(has_witness);
      CAPTURE(id);
      Default_Nodes nodes(has_witness);
      nodes.switched_over(25s);
      REQUIRE(nodes.is_healthy());
      // A sight in the first seconds may still be one of the former primary.
      for (const Json& seen : {Json(30), Json(23)}) {
        nodes.at(id)["repmgr"]["primarySeenSeconds"] = seen;
        CHECK(nodes.awaits("n" + std::to_string(id)));
        CHECK_FALSE(nodes.promises_failover());
      }
      nodes.at(id)["repmgr"]["primarySeenSeconds"] = 22;
      CHECK(nodes.is_healthy());
      nodes.at(id)["repmgr"]["primarySeenSeconds"] = 68;
      CHECK(nodes.restarts("n" + std::to_string(id)));
    }
  }
}

TEST_CASE("a repmgrd that runs but has never seen the primary does not count") {
  for (const bool has_witness : {false, true}) {
    Default_Nodes nodes(has_witness);
    nodes.at(3)["repmgr"]["primarySeenSeconds"] = nullptr;
    CHECK(nodes.restarts("n3"));
    nodes.at(3)["repmgr"]["connectedSeconds"] = 1;
    CHECK(nodes.awaits("n3"));
  }
}

TEST_CASE("a witness may wait for a notice after a long restart of the primary") {
  Default_Nodes nodes(true);
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = 100;
  CHECK(nodes.restarts("n3"));
  nodes.at(1)["startedSeconds"] = 30;
  CHECK(nodes.is_healthy());
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = 130;
  CHECK(nodes.restarts("n3"));
}

TEST_CASE("the notice of a switchover is not stale while the witness's repmgrd still sleeps") {
  Default_Nodes nodes(true);
  nodes.at(3)["healthCheckOnly"] = true;
  nodes.at(3)["repmgr"].update({{"hasNotice", true}, {"primarySeenSeconds", 5}});
  nodes.switched_over(4s);
  CHECK(nodes.step().why.starts_with("Wait: "));
  nodes.switched_over(9s);
  CHECK(nodes.restarts("n3"));
}

TEST_CASE("a witness without repmgr's library is reported") {
  Default_Nodes nodes(true);
  nodes.at(3)["healthCheckOnly"] = true;
  nodes.at(3)["repmgr"]["running"] = nullptr;
  CHECK(count(nodes.step().why, "shared_preload_libraries lacks repmgr on n3") == 1);
  CHECK_FALSE(nodes.promises_failover());
}

TEST_CASE("a manual failover needs no repmgrd that watches the primary") {
  Default_Nodes nodes(false);
  for (Json& document : nodes.documents) {
    document["repmgr"].update({{"automatic", false}, {"primarySeenSeconds", nullptr}});
    document["startedSeconds"] = 12;
  }
  CHECK(nodes.is_healthy());
}

TEST_CASE("a repmgrd that has missed the promotion of its upstream is restarted") {
  Default_Nodes nodes(false);
  nodes.at(3)["repmgr"]["missedPromotion"] = true;
  CHECK(nodes.restarts("n3"));
  CHECK_FALSE(nodes.promises_failover());
}

TEST_CASE("of several repmgrd with old settings, the primary's is restarted first") {
  Default_Nodes nodes(false);
  for (Json& document : nodes.documents) {
    document["repmgr"].update({{"changedSeconds", 10}, {"connectedSeconds", 100}});
  }
  std::vector<Node_Status> reports = nodes.told();
  std::ranges::reverse(reports);
  const Advices advices = diagnose(Cluster_View(reports));
  REQUIRE(advices.size() == 3);
  CHECK(advices.front().on->row.name == "n1");
}

TEST_SUITE_END();
