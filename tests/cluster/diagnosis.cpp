// What to do now: the next command for each kind of trouble, from what the nodes report.

#include "cluster/advice/diagnosis.hpp"

#include <doctest/doctest.h>

#include "base/file.hpp"
#include "tests/matches.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("steps");

TEST_CASE("nothing is to be done while all is well") {
  CHECK(Nodes().next() == "");
}

TEST_CASE("no command has an address that another node tells, if this one knows any") {
  std::vector<Node_Status> nodes(2);
  std::vector<Node> rows = {make_node(1, "n1"), make_node(2, "n2")};
  for (std::size_t i = 0; i < 2; ++i) {
    nodes[i].row = rows[i];
    rows[i].reached_by = "host=elsewhere";
  }
  nodes[1].nodes = rows;
  auto told = nodes;
  combine_reports(told, {make_node(1, "n1")});
  for (const Node_Status& node : told) CHECK(node.row.reached_by == "");
  combine_reports(nodes, {});
  for (const Node_Status& node : nodes) CHECK(node.row.reached_by == "host=elsewhere");
}

TEST_CASE("nobody is promoted while the last primary may take writes") {
  const std::string restart = "root@n1 systemctl restart primgr || primgr --check-config";
  Nodes nodes;
  nodes.no_repmgrd();
  SUBCASE("primgr is stopped") {
    nodes.gone(1, Cause::refused);
    CHECK(nodes.next() == restart);
  }
  SUBCASE("primgr hangs, and its server streams") {
    nodes.gone(1);
    nodes.at(2)["replication"]["streaming"] = true;
    CHECK(nodes.next() == restart);
    // The host is gone, which its standbys notice after a minute.
    nodes.at(2)["repmgr"] = {{"running", true}, {"primarySeenSeconds", 12}};
    CHECK(nodes.next().starts_with("Wait: neither primgr nor PostgreSQL on n1 answers."));
    // So without repmgrd.
    nodes.at(2)["repmgr"] = {{"running", false}};
    nodes.at(2)["replication"]["staleSeconds"] = 12;
    CHECK(nodes.next().starts_with("Wait: neither primgr nor PostgreSQL on n1 answers."));
    nodes.at(2)["replication"]["staleSeconds"] = 100;
    CHECK(nodes.next() == restart);
  }
  SUBCASE("a restart does not mend its certificate") {
    nodes.gone(1, {Cause::certificate, "not signed by tls_ca (certificate has expired)"});
    CHECK(nodes.next().find("systemctl") == std::string::npos);
    CHECK(nodes.next().find("certificate has expired") != std::string::npos);
  }
  SUBCASE("primgr is not let in") {
    nodes.down(1, "refuses", "kein Eintrag in pg_hba.conf", "login");
    CHECK(nodes.next() == "root@n1 primgr --setup");
    nodes.at(1)["connections"] = {{"user", "watcher"}};
    CHECK(nodes.next().find("does not admit the role") != std::string::npos);
    nodes.at(2)["nodes"][0]["reachedBy"] = "host=n1 port=5433 user=repmgr dbname=repmgr";
    nodes.down(1, "refuses", "keine Berechtigung", "right");
    CHECK(nodes.next() == "root@n1 primgr --repair grant-role");
  }
  SUBCASE("its server is stopped, and a standby recovers for long") {
    nodes.down(1, "stopped");
    nodes.down(3, "starting");
    CHECK(nodes.next() == "root@n1 primgr --repair start");
  }
  SUBCASE("its server is starting") {
    nodes.down(1, "starting");
    CHECK(nodes.next() == "Wait: PostgreSQL on n1 is starting.");
  }
  SUBCASE("its server can start again") {
    nodes.down(1, "stopped");
    CHECK(nodes.next() == "root@n1 primgr --repair start");
    nodes.at(1)["repmgr"]["noData"] = true;
    CHECK(nodes.next().find("If its disk is not mounted, mount it") != std::string::npos);
  }
}

TEST_CASE("a standby is promoted when the host of the primary is gone, and no repmgrd does it") {
  Nodes nodes;
  nodes.gone(1);
  nodes.at(2)["replication"]["staleSeconds"] = nodes.at(3)["replication"]["staleSeconds"] = 1;
  for (const int id : {2, 3}) nodes.at(id)["repmgr"]["primarySeenSeconds"] = 1;
  CHECK(nodes.next().starts_with("Wait: repmgrd will promote n2"));
  nodes.at(1) = Json::object();
  nodes.no_repmgrd();
  nodes.at(1) = nullptr;
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
  nodes.at(3)["position"] = "0/4000000";
  CHECK(nodes.next() == "root@n3 primgr --repair promote");
  // A standby elsewhere, if the others lack much. Votes from there count, too.
  for (const int id : {2, 3}) nodes.at(id)["consensus"] = "cluster";
  nodes.at(2)["nodes"][2]["site"] = nodes.at(3)["nodes"][2]["site"] = "west";
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
  nodes.at(3)["position"] = "5/0";
  CHECK(nodes.next() == "root@n3 primgr --repair promote");
  nodes.at(2)["timeline"] = 2;  // n3 has WAL of the primary before
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
  nodes.down(3, "starting");
  CHECK(nodes.next() ==
        "Wait: PostgreSQL on n3 is starting, and may have more WAL. Else: root@n2 primgr --repair "
        "promote");
}

TEST_CASE("after a cold start, no failover is expected of a repmgrd that has not been seen") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.gone(1);
  for (const int id : {2, 3}) {
    nodes.at(id)["startedSeconds"] = 2;
    nodes.at(id)["replication"] = {{"streaming", false}};
    nodes.at(id)["repmgr"]["registered"] = false;
  }
  CHECK(nodes.next().starts_with("Start the host of n1"));
  // systemd starts it again and again, and each time it exits when it has not reached n1.
  nodes.at(3)["repmgr"].update(
      {{"running", true}, {"registered", true}, {"primarySeenSeconds", nullptr}});
  CHECK(nodes.next().starts_with("Start the host of n1"));
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = 1;
  CHECK(nodes.next().starts_with("Wait: repmgrd will promote n3"));
}

TEST_CASE("a site that may be cut off gets no second primary at once") {
  Nodes nodes;
  nodes.gone(1);
  nodes.no_repmgrd();
  nodes.at(1) = nullptr;
  for (const int id : {2, 3}) {
    for (const int row : {1, 2}) nodes.at(id)["nodes"][row]["site"] = "west";
  }
  CHECK(nodes.next() ==
        "Start the host of n1, the last primary, or repair the network to it. Else: root@n2 primgr "
        "--repair promote");
  // Nor does one that is cut off alone.
  for (const int id : {2, 3}) {
    for (const int row : {1, 2}) nodes.at(id)["nodes"][row]["site"] = "default";
  }
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
  Nodes alone = nodes;
  alone.gone(2);
  CHECK(alone.next().ends_with(" Else: root@n3 primgr --repair promote"));
  for (const int id : {2, 3}) {
    for (const int row : {1, 2}) nodes.at(id)["nodes"][row]["site"] = "west";
  }
  // Then n1 cannot be Primary without a vote from here.
  for (const int id : {2, 3}) nodes.at(id)["consensus"] = "cluster";
  CHECK(nodes.next() == "root@n2 primgr --repair promote");
}

TEST_CASE("a standby that streams under its former name follows anew") {
  Nodes nodes;
  nodes.at(1)["standbys"][1]["name"] = "n3_old";
  CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
}

TEST_CASE("a standby of a standby that is gone follows the Primary") {
  Nodes nodes;
  nodes.gone(2);
  nodes.at(1)["standbys"] = Json::array();
  nodes.at(1)["nodes"][2]["upstream"] = 2;
  nodes.at(3)["replication"]["streaming"] = false;
  CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
  nodes.at(1)["nodes"][2]["upstream"] = 1;  // it does already
  CHECK(nodes.next().find("--repair follow n1") != std::string::npos);
  nodes.at(1)["startedSeconds"] = 5;
  CHECK(nodes.next() == "Wait: n1 has just started.");
}

TEST_CASE("a server that starts for long is made anew, if that is why") {
  Nodes nodes;
  nodes.down(3, "starting");
  CHECK(nodes.next().starts_with(
      "Wait: PostgreSQL on n3 is starting. Else: root@n3 primgr --repair clone n1"));
  nodes.at(2)["repmgr"]["running"] = false;  // what can be done meanwhile comes first
  CHECK(nodes.next() == "root@n2 primgr --repair restart-repmgrd");
}

TEST_CASE("a node that others have as their upstream is unregistered after these") {
  Nodes nodes;
  nodes.gone(2);
  nodes.gone(3);
  nodes.at(1)["nodes"][2]["upstream"] = 2;
  CHECK(nodes.next().ends_with("primgr --repair unregister n3"));
}

TEST_CASE("an old primary is unregistered as one") {
  Nodes nodes;
  nodes.gone(1);
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  nodes.follows(3, "n2");
  nodes.at(3)["nodes"] = nodes.at(2)["nodes"];
  nodes.at(2)["standbys"] = {{{"name", "n3"}, {"lagBytes", 0}}};
  CHECK(nodes.next().ends_with("root@n2 primgr --repair unregister n1"));
}

TEST_CASE("if the last primary does not start, a standby does") {
  Nodes nodes;
  for (const int id : {1, 2, 3}) {
    nodes.down(id, "stopped");
    const char* from = id == 1 ? "Primary" : "Standby";
    nodes.at(id)["history"] = {{{"from", from}, {"to", "Down"}, {"agoSeconds", 40}}};
  }
  CHECK(nodes.next() == "root@n1 primgr --repair start");
  CHECK(nodes.alternative() == "root@n2 primgr --repair start");
}

TEST_CASE("nothing is made after an old primary") {
  Nodes nodes;
  const Json then_unknown = {{{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 40}},
                             {{"from", "Unknown"}, {"to", "Down"}, {"agoSeconds", 30}}};
  SUBCASE("the last Primary had no votes before it stopped") {
    nodes.writes(1, "Unknown", 1);
    nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 900}}};
    nodes.promoted(2);
    nodes.down(2, "stopped");
    nodes.at(2)["history"] = then_unknown;
    nodes.gone(3);
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
  }
  SUBCASE("its standby is on its timeline") {
    nodes.writes(1, "Unknown", 1);
    nodes.at(3)["timeline"] = 2;
    nodes.at(3)["primary"] = "n2";
    nodes.at(3)["replication"]["streaming"] = false;
    nodes.gone(2);
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
  }
  SUBCASE("it hangs") {
    nodes.promoted(2);
    nodes.writes(2, "Primary", 2);
    nodes.follows(3, "n2");
    nodes.at(3)["nodes"] = nodes.at(2)["nodes"];
    nodes.at(2)["standbys"] = {{{"name", "n3"}, {"lagBytes", 0}}};
    nodes.down(1, "silent");
    nodes.at(1)["history"] = then_unknown;
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
  }
}

TEST_CASE("a failed promotion by repmgrd is not waited for without end") {
  Nodes nodes;
  nodes.gone(1);
  for (const int id : {2, 3}) {
    nodes.at(id)["replication"]["staleSeconds"] = 5;  // no time counts without a primary
    nodes.at(id)["repmgr"]["primarySeenSeconds"] = 5;
  }
  CHECK(nodes.next().starts_with("Wait: repmgrd will promote n2"));
  nodes.at(2)["repmgr"]["primarySeenSeconds"] = 600;
  CHECK(nodes.next().starts_with("repmgrd should have promoted n2"));
  CHECK(nodes.alternative() == "root@n2 primgr --repair promote");
}

TEST_CASE("a second failure before the first one is mended") {
  Nodes nodes;
  SUBCASE("the last primary is gone, and only an older one is there") {
    nodes.promoted(2);
    nodes.at(3)["nodes"] = nodes.at(2)["nodes"];
    nodes.at(3)["nodes"][2]["type"] = "witness";
    nodes.at(3)["primary"] = "n2";
    nodes.writes(3, "Unknown", 0);
    nodes.down(1, "stopped");
    nodes.gone(2);
    CHECK(nodes.next().starts_with("Start the host of n2"));
  }
  SUBCASE("after a power failure nobody knows the last primary") {
    for (const int id : {2, 3}) {
      nodes.down(id, "stopped");
      nodes.at(id)["nodes"] = Json::array();
    }
    nodes.gone(1);
    CHECK(nodes.next() == "root@n2 primgr --repair start");
  }
}

TEST_CASE("a promoted node gets the votes of the others before any of them is declared lost") {
  Nodes nodes;
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  SUBCASE("n3 still follows n1, whose server is stopped") {
    nodes.down(1, "stopped");
    CHECK(nodes.next() == "root@n3 primgr --repair follow n2");
    nodes.follows(3, "n2");
    nodes.writes(2, "Primary", 2);
    nodes.at(2)["standbys"] = {{{"name", "n3"}, {"lagBytes", 0}}};
    CHECK(nodes.next().find("--repair rejoin n2") != std::string::npos);
  }
  SUBCASE("a second server that was promoted by hand is not started again") {
    nodes = {};
    nodes.down(2, "stopped");
    CHECK(nodes.next() == "root@n2 primgr --repair start");
    nodes.at(2)["history"] = {{{"from", "Unknown"}, {"to", "Down"}}};
    CHECK(nodes.next().find("--repair rejoin") != std::string::npos);
  }
  SUBCASE("it was promoted without repmgr") {
    nodes.gone(1);
    nodes.at(2)["primary"] = "n1";
    CHECK(nodes.next() == "root@n2 primgr --repair register");
  }
  SUBCASE("the others are gone") {
    nodes.gone(1);
    nodes.gone(3, Cause::unreachable);
    CHECK(nodes.next().ends_with("Else: root@n2 primgr --lost n1 n3"));
  }
  SUBCASE("the old primary is back, and n2 is Primary") {
    nodes.follows(3, "n2");
    nodes.writes(1, "Unknown", 1);
    nodes.writes(2, "Primary", 2);
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
  }
}

TEST_CASE("during split brain, no primary is told to register again") {
  Nodes nodes;
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  REQUIRE_FALSE(nodes.told().at(0).row.active);
  CHECK(describe_lacks(nodes.told(), false) == std::vector<std::string>());
  // The only primary with a quorum is told to.
  CHECK(describe_lacks(nodes.told(), true) ==
        std::vector<std::string>{"repmgr.nodes has n1 as inactive, so repmgrd does not count it. "
                                 "Run there as root: primgr --repair register"});
}

TEST_CASE("a drain hides no step for a fault") {
  Nodes nodes;
  nodes.at(2)["drain"] = {{"since", "now"}};
  SUBCASE("on a later node") {
    nodes.at(3)["replication"]["replayPaused"] = true;
    CHECK(nodes.next() == "root@n3 primgr --repair resume-replay");
  }
  SUBCASE("that only a failover would show") {
    nodes.at(3)["repmgr"]["running"] = false;
    CHECK(nodes.next() == "root@n3 primgr --repair restart-repmgrd");
  }
}

TEST_CASE("what keeps a node from serving, or a failover from working") {
  Nodes nodes;
  const auto changed = [&](int id, const char* key, const Json& value) {
    Nodes other = nodes;
    other.at(id)[key] = value;
    return other.next();
  };
  const Json subscription = {{"name", "orders"}, {"lagBytes", 0}, {"state", "logical"}};
  Json standbys = nodes.at(1)["standbys"];
  standbys.push_back(subscription);
  CHECK(changed(1, "standbys", standbys) == "");
  Json repmgr = nodes.at(1)["repmgr"];
  repmgr["noSpace"] = true;
  CHECK(changed(1, "repmgr", repmgr).starts_with("The disk of n1 is full"));
  CHECK(changed(2, "drain", {{"since", "now"}}) == "root@n2 primgr --undrain");
  CHECK(changed(1, "readOnly", true).find("--repair allow-writes") != std::string::npos);
  CHECK(changed(3, "primary", "n9") == "root@n3 primgr --repair follow n1");
  nodes.at(2)["replication"]["replayPaused"] = true;
  CHECK(nodes.next() == "root@n2 primgr --repair resume-replay");
  nodes = {};
  nodes.at(3)["repmgr"]["running"] = false;
  CHECK(nodes.next() == "root@n3 primgr --repair restart-repmgrd");
  nodes.at(3)["repmgr"] = {{"running", true}, {"paused", true}, {"automatic", true}};
  CHECK(nodes.next() == "root@n3 primgr --repair unpause-repmgrd");
  nodes = {};
  nodes.at(1)["nodes"][1]["active"] = false;
  CHECK(nodes.next() == "root@n2 primgr --repair register n1");
  nodes = {};
  nodes.gone(3);
  CHECK(nodes.next() ==
        "Start the host of n3, or repair the network to it. Else: root@n1 primgr --repair "
        "unregister n3");
}

TEST_CASE("a standby that cannot follow again is made anew, or rewound") {
  Nodes nodes;
  nodes.at(3)["replication"]["streaming"] = false;
  nodes.at(1)["standbys"].erase(1);
  const std::string clone = "root@n3 primgr --repair clone n1";
  SUBCASE("it can follow") {
    nodes.at(1)["oldestWal"] = "0/3000000";
    CHECK(nodes.next().find("--repair follow n1") != std::string::npos);
    nodes.at(1)["configuredSeconds"] = 60;  // since then it is no reason
    nodes.at(3)["replication"]["streamedAgoSeconds"] = 100;
    CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
  }
  SUBCASE("it does not reach the Primary") {
    nodes.at(3)["unanswered"] = {{{"name", "n1"}}};
    CHECK(nodes.next().starts_with("n3 does not reach n1: repair the network between them."));
  }
  SUBCASE("the WAL that it needs is gone") {
    nodes.at(1)["oldestWal"] = "0/4000000";
    CHECK(nodes.next().find(" its position advances. Else: " + clone) != std::string::npos);
  }
  SUBCASE("it has WAL of the old primary") {
    nodes.at(1)["timeline"] = 2;
    nodes.at(1)["promotedAt"] = "0/2FFFFFF";
    CHECK(nodes.next().find("--repair rejoin n1") != std::string::npos);
    nodes.at(1)["promotedAt"] = "0/3000000";
    CHECK(nodes.next().find("--repair follow n1") != std::string::npos);
  }
  SUBCASE("its data are gone") {
    nodes.down(3, "stopped");
    CHECK(nodes.next() == "root@n3 primgr --repair start");
    nodes.at(3)["repmgr"]["noData"] = true;
    CHECK(nodes.next().starts_with(clone));
  }
  SUBCASE("it takes writes on the timeline of the Primary") {
    nodes.writes(3, "Unknown", 1);
    CHECK(nodes.next().starts_with(clone));
  }
}

TEST_CASE("a standby that does not replay") {
  Nodes nodes;
  Json& replication = nodes.at(3)["replication"];
  nodes.at(1)["standbyLimits"] = "200 8 10 0 64";
  nodes.at(3)["standbyLimits"] = "200 8 10 0 64";
  replication["replayPaused"] = true;
  CHECK(nodes.next() == "root@n3 primgr --repair resume-replay");
  SUBCASE("to resume would end its server") {
    nodes.at(3)["standbyLimits"] = "100 8 10 0 64";
    CHECK(nodes.next() == "root@n3 primgr --repair raise-limits n1");
  }
  SUBCASE("to resume would promote it") {
    replication["recoveryTarget"] = "recovery_target_name";
    CHECK(nodes.next() == "root@n3 primgr --repair clear-recovery-target");
  }
  SUBCASE("it is late on purpose, in a location of its own") {
    replication["applyDelaySeconds"] = 3600;
    nodes.at(1)["nodes"][2]["site"] = "late";
    CHECK(nodes.next() == "");
    nodes.at(3)["standbyLimits"] = "100 8 10 0 64";
    CHECK(nodes.next() == "root@n3 primgr --repair raise-limits n1");
    replication["recoveryTarget"] = "recovery_target_time";
    CHECK(nodes.next() == "");
    replication["replayBlocked"] = true;  // by the dump that saves what was deleted
    replication["replayLagSeconds"] = 4000;
    CHECK(nodes.next() == "");
    replication["streaming"] = false;
    nodes.at(1)["standbys"].erase(1);
    CHECK(nodes.next() == "");
  }
  SUBCASE("queries block it") {
    replication["replayPaused"] = false;
    replication["replayBlocked"] = true;
    CHECK(nodes.next() == "");
    replication["replayLagSeconds"] = 11;
    CHECK(nodes.next().find("--repair cancel-queries") != std::string::npos);
    replication["conflictEnds"] = true;
    CHECK(nodes.next() == "");
    // The operator may still ask for that repair.
    const std::vector<Node_Status> told = nodes.told();
    CHECK(find_repairs_for(Cluster_View(told), told[2]).at(0).repair == Repair::cancel_queries);
  }
  SUBCASE("a promoted node needs its vote, and it cannot know that node") {
    nodes.down(1, "stopped");
    nodes.promoted(2);
    nodes.writes(2, "Unknown", 0);
    replication["replayPaused"] = true;
    CHECK(nodes.next() == "root@n3 primgr --repair resume-replay");
    replication["replayPaused"] = false;
    replication["applyDelaySeconds"] = 600;
    CHECK(nodes.next().find("--repair clear-apply-delay") != std::string::npos);
    replication["applyDelaySeconds"] = 0;
    replication["replayLagSeconds"] = 11;
    replication["streaming"] = replication["replayBlocked"] = true;
    CHECK(nodes.next().find("--repair cancel-queries") != std::string::npos);
  }
}

TEST_CASE("the node that was Primary last goes on, not the one before") {
  Nodes nodes;
  const auto was_primary = [&](int id, int seconds) {
    nodes.at(id)["history"] = {
        {{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", seconds}},
        {{"from", "Down"}, {"to", nullptr}, {"agoSeconds", 1}},
    };
  };
  was_primary(1, 900);
  was_primary(2, 60);
  for (const int id : {1, 2, 3}) nodes.down(id, "stopped");
  SUBCASE("all servers are stopped") {
    CHECK(nodes.next() == "root@n2 primgr --repair start");
  }
  SUBCASE("the one before was started") {
    nodes.writes(1, "Unknown", 1);
    nodes.at(1)["database"] = "up";
    nodes.at(1)["primary"] = "n1";
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
  }
}

TEST_CASE("nobody goes back to a server that was Primary before one that is gone") {
  Nodes nodes;
  // n1 was Primary long ago, then n2. n3 was promoted when that was lost.
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 900000}}};
  nodes.gone(2);
  nodes.promoted(3);
  nodes.writes(3, "Unknown", 0);
  nodes.at(3)["nodes"][1]["type"] = "primary";
  nodes.at(3)["nodes"][1]["active"] = false;
  CHECK(nodes.next().starts_with("root@n1 primgr --repair rejoin n3"));
  // What n1 has read of repmgr.nodes says that n2 was the one before.
  nodes.at(1)["nodes"][1]["type"] = "primary";
  nodes.at(1)["nodes"][1]["active"] = false;
  CHECK(nodes.next() == "root@n3 primgr --repair stop");
}

TEST_CASE("of two Primaries the one that was promoted later goes on, whoever was it before") {
  Nodes nodes;
  nodes.writes(2, "Primary", 2);
  nodes.at(2)["timeline"] = 2;
  nodes.at(2)["primary"] = "n2";
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", nullptr}, {"agoSeconds", 10800}},
                            {{"from", nullptr}, {"to", "Primary"}, {"agoSeconds", 9}}};
  CHECK(nodes.next().starts_with("root@n1 "));
}

TEST_CASE("who was declared lost long ago decides nothing between two other Primaries") {
  Nodes nodes;
  nodes.writes(2, "Primary", 2);
  nodes.at(2)["timeline"] = 2;
  nodes.at(2)["primary"] = "n2";
  nodes.at(1)["lost"] = {{"names", {"n3"}}};
  CHECK(nodes.next().starts_with("root@n1 "));
  nodes.at(1)["lost"] = {{"names", {"n2"}}};
  CHECK(nodes.next().starts_with("root@n2 "));
}

TEST_CASE(
    "the last primary goes on, although an older one is gone, and its own host was restarted") {
  Nodes nodes;
  nodes.gone(1);
  nodes.down(2, "stopped");
  nodes.at(2)["nodes"] = Json::array();
  nodes.at(2)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 300}}};
  nodes.promoted(3);
  nodes.writes(3, "Unknown", 0);
  nodes.at(3)["nodes"][1]["type"] = "primary";
  nodes.at(3)["nodes"][1]["active"] = false;
  CHECK(nodes.next().starts_with("root@n3 primgr --repair stop"));
}

TEST_CASE("a node that was promoted is not stopped for the end of a record that it lacks") {
  Nodes nodes;
  nodes.gone(1);
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 1);
  nodes.at(2)["promotedAt"] = "87/F7B1FF88";
  nodes.at(3)["position"] = "87/F7C20000";
  nodes.at(3)["replication"]["replayedPosition"] = "87/F7B1FF88";
  CHECK(nodes.next() == "root@n3 primgr --repair follow n2");
  SUBCASE("replay has gone on") {
    nodes.at(3)["replication"]["replayedPosition"] = "87/F7B1FFC0";
  }
  SUBCASE("replay is paused before a whole record") {
    nodes.at(3)["replication"]["replayPaused"] = true;
  }
  CHECK(nodes.next().starts_with("root@n2 primgr --repair stop"));
}

TEST_CASE("what a hurried operator leaves behind is put right") {
  Nodes nodes;
  SUBCASE("a node that lives was declared lost on a standby") {
    nodes.at(2)["lost"] = {{"names", {"n1"}}};
    CHECK(nodes.next() == "root@n2 primgr --found");
  }
  SUBCASE("n3 still streams from n2, which was the primary before") {
    nodes.at(2)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 300}},
                              {{"from", "Down"}, {"to", "Standby"}, {"agoSeconds", 200}}};
    nodes.at(1)["standbys"] = {{{"name", "n2"}, {"lagBytes", 0}}};
    nodes.at(3)["replication"]["from"] = "n2";
    CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
  }
  SUBCASE("n3 was unregistered while it was off") {
    nodes.at(1)["nodes"].erase(2);
    nodes.at(3)["replication"] = {{"streaming", false}, {"streamedAgoSeconds", 1000}};
    nodes.at(3)["primary"] = "n2";
    CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
  }
}

TEST_CASE("a data directory that is being filled is not deleted") {
  Nodes nodes;
  nodes.down(3, "stopped");
  nodes.at(3)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 300}}};
  nodes.at(1)["standbys"] = {{{"name", "n2"}}, {{"name", "pg_basebackup"}, {"state", "backup"}}};
  CHECK(nodes.next().starts_with("A base backup of n1 is running"));
}

TEST_CASE("a primary that is restored to a point in time is neither replaced nor driven past it") {
  Nodes nodes;
  nodes.follows(1, "n1");
  nodes.at(1)["replication"] = {
      {"streaming", false}, {"replayPaused", true}, {"recoveryTarget", "recovery_target_time"}};
  CHECK(nodes.next().find("is being restored") != std::string::npos);
}

TEST_CASE("an old primary that is alone does not hide that another one came after it") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 900000}}};
  nodes.gone(2);
  for (int id : {1, 3}) nodes.at(id)["nodes"][2]["type"] = "witness";
  nodes.writes(3, "Unknown", 0);
  nodes.at(3)["primary"] = "n2";
  nodes.at(1)["votes"]["voters"][2]["names"] = "n2";
  CHECK(nodes.next().find("it was the primary after n1") != std::string::npos);
}

TEST_CASE("a standby that may have more rows is started before another one is promoted") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.gone(1);
  nodes.down(3, "stopped");
  CHECK(nodes.next() == "root@n3 primgr --repair start");
}

TEST_CASE("nobody is declared lost who lives beyond a cut network") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.gone(2);
  nodes.gone(3);
  CHECK(nodes.next().ends_with("Else: root@n1 primgr --lost n2 n3"));
  CHECK(nodes.next().find("another node may be the primary") == std::string::npos);
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 60}}};
  CHECK(nodes.next().find("another node may be the primary") != std::string::npos);
  nodes.at(1)["loadBalancers"] = {{{"up", false}, {"totalWeight", 1}, {"ageSeconds", 0.1}}};
  CHECK(nodes.next().find("do not declare any node lost") != std::string::npos);
}

TEST_CASE("a load balancer reaches each node but the Primary") {
  Nodes nodes;
  nodes.at(2)["loadBalancers"] = {
      {{"up", false}, {"totalWeight", 0}, {"forWrites", true}, {"ageSeconds", 0.1}}};
  CHECK(nodes.next() == "root@n2 primgr --repair switchover");
  // The command is still right when another standby is a little ahead a moment later.
  nodes.at(3)["position"] = "0/3000100";
  CHECK(nodes.next() == "root@n2 primgr --repair switchover");
  nodes.at(1)["position"] = nodes.at(3)["position"] = "0/9000000";
  CHECK(nodes.next().find("root@n2") == std::string::npos);
  nodes.at(1)["loadBalancers"] = {{{"up", true}, {"totalWeight", 1}, {"ageSeconds", 0.1}}};
  CHECK(nodes.next() == "");
}

TEST_CASE("of two Primaries none is stopped by hearsay") {
  Nodes nodes;
  nodes.gone(2);
  nodes.claimed = {2};
  CHECK(nodes.next().starts_with(
      "Two nodes accept writes (split brain), and n2 does not answer here"));
}

TEST_CASE("a standby that is late on purpose keeps its delay after a failover") {
  Nodes nodes;
  nodes.at(1)["nodes"][2]["site"] = "late";
  nodes.at(3)["primary"] = "n2";
  nodes.at(3)["replication"]["applyDelaySeconds"] = 3600;
  CHECK(nodes.next() == "");
  nodes.at(1)["standbys"].erase(1);
  nodes.at(3)["replication"]["streaming"] = false;
  CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
  for (const char* has_wal : {"replayOnSchedule", "replayPaused", "replayBlocked"}) {
    CAPTURE(has_wal);
    nodes.at(3)["replication"][has_wal] = true;
    CHECK(nodes.next() == "");
    nodes.at(3)["replication"][has_wal] = false;
  }
}

TEST_CASE("nobody is told to start a host that was declared lost") {
  Nodes nodes;
  nodes.gone(3);
  nodes.at(1)["lost"] = {{"names", {"n3"}}};
  CHECK(nodes.next() == "root@n1 primgr --repair unregister n3");
}

TEST_CASE("repmgrd replaces no server that is stopped since another one is Primary") {
  Nodes nodes;
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  CHECK(nodes.next() == "root@n1 primgr --repair stop");  // n3 follows n1
  for (Json& document : nodes.documents) document["repmgr"]["paused"] = true;
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  nodes.at(1)["repmgr"]["unit"] = "postgresql@15-main";
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
}

TEST_CASE("two nodes that were promoted on one timeline") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.promoted(2);
  nodes.promoted(3);
  nodes.writes(2, "Unknown", 1);
  nodes.writes(3, "Unknown", 1);
  CHECK(nodes.next().find("--repair clone n2") != std::string::npos);
}

TEST_CASE("a standby that was started as a primary gives way to the primary, also if it is ahead") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 100}}};
  nodes.writes(3, "Unknown", 1);
  nodes.at(3)["position"] = "0/4000000";
  CHECK(nodes.next().starts_with("root@n3 primgr --repair clone n1"));
  CHECK(nodes.next().find("--repair clone") != std::string::npos);
}

TEST_CASE("a cluster that was restored from a backup") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  Json& voter = nodes.at(1)["votes"]["voters"][1];
  voter["error"] = "has voted for a Primary on the newer timeline 6";
  CHECK(nodes.next() != "root@n2 primgr --forget-timeline");  // no decision reads a text
  voter["cause"] = "newerTimeline";
  CHECK(nodes.next() == "root@n2 primgr --forget-timeline");
  nodes.down(3, "stopped");  // it may have newer data
  CHECK(nodes.next() == "root@n3 primgr --repair start");
}

TEST_CASE("a primary that lacks rows of its standbys is stopped, and cloned from one of them") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.writes(1, "Unknown", 1);
  nodes.orphaned();
  nodes.at(2)["lostWal"] = nodes.at(3)["lostWal"] = "n1";
  nodes.at(3)["position"] = "0/3000100";
  const auto steps = nodes.steps();
  REQUIRE(steps.size() == 2);
  CHECK(steps[0] == "root@n1 primgr --repair stop");
  CHECK(steps[1] == "root@n2 primgr --forget-timeline");
  for (const bool has_passed : {true, false}) {
    nodes.at(1)["position"] = has_passed ? "0/3000200" : "0/3000000";
    const std::vector<Node_Status> told = nodes.told();
    const Step stop = make_step(diagnose(Cluster_View(told)).at(0));
    CHECK(stop.risk.starts_with("Run no query on n1"));
    CHECK((count(stop.why, "pg_dump") == 1) == has_passed);
  }
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 100}}};
  CHECK(nodes.next() == "root@n3 primgr --repair promote");
  nodes.promoted(3);
  nodes.writes(3, "Primary", 3);
  nodes.at(3)["standbys"] = {{{"name", "n2"}, {"lagBytes", 0}}};
  nodes.follows(2, "n3");
  CHECK(nodes.next().starts_with("root@n1 primgr --repair clone n3"));
}

TEST_CASE("a primary that goes on without rows gets the votes that are still missing") {
  Nodes nodes;
  nodes.at(3)["lostWal"] = "n1";
  CHECK(nodes.next() == "root@n3 primgr --forget-timeline");
}

TEST_CASE("lost commits are not given up while the primary's quorum may be about to expire") {
  Nodes nodes;
  nodes.at(2)["lostWal"] = "n1";
  nodes.at(1)["startedSeconds"] = 3;
  CHECK(nodes.next().starts_with("Wait: n1 has lost WAL"));
  nodes.at(1)["startedSeconds"] = 9;
  CHECK(nodes.next() == "root@n2 primgr --forget-timeline");
}

TEST_CASE("a witness is started, and never made a standby") {
  Nodes nodes;
  nodes.at(1)["nodes"][2]["type"] = "witness";
  nodes.down(3, "stopped");
  nodes.at(3)["history"] = {{{"from", "Unknown"}, {"to", "Down"}}};
  CHECK(nodes.next() == "root@n3 primgr --repair start");
  nodes.at(3)["repmgr"]["noData"] = true;
  CHECK(nodes.next().starts_with("The data directory of the witness n3 is empty"));
}

TEST_CASE("mistakes in files and tables") {
  Nodes nodes;
  SUBCASE("a lock on repmgr.nodes, which the standbys have, too") {
    nodes.at(2)["nodesProblem"] = "storniere Anfrage wegen Zeitüberschreitung einer Sperre";
    nodes.at(2)["nodesCause"] = "locked";
    CHECK(nodes.next().starts_with("root@n2 primgr --repair unlock-nodes"));
    nodes.at(1)["nodesProblem"] = nodes.at(2)["nodesProblem"];
    nodes.at(1)["nodesCause"] = "locked";
    CHECK(nodes.next().starts_with("root@n1 primgr --repair unlock-nodes"));
  }
  SUBCASE("the host in repmgr.nodes does not exist") {
    nodes.gone(2, {"the name db2 does not resolve", Cause::unresolved});
    CHECK(nodes.next() == "root@n2 primgr --repair register n1");
  }
  SUBCASE("that of the witness does not") {
    nodes.at(1)["nodes"][1]["type"] = "witness";
    nodes.gone(2, {"the name db2 does not resolve", Cause::unresolved});
    CHECK(nodes.next() == "root@n2 primgr --repair register n1");
  }
  SUBCASE("two primgr have the same name") {
    nodes.gone(2, {Cause::another_node, "n3"});
    CHECK(nodes.next() == "root@n2 primgr --repair set-node-name");
  }
  SUBCASE("the standby that repmgrd would take has failover = manual") {
    nodes.at(2)["repmgr"]["automatic"] = false;
    CHECK(nodes.next() == "root@n2 primgr --repair enable-failover");
  }
  SUBCASE("primgr looks for the server where it is not") {
    nodes.down(2, "stopped");
    CHECK(nodes.next() == "root@n2 primgr --repair start");
    nodes.at(1)["standbys"][0]["silentSeconds"] = 3;
    CHECK(nodes.next() == "root@n2 primgr --repair reset-conninfo");
  }
  SUBCASE("primgr logs in over TCP") {
    nodes.down(2, "refuses", "no pg_hba.conf entry", "login");
    nodes.at(2)["connections"] = {{"overTcp", true}};
    CHECK(nodes.next() == "root@n2 primgr --repair reset-conninfo");
  }
  SUBCASE("consensus differs") {
    for (Json& document : nodes.documents) document["consensus"] = "site";
    nodes.at(3)["consensus"] = nullptr;
    CHECK(nodes.next() == "");
    nodes.at(3)["consensus"] = "cluster";
    CHECK(nodes.next().find("--repair set-consensus") != std::string::npos);
  }
  SUBCASE("the role may not log in, as a standby notices") {
    nodes.down(2, "refuses", "role \"primgr\" is not permitted to log in", "right");
    CHECK(nodes.next() == "root@n1 primgr --setup");
  }
  SUBCASE("repmgr.nodes has another host for n2, or names it as a primary, or names none") {
    nodes.at(1)["elsewhere"] = {{{"name", "n2"}, {"answersAt", "10.0.0.2"}}};
    CHECK(nodes.next() == "root@n2 primgr --repair register n1");
    nodes.at(1)["elsewhere"] = nullptr;
    nodes.at(1)["primaryRows"] = {"n1", "n2"};
    CHECK(nodes.next() == "root@n2 primgr --repair register n1");
    nodes.at(1)["nodesProblem"] = "it lists no active primary";
    nodes.at(1)["nodesCause"] = "noPrimaryRow";
    CHECK(nodes.next() == "root@n1 primgr --repair register");
  }
}

TEST_CASE("a failed rehearsal comes before a registration only if it can have caused the need") {
  Nodes nodes;
  for (Json& document : nodes.documents) {
    document["rehearsal"]["failures"] = {{{"check", "host"}, {"error", "It has failed."}}};
  }
  SUBCASE("repmgrd has marked its node as inactive") {
    nodes.at(1)["nodes"][1]["active"] = false;
    CHECK(nodes.next() == "root@n2 primgr --rehearse");
    CHECK(nodes.alternative().ends_with("root@n2 primgr --repair register n1"));
  }
  SUBCASE("the row has a wrong host") {
    nodes.at(1)["elsewhere"] = {{{"name", "n2"}, {"answersAt", "10.0.0.2"}}};
    CHECK(nodes.next() == "root@n2 primgr --repair register n1");
  }
  SUBCASE("no row names the primary") {
    nodes.at(1)["nodesProblem"] = "it lists no active primary";
    nodes.at(1)["nodesCause"] = "noPrimaryRow";
    CHECK(nodes.next() == "root@n1 primgr --repair register");
  }
  SUBCASE("the node's row was removed") {
    for (Json& document : nodes.documents) document["nodes"].erase(0);
    nodes.at(1)["nodesProblem"] = "it lists no active primary";
    nodes.at(1)["nodesCause"] = "noPrimaryRow";
    std::vector<Node_Status> told = nodes.told();
    told[0].row = {.name = "n1"};  // all that a daemon knows without its row
    CHECK(diagnose(Cluster_View(told)).at(0).repair == Repair::register_node);
  }
}

TEST_CASE("a wrong database name in a node's row is corrected by --setup on that node") {
  Nodes nodes;
  for (Json& document : nodes.documents) {
    document["nodes"][1]["reachedBy"] = "host=n2 user=repmgr dbname=wrong";
    document["rehearsal"]["failures"] = Json::array();
  }
  const auto fail = [&](int id, const char* check) {
    nodes.at(id)["rehearsal"]["failures"] = {{{"check", check}, {"error", "It has failed."}}};
  };
  SUBCASE("the other nodes cannot log in") {
    for (const int id : {1, 3}) fail(id, "node-logins");
    CHECK(nodes.next() == "root@n2 primgr --setup");
  }
  SUBCASE("a rehearsal has failed for another reason") {
    fail(1, "commands");
    CHECK(nodes.next() == "root@n1 primgr --rehearse");
  }
  SUBCASE("that node cannot log in either, so the other rows may be the wrong ones") {
    for (const int id : {1, 2, 3}) fail(id, "node-logins");
    CHECK(nodes.next() == "root@n1 primgr --rehearse");
  }
}

TEST_CASE("commits that wait for a standby") {
  Nodes nodes;
  const std::string reset = "root@n1 primgr --repair commit-without-standby";
  nodes.at(1)["standbys"][0]["sync"] = "sync";
  nodes.at(1)["standbys"][1]["sync"] = "async";
  nodes.at(1)["synchronousStandbyNames"] = "n2, n3";
  CHECK(nodes.next() == "");
  nodes.at(1)["synchronousStandbyNames"] = "ANY 2 (n2, n3)";
  CHECK(nodes.next() == reset);
  nodes.at(1)["standbys"][1]["sync"] = "potential";  // it catches up
  CHECK(nodes.next() == "Wait: commits resume when n3 has caught up. Else: " + reset);
  nodes.at(1)["standbys"][1]["sync"] = "async";
  nodes.at(1)["synchronousStandbyNames"] = "n2";
  nodes.at(1)["standbys"].erase(0);
  SUBCASE("its host is gone") {
    nodes.gone(2);
    CHECK(nodes.next() == reset);
    nodes.at(1)["nodes"][2]["type"] = "witness";  // which never streams
    nodes.writes(3, "Unknown", 0);
    CHECK(nodes.next() == reset);
  }
  SUBCASE("it is stopped") {
    nodes.down(2, "stopped");
    CHECK(nodes.next() == "root@n2 primgr --repair start");
  }
  SUBCASE("it has just started") {
    nodes.at(2)["replication"]["streaming"] = false;
    nodes.at(2)["stateSeconds"] = 1;
    CHECK(nodes.next() == "Wait: n2 has just started. Else: " + reset);
  }
  SUBCASE("it was the primary before, and still takes writes") {
    nodes.at(1)["timeline"] = 2;
    nodes.writes(2, "Unknown", 1);
    CHECK(nodes.next() == reset);  // to make it a standby takes longer
  }
}

TEST_CASE("who promotes by hand hears nothing of repmgrd") {
  Nodes nodes;
  nodes.no_repmgrd();
  for (Json& document : nodes.documents) document["repmgr"]["automatic"] = false;
  CHECK(nodes.next() == "");
}

TEST_CASE("a standby that nobody has registered gets no step, but can be registered on its host") {
  Nodes nodes;
  nodes.at(1)["standbys"].push_back({{"name", "n4"}, {"lagBytes", 0}});
  CHECK(nodes.next() == "");
  const std::vector<Node_Status> told = nodes.told();
  const Cluster_View view(told);
  Node_Status unregistered;
  unregistered.row.name = "n4";
  CHECK(find_repairs_for(view, unregistered).back().repair == Repair::register_node);
  CHECK(find_repairs_for(view, told.at(1)).empty());
}

TEST_CASE("a node that streams under another name follows the primary again") {
  Nodes nodes;
  nodes.at(1)["standbys"][1]["name"] = "old";
  CHECK(nodes.next() == "root@n3 primgr --repair follow n1");
}

// A server may speak German, and a sentence may be written anew.
TEST_CASE("no decision reads a sentence") {
  for (const char* room : {"daemon/api", "node/core", "node/peers", "node/rules"}) {
    for (const auto& file : std::filesystem::directory_iterator(room)) {
      CAPTURE(file.path().string());
      CHECK(matches(read_file(file.path()),
                    R"((?:find|contains|starts_with|ends_with|== ?)\(?"[^"\n]*[a-z] [a-z][^"\n]*")")
                .empty());
    }
  }
}

TEST_CASE("a standby whose host is down is not mistaken for a wrong synchronous setting") {
  Nodes nodes;
  for (Json& document : nodes.documents) document["synchronousStandbyNames"] = "ANY 1 (n1, n2, n3)";
  nodes.at(1)["standbys"] = {{{"name", "n2"}, {"sync", "quorum"}}};
  nodes.gone(3);
  const std::vector<Node_Status> told = nodes.told();
  const Advices advices = diagnose(Cluster_View(told));
  REQUIRE_FALSE(advices.empty());
  CHECK(advices.front().fill(advices.front().why).starts_with("Start the host of n3"));
}

TEST_CASE("a host is said to answer only if it was heard after its daemon fell silent") {
  Nodes nodes;
  nodes.gone(3);
  nodes.at(1)["standbys"][1]["silentSeconds"] = 5;
  const auto next_after = [&](int silence) {
    for (const int id : {1, 2})
      nodes.at(id)["lastAnswers"] = {{{"name", "n3"}, {"agoSeconds", silence}}};
    return nodes.next();
  };
  CHECK(next_after(6).starts_with("Start the host of n3"));
  CHECK(next_after(10).starts_with("root@n3 systemctl restart primgr"));
}

TEST_CASE("a repair that is running is not offered") {
  Nodes nodes;
  nodes.down(3, "stopped");
  nodes.at(2)["repair"]["running"] = {{"name", "register"}, {"agoSeconds", 1}};
  CHECK(nodes.next() == "root@n3 primgr --repair start");
  nodes.at(3)["repair"]["running"] = {{"name", "clone"}, {"agoSeconds", 120}};
  REQUIRE(nodes.steps().size() == 1);
  CHECK(nodes.next().starts_with("On n3, the repair clone has been running for 2 min"));
}

TEST_SUITE_END();
