// What --status and --check-cluster say in the seconds after routine work.

#include "cluster/advice/settling.hpp"

#include "cluster/status/assessment.hpp"
#include "tests/monitoring_rule.hpp"
#include "tests/settled_nodes.hpp"

TEST_SUITE_BEGIN("settling");

TEST_CASE("repmgrd that a switchover has paused gets a wait, and its repair after the deadline") {
  Settled_Nodes nodes;
  nodes.at(2)["repmgr"]["paused"] = true;
  nodes.switched_over(3s);
  CHECK(nodes.step().why.starts_with("Wait: n1 has just become the primary."));
  CHECK(print_cluster_status(nodes.status()).find("--repair") == std::string::npos);
  CHECK(worst_finding(nodes.status()) == checks::Level::warning);

  nodes.switched_over(time_to_switch_over);
  CHECK(nodes.step().repair == "unpause-repmgrd");
  CHECK(worst_finding(nodes.status()) == checks::Level::problem);
}

TEST_CASE("a vote that the primary has not waited for is no fault while its voter answers") {
  Settled_Nodes nodes;
  nodes.at(1)["votes"]["counted"] = 2;
  nodes.at(1)["votes"]["voters"][2] = {
      {"name", "n3"}, {"counts", false}, {"error", "timed out"}, {"cause", "timedOut"}};
  nodes.at(1)["votes"]["voters"][2]["ageSeconds"] = 3;
  const auto has_problem = [&] {
    return std::ranges::count(find_problems(nodes.told().front()), Problem::Kind::missing_votes,
                              &Problem::cause) > 0;
  };
  CHECK_FALSE(has_problem());
  CHECK(nodes.status().verdict->health == Health::healthy);

  nodes.at(1)["unanswered"] = {{{"name", "n3"}, {"error", "timed out"}, {"cause", "timedOut"}}};
  CHECK(has_problem());
  CHECK(nodes.status().verdict->health == Health::degraded);
}

TEST_CASE("a restart explains a missing vote for some seconds") {
  for (const char* age : {"uptimeSeconds", "startedSeconds"}) {
    CAPTURE(age);
    Settled_Nodes nodes;
    nodes.at(3)[age] = 1;
    CHECK(nodes.status().steps.empty());
    nodes.at(1)["problems"] = {"n3 is not voting"};
    CHECK(nodes.step().why.starts_with("Wait: "));
    nodes.at(3)[age] = in_seconds(time_to_settle);
    CHECK(nodes.step().why.starts_with("On n1, n3 is not voting."));
  }
}

TEST_CASE("a vote from before the voter's boot does not make the cluster healthy") {
  Settled_Nodes nodes;
  nodes.at(2)["uptimeSeconds"] = 1;
  REQUIRE(nodes.status().verdict->health == Health::healthy);  // the daemon has only restarted

  nodes.at(2)["unknownLeaseSeconds"] = 13;
  SUBCASE("it waits for its own lease") {}
  SUBCASE("it waits for a longer lease that it had before") {
    nodes.at(2)["uptimeSeconds"] = 30;
  }
  const Cluster_Status status = nodes.status();
  CHECK(status.verdict->summary ==
        "n1 accepts writes, but n2 has just started, and cannot vote yet.");
  CHECK(status.verdict->health == Health::degraded);
  CHECK(status.verdict->is_settling);
  CHECK(status.sites.at(0).failover.losses == 0U);
  CHECK(nodes.step().why.starts_with("Wait: primgr on n2 has just started."));
}

TEST_CASE("a restart postpones no step for a fault that stays") {
  Settled_Nodes nodes;
  nodes.at(3)["uptimeSeconds"] = 1;
  SUBCASE("repmgrd is paused without a switchover") {
    nodes.at(2)["repmgr"]["paused"] = true;
  }
  SUBCASE("repmgrd is stopped") {
    nodes.at(2)["repmgr"]["running"] = false;
  }
  SUBCASE("replay is paused") {
    nodes.at(2)["replication"]["replayPaused"] = true;
  }
  SUBCASE("a server is down") {
    nodes.down(2, "stopped");
  }
  SUBCASE("a second server accepts writes") {
    nodes.writes(2, "Unknown", 0);
  }
  CHECK_FALSE(nodes.status().verdict->is_settling);
  CHECK_FALSE(nodes.step().command.empty());
}

TEST_CASE("a restart does not hide that the primary has lost WAL") {
  Settled_Nodes nodes;
  nodes.at(1)["startedSeconds"] = 3;
  nodes.at(2)["lostWal"] = "n1";
  CHECK_FALSE(nodes.status().verdict->is_settling);
  CHECK(nodes.step().risk.starts_with("Run no query on n1"));
}

TEST_CASE("a restart does not excuse a problem that --check-cluster has seen before it") {
  Settled_Nodes nodes;
  const Cluster_Status healthy = nodes.status();
  nodes.no_repmgrd();
  const Cluster_Status faulty = nodes.status();
  nodes.at(1)["startedSeconds"] = 9;
  REQUIRE(nodes.status().verdict->is_settling);
  const auto count_problems = [&](const Cluster_Status& before) {
    checks::Findings findings = checks::check_answers(before, nodes.status(), true);
    std::erase_if(findings, [](const auto& finding) { return finding.check != "failover"; });
    return checks::count_level(findings, checks::Level::problem);
  };
  CHECK(count_problems(healthy) == 0);
  CHECK(count_problems(faulty) > 0);
  CHECK(count_problems(nodes.status()) == 0);  // a restart can span both samples
}

TEST_CASE("a standby that has just booted awaits its first rehearsal, and needs no --setup") {
  Settled_Nodes nodes;
  const auto step_after = [&](int seconds) {
    for (const int id : {2, 3}) {
      nodes.at(id)["repmgr"] = {{"running", true}, {"paused", false}, {"primarySeenSeconds", 0}};
      nodes.at(id)["uptimeSeconds"] = nodes.at(id)["startedSeconds"] = seconds;
    }
    return nodes.step().why;
  };
  CHECK(step_after(20).starts_with("Wait: n2 has just started, and its first rehearsal"));
  CHECK(step_after(90).find("Run primgr --setup") != std::string::npos);
}

TEST_CASE(
    "a repmgrd that is restarting, one that has stopped and an unregistered one are told apart") {
  Settled_Nodes nodes;
  nodes.at(1)["repmgr"]["running"] = nodes.at(1)["repmgr"]["registered"] = false;
  nodes.at(1)["repmgr"]["seenSeconds"] = 3;
  CHECK(nodes.step().why.ends_with("may be restarting."));
  nodes.at(1)["repmgr"]["seenSeconds"] = in_seconds(time_to_settle);
  CHECK(nodes.step().why == "repmgrd is not running on n1.");
  nodes.at(1)["repmgr"]["seenSeconds"] = 130;  // before the server came up
  CHECK(nodes.step().why.starts_with("repmgrd has not registered with PostgreSQL on n1"));
  CHECK(nodes.step().repair == "restart-repmgrd");
}

TEST_CASE("a standby's repmgrd that restarts together with the daemon gets a wait too") {
  Settled_Nodes nodes;
  nodes.at(3)["uptimeSeconds"] = 1;
  nodes.at(3)["repmgr"]["running"] = nodes.at(3)["repmgr"]["registered"] = false;
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = 3;
  CHECK(nodes.step().command.empty());
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = in_seconds(time_to_settle);
  CHECK(nodes.step().repair == "restart-repmgrd");
}

TEST_CASE("a daemon that could not log in again degrades the cluster, also just after a restart") {
  Settled_Nodes nodes;
  nodes.at(2)["startedSeconds"] = 1;
  nodes.at(1)["connections"] = {{"user", "primgr"}, {"loginRefused", true}};
  CHECK(count(find_problems(nodes.told().front()).at(0), "refuses new logins of primgr") == 1);
  CHECK_FALSE(nodes.status().verdict->cannot_write);
  CHECK(nodes.step().command == "primgr --setup");
  nodes.at(1)["healthCheckOnly"] = true;
  CHECK(count(nodes.step().why, "peer rule in pg_hba.conf") == 1);
}

TEST_CASE("starting the primary that a switchover has just stopped is not the first step") {
  Settled_Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1).update({{"shutDown", true}, {"stateSeconds", 1}});
  for (const int id : {2, 3}) nodes.at(id)["repmgr"]["paused"] = true;
  CHECK(nodes.next().starts_with("Wait up to 10"));
  CHECK(nodes.alternative() == "root@n1 primgr --repair start");
  nodes.at(1)["stateSeconds"] = in_seconds(time_to_settle);
  CHECK(nodes.next() == "root@n1 primgr --repair start");
}

TEST_SUITE_END();
