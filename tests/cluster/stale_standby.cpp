// A standby that is known to lack commits: the default veto, and what --status says at both levels.

#include <doctest/doctest.h>

#include "cli/status.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/validation.hpp"
#include "cluster/status/outlook.hpp"
#include "tests/settled_nodes.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("stale_standby");

namespace {

// n1 has written 48 MB that neither standby has received.
struct Lagging_Nodes : Settled_Nodes {
  explicit Lagging_Nodes(bool has_veto) {
    for (Json& document : documents) {
      document["uptimeSeconds"] = 9000;
      document["repmgr"].update({{"user", "postgres"}, {"asksPrimgr", has_veto}});
    }
    at(1)["position"] = at(1)["lastPosition"] = "0/6000000";
    for (const int id : {2, 3}) {
      at(id)["primaryPosition"] = {{"name", "n1"}, {"position", "0/6000000"}, {"ageSeconds", 2}};
      at(id)["repmgr"]["primarySeenSeconds"] = 2;
      at(id)["repmgr"]["reconnectAttempts"] = 60;
    }
  }

  void set_age(const Json& seconds) {
    for (const int id : {2, 3}) at(id)["replication"]["staleSeconds"] = seconds;
  }
  void crash(const Json& age) {
    down(1, "stopped");
    at(1)["stateSeconds"] = 2;
    set_age(age);
  }
  std::string veto_of_n2() const {
    const std::vector<Node_Status> nodes = told();
    return find_reported_veto(nodes, nodes.at(1));
  }
};

}  // namespace

TEST_CASE("a standby that lacks WAL is vetoed if its data is too old to be read, under any limit") {
  Lagging_Nodes nodes(true);
  SUBCASE("without a limit") {}
  SUBCASE("with a limit that would allow the loss") {
    for (Json& document : nodes.documents) document["repmgr"]["maxLossBytes"] = 1 << 30;
  }
  nodes.crash(10);
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(30);
  CHECK(nodes.veto_of_n2() ==
        "n2 lacks 48 MB of WAL, and its data is 30.0 s old, more than 10.0 s");
  CHECK(nodes.steps() == std::vector<std::string>{"root@n1 primgr --repair start",
                                                  "root@n2 primgr --repair promote --yes"});
  nodes.set_age(nullptr);
  CHECK(nodes.veto_of_n2() == "n2 lacks 48 MB of WAL, and the age of its data is not known");
}

TEST_CASE("the age that the veto allows follows the lease") {
  Lagging_Nodes nodes(true);
  nodes.at(3)["timing"] = {
      {"voteLeaseSeconds", 14}, {"checkDelaySeconds", 7}, {"switchoverDelaySeconds", 1}};
  nodes.crash(20);
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(21);
  CHECK(nodes.veto_of_n2() != "");
}

TEST_CASE("old data is no reason for a veto without a known lack of commits") {
  Lagging_Nodes nodes(true);
  nodes.crash(1000);
  REQUIRE(nodes.veto_of_n2() != "");
  SUBCASE("no node knows how far the primary had come") {
    nodes.at(1).erase("lastPosition");
    for (const int id : {2, 3}) nodes.at(id).erase("primaryPosition");
  }
  SUBCASE("the standby has all WAL") {
    nodes.at(2)["position"] = "0/6000000";
  }
  SUBCASE("the standby has all transactions") {
    for (const int id : {1, 2}) nodes.at(id)["transactions"] = {{"xmin", 700}, {"xmax", 700}};
  }
  SUBCASE("a standby with no more WAL is recent") {
    nodes.at(3)["replication"]["staleSeconds"] = 3;
  }
  CHECK(nodes.veto_of_n2() == "");
}

TEST_CASE("transactions that the primary has read before its last known WAL excuse nothing") {
  Lagging_Nodes nodes(true);
  nodes.crash(1000);
  for (const int id : {1, 2}) nodes.at(id)["transactions"] = {{"xmin", 700}, {"xmax", 700}};
  nodes.at(1)["lastPosition"] = "0/3000100";
  CHECK(nodes.veto_of_n2() != "");
}

TEST_CASE("a veto stands although the daemons have forgotten the primary's position") {
  Lagging_Nodes nodes(true);
  nodes.gone(1);
  Election_Evidence evidence{.self = {.name = "n2", .primary = "n1", .unseen = 1min},
                             .reports = nodes.told(),
                             .loss_veto = Veto_Record{"n2 lacks 48 MB", Veto_Cause::loss, 2s}};
  CHECK(find_forgotten_loss(evidence) == "");
  nodes.at(3).erase("primaryPosition");
  nodes.at(3)["uptimeSeconds"] = 1;
  evidence.reports = nodes.told();
  CHECK(find_forgotten_loss(evidence) == "n2 lacks 48 MB");
  evidence.reports.clear();
  CHECK(find_forgotten_loss(evidence) == "n2 lacks 48 MB");
  evidence.self.unseen = 1s;
  CHECK(find_forgotten_loss(evidence) == "");
}

TEST_CASE("a standby with priority 0 is promoted for a few bytes if the others are too stale") {
  Lagging_Nodes nodes(true);
  for (Json& document : nodes.documents) document["nodes"][2]["priority"] = 0;
  nodes.gone(1);
  for (const int id : {2, 3}) nodes.at(id)["primaryPosition"]["position"] = "0/3000100";
  nodes.at(3)["position"] = "0/3000100";
  CHECK(nodes.next() == "root@n3 primgr --repair promote");
}

TEST_CASE("the forecast has the veto only where repmgrd asks primgr") {
  for (const bool has_veto : {true, false}) {
    Lagging_Nodes nodes(has_veto);
    nodes.set_age(30);
    const std::vector<Node_Status> reports = nodes.told();
    const Promotion promotion = Cluster_View(reports).promotion;
    CHECK(promotion.by == "n2");
    CHECK((promotion.obstacle ? describe_obstacle(*promotion.obstacle) : "") ==
          (has_veto ? "primgr would veto it: n2 lacks 48 MB of WAL, and its data is 30.0 s old, "
                      "more than 10.0 s"
                    : ""));
  }
}

TEST_CASE(
    "--status does not say that a vetoed standby can take over while its repmgrd is unknown") {
  Lagging_Nodes nodes(true);
  nodes.crash(30);
  for (const int id : {2, 3}) nodes.at(id)["repmgr"].erase("running");
  const auto screen = [&] { return print_status(nodes.status(), {}); };
  CHECK(count(screen(), "primgr vetoes the failover: n2 lacks 48 MB") == 1);
  CHECK(count(screen(), "can take over") == 0);
  nodes.set_age(3);
  CHECK(count(screen(), "vetoes") == 0);
  CHECK(count(screen(), "can take over") == 1);
}

TEST_CASE("the wait for a promotion says what it loses, and offers the old primary") {
  Lagging_Nodes nodes(false);
  nodes.crash(30);
  CHECK(nodes.steps().at(0).starts_with("Wait: repmgrd will promote n2"));
  CHECK(nodes.steps().at(0).find("n2 lacks 48 MB") != std::string::npos);
  CHECK(nodes.alternative() == "root@n1 primgr --repair start");
  nodes.gone(1);
  nodes.set_age(30);
  CHECK(nodes.alternative().starts_with("Start the host of n1"));
  for (const int id : {2, 3}) nodes.at(id)["position"] = "0/6000000";
  CHECK(nodes.steps().size() == 1);
  CHECK(nodes.next().ends_with("after n1 failed."));
}

TEST_CASE("without a veto, the promotion of a stale standby by hand still needs consent") {
  Lagging_Nodes nodes(false);
  for (Json& document : nodes.documents) document["repmgr"]["automatic"] = false;
  nodes.gone(1);
  CHECK(nodes.steps().at(0).starts_with("Start the host of n1"));
  CHECK(nodes.alternative() == "root@n2 primgr --repair promote --yes");
}

TEST_CASE("a primary that has come back as a standby with less WAL is not to be started") {
  Lagging_Nodes nodes(true);
  nodes.follows(1, "n1");
  nodes.at(1).update({{"position", "0/1000000"}, {"lastPosition", nullptr}, {"votes", nullptr}});
  nodes.orphaned();
  CHECK(nodes.next() == "root@n2 primgr --repair promote --yes");
}

TEST_SUITE_END();
