// A server that is up, or seems to be, while clients cannot work; and a key that differs.

#include <doctest/doctest.h>

#include "cluster/guards/evidence.hpp"
#include "cluster/status/authentication.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("steps");

namespace {

Nodes nodes_with_blocked_clients(int id, const char* cause) {
  Nodes nodes;
  nodes.at(id)["clientsBlocked"] = "clients cannot work";
  nodes.at(id)["clientsBlockedCause"] = cause;
  return nodes;
}

}  // namespace

TEST_CASE("each cause for which clients cannot work has its repair") {
  CHECK(nodes_with_blocked_clients(1, "silent").next() == "root@n1 primgr --repair restart");
  CHECK(nodes_with_blocked_clients(1, "stopping").next() == "root@n1 primgr --repair restart");
  CHECK(nodes_with_blocked_clients(1, "walStalled").next() == "root@n1 primgr --repair stop");
  CHECK(
      nodes_with_blocked_clients(1, "connections").alternative().ends_with("--repair switchover"));
  CHECK(nodes_with_blocked_clients(3, "silent").next() == "root@n3 primgr --repair restart");
}

TEST_CASE("a primary that hangs is restarted before a promoted standby is stopped") {
  Nodes nodes = nodes_with_blocked_clients(1, "silent");
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 1);
  CHECK(nodes.next() == "root@n1 primgr --repair restart");
}

TEST_CASE("a shutdown is waited for, and ended after a minute") {
  Nodes nodes;
  nodes.no_repmgrd();
  nodes.down(1, "stopping");
  CHECK(nodes.next() == "root@n1 primgr --repair restart");
  nodes.at(1)["stateSeconds"] = 5;
  CHECK(nodes.next() ==
        "Wait: PostgreSQL on n1 is shutting down. Else: root@n1 primgr --repair restart");
}

TEST_CASE("a primary that the others follow is stopped only if its own server confirms the stall") {
  Evidence evidence{.self = {make_node(1, "n1"), Server_Evidence::Role::writer}};
  evidence.self.rows = make_site(1);
  CHECK(find_contradiction(evidence, Repair::stop, "n2") != "");
  evidence.self.is_stalled = true;
  CHECK(find_contradiction(evidence, Repair::stop, "n2") == "");
}

TEST_CASE("a primary that answers is restarted only if a standby confirms that it is cut off") {
  Evidence evidence{.self = {make_node(1, "n1"), Server_Evidence::Role::writer}};
  evidence.others = {{make_node(2, "n2"), Server_Evidence::Role::standby}};
  CHECK(find_contradiction(evidence, Repair::restart, "n2") == "");
  evidence.others.front().is_streaming = true;
  CHECK(find_contradiction(evidence, Repair::restart, "n2") != "");
  evidence.others.front().role = Server_Evidence::Role::silent;
  CHECK(count(find_contradiction(evidence, Repair::restart, "n2"), "cannot be paused") == 1);
}

TEST_CASE("the transactions that were last read are still reported while they cannot be read") {
  World world;
  Facts facts = make_facts(make_site(3));
  facts.replication.transactions = {700, 705};
  world.look(facts);
  facts.replication = {};
  world.look(facts);
  CHECK(world.node.get_report().transactions.value_or(Transactions()).xmax == 705);
}

TEST_CASE("what would spoil the next failover is reported") {
  Nodes nodes;
  SUBCASE("no keepalives") {
    nodes.at(1)["nodes"][0].update({{"tcpUserTimeout", 3}, {"keepalivesIdle", 0}});
    CHECK(nodes.next() == "root@n1 primgr --setup");
  }
  SUBCASE("a witness that has missed a switchover") {
    nodes.at(1)["nodes"][2].update({{"type", "witness"}, {"upstream", 2}});
    nodes.writes(3, "Unknown", 0);
    CHECK(nodes.next() == "root@n3 primgr --repair register n1");
  }
  SUBCASE("failover slots without dbname") {
    nodes.at(2)["slotSyncLacksDbname"] = true;
    CHECK(nodes.next() == "root@n2 primgr --setup");
  }
  SUBCASE("a quote in postgresql.auto.conf") {
    nodes.at(2)["quotedSetting"] = "archive_command";
    CHECK(describe_lacks(nodes.told(), true).at(0).starts_with("repmgr would corrupt"));
  }
}

TEST_CASE("the node whose key differs is named, from whichever side it is seen") {
  Nodes nodes;
  nodes.gone(3, Cause::wrong_key);
  CHECK(nodes.next().starts_with("n3 does not have the cluster key"));
  nodes = {};
  for (const int id : {1, 2}) nodes.gone(id, Cause::wrong_key);
  CHECK(nodes.next().starts_with("n3 does not have the cluster key"));
}

TEST_CASE("a rotation is not finished while a node accepts the previous key") {
  Nodes nodes;
  for (Json& node : nodes.documents) node["authentication"] = {{"enforced", true}, {"key", "b"}};
  CHECK(summarize_authentication(nodes.told()).settled);
  nodes.at(2)["authentication"]["olderKeysAccepted"] = true;
  CHECK_FALSE(summarize_authentication(nodes.told()).settled);
}

TEST_CASE("WAL counts as stalled when processes have waited for 10 s and nothing was flushed") {
  World world;
  Facts facts = make_facts(make_site(3));
  facts.notes.waits_for_wal = true;
  const auto cause_after = [&](int seconds, Lsn flushed_per_second) {
    for (int second = 0; second < seconds; ++second) {
      facts.replication.stored = facts.replication.stored.value_or(0) + flushed_per_second;
      world.look(facts);
      world.pass(1s);
    }
    return world.node.get_report().clients_blocked.cause();
  };
  CHECK(cause_after(15, 1) == Cause::none);
  CHECK(cause_after(8, 0) == Cause::none);
  CHECK(cause_after(4, 0) == Cause::wal_stalled);
  facts.notes.waits_for_wal = false;
  CHECK(cause_after(15, 0) == Cause::none);
}

TEST_SUITE_END();
