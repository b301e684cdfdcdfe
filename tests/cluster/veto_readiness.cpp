// A veto that is missing, or could not judge, shows before the failover.

#include <doctest/doctest.h>

#include "tests/settled_nodes.hpp"

TEST_SUITE_BEGIN("stale_standby");

namespace {

struct Vetoing_Nodes : Settled_Nodes {
  bool is_healthy() const { return status().verdict.value_or({}).health == Health::healthy; }
};

}  // namespace

TEST_CASE("a standby that repmgrd may promote without asking primgr degrades the cluster") {
  Vetoing_Nodes nodes;
  REQUIRE(nodes.is_healthy());
  nodes.at(1)["repmgr"]["asksPrimgr"] = false;
  CHECK(nodes.is_healthy());
  nodes.at(3)["repmgr"]["asksPrimgr"] = false;
  CHECK_FALSE(nodes.is_healthy());
  CHECK(nodes.next() == "root@n3 primgr --setup");
  nodes.at(3)["healthCheckOnly"] = true;
  CHECK(nodes.next() == "root@n3 primgr --install");
  Vetoing_Nodes overwritten = nodes;
  overwritten.at(3)["repmgr"].update({{"changedSeconds", 1}, {"connectedSeconds", 100}});
  CHECK(overwritten.next() == "root@n3 primgr --install");

  SUBCASE("not if it is never promoted") {
    for (Json& document : nodes.documents) document["nodes"][2]["priority"] = 0;
  }
  SUBCASE("not with a manual failover") {
    for (Json& document : nodes.documents) document["repmgr"]["automatic"] = false;
  }
  CHECK(nodes.is_healthy());
}

TEST_CASE("what would keep the veto from judging is the next step, before and after a failure") {
  Vetoing_Nodes nodes;
  const Json fault = {{"cause", "line 3 of /etc/primgr.conf has an error"}, {"remedy", "Mend it."}};
  const auto step_for = [](const std::string& name) {
    return "primgr vetoes every promotion of " + name +
           ", because line 3 of /etc/primgr.conf has an error. Mend it.";
  };
  nodes.at(3)["repmgr"]["vetoFault"] = fault;
  CHECK_FALSE(nodes.is_healthy());
  CHECK(nodes.steps().at(0) == step_for("n3"));

  nodes.at(2)["repmgr"]["vetoFault"] = fault;
  const std::vector<Node_Status> reports = nodes.told();
  const std::optional<Promotion_Obstacle> obstacle = Cluster_View(reports).promotion.obstacle;
  CHECK(obstacle.value_or({}).subject == "line 3 of /etc/primgr.conf has an error");

  nodes.down(1, "stopped");
  CHECK(nodes.steps() == std::vector<std::string>{step_for("n2"), "root@n1 primgr --repair start"});
}

TEST_CASE("the step that aligns the size of --max-loss keeps that node's time") {
  Vetoing_Nodes nodes;
  nodes.at(3)["repmgr"]["maxLossSeconds"] = 30;
  CHECK(nodes.is_healthy());
  for (const int id : {1, 2}) nodes.at(id)["repmgr"]["maxLossBytes"] = 16 << 20;
  CHECK(nodes.next() == "root@n3 primgr --setup --max-loss 16MB,30s");
}

TEST_SUITE_END();
