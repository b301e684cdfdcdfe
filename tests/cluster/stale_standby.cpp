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

  // Of the last position that the standbys have received. The primary's own is 2 s old.
  void set_age(const Json& seconds) {
    for (const int id : {2, 3})
      at(id)["replication"].update({{"staleSeconds", seconds}, {"receivedAgeSeconds", seconds}});
  }
  void crash(const Json& age) {
    down(1, "stopped");
    at(1)["stateSeconds"] = 2;
    set_age(age);
  }
  void forget_positions() {
    at(1).erase("lastPosition");
    for (const int id : {2, 3}) at(id).erase("primaryPosition");
  }
  std::string veto_of_n2() const {
    const std::vector<Node_Status> nodes = told();
    return find_reported_veto(nodes, nodes.at(1));
  }
};

}  // namespace

TEST_CASE("a standby that lacks the commits of more than 5 s is vetoed, under any limit") {
  Lagging_Nodes nodes(true);
  SUBCASE("without a limit") {}
  SUBCASE("with a limit that would allow the loss") {
    for (Json& document : nodes.documents) document["repmgr"]["maxLossBytes"] = 1 << 30;
  }
  SUBCASE("with the tolerant timing") {
    nodes.at(3)["timing"] = {
        {"voteLeaseSeconds", 14}, {"checkDelaySeconds", 7}, {"switchoverDelaySeconds", 1}};
  }
  nodes.crash(7);
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(8);
  CHECK(nodes.veto_of_n2() ==
        "n2 lacks 48 MB of WAL, and would lose the commits of 6.0 s, more than 5.0 s");
  CHECK(nodes.steps() == std::vector<std::string>{"root@n1 primgr --repair start",
                                                  "root@n2 primgr --repair promote --yes"});
  nodes.set_age(nullptr);
  CHECK(nodes.veto_of_n2() ==
        "n2 lacks 48 MB of WAL, and it is not known how far back those commits go");
}

TEST_CASE("the wait for the leases of a lost host is no loss") {
  Lagging_Nodes nodes(true);
  nodes.gone(1);
  for (const int id : {2, 3}) nodes.at(id)["primaryPosition"]["ageSeconds"] = 60;
  nodes.set_age(64);
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(66);
  CHECK(nodes.veto_of_n2() != "");
}

TEST_CASE("the span that the veto allows follows refresh_interval") {
  Lagging_Nodes nodes(true);
  nodes.at(3)["primaryPosition"]["intervalSeconds"] = 3;
  nodes.crash(2 + 9);
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(2 + 10);
  CHECK(nodes.veto_of_n2() != "");
}

TEST_CASE("each node's --max-loss can accept a longer span, which the step mentions") {
  Lagging_Nodes nodes(true);
  nodes.crash(2 + 30);
  REQUIRE(nodes.veto_of_n2() != "");
  const std::vector<Node_Status> vetoed = nodes.told();
  CHECK(make_steps(diagnose(Cluster_View(vetoed))).back().why.contains("--max-loss"));
  nodes.at(3)["repmgr"]["maxLossSeconds"] = 30;
  CHECK(nodes.veto_of_n2() != "");
  nodes.at(2)["repmgr"]["maxLossSeconds"] = 30;
  CHECK(nodes.veto_of_n2() == "");
  nodes.set_age(2 + 31);
  CHECK(nodes.veto_of_n2().ends_with("the commits of 31.0 s, more than 30.0 s"));
  nodes.set_age(2 + 30);
  nodes.at(2)["repmgr"]["maxLossBytes"] = 1 << 20;
  CHECK(nodes.veto_of_n2().ends_with("--max-loss is 1MB,30s"));
}

TEST_CASE("the position in a request for a vote can cause a veto, but lifts none") {
  Lagging_Nodes nodes(true);
  nodes.gone(1);
  nodes.set_age(60);
  for (const int id : {2, 3})
    nodes.at(id)["primaryPosition"].update({{"position", "0/3000000"}, {"ageSeconds", 60}});
  REQUIRE(nodes.veto_of_n2() == "");
  nodes.at(3)["statedPosition"] = {{"name", "n1"}, {"position", "0/6000000"}, {"ageSeconds", 1}};
  CHECK(nodes.veto_of_n2().starts_with("n2 lacks 48 MB of WAL, and would lose the commits of 59"));
  nodes.at(3)["statedPosition"]["name"] = "n3";
  CHECK(nodes.veto_of_n2() == "");

  nodes.at(3)["statedPosition"] = {{"name", "n1"}, {"position", "0/3000000"}, {"ageSeconds", 1}};
  nodes.at(2)["repmgr"]["maxLossBytes"] = 1 << 30;
  CHECK(nodes.veto_of_n2().contains("may have written any amount"));
}

TEST_CASE("old data is no reason for a veto without a known lack of commits") {
  Lagging_Nodes nodes(true);
  nodes.crash(1000);
  REQUIRE(nodes.veto_of_n2() != "");
  SUBCASE("no node knows how far the primary had come") {
    nodes.forget_positions();
  }
  SUBCASE("the standby has all WAL") {
    nodes.at(2)["position"] = "0/6000000";
  }
  SUBCASE("the standby has all transactions") {
    for (const int id : {1, 2}) nodes.at(id)["transactions"] = {{"xmin", 700}, {"xmax", 700}};
  }
  SUBCASE("a standby with no more WAL is recent") {
    nodes.at(3)["replication"]["receivedAgeSeconds"] = 3;
  }
  SUBCASE("no node could be Primary for most of that time") {
    nodes.at(2)["replication"]["staleSeconds"] = 3;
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

TEST_CASE("equal snapshots prove nothing while a transaction is running") {
  Lagging_Nodes nodes(true);
  nodes.crash(1000);
  for (const int id : {1, 2}) nodes.at(id)["transactions"] = {{"xmin", 698}, {"xmax", 700}};
  CHECK(nodes.veto_of_n2() != "");
}

TEST_CASE("a forecast does not rest on the snapshot, which is lost with the primary's host") {
  Lagging_Nodes nodes(true);
  nodes.set_age(12);
  for (const int id : {1, 2}) nodes.at(id)["transactions"] = {{"xmin", 700}, {"xmax", 700}};
  const std::vector<Node_Status> reports = nodes.told();
  const std::optional<Promotion_Obstacle> obstacle = Cluster_View(reports).promotion.obstacle;
  CHECK(obstacle.value_or({}).kind == Promotion_Obstacle::Kind::would_be_vetoed);
  // An election beside a primary that admits no clients does use it.
  CHECK(nodes.veto_of_n2() == "");
}

TEST_CASE("a forecast counts a little unsent WAL if the standby has been behind for long") {
  Lagging_Nodes nodes(true);
  const auto is_foreseen = [&](int age) {
    nodes.set_age(age);
    std::vector<Node_Status> reports = nodes.told();
    reports.at(0).replication.standbys = {{.name = "n2", .unsent = 700 << 10}};
    reports.at(1).veto = Veto_Record{"it was stale earlier", Veto_Cause::loss, 1s, 1min};
    return !find_reported_veto(reports, reports.at(1), Primary_Host::may_be_lost).empty();
  };
  CHECK_FALSE(is_foreseen(2));
  CHECK(is_foreseen(7));
}

TEST_CASE("the position of an old veto does not count beside a later one") {
  Lagging_Nodes nodes(true);
  nodes.crash(3);
  std::vector<Node_Status> reports = nodes.told();
  reports.at(2).notes.upstream_seen.reset();
  reports.at(2).veto = Veto_Record{.ago = 720h, .primary_position = {{"n1", Lsn{1} << 40}}};
  CHECK(reported_account(reports, reports.at(1)).primary.end == 0x6000000);
}

TEST_CASE("a veto stands after restarts of all daemons and of the winner's server") {
  Lagging_Nodes nodes(true);
  nodes.crash(30);
  Election_Evidence evidence{.self = {.name = "n2", .primary = "n1", .unseen = 1min},
                             .reports = nodes.told()};
  evidence.self.received = evidence.reports.at(1).position.value_or(0);
  const auto is_vetoed = [&] {
    const Wal_Account account = election_account(evidence);
    return !find_veto(any_loss, account, account.at("n2")).empty();
  };
  const Veto_Record record{
      .reason = "a reason of any cause",
      .primary_position = Election_Judge({}).judge(evidence, 0s).primary_position};
  nodes.forget_positions();
  nodes.set_age(nullptr);
  nodes.at(2)["repmgr"].erase("primarySeenSeconds");
  evidence.reports = nodes.told();
  evidence.self.unseen.reset();
  REQUIRE_FALSE(is_vetoed());
  evidence.last_veto = parse_veto(print_veto(record, 100s), 100s + 1h);
  CHECK(is_vetoed());
  SUBCASE("and while its daemon does not answer, until repmgrd has seen the primary") {
    evidence.reports.clear();
    CHECK(is_vetoed());
    evidence.self.unseen = 1s;
    CHECK_FALSE(is_vetoed());
  }
  SUBCASE("until that WAL has come from the archive") {
    evidence.reports.at(1).position = 0x6000000;
    CHECK_FALSE(is_vetoed());
  }
  SUBCASE("and --status shows it") {
    nodes.at(2)["repmgr"]["veto"] = parse_json(print_veto(record, 100s));
    CHECK(nodes.alternative() == "root@n2 primgr --repair promote --yes");
  }
}

TEST_CASE("a winner whose daemon has not seen its server start is judged by the other daemons") {
  Lagging_Nodes nodes(true);
  nodes.crash(30);
  nodes.down(2, "stopped");
  const Wal_Account account = election_account(
      {.self = {.name = "n2", .primary = "n1", .received = 0x3000000}, .reports = nodes.told()});
  CHECK(find_veto(any_loss, account, account.at("n2")).starts_with("n2 lacks 48 MB"));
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
          (has_veto ? "primgr would veto it: n2 lacks 48 MB of WAL, and would lose the commits of "
                      "30.0 s, more than 5.0 s"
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
