// The first step when the last primary has stopped or has lost its role, and after a failed follow.

#include "tests/settled_nodes.hpp"

TEST_SUITE_BEGIN("stopped_primary");

TEST_CASE("a primary that was shut down is started first, and a promotion always warns") {
  Settled_Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["lastPosition"] = "0/3000000";
  nodes.no_repmgrd();
  const auto promotion_warns = [&](std::size_t index) {
    const Step step = nodes.status().steps.at(index);
    return step.repair == "promote" && step.risk.ends_with("are lost.");
  };
  CHECK(promotion_warns(0));

  nodes.at(1)["shutDown"] = true;
  CHECK(nodes.next() == "root@n1 primgr --repair start");
  CHECK(promotion_warns(1));

  nodes.at(1)["repmgr"]["noSpace"] = true;
  CHECK(promotion_warns(0));
}

TEST_CASE("a primary that comes back as a standby is replaced without a wait") {
  Settled_Nodes nodes;
  nodes.follows(1, "n1");
  nodes.at(1).update({{"votes", nullptr}, {"standbys", Json::array()}, {"position", "0/2000000"}});
  nodes.at(1)["stateSeconds"] = 1;
  for (Json& document : nodes.documents) document["replication"] = {{"streaming", false}};
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
  CHECK(count(nodes.step().why, "n1, the last primary, has come back as a standby") == 1);

  nodes.at(1)["position"] = "0/4000000";
  CHECK(nodes.step().why.starts_with("Promote n1 again"));

  nodes.gone(3);
  CHECK(nodes.next().starts_with("Start the host of n3"));
}

TEST_CASE("after a failed follow, the clone is offered") {
  Settled_Nodes nodes;
  nodes.at(3)["replication"] = {{"streaming", false}};
  nodes.at(1)["standbys"].erase(1);
  CHECK(nodes.steps() == std::vector<std::string>{"root@n3 primgr --repair follow n1"});
  nodes.at(3)["repair"]["failed"] = {
      {"name", "follow"}, {"target", "n1"}, {"cause", "It does not stream."}, {"agoSeconds", 5}};
  CHECK(nodes.step().why.starts_with("On n3, the repair follow failed"));
  CHECK(nodes.alternative() == "root@n3 primgr --repair clone n1");
}

TEST_SUITE_END();
