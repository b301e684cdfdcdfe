// The advice for a server that has a quorum, but leaves the state Primary to another node.

#include <doctest/doctest.h>

#include "cluster/guards/guards.hpp"
#include "cluster/guards/objections.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("yielding");

namespace {

using Commands = std::vector<std::string>;

Json change_ago(const char* from, const char* to, int seconds) {
  return {{"from", from}, {"to", to}, {"agoSeconds", seconds}};
}

void yield_to(Nodes& nodes, int id, const char* other, Cause cause) {
  nodes.at(id).update({{"reason", Reason(cause, other)},
                       {"cause", std::string(to_string(cause))},
                       {"yieldsTo", other}});
}

// n2 has been promoted in a site of its own.
Nodes promotion_in_west() {
  Nodes nodes;
  nodes.promoted(2);
  for (Json& document : nodes.documents) document["nodes"][1]["site"] = "west";
  nodes.writes(2, "Unknown", 3);
  nodes.at(2)["history"] = Json::array({change_ago("Standby", "Unknown", 100)});
  nodes.at(2)["promotedAt"] = "0/3000000";
  return nodes;
}

// It has taken over, and n1 is back with the vote of n3.
Nodes east_has_returned() {
  Nodes nodes = promotion_in_west();
  nodes.writes(2, "Primary", 3);
  nodes.at(2)["history"].push_back(change_ago("Unknown", "Primary", 99));
  nodes.writes(1, "Unknown", 3);
  nodes.at(1)["history"] = Json::array({change_ago("Primary", "Unknown", 200)});
  yield_to(nodes, 1, "n2", Cause::superseded);
  return nodes;
}

void stop_west(Nodes& nodes, int seconds_ago) {
  nodes.down(2, "stopped");
  nodes.at(2)["history"].push_back(change_ago("Primary", "Down", seconds_ago));
}

}  // namespace

TEST_CASE("an old primary that yields is stopped, unless the operator prefers it") {
  Nodes nodes = east_has_returned();
  CHECK(nodes.steps() == Commands{"root@n1 primgr --repair stop", "root@n2 primgr --repair stop"});
  stop_west(nodes, 20);
  CHECK(nodes.steps() ==
        Commands{"root@n1 primgr --repair stop", "root@n1 primgr --forget-timeline"});
  nodes.gone(2);
  CHECK(nodes.next().starts_with("Start the host of n2"));
  CHECK(nodes.alternative() == "root@n1 primgr --forget-timeline");
}

TEST_CASE("a node that waits for a server which may have commits gets both ways out") {
  Nodes nodes = east_has_returned();
  stop_west(nodes, 20);
  SUBCASE("that server is stopped") {}
  SUBCASE("it is starting") {
    nodes.at(2)["database"] = "starting";
  }
  SUBCASE("it was stopped first") {
    nodes.at(1)["history"] = Json::array({change_ago("Primary", "Unknown", 10)});
  }
  const std::vector<Node_Status> told = nodes.told();
  const std::vector<Step> steps = make_steps(diagnose(Cluster_View(told)));
  REQUIRE(steps.size() == 2);
  const bool forgets_first = steps[0].command == "primgr --forget-timeline";
  CHECK(steps[forgets_first ? 0 : 1].command == "primgr --forget-timeline");
  CHECK(steps[forgets_first ? 1 : 0].why.contains("may have commits that n1 lacks"));
}

TEST_CASE(
    "either of two primaries may be stopped, and the one that gets the writes is kept first") {
  Nodes nodes = promotion_in_west();
  nodes.writes(2, "Primary", 3);
  nodes.at(2)["stateSeconds"] = 60;
  const Commands keep_n1{"root@n2 primgr --repair stop", "root@n1 primgr --repair stop"};
  const Commands keep_n2{keep_n1[1], keep_n1[0]};
  const auto steps_after_writes = [&](const Json& to_n1, const Json& to_n2) {
    nodes.at(1)["writesRoutedSeconds"] = to_n1;
    nodes.at(2)["writesRoutedSeconds"] = to_n2;
    return nodes.steps();
  };
  CHECK(steps_after_writes(10, 9000) == keep_n1);
  CHECK(steps_after_writes(10, 10) == keep_n2);
  CHECK(steps_after_writes(70, 9000) == keep_n2);
  CHECK(steps_after_writes(10, nullptr) == keep_n2);

  // With an HAProxy in each site, each primary has been the only server of one.
  const auto steps_with_sessions = [&](int on_n1, int on_n2, const Json& change = Json::object()) {
    for (const int id : {1, 2}) {
      Json balancer = {{"up", true},        {"weight", 1},
                       {"totalWeight", 2},  {"sessions", id == 1 ? on_n1 : on_n2},
                       {"forWrites", true}, {"ageSeconds", 0.1}};
      balancer.update(change);
      nodes.at(id)["loadBalancers"] = Json::array({balancer});
    }
    return steps_after_writes(10, 10);
  };
  CHECK(steps_with_sessions(3, 0) == keep_n1);
  CHECK(steps_with_sessions(3, 1) == keep_n2);
  CHECK(steps_with_sessions(3, 0, {{"forWrites", false}}) == keep_n2);
  CHECK(steps_with_sessions(3, 0, {{"ageSeconds", 50}}) == keep_n2);

  const std::vector<Node_Status> told = nodes.told();
  for (const Node_Status& node : {told[0], told[1]})
    CHECK(judge_repair(Cluster_View(told), node, Repair::stop, "").approved);
}

TEST_CASE("a lost primary of another site is named although it is no voter") {
  Nodes nodes = east_has_returned();
  for (Json& document : nodes.documents) document["nodes"][2]["type"] = "witness";
  nodes.gone(2);
  const Json refusal = {
      {"name", "n3"}, {"counts", false}, {"error", "2"}, {"cause", "newerTimeline"}};
  nodes.at(1)["votes"] = {{"counted", 1},
                          {"needed", 2},
                          {"of", 2},
                          {"voters", {{{"name", "n1"}, {"counts", true}}, refusal}}};
  nodes.at(1).update({{"reason", "it has no quorum"}, {"cause", nullptr}});
  nodes.at(3).update({{"state", "Unknown"}, {"replication", nullptr}});
  CHECK(nodes.next().starts_with("Start the host of n2"));
  CHECK(nodes.next().find("--forget-timeline on n1 and on each of its voters") !=
        std::string::npos);
}

TEST_CASE("an old primary without a quorum is not offered in place of the primary") {
  Nodes nodes = east_has_returned();
  nodes.at(1).update({{"reason", "it has no quorum"}, {"cause", nullptr}});
  CHECK(nodes.steps() == Commands{"root@n1 primgr --repair stop"});
}

TEST_CASE("a node that yields may be stopped although a majority of its site names it") {
  Nodes nodes = east_has_returned();
  stop_west(nodes, 20);
  const std::vector<Node_Status> told = nodes.told();
  const Node n1{1, "n1", "default", "primary", true}, n3{3, "n3", "default", "standby", true};
  const Evidence evidence{
      .self = {.node = n1, .role = Server_Evidence::Role::writer, .rows = {n1, n3}},
      .others = {{.node = n3, .role = Server_Evidence::Role::standby, .rows = {n1, n3}}}};
  CHECK(find_contradiction(Cluster_View(told), {Repair::stop, told[0], told[1], ""}, evidence) ==
        "");
}

TEST_CASE("a newer timeline that has been given up is forgotten first") {
  Nodes nodes = east_has_returned();
  SUBCASE("its primary has rejoined") {
    nodes.follows(2, "n1");
    nodes.at(2).update({{"timeline", 1}, {"nodes", nodes.at(1)["nodes"]}});
    nodes.at(2)["history"].push_back(change_ago("Down", "Standby", 50));
  }
  SUBCASE("its primary was stopped while the other one still served") {
    stop_west(nodes, 90);
    nodes.at(1)["history"] = Json::array({change_ago("Primary", "Unknown", 80)});
  }
  CHECK(nodes.steps().front() == "root@n1 primgr --forget-timeline");
}

TEST_CASE("a promotion beside the primary of another site is undone, unless it is preferred") {
  Nodes nodes = promotion_in_west();
  yield_to(nodes, 2, "n1", Cause::void_promotion);
  nodes.at(2).update({{"overtaken", {"n2"}}, {"overtakenBy", "n1"}});
  CHECK(nodes.steps() == Commands{"root@n2 primgr --repair stop", "root@n1 primgr --repair stop"});
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = Json::array({change_ago("Primary", "Down", 20)});
  CHECK(nodes.steps() ==
        Commands{"root@n2 primgr --repair stop", "root@n2 primgr --forget-timeline"});
  nodes.gone(1);
  CHECK(nodes.next().starts_with("Bring n1 back"));
  CHECK(nodes.alternative() == "root@n2 primgr --forget-timeline");
}

TEST_CASE("a promoted node that waits for an unreachable primary is waited for") {
  Nodes nodes = promotion_in_west();
  yield_to(nodes, 2, "n1", Cause::other_site);
  nodes.at(2)["stateSeconds"] = 7;
  nodes.gone(1);
  CHECK(nodes.next().starts_with("Wait: n2 has been promoted, but n1 is still the primary"));
}

TEST_SUITE_END();
