// Inside a failover: whether the advice goes on with the promoted node, or back to the old primary.

#include <doctest/doctest.h>

#include "cluster/failover/failover_loss.hpp"
#include "cluster/guards/objections.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("succession");

namespace {

Json state_change(const char* from, const char* to, int seconds_ago) {
  return {{"from", from}, {"to", to}, {"agoSeconds", seconds_ago}};
}

// n1 has crashed with WAL that it had not sent. n2 was promoted 100 s ago, and n3 has not followed.
Nodes half_a_failover() {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Down", 110)});
  nodes.at(1)["lastPosition"] = "0/3001000";
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  nodes.at(2)["history"] = Json::array({state_change("Standby", "Unknown", 100)});
  nodes.at(2)["promotedAt"] = "0/3000000";
  nodes.at(3)["replication"].update({{"receivedPosition", "0/3000000"},
                                     {"replayedPosition", "0/3000000"},
                                     {"promotionPending", false},
                                     {"hasRestoreCommand", false}});
  return nodes;
}

// n1 was the primary for 60 s after that promotion, and n3 has followed n2 since.
Nodes overtaken_promotion() {
  Nodes nodes = half_a_failover();
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Down", 40)});
  nodes.follows(3, "n2");
  nodes.at(3)["timeline"] = 2;
  nodes.at(3)["nodes"] = nodes.at(2)["nodes"];
  return nodes;
}

void stop_promoted_node(Nodes& nodes) {
  nodes.down(2, "stopped");
  nodes.at(2)["history"].push_back(state_change("Unknown", "Down", 20));
  nodes.at(3)["replication"]["streaming"] = false;
}

void start_old_primary(Nodes& nodes, const char* state, int votes) {
  nodes.writes(1, state, votes);
  nodes.at(1).update({{"database", "up"}, {"primary", "n1"}, {"timeline", 1}});
}

void remembers(Nodes& nodes, int id, int timeline, const char* primary, const char* system = "7") {
  nodes.at(id)["lastVote"] = {{"system", system}, {"timeline", timeline}, {"primary", primary}};
}

// n1 was cut off. n2 took over on timeline 2, and was lost. n3 was promoted, and n1 is back.
Nodes two_failovers() {
  Nodes nodes;
  nodes.gone(2);
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Unknown", 300)});
  nodes.at(1)["position"] = nodes.at(1)["lastPosition"] = "0/5000000";
  remembers(nodes, 1, 1, "n1");
  nodes.promoted(3);
  nodes.writes(3, "Unknown", 0);
  nodes.at(3).update({{"timeline", 3}, {"promotedAt", "0/4000000"}});
  nodes.at(3)["history"] = Json::array({state_change("Standby", "Unknown", 100)});
  remembers(nodes, 3, 2, "n2");
  return nodes;
}

void stop_writer(Nodes& nodes, int id) {
  nodes.down(id, "stopped");
  nodes.at(id)["history"].push_back(state_change("Unknown", "Down", 20));
}

void move_to_site(Nodes& nodes, int id, const char* site) {
  for (Json& document : nodes.documents) {
    if (document.is_object()) document["nodes"][static_cast<std::size_t>(id - 1)]["site"] = site;
  }
}

Step step_number(const Nodes& nodes, std::size_t number) {
  const std::vector<Node_Status> told = nodes.told();
  return make_steps(diagnose(Cluster_View(told))).at(number - 1);
}

bool says(const std::string& text, const char* part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("the old primary continues only while no standby can take up the new timeline") {
  Nodes nodes = half_a_failover();
  CHECK(nodes.next() == "root@n2 primgr --repair stop");
  SUBCASE("it has a restore_command") {
    nodes.at(3)["replication"]["hasRestoreCommand"] = true;
  }
  SUBCASE("it has the timeline") {
    nodes.at(3)["timeline"] = 2;
  }
  CHECK(nodes.steps() == std::vector<std::string>{"root@n3 primgr --repair follow n2"});
}

TEST_CASE(
    "of two servers without a quorum, the old one stops if a standby can fetch the timeline") {
  Nodes nodes = half_a_failover();
  start_old_primary(nodes, "Unknown", 1);
  CHECK(nodes.next() == "root@n2 primgr --repair stop");
  nodes.at(3)["replication"]["hasRestoreCommand"] = true;
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  CHECK(says(step_number(nodes, 1).risk, "n1 may have acknowledged commits that n2 lacks"));
}

TEST_CASE("while a voter is replaying or following, the step is to wait, and none goes back") {
  Nodes nodes = half_a_failover();
  std::string wait = "Wait: n3 is still replaying WAL.";
  SUBCASE("it has a backlog") {
    nodes.at(3)["replication"]["replayedPosition"] = "0/2000000";
  }
  SUBCASE("it replays the WAL that it had when it started") {
    nodes.at(3)["position"] = nodes.at(3)["replication"]["replayedPosition"] = "0/2000000";
    nodes.at(3)["replication"].erase("receivedPosition");
  }
  SUBCASE("its repmgrd has had little time") {
    nodes.at(2)["stateSeconds"] = 10;
    wait = "Wait: repmgrd on n3 is about to follow n2.";
  }
  CHECK(nodes.steps() == std::vector<std::string>{wait, "root@n3 primgr --repair follow n2"});
}

TEST_CASE("a standby that may have only a part of a record more is given time to replay") {
  Nodes nodes = half_a_failover();
  nodes.at(3)["position"] = nodes.at(3)["replication"]["receivedPosition"] = "0/3000800";
  nodes.at(3)["replication"]["replayedPosition"] = "0/2000000";
  CHECK(nodes.next().starts_with("Wait: n3 is still replaying WAL."));
  nodes.at(3)["replication"]["replayedPosition"] = "0/3000400";
  CHECK(nodes.next() == "root@n2 primgr --repair stop");
}

TEST_CASE("the old primary starts only when each standby has shown which timeline it follows") {
  Nodes nodes = half_a_failover();
  stop_promoted_node(nodes);
  Json& replication = nodes.at(3)["replication"];
  CHECK(nodes.next() == "root@n1 primgr --repair start");
  CHECK(says(step_number(nodes, 1).why, "not known whether n2 has commits"));
  SUBCASE("it has a backlog") {
    replication["replayedPosition"] = "0/2000000";
    CHECK(nodes.next().starts_with("Wait: n3 is still replaying WAL"));
  }
  SUBCASE("the timeline has just been archived") {
    replication["hasRestoreCommand"] = true;
    nodes.at(2)["stateSeconds"] = 3;
    CHECK(nodes.next().starts_with("Wait: n3 is still replaying WAL"));
  }
  SUBCASE("it is paused") {
    replication["replayPaused"] = true;
    CHECK(nodes.next() == "root@n3 primgr --repair resume-replay");
  }
  SUBCASE("it is stopped") {
    nodes.down(3, "stopped");
    CHECK(nodes.next() == "root@n3 primgr --repair start");
  }
}

TEST_CASE("no commits are said to be lost only if every other node has stayed a standby") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.down(1, "stopped");
  for (const int id : {2, 3}) nodes.at(id)["replication"]["promotionPending"] = false;
  CHECK(says(step_number(nodes, 1).why, "No commits are lost"));
  nodes.gone(2);
  CHECK(says(step_number(nodes, 1).why, "not known whether n2 has commits that n1 lacks"));
}

TEST_CASE(
    "the primary that has overtaken a promotion continues, whichever node a standby follows") {
  Nodes nodes = overtaken_promotion();
  CHECK(nodes.next() == "root@n2 primgr --repair stop");
  CHECK(says(step_number(nodes, 2).risk, "acknowledged after the promotion of n2 are lost"));
  stop_promoted_node(nodes);
  nodes.at(3)["position"] = "0/4000000";
  CHECK(nodes.next() == "root@n1 primgr --repair start");
  start_old_primary(nodes, "Unknown", 1);
  CHECK(nodes.next() == "root@n3 primgr --repair rejoin n1");
}

TEST_CASE("a standby that is ahead comes before a former primary whose data are gone") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Down", 110)});
  nodes.at(1)["lastPosition"] = "0/4000000";
  nodes.at(1)["repmgr"]["noData"] = true;
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  nodes.at(2)["history"] = Json::array({state_change("Standby", "Unknown", 100)});
  nodes.at(2)["promotedAt"] = "0/3000000";
  nodes.at(3)["position"] = "0/4000000";
  nodes.at(3)["replication"].update({{"receivedPosition", "0/4000000"},
                                     {"replayedPosition", "0/4000000"},
                                     {"hasRestoreCommand", false}});
  CHECK(nodes.steps().front() == "root@n2 primgr --repair stop");
  nodes.down(2, "stopped");
  nodes.at(2)["history"].push_back(state_change("Unknown", "Down", 20));
  nodes.no_repmgrd();
  CHECK(nodes.next().ends_with(" Else: root@n3 primgr --repair promote"));
}

TEST_CASE("a void node may be stopped although a majority of the servers name it") {
  const auto contradiction = [](const Nodes& nodes) {
    const std::vector<Node_Status> told = nodes.told();
    const Node n2{2, "n2", "default", "primary", true}, n3{3, "n3", "default", "standby", true};
    const Evidence evidence{
        .self = {.node = n2, .role = Server_Evidence::Role::writer, .rows = {n2, n3}},
        .others = {{.node = n3, .role = Server_Evidence::Role::standby, .rows = {n2, n3}}}};
    return find_contradiction(Cluster_View(told), {Repair::stop, told[1], told[0], ""}, evidence);
  };
  CHECK(contradiction(overtaken_promotion()).empty());
  CHECK(says(contradiction(half_a_failover()), "a majority of the nodes name n2"));
}

TEST_CASE("an old primary that waits for a promoted node is waited for") {
  Nodes nodes = half_a_failover();
  start_old_primary(nodes, "Unknown", 2);
  nodes.at(1)["reason"] = Reason(Cause::awaits_promotion, "n2");
  nodes.at(1)["cause"] = "awaitsPromotion";
  CHECK(
      nodes.next().starts_with("Wait: n2 has been promoted, and n1, the old primary, is waiting"));
  CHECK(nodes.steps().size() == 1);
}

TEST_CASE("a void promotion is kept only as an alternative, which tells of the loss") {
  Nodes nodes = overtaken_promotion();
  nodes.at(3).update({{"overtaken", {"n2"}}, {"overtakenBy", "n1"}});
  SUBCASE("the last primary can start, and the histories do not show the order") {
    nodes.at(2).erase("history");
    CHECK(nodes.next() == "root@n2 primgr --repair stop");
  }
  SUBCASE("its host is down") {
    nodes.gone(1);
    CHECK(nodes.next().starts_with("Bring n1 back"));
  }
  CHECK(nodes.alternative() == "root@n3 primgr --forget-timeline");
  CHECK(says(step_number(nodes, 2).risk, "acknowledged after the promotion of n2 are lost"));
}

TEST_CASE("a voter that refuses the last primary because of an outdated record can be overruled") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Unknown", 100)});
  nodes.at(1)["votes"]["voters"][2].update({{"error", "refuses"}, {"cause", "overtaken"}});
  nodes.gone(2);
  CHECK(nodes.steps().back() == "root@n3 primgr --forget-timeline");
}

TEST_CASE("a standby that has followed a void node is rewound, also if that node is unreachable") {
  Nodes nodes = overtaken_promotion();
  nodes.gone(2);
  start_old_primary(nodes, "Unknown", 1);
  nodes.at(3)["replication"]["streaming"] = false;
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  // The record of an old primary may be from before n2 came back as a standby.
  nodes.at(1).update({{"overtaken", {"n2"}}, {"overtakenBy", "n1"}});
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  nodes.at(3).update({{"overtaken", {"n2"}}, {"overtakenBy", "n1"}});
  CHECK(nodes.next() == "root@n3 primgr --repair rejoin n1");
}

TEST_CASE("a void node rejoins before the standby whose vote keeps the primary") {
  Nodes nodes = overtaken_promotion();
  stop_promoted_node(nodes);
  start_old_primary(nodes, "Primary", 2);
  nodes.at(1)["votes"]["voters"][1]["counts"] = false;
  nodes.at(1)["votes"]["voters"][2]["counts"] = true;
  nodes.at(1)["standbys"] = Json::array();
  CHECK(nodes.next() == "root@n2 primgr --repair rejoin n1");
}

TEST_CASE("a pending promotion that is void is cancelled, also while there is no primary") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(2)["replication"].update({{"promotionPending", true}, {"promotionWaitsFor", "replay"}});
  CHECK(nodes.next().starts_with("Wait: n2 is being promoted"));
  nodes.at(3).update({{"overtaken", {"n2"}}, {"overtakenBy", "n1"}});
  CHECK(nodes.next() == "root@n2 primgr --repair restart");
}

TEST_CASE("the commits that the primary lacks are reported, and named before their node stops") {
  Nodes nodes = overtaken_promotion();
  start_old_primary(nodes, "Unknown", 1);
  nodes.writes(2, "Primary", 2);
  nodes.at(2)["history"].push_back(state_change("Unknown", "Primary", 30));
  const auto losses = [&] {
    const std::vector<Node_Status> told = nodes.told();
    return joined(describe_unresolved_losses(told, told[1]));
  };
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  CHECK(says(step_number(nodes, 1).risk, "n2 lacks the commits that n1 acknowledged in that time"));
  CHECK(says(losses(), "the failover lost the WAL that n1 wrote as the primary until"));

  // As after a network partition, which has hidden the last commits from n2.
  nodes.at(1)["history"] = Json::array({state_change("Primary", "Unknown", 110)});
  CHECK(says(step_number(nodes, 1).risk, "n1 may have acknowledged commits that n2 lacks"));
  CHECK(says(losses(), "the failover may have lost commits: n1 has 4"));
  nodes.at(1)["lastPosition"] = "0/3000000";
  CHECK(losses().empty());
}

TEST_CASE("when commits hang, the first step keeps the replication synchronous") {
  Nodes nodes;
  const std::string alone = "root@n1 primgr --repair commit-without-standby";
  nodes.at(1)["synchronousStandbyNames"] = "ANY 1 (n1, n2, n3)";
  nodes.at(1)["standbys"] = Json::array();
  nodes.writes(2, "Unknown", 0);
  nodes.at(2)["timeline"] = 2;
  nodes.at(3)["replication"]["streaming"] = false;
  CHECK(nodes.steps() == std::vector<std::string>{"root@n3 primgr --repair follow n1", alone});

  // Only --max-loss 0 is worth a slow repair.
  nodes.gone(3);
  nodes.at(2)["primary"] = "n2";
  CHECK(nodes.next() == alone);
  nodes.at(1)["repmgr"]["maxLossBytes"] = 0;
  CHECK(nodes.steps() == std::vector<std::string>{"root@n2 primgr --repair stop", alone});
  nodes.gone(2);
  CHECK(nodes.steps().front().starts_with("Start the host of n"));
  CHECK(nodes.steps().back() == alone);
}

TEST_CASE("a partial record is neither WAL that the promoted node lacks, nor replay to wait for") {
  Nodes nodes = half_a_failover();
  nodes.at(3)["position"] = "0/3002000";
  nodes.at(3)["replication"].update(
      {{"receivedPosition", "0/3002000"}, {"replayIdleSeconds", 100}});
  const std::string follow = "root@n3 primgr --repair follow n2";
  CHECK(nodes.next() == follow);

  SUBCASE("repmgrd is awaited only if it has the fallback") {
    nodes.at(2)["stateSeconds"] = 10;
    CHECK(says(nodes.next(), "Wait: repmgrd on n3"));
    nodes.at(3)["repmgr"]["lacksFollowFallback"] = true;
    CHECK(nodes.next() == follow);
  }
  SUBCASE("the old primary may have commits that it has not sent") {
    nodes.at(1)["lastPosition"] = "0/3002001";
    CHECK(nodes.next() == "root@n2 primgr --repair stop");
    CHECK(nodes.alternative() == follow);
    stop_promoted_node(nodes);
    nodes.at(2).erase("promotedAt");
    CHECK(says(nodes.next(), "is overdue"));
    nodes.at(3)["replication"]["replayAwaitsWal"] = true;
    nodes.no_repmgrd();
    CHECK(nodes.next() == "root@n1 primgr --repair start");
  }
  SUBCASE("replay is held back, so the rest may be commits") {
    nodes.at(3)["replication"]["replayBlocked"] = true;
    CHECK(nodes.next() == "root@n2 primgr --repair stop");
  }
}

TEST_CASE("a standby with a fixed timeline is not told to follow, and is not awaited") {
  Nodes nodes = half_a_failover();
  nodes.at(1)["lastPosition"] = "0/3000000";
  nodes.at(2)["stateSeconds"] = 10;
  nodes.at(3)["replication"]["recoveryTargetTimeline"] = "current";
  CHECK(nodes.next() == "root@n3 primgr --repair clear-recovery-target");
}

TEST_CASE("a witness that names the primary is not registered again for a vote that is missing") {
  Nodes nodes;
  for (Json& document : nodes.documents) document["nodes"][2]["type"] = "witness";
  nodes.at(3).update({{"state", "Unknown"}, {"replication", nullptr}});
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["reason"] = "n2 and n3 time out";
  CHECK(nodes.next() == "n1 has no quorum: n2 and n3 time out.");
  nodes.at(3)["primary"] = "n2";
  CHECK(says(nodes.next(), "root@n3 primgr --repair register"));
}

TEST_CASE("no advice goes back behind a timeline that a voter remembers to have had a quorum") {
  Nodes nodes = two_failovers();
  SUBCASE("both servers run") {
    CHECK(nodes.next() == "root@n1 primgr --repair stop");
    CHECK(says(step_number(nodes, 1).why, "another node has had a quorum after it"));
  }
  SUBCASE("the first primary is stopped") {
    stop_writer(nodes, 1);
    CHECK(nodes.next() == "root@n1 primgr --repair rejoin n3");
  }
  SUBCASE("the promoted node is stopped") {
    stop_writer(nodes, 3);
    CHECK(nodes.steps() == std::vector<std::string>{"root@n1 primgr --repair stop",
                                                    "root@n3 primgr --forget-timeline"});
  }
  SUBCASE("the successor's standby is stopped, and has not been promoted") {
    nodes.down(3, "stopped");
    nodes.at(3)["history"] = Json::array({state_change("Standby", "Down", 20)});
    CHECK(nodes.steps() == std::vector<std::string>{"root@n3 primgr --repair start",
                                                    "root@n3 primgr --forget-timeline"});
  }
  SUBCASE("both are stopped") {
    stop_writer(nodes, 1);
    stop_writer(nodes, 3);
    CHECK(nodes.next() == "root@n3 primgr --repair start");
  }
  SUBCASE("both are stopped, and the successor's standby has not been promoted") {
    stop_writer(nodes, 1);
    nodes.down(3, "stopped");
    nodes.at(3)["history"] = Json::array({state_change("Standby", "Down", 20)});
    nodes.at(3)["nodes"] = rows(2, 3);
    CHECK(nodes.next() == "root@n3 primgr --repair start");
  }
}

TEST_CASE(
    "a promoted standby that never followed the successor does not replace the first primary") {
  Nodes nodes = two_failovers();
  nodes.at(3)["timeline"] = 2;
  remembers(nodes, 3, 1, "n1");
  remembers(nodes, 1, 2, "n2");
  SUBCASE("both servers run") {}
  SUBCASE("the first primary is stopped") {
    stop_writer(nodes, 1);
  }
  CHECK(nodes.next() == "root@n3 primgr --repair stop");
}

TEST_CASE("a standby with more WAL of the first primary does not replace a later promotion") {
  Nodes nodes = two_failovers();
  nodes.follows(1, "n2");
  nodes.at(1).erase("history");
  nodes.at(1)["replication"].update({{"streaming", false}, {"replayedPosition", "0/5000000"}});
  CHECK_FALSE(says(nodes.next(), "root@n3 primgr --repair stop"));
  nodes.at(3).erase("lastVote");
  CHECK(says(nodes.next(), "root@n3 primgr --repair stop"));
}

TEST_CASE("a remembered timeline counts only where it is known to be the later one") {
  Nodes nodes = two_failovers();
  SUBCASE("the operator has said that the cluster was restored") {
    nodes.at(3)["lastVote"] = {{"system", "7"}};
  }
  SUBCASE("the voter remembers no vote") {
    nodes.at(3).erase("lastVote");
  }
  SUBCASE("the first primary has had a major upgrade") {
    remembers(nodes, 1, 1, "n1", "8");
  }
  SUBCASE("the last promotion is void") {
    nodes.at(3).update({{"overtaken", {"n3"}}, {"overtakenBy", "n1"}});
  }
  CHECK(nodes.next() == "root@n3 primgr --repair stop");
}

TEST_CASE("a timeline of another site counts while a server there still runs on it") {
  Nodes nodes = two_failovers();
  for (const int id : {2, 3}) move_to_site(nodes, id, "west");
  CHECK(nodes.next() == "root@n1 primgr --repair stop");

  const auto is_superseded = [&] {
    const std::vector<Node_Status> told = nodes.told();
    return find_voter_of_successor(told, told[0]) != nullptr;
  };
  REQUIRE(is_superseded());
  SUBCASE("the voter has been cloned from the first primary") {
    nodes.follows(3, "n1");
    nodes.at(3)["timeline"] = 1;
  }
  SUBCASE("the first primary has outlasted the one in that site") {
    nodes.at(2) = {{"name", "n2"}, {"history", {state_change("Primary", "Down", 400)}}};
    nodes.down(2, "stopped");
  }
  CHECK_FALSE(is_superseded());
}

TEST_CASE("a node that returns after --lost is told to forget the timeline that was given up") {
  Nodes nodes;
  nodes.at(1)["lost"]["names"] = {"n2", "n3"};
  nodes.at(1)["votes"] = {
      {"counted", 1}, {"needed", 1}, {"of", 1}, {"voters", {{{"name", "n1"}, {"counts", true}}}}};
  remembers(nodes, 1, 1, "n1");
  remembers(nodes, 3, 2, "n2");
  bool is_advised = true;
  SUBCASE("the primary of that timeline has rejoined too") {}
  SUBCASE("it is still gone") {
    nodes.gone(2);
  }
  SUBCASE("the present primary has been restarted since") {
    nodes.at(1)["history"] = {state_change("Primary", "Down", 60),
                              state_change("Down", "Primary", 50)};
    nodes.at(2)["history"] = {state_change("Primary", "Down", 400),
                              state_change("Down", "Standby", 100)};
  }
  SUBCASE("it is gone, but not declared lost") {
    nodes.gone(2);
    nodes.at(1)["lost"]["names"] = {"n3"};
    is_advised = false;
  }
  SUBCASE("it is declared lost, but runs on that timeline") {
    nodes.at(2)["timeline"] = 2;
    is_advised = false;
  }
  SUBCASE("the timeline is from before a major upgrade") {
    remembers(nodes, 3, 2, "n2", "6");
    is_advised = false;
  }
  SUBCASE("the node votes in another site") {
    move_to_site(nodes, 3, "west");
    is_advised = false;
  }
  CHECK((nodes.next() == "root@n3 primgr --forget-timeline") == is_advised);
}

TEST_CASE("without a quorum, too, no timeline is given up while a lost node runs on it") {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["lost"]["names"] = {"n2"};
  nodes.at(1)["votes"]["voters"][2].update({{"error", "newer"}, {"cause", "newerTimeline"}});
  REQUIRE(nodes.next() == "root@n3 primgr --forget-timeline");
  nodes.at(2)["timeline"] = 2;
  CHECK(nodes.next() != "root@n3 primgr --forget-timeline");
}

TEST_SUITE_END();
