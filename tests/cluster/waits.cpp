// The end of each wait, and what --status says of a primary that is neither healthy nor dead.
// Nodes::steps() also checks, for every test of the diagnosis, that its wait has an end.

#include "cluster/advice/waits.hpp"

#include <doctest/doctest.h>

#include "cluster/reports/veto_record.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("waits");

namespace {

// n1 has been lost for that long, by the clock of repmgrd on n2 alone.
Nodes after_loss_of_primary(int seconds) {
  Nodes nodes;
  nodes.gone(1);
  for (const int id : {2, 3}) {
    nodes.at(id)["replication"] = {{"streaming", false}, {"streamedAgoSeconds", seconds}};
  }
  nodes.at(2)["repmgr"]["primarySeenSeconds"] = seconds;
  // It has more WAL, and no repmgrd, like an old primary in the middle of its rejoin.
  nodes.at(3)["position"] = "0/5000000";
  nodes.at(3)["repmgr"]["running"] = nodes.at(3)["repmgr"]["registered"] = false;
  return nodes;
}

// n1 has a quorum, and repmgrd has not seen it for a minute on either standby.
Nodes behind_firewall(bool streams) {
  Nodes nodes;
  for (const int id : {2, 3}) {
    nodes.at(id)["repmgr"]["primarySeenSeconds"] = 60;
    nodes.at(id)["replication"]["streaming"] = streams;
  }
  if (!streams) nodes.at(1)["standbys"] = Json::array();
  return nodes;
}

Json veto_of(const char* cause, const char* reason, int lasted = 0) {
  return {{"reason", reason}, {"cause", cause}, {"agoSeconds", 1}, {"lastedSeconds", lasted}};
}

// n2 has been promoted beside n1, whose postmaster hangs.
Nodes after_promotion_beside_hung_postmaster() {
  Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  nodes.at(1)["cause"] = "awaitsPromotion";
  nodes.at(1)["reason"] =
      "it has a quorum, but waits for the outcome of the promotion of n2 (2 of 3)";
  nodes.at(1)["clientsBlocked"] = "new clients hang";
  nodes.writes(2, "Unknown", 0);
  nodes.promoted(2);
  nodes.at(2)["promotedAt"] = "0/3000000";
  return nodes;
}

std::string forecast_of(const Nodes& nodes) {
  const std::vector<Node_Status> told = nodes.told();
  const Assessment assessment(told);
  const Outlook& outlook = assessment.outlooks.begin()->second;
  return outlook.summary + " " + joined(texts_of(outlook.problems));
}

}  // namespace

TEST_CASE("the wait for repmgrd ends by the clock of the standby that it would promote") {
  CHECK(after_loss_of_primary(5).next().starts_with("Wait: repmgrd will promote n2"));
  const std::vector<std::string> steps = after_loss_of_primary(200).steps();
  REQUIRE(steps.size() == 2);
  CHECK(steps[0].starts_with("repmgrd should have promoted n2"));
  CHECK(steps[1] == "root@n3 primgr --repair promote");
}

TEST_CASE("a wait for replay lasts while it advances, and then hides no other step") {
  Nodes nodes;
  nodes.at(1)["oldestWal"] = "0/4000000";
  nodes.at(2)["replication"].update({{"streaming", false}, {"replayIdleSeconds", 1}});
  nodes.at(1)["standbys"].erase(0);
  nodes.at(3)["repmgr"]["running"] = false;
  CHECK(nodes.steps().front().ends_with("wait while its position advances."));

  nodes.at(2)["replication"]["replayIdleSeconds"] = 30;
  const std::vector<std::string> steps = nodes.steps();
  REQUIRE(steps.size() == 3);
  CHECK(steps[0] == "root@n3 primgr --repair restart-repmgrd");
  CHECK(count(steps[1], "overdue") == 1);
  CHECK(steps[2] == "root@n2 primgr --repair clone n1");
}

TEST_CASE("a deadline alone does not make a step that loses commits the first one") {
  Node_Status node, other;
  const Advice wait(Repair::wait, node, "Wait.");
  Step_Choice choice;
  CHECK_FALSE(choice.offer({wait_until(wait, 2s, 1s, "It is overdue.")}));
  CHECK(choice.offer({{Repair::rejoin, other, node, "Rejoin {node}."}}));
  const std::vector<Step> steps = make_steps(choice.steps());
  REQUIRE(steps.size() == 2);
  CHECK(steps[0].is_overdue);
  CHECK(steps[1].when == "Besides");
}

TEST_CASE("a start of the last primary that is overdue hides no daemon that is down") {
  Nodes nodes;
  nodes.down(1, "starting");
  nodes.gone(3, Cause::refused);
  // The time for which it was stopped does not count.
  nodes.at(1)["stateSeconds"] = 3600;
  nodes.at(1)["startingSeconds"] = 3;
  CHECK(nodes.steps().front() == "Wait: PostgreSQL on n1 is starting.");
  nodes.at(1)["startingSeconds"] = 600;
  CHECK(nodes.steps().front().starts_with("root@n3 systemctl restart primgr"));
  CHECK(nodes.steps().back() == "root@n2 primgr --repair promote");
}

TEST_CASE("a firewall is named without a rehearsal and without a veto") {
  CHECK(behind_firewall(false).next().starts_with("Check listen_addresses and the firewall on n1"));
}

TEST_CASE("while a veto stands, the step has its reason and a way out, and repmgrd is not blamed") {
  for (const bool streams : {false, true}) {
    Nodes nodes = behind_firewall(streams);
    nodes.at(2)["repmgr"]["veto"] = veto_of("primaryInUse", "n1 still has a quorum");
    const std::vector<std::string> steps = nodes.steps();
    REQUIRE(steps.size() == (streams ? 2 : 3));
    CHECK(steps[0].starts_with("Check the firewall"));
    CHECK(count(steps[0], "host=n1") == 1);
    if (!streams) CHECK(steps[2] == "root@n1 primgr --repair restart");
    CHECK(steps[0].ends_with("vetoes the promotion of n2, because n1 still has a quorum."));
    CHECK(steps[1].starts_with(streams ? "Stop PostgreSQL on n1" : "root@n1 primgr --repair stop"));
    CHECK(count(forecast_of(nodes), "hangs") == 0);
  }
  CHECK(count(forecast_of(behind_firewall(true)), "hangs") > 0);
}

TEST_CASE("a veto that outlasts the primary's server is shown with its deadline and a way out") {
  Nodes nodes = behind_firewall(false);
  for (Json& node : nodes.documents) node["uptimeSeconds"] = 9000;
  Json& repmgr = nodes.at(2)["repmgr"];
  repmgr["primarySeenSeconds"] = 600;
  repmgr["veto"] = veto_of("primaryInUse", "n1 still has a quorum");
  repmgr["veto"]["agoSeconds"] = nodes.at(1)["stateSeconds"] = 40;
  nodes.at(1)["lastPosition"] = "0/3800000";
  nodes.at(1)["shutDown"] = true;
  const auto first_reason = [&] {
    const std::vector<Node_Status> told = nodes.told();
    return make_step(diagnose(Cluster_View(told)).at(0)).why;
  };
  const std::string veto = "primgr vetoes the failover for another 30.0 s";
  for (const char* server : {"stopping", "starting"}) {
    nodes.down(1, server);
    CHECK(count(first_reason(), veto) == 1);
    CHECK(nodes.steps().back().starts_with("Stop PostgreSQL on n1 in immediate mode"));
  }
  nodes.down(1, "stopped");
  CHECK(count(first_reason(), veto) == 1);
  CHECK(nodes.next() == "root@n1 primgr --repair start");
  CHECK(nodes.steps().back() == "root@n2 primgr --repair promote");

  SUBCASE("the deadline has passed") {
    repmgr["veto"]["agoSeconds"] = 70;
  }
  SUBCASE("repmgrd is paused") {
    repmgr["paused"] = true;
  }
  SUBCASE("the stop was immediate") {
    nodes.at(1)["shutDown"] = false;
  }
  SUBCASE("the operator promotes a standby") {
    nodes.at(3)["replication"]["promotionPending"] = true;
  }
  CHECK(count(first_reason(), "veto") == 0);
}

TEST_CASE("the way out of a veto does not promise a promotion that --max-loss would veto") {
  Nodes nodes = behind_firewall(false);
  nodes.at(2)["repmgr"]["veto"] = veto_of("primaryInUse", "n1 still has a quorum");
  nodes.at(1)["position"] = "0/3800000";
  const auto way_out = [&] {
    const std::vector<Node_Status> told = nodes.told();
    return make_step(diagnose(Cluster_View(told)).at(1)).why;
  };
  CHECK(way_out().ends_with("promote a standby, unless that has come to lack too many commits."));
  nodes.at(2)["repmgr"]["paused"] = true;
  CHECK(count(way_out(), "repmgrd is paused") == 1);
  for (Json& node : nodes.documents) node["repmgr"]["maxLossBytes"] = 1 << 20;
  CHECK(count(way_out(), "repmgrd can then") == 0);
  CHECK(count(way_out(), "--max-loss is 1MB") == 1);
}

TEST_CASE("no promotion is promised once the record of a veto is no longer renewed") {
  Nodes nodes = behind_firewall(false);
  Json& repmgr = nodes.at(2)["repmgr"];
  repmgr["primarySeenSeconds"] = 700;
  repmgr["veto"] = veto_of("primaryInUse", "n1 still has a quorum");
  // The forecast's winner, and the way out.
  const auto promises = [&] {
    std::vector<Node_Status> told = nodes.told();
    told.at(1).conf.times.asks_primgr = true;
    const Cluster_View view(told);
    return std::pair(view.promotion.by, make_step(diagnose(view).at(1)).why);
  };
  CHECK(promises().first == "n2");
  CHECK(count(promises().second, "repmgrd can then") == 1);
  repmgr["veto"]["agoSeconds"] = 60;
  CHECK(promises().first == "");
  CHECK(count(promises().second, "Do not wait for repmgrd") == 1);
  repmgr.erase("veto");
  CHECK(promises().first == "");
}

TEST_CASE("the veto for a shutdown that sends WAL is shown without the primary's daemon") {
  Nodes nodes;
  nodes.gone(1, Cause::refused);
  nodes.follows(2, "n1");
  nodes.at(2)["repmgr"]["primarySeenSeconds"] = 20;
  nodes.at(2)["repmgr"]["veto"] = veto_of("other", "n1 is still sending WAL to n2");
  const std::vector<Node_Status> told = nodes.told();
  CHECK(make_step(diagnose(Cluster_View(told)).at(0)).why.ends_with("sending WAL to n2."));
}

TEST_CASE("no prompt failover is promised after a shutdown that will begin a veto") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["shutDown"] = true;
  nodes.at(1)["stateSeconds"] = 5;
  nodes.at(1)["lastPosition"] = "0/3800000";
  nodes.at(1)["transactions"] = {{"xmin", 705}, {"xmax", 705}};
  nodes.at(2)["transactions"] = {{"xmin", 700}, {"xmax", 700}};
  nodes.at(2)["repmgr"]["primarySeenSeconds"] = 5;
  nodes.at(2)["replication"]["staleSeconds"] = 2;
  const auto first_step = [&] {
    std::vector<Node_Status> told = nodes.told();
    told.at(1).conf.times.asks_primgr = true;
    return make_step(diagnose(Cluster_View(told)).at(0));
  };
  CHECK(first_step().command == "primgr --repair start");
  CHECK(count(first_step().why, "primgr will veto") == 1);
  nodes.at(2)["replication"]["receivedPosition"] = "0/3800000";
  CHECK(count(first_step().why, "veto") == 0);
}

TEST_CASE("a veto for a primary that admits no new clients is named, with its repair and way out") {
  for (const char* cause : {"notListening", "connections"}) {
    CAPTURE(cause);
    Nodes nodes = behind_firewall(false);
    nodes.at(1)["clientsBlocked"] = "clients cannot work";
    nodes.at(1)["clientsBlockedCause"] = cause;
    nodes.at(2)["repmgr"]["veto"] = veto_of("primaryInUse", "n1 has transactions");
    const std::vector<std::string> steps = nodes.steps();
    CHECK(steps.front().ends_with("vetoes the promotion of n2, because n1 has transactions."));
    CHECK(steps.back() == "root@n1 primgr --repair stop");
    CHECK((steps.at(1) == "root@n1 primgr --repair restart") ==
          (cause == std::string("notListening")));
  }
}

TEST_CASE("a standby does not advise replacing the primary that keeps renewing its vote") {
  Nodes nodes = after_loss_of_primary(600);
  nodes.at(2)["repmgr"]["running"] = false;
  REQUIRE(nodes.next().ends_with("--repair promote"));
  nodes.at(3)["votesForUnreachable"] = "n1";
  for (const std::string& step : nodes.steps()) CHECK(count(step, "--repair") == 0);
  CHECK(nodes.next().starts_with("n1 is running"));
  CHECK(count(nodes.steps().front(), "host=n1") == 1);
  const std::vector<Node_Status> told = nodes.told();
  CHECK(find_verdict(Assessment(told)).health == Health::degraded);
}

TEST_CASE("a primary with a new address names the one that its standbys still try") {
  Nodes nodes = behind_firewall(false);
  nodes.at(1)["nodes"][0]["reachedBy"] = "host=new user=repmgr dbname=repmgr";
  for (const int id : {2, 3}) {
    nodes.at(id)["unanswered"] = {{{"name", "n1"}}};
    nodes.at(id)["votesForUnreachable"] = "n1";
  }
  const std::string step = nodes.steps().front();
  CHECK(count(step, "at host=n1, although n1 is registered with host=new") == 1);
  CHECK(count(step, "Rename or move a node") == 1);
}

TEST_CASE("a voter reports a primary that it does not reach only while that one renews its vote") {
  World world(World::named("n2"));
  const auto pass = [&](int seconds, bool renews) {
    for (int second = 0; second < seconds; ++second) {
      world.look(make_facts(make_site(3), true));
      if (renews) world.vote_for("n1");
      world.pass(1s);
    }
    return world.node.get_report().votes_for_unreachable;
  };
  world.primary_reports(100);
  CHECK(pass(6, true) == "");
  world.answers = [](const std::string&, const std::string&) {
    return Http_Reply{0, {}, Cause::timed_out, {}};
  };
  SUBCASE("its host is lost") {
    for (int second = 0; second < 6; ++second) CHECK(pass(1, false) == "");
  }
  SUBCASE("it has a new address") {
    CHECK(pass(7, true) == "n1");
    CHECK(pass(5, false) == "");
  }
}

TEST_CASE("a past veto degrades nothing") {
  Nodes nodes;
  nodes.at(2)["repmgr"]["primarySeenSeconds"] = 0.5;
  for (const char* cause : {"primaryInUse", "loss", "other"}) {
    nodes.at(2)["repmgr"]["veto"] = veto_of(cause, "n1 is running", 60);
    CHECK(nodes.next() == "");
  }
}

TEST_CASE("a veto of --max-loss that the forecast misses is reported once it is repeated") {
  Nodes nodes = after_loss_of_primary(12);
  nodes.at(3)["position"] = nodes.at(2)["position"];
  nodes.at(2)["repmgr"]["veto"] = veto_of("loss", "the loss cannot be determined");
  CHECK(nodes.next().starts_with("Wait: repmgrd will promote n2"));
  nodes.at(2)["repmgr"]["veto"]["lastedSeconds"] = 8;
  CHECK(nodes.next().starts_with("primgr vetoes the failover: the loss cannot be determined."));
  CHECK(nodes.alternative().ends_with("--repair promote --yes"));
}

TEST_CASE("a primary that gives way is restarted if a standby has streamed past the promotion") {
  Nodes nodes = after_promotion_beside_hung_postmaster();
  CHECK(nodes.next() == "root@n3 primgr --repair follow n2");
  nodes.at(3)["position"] = nodes.at(3)["replication"]["replayedPosition"] = "0/3000100";
  CHECK(nodes.next() == "root@n1 primgr --repair restart");
}

TEST_CASE("the wait of a primary that returns names the promoted node, and no votes") {
  Nodes nodes = after_promotion_beside_hung_postmaster();
  nodes.at(1).erase("clientsBlocked");
  CHECK(nodes.next().starts_with("Wait: n2 has been promoted, and n1"));
}

TEST_CASE("a primary that does not listen at its address gets a step that names listen_addresses") {
  Nodes nodes;
  nodes.at(1)["clientsBlocked"] = "PostgreSQL does not listen at its registered address, n1:5432";
  nodes.at(1)["clientsBlockedCause"] = "notListening";
  CHECK(nodes.next().starts_with("Check listen_addresses and port on n1"));
  for (const int id : {2, 3}) nodes.at(id)["replication"]["streaming"] = false;
  CHECK(nodes.alternative() == "root@n1 primgr --repair restart");
}

TEST_CASE(
    "a standby that only the primary cannot reach may take over, and the network comes first") {
  Nodes nodes;
  nodes.gone(2);
  // Its WAL sender remains for wal_sender_timeout.
  nodes.at(1)["standbys"] = {{{"name", "n2"}, {"silentSeconds", 5}, {"flushLagBytes", 800}}};
  nodes.at(3)["state"] = "Unknown";
  nodes.at(3)["replication"] = nullptr;
  for (const int id : {1, 3}) nodes.at(id)["nodes"][2]["type"] = "witness";
  CHECK(forecast_of(nodes).starts_with("If n1 fails: no node that answers can take over."));

  nodes.at(3)["unanswered"] = Json::array();
  CHECK(forecast_of(nodes).starts_with("If n1 fails: n2 may take over"));
  CHECK(count(forecast_of(nodes), "would lose every commit") == 1);
  CHECK(nodes.next().starts_with("Repair the network between n1 and n2"));
}

TEST_CASE("a stop that has failed is suggested again once the server has restarted") {
  Nodes nodes;
  nodes.writes(3, "Unknown", 0);
  nodes.promoted(3);
  nodes.at(3)["repair"]["failed"] = {{"name", "stop"}, {"cause", "It hangs."}, {"agoSeconds", 60}};
  CHECK(nodes.next().starts_with("On n3, the repair stop failed"));
  nodes.at(3)["startedSeconds"] = 30;
  CHECK(nodes.next() == "root@n3 primgr --repair stop");
}

TEST_CASE("the record of a veto is read back, bounded, and expires") {
  const std::string text = print_veto({std::string(1000, 'x'), Veto_Cause::loss, 0s, 7s}, 100s);
  const Veto_Record read = parse_veto(text, 103s).value_or(Veto_Record());
  CHECK(read.reason.size() == 600);
  CHECK(read.cause == Veto_Cause::loss);
  CHECK(read.ago == 3s);
  CHECK(read.lasted == 7s);
  CHECK_FALSE(parse_veto(text, 50s));
  for (const char* other : {"", "[]", "{\"boottime\":1}", "{\"reason\":\"x\"}"})
    CHECK_FALSE(parse_veto(other, 2s));
}

TEST_SUITE_END();
