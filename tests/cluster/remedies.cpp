// The steps for problems that no situation covers.

#include "cluster/status/remedies.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "cluster/reports/fields.hpp"
#include "tests/settled_nodes.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("status");

TEST_CASE("a delayed standby that still names the old primary gets a wait, with a deadline") {
  Settled_Nodes nodes;
  for (Json& document : nodes.documents) document["nodes"][2]["site"] = "delayed";
  Json& standby = nodes.at(3);
  standby["primary"] = "n2";
  standby["replication"]["applyDelaySeconds"] = 600;
  standby["problems"] = {"its database names n2 as primary, but n1 has the quorum"};
  CHECK(nodes.step().why ==
        "Wait: n3 is a delayed standby, and follows n1 once it has replayed the earlier WAL. That "
        "should take at most 9 min 20 s more.");
  nodes.at(1)["stateSeconds"] = 660;
  CHECK(nodes.step().is_overdue);
  standby["replication"]["replayPaused"] = true;
  CHECK(nodes.step().why.contains("pg_wal_replay_resume()"));
}

TEST_CASE("the step for a problem of a node or of the cluster says what to do") {
  Settled_Nodes nodes;
  SUBCASE("of a node") {
    nodes.at(1)["problems"] = {"n3 is not voting"};
    nodes.at(1)["problemDetails"] = {{{"cause", "missingVotes"}}};
    CHECK(nodes.step().why.starts_with("On n1, n3 is not voting. Run `journalctl -u primgr` on"));
  }
  SUBCASE("of the cluster") {
    nodes.at(2)["version"] = "99.0.0";
    CHECK(nodes.step().why.starts_with("Finish the upgrade"));
  }
  SUBCASE("whose text has the action") {
    nodes.at(2)["rewindable"] = false;
    CHECK(nodes.step().why.contains("wal_log_hints is off on n2. Turn it on"));
  }
  SUBCASE("of a veto") {
    const Promotion_Obstacle veto{Promotion_Obstacle::Kind::would_be_vetoed, "n2 lacks WAL"};
    const std::vector<Node_Status> told = nodes.told();
    CHECK(make_step(advise_on_obstacle(told.front(), veto))
              .why.contains("n2 lacks WAL. Let the standbys catch up: pause bulk writes on n1"));
  }
}

TEST_CASE("the remedy belongs to the problem that is printed, not to a later one") {
  std::vector<Node_Status> nodes = Settled_Nodes().told();
  Node_Status& standby = nodes.at(2);
  const auto step = [&] {
    standby.problems = find_problems(standby);
    return make_step(advise_on_node(Cluster_View(nodes), standby)).why;
  };
  standby.nodes_problem = Reason("it is locked");
  CHECK(step().contains("Make `SELECT * FROM repmgr.nodes` work on n3"));

  standby.elsewhere = {{"n2", "db2", "old2"}};
  CHECK(step() ==
        "On n3, n2 answers at db2, and not at old2 as repmgr.nodes says. Put that node's present "
        "host into conninfo in its repmgr.conf, and register it again.");

  standby.notes.faults.archiver_fails = true;
  CHECK(step().starts_with("On n3, WAL archiving fails"));
  CHECK_FALSE(step().contains("repmgr"));

  standby.claimants = {"n2"};
  CHECK(step() ==
        "On n3, its database names n1 as primary, but n2 has the quorum. Run primgr --status on "
        "the node that is named, and follow its step.");
}

TEST_CASE("each kind of problem reaches another node") {
  using Kind = Problem::Kind;
  Problems sent;
  for (int kind = 0; kind <= std::to_underlying(Kind::lost_wal); ++kind)
    sent.emplace_back("text", static_cast<Kind>(kind));
  Json document;
  Fields writer(document);
  problem_fields(writer, sent);
  Problems received;
  Fields reader(std::as_const(document));
  problem_fields(reader, received);
  CHECK(std::ranges::equal(received, sent, {}, &Problem::cause, &Problem::cause));

  // The previous release acts on these words.
  const auto word = [&](Kind kind) {
    return text_at(document["problemDetails"][std::size_t{std::to_underlying(kind)}], "cause");
  };
  CHECK(word(Kind::replication) == "replication");
  CHECK(word(Kind::missing_votes) == "missingVotes");
  CHECK(word(Kind::no_quorum) == "noQuorum");
  CHECK(word(Kind::rehearsal) == "rehearsal");
  CHECK(word(Kind::too_few_votes) == "tooFewVotes");
}

TEST_CASE("a problem of a kind that this version does not know is a fault, and gets no remedy") {
  Settled_Nodes nodes;
  nodes.at(3)["problems"] = {"it is too warm"};
  SUBCASE("the previous release has no word for it") {
    nodes.at(3)["problemDetails"] = {{{"cause", "other"}}};
  }
  SUBCASE("a later release has a new word") {
    nodes.at(3)["problemDetails"] = {{{"cause", "temperature"}}};
  }
  SUBCASE("the details do not match the texts") {
    nodes.at(3)["problemDetails"] = {{{"cause", "drain"}}, {{"cause", "noQuorum"}}};
  }
  const Cluster_Verdict verdict = nodes.status().verdict.value();
  CHECK(verdict.summary == "n1 accepts writes, but n3 reports a problem.");
  CHECK_FALSE(verdict.may_be_intended);
  CHECK(nodes.step().why == "On n3, it is too warm.");
}

TEST_CASE("a drain or a read-only database has its step only while there is no fault") {
  const auto with_fault = [](Settled_Nodes nodes, const char* path, const Json& value) {
    nodes.at(3)[Json::json_pointer(path)] = value;
    const Cluster_Status status = nodes.status();
    return std::pair(status.steps.at(0).why, status.verdict.value().is_settling);
  };
  Settled_Nodes nodes;
  SUBCASE("a drain") {
    nodes.at(2).update({{"drain", {{"since", "noon"}}},
                        {"problems", {"drained since noon"}},
                        {"problemDetails", {{{"cause", "drain"}}}}});
    CHECK(nodes.step().command == "primgr --undrain");
  }
  SUBCASE("a read-only database") {
    nodes.at(1)["readOnlyDatabase"] = "shop";
    CHECK(nodes.step().why.starts_with("The database shop refuses writes"));
  }
  CHECK(with_fault(nodes, "/problems", {"it is too warm"}).first == "On n3, it is too warm.");
  CHECK(with_fault(nodes, "/version", "99.0.0").first.starts_with("Finish the upgrade"));

  nodes.at(3)["uptimeSeconds"] = 1;
  const auto [why, is_settling] = with_fault(nodes, "/unknownLeaseSeconds", 13);
  CHECK(why.starts_with("Wait: primgr on n3 has just started."));
  CHECK(is_settling);
}

TEST_CASE("a standby whose replay waits for a query is not told to follow") {
  Settled_Nodes nodes;
  nodes.at(1)["standbys"].erase(1);
  nodes.at(3)["replication"].update({{"streaming", false}, {"replayBlocked", true}});
  CHECK(nodes.next() == "root@n3 primgr --repair cancel-queries");
}

TEST_CASE("a load balancer that sends writes to a standby gets a step that names the change") {
  Settled_Nodes nodes;
  for (const int id : {1, 2, 3}) {
    nodes.at(id)["loadBalancers"] = {{{"up", true},
                                      {"name", "lb"},
                                      {"server", "write/n" + std::to_string(id)},
                                      {"weight", 1},
                                      {"request", "OPTIONS /state"},
                                      {"forWrites", true},
                                      {"status", id == 1 ? 200 : 202},
                                      {"ageSeconds", 0}}};
  }
  CHECK(nodes.step().why.contains("on the load balancer lb the health check that /haproxy.cfg"));
}

TEST_CASE("the estimate for a lost host counts the addresses of its name") {
  Settled_Nodes nodes;
  for (Json& document : nodes.documents) {
    for (Json& row : document["nodes"])
      row.update({{"connectTimeout", 2}, {"tcpUserTimeout", 3}, {"keepalivesIdle", 1}});
  }
  const Site_Failover one = nodes.status().sites.at(0).failover;
  for (Json& document : nodes.documents) document["repmgr"]["primaryAddresses"] = 2;
  const Site_Failover two = nodes.status().sites.at(0).failover;
  // The probe, two attempts and the promotion each wait for connect_timeout once more.
  CHECK(two.lost_host_seconds == one.lost_host_seconds.value() + 4 * 2);
  CHECK(two.promotion_seconds == one.promotion_seconds);
  CHECK(two.summary.contains("`hostaddr`"));
  CHECK_FALSE(two.summary.contains("--outage"));
}

TEST_SUITE_END();
