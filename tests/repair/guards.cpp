// Whether a repair that was typed, or one that runs unattended, is right for the cluster now.

#include "cluster/guards/guards.hpp"

#include <doctest/doctest.h>

#include "tests/nodes.hpp"

namespace {

// "approved", or the reason for the refusal.
std::string judged(const Nodes& nodes, const std::string& host, Repair repair,
                   const std::string& target = "") {
  const std::vector<Node_Status> told = nodes.told();
  const Cluster_View view(told);
  const auto verdict = judge_repair(view, *view.find(host), repair, target);
  return verdict.approved ? "approved" : verdict.refusal;
}

// The command that would run unattended on that host, or the reason why none does.
std::string unattended(const Nodes& nodes, const std::string& host) {
  std::vector<Node_Status> told = nodes.told();
  for (Node_Status& node : told) {
    if (!node.authentication) node.authentication = Authentication{.enforced = true};
  }
  const Cluster_View view(told);
  const auto verdict = find_unattended_repair(view, *view.find(host));
  return verdict.approved ? make_step(*verdict.approved).command : verdict.refusal;
}

// n1 has crashed. n2 is the primary, and n3 streams from it.
Nodes after_failover() {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 110}}};
  nodes.promoted(2);
  nodes.writes(2, "Primary", 3);
  nodes.at(2)["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", 100}}};
  nodes.at(2)["votes"]["counted"] = 2;
  nodes.at(2)["votes"]["voters"][0]["counts"] = false;
  nodes.at(2)["standbys"] = {{{"name", "n3"}, {"lagBytes", 0}}};
  nodes.follows(3, "n2");
  nodes.at(3)["timeline"] = 2;
  nodes.at(3)["nodes"] = nodes.at(2)["nodes"];
  return nodes;
}

}  // namespace

TEST_SUITE_BEGIN("repair");

TEST_CASE("a pause of repmgrd can be ended on any node") {
  Nodes nodes;
  CHECK(judged(nodes, "n3", Repair::unpause_repmgrd) != "approved");
  for (const int id : {2, 3}) nodes.at(id)["repmgr"]["paused"] = true;
  for (const char* host : {"n1", "n2", "n3"})
    CHECK(judged(nodes, host, Repair::unpause_repmgrd) == "approved");
}

TEST_CASE("a repair is refused on the wrong host, towards the wrong node, and a second time") {
  Nodes nodes = after_failover();
  REQUIRE(nodes.next() == "root@n1 primgr --repair rejoin n2");
  CHECK(judged(nodes, "n1", Repair::rejoin, "n2") == "approved");
  CHECK(judged(nodes, "n2", Repair::rejoin, "n2") ==
        "n2 is the primary and has a quorum. The next step is: root@n1# primgr --repair rejoin n2");
  CHECK(judged(nodes, "n1", Repair::rejoin, "n3").starts_with("the primary is n2, not n3."));
  CHECK(judged(nodes, "n1", Repair::rejoin, "n9") == "the cluster has no node named n9.");
  CHECK(judged(nodes, "n3", Repair::clone, "n2").starts_with("n3 is already streaming from n2."));
  CHECK(judged(nodes, "n1", Repair::start).starts_with("n1 does not need this repair now."));
}

TEST_CASE("nothing is promoted or stopped in a healthy cluster") {
  const Nodes nodes;
  CHECK(judged(nodes, "n2", Repair::promote) ==
        "n2 does not need this repair now. The cluster needs no repair.");
  CHECK(judged(nodes, "n1", Repair::stop) ==
        "n1 does not need this repair now. The cluster needs no repair.");
}

TEST_CASE("the stop in a split brain has no effect while the daemon still reports a primary") {
  Nodes nodes;
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  const auto told_after_promotion = [&](int seconds) {
    nodes.at(2)["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", seconds}}};
    return nodes.told();
  };
  const std::vector<Node_Status> before = told_after_promotion(10);
  const Advice stop =
      judge_repair(Cluster_View(before), before[0], Repair::stop, "").approved.value();

  // The advice names the time since the promotion, which has grown.
  const std::vector<Node_Status> unnoticed = told_after_promotion(11);
  CHECK_FALSE(has_taken_effect(Cluster_View(unnoticed), unnoticed[0], stop));

  nodes.down(1, "stopped");
  const std::vector<Node_Status> noticed = told_after_promotion(12);
  CHECK(has_taken_effect(Cluster_View(noticed), noticed[0], stop));
}

TEST_CASE("a repair has taken effect although another symptom or subject calls for it again") {
  Nodes nodes;
  const auto is_followed_by_itself = [&](Repair repair, const std::string& target,
                                         const auto& cure) {
    const std::vector<Node_Status> before = nodes.told();
    const Advice done =
        judge_repair(Cluster_View(before), before[2], repair, target).approved.value();
    CHECK_FALSE(has_taken_effect(Cluster_View(before), before[2], done));
    cure();
    const std::vector<Node_Status> after = nodes.told();
    CHECK(has_taken_effect(Cluster_View(after), after[2], done));
    return find_repairs_for(Cluster_View(after), after[2]).at(0).repair == repair;
  };
  SUBCASE("a standby has its slot, and has not replayed the promotion") {
    nodes.at(1).update({{"slots", Json::array()}, {"standbys", Json::array()}});
    nodes.at(3).update({{"slot", "s"}, {"primary", "n2"}});
    CHECK(is_followed_by_itself(Repair::follow, "n1", [&] { nodes.at(1)["slots"] = {"s"}; }));
  }
  SUBCASE("a second setting is invalid") {
    Json& repmgr = nodes.at(3)["repmgr"];
    repmgr.update({{"running", false}, {"refused", "reconnect_interval"}});
    CHECK(is_followed_by_itself(Repair::remove_invalid_setting, "",
                                [&] { repmgr["refused"] = "reconnect_attempts"; }));
  }
  SUBCASE("repmgrd runs, and hangs") {
    Json& repmgr = nodes.at(3)["repmgr"];
    repmgr.update({{"running", false}, {"primarySeenSeconds", 900}});
    CHECK(is_followed_by_itself(Repair::restart_repmgrd, "", [&] { repmgr["running"] = true; }));
  }
}

TEST_CASE("a standby that does not stream may be cloned, unless its vote is needed") {
  Nodes nodes;
  nodes.at(3)["replication"]["streaming"] = false;
  nodes.at(1)["standbys"].erase(1);
  CHECK(judged(nodes, "n3", Repair::clone, "n1") == "approved");
  nodes.at(1)["votes"]["counted"] = 2;
  nodes.at(1)["votes"]["voters"][1]["counts"] = false;
  CHECK(
      judged(nodes, "n3", Repair::clone, "n1").starts_with("n1 would lose its quorum without n3"));
}

TEST_CASE("the old primary is not started while a promotion is pending") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.down(1, "stopped");
  REQUIRE(judged(nodes, "n1", Repair::start) == "approved");
  nodes.at(2)["replication"]["promotionPending"] = true;
  nodes.at(2)["replication"]["promotionWaitsFor"] = "restore_command";
  CHECK(nodes.next().starts_with("Wait: n2 is being promoted, and waits for restore_command."));
  CHECK(nodes.alternative() == "root@n2 primgr --repair restart");
  CHECK(judged(nodes, "n1", Repair::start).starts_with("n1 does not need this repair now."));
}

TEST_CASE("a promotion that is pending beside a primary is cancelled") {
  Nodes nodes;
  nodes.at(3)["replication"]["promotionPending"] = true;
  CHECK(nodes.next() == "root@n3 primgr --repair restart");
}

TEST_CASE("drop-slots drops one slot, and needs its name if it could mean several") {
  Nodes nodes;
  const auto add_slot = [&](const char* name) {
    nodes.at(1)["slotDetails"].push_back({{"name", name}, {"retainedBytes", 2e9}});
  };
  add_slot("abandoned");
  CHECK(judged(nodes, "n1", Repair::drop_slots) == "approved");
  CHECK(judged(nodes, "n1", Repair::drop_slots, "barman").starts_with("n1 has no such inactive"));
  add_slot("barman");
  CHECK(nodes.steps().at(2) == "root@n1 primgr --repair drop-slots barman");
  CHECK(judged(nodes, "n1", Repair::drop_slots, "barman") == "approved");
  CHECK(judged(nodes, "n1", Repair::drop_slots) ==
        "several slots retain much WAL. Name one, as in: primgr --repair drop-slots abandoned");
}

TEST_CASE("unattended, an old primary rejoins a primary that has a quorum") {
  Nodes nodes = after_failover();
  CHECK(unattended(nodes, "n1") == "primgr --repair rejoin n2");
  CHECK(unattended(nodes, "n2") == "n2 is the primary and has a quorum");
  CHECK(unattended(nodes, "n3") == "n3 does not need to follow another node");

  SUBCASE("but not while repmgrd is paused") {
    nodes.at(3)["repmgr"]["paused"] = true;
    CHECK(unattended(nodes, "n1") == "repmgrd is paused");
  }
  SUBCASE("but not if it is unknown whether repmgrd is paused") {
    nodes.at(2)["repmgr"]["paused"] = nullptr;
    CHECK(unattended(nodes, "n1") == "it is not known whether repmgrd is paused");
  }
  SUBCASE("but not without that quorum") {
    nodes.writes(2, "Unknown", 1);
    CHECK(unattended(nodes, "n1") == "no single primary has a quorum");
  }
  SUBCASE("but not if the reports could be forged") {
    nodes.at(1)["authentication"] = {{"enforced", false}};
    CHECK(unattended(nodes, "n1") == "the nodes do not authenticate each other");
  }
  SUBCASE("but not if both had a quorum at once, even if the primary has regained its own since") {
    nodes.at(2)["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", 900}},
                              {{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 105}},
                              {{"from", "Unknown"}, {"to", "Primary"}, {"agoSeconds", 100}}};
    CHECK(unattended(nodes, "n1").starts_with("n2 is not known to have gained its quorum after"));
  }
  SUBCASE("but not if the primary does not remember its promotion") {
    nodes.at(2)["history"] = {{{"to", "Primary"}, {"agoSeconds", 100}}};
    CHECK(unattended(nodes, "n1").starts_with("n2 is not known to have gained its quorum after"));
  }
  SUBCASE("but not again after a failure") {
    nodes.at(1)["repair"]["failed"] = {{"name", "rejoin"}, {"target", "n2"}, {"agoSeconds", 5}};
    CHECK(unattended(nodes, "n1") == "a repair has failed recently");
  }
}

TEST_CASE("unattended, a standby follows the primary, once repmgrd has had its turn") {
  Nodes nodes;
  nodes.at(3)["replication"]["streaming"] = false;
  nodes.at(1)["standbys"].erase(1);
  CHECK(unattended(nodes, "n3") == "primgr --repair follow n1");
  nodes.at(1)["stateSeconds"] = 3;
  CHECK(unattended(nodes, "n3") == "n1 was promoted just now");
}

TEST_CASE("for repmgrd, a standby follows without a quorum only from the point of the promotion") {
  using Role = Server_Evidence::Role;
  const Server_Evidence writer{.node = {.name = "n2"},
                               .role = Role::writer,
                               .timeline = 2,
                               .ancestors = {{{1, 0x100}}},
                               .replayed = 0x100};
  // Its newest file is a segment of the new timeline that an earlier attempt has copied.
  Evidence evidence{{.role = Role::standby, .timeline = 2, .wal_end = 0x900}, {writer}};
  const auto follows_at = [&](Lsn replayed) {
    evidence.self.replayed = replayed;
    return find_doubt_for_repmgrd(evidence).empty();
  };
  CHECK(follows_at(0x100));
  CHECK_FALSE(follows_at(0xC8));
  CHECK_FALSE(follows_at(0x138));
  evidence.others.push_back(writer);
  CHECK_FALSE(follows_at(0x100));
}

TEST_CASE("unattended, a stopped standby is not started, and no standby is promoted") {
  Nodes nodes;
  nodes.down(3, "stopped");
  CHECK(unattended(nodes, "n3") == "n3 is not an old primary");
  nodes.no_repmgrd();
  nodes.gone(1);
  CHECK(unattended(nodes, "n2") == "no single primary has a quorum");
}

TEST_SUITE_END();
