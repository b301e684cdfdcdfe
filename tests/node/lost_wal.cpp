// What a new primary records of the WAL that its promotion has lost.

#include <doctest/doctest.h>

#include "tests/world.hpp"

TEST_SUITE_BEGIN("history");

TEST_CASE("lost WAL is recorded even if the point of the promotion is read after the quorum") {
  World world{World::named("n2")};
  world.primary_reports(0x500);
  world.look(standby_facts(0x100, 0x100, 0x100));
  world.pass(1s);
  world.states.erase("n1");
  world.names("n3", "n2");
  std::vector<Node> nodes = make_site(3);
  std::swap(nodes[0].type, nodes[1].type);
  Facts promoted = make_facts(nodes);
  for (int i = 0; i < 10; ++i) {
    world.look(promoted);
    world.pass(1s);
  }
  REQUIRE(world.node.get_history().back().to == State::primary);
  CHECK_FALSE(world.node.get_history().back().lost);

  promoted.notes.promoted_at = 0x100;
  for (int i = 0; i < 2; ++i) world.look(promoted);
  CHECK(world.node.get_history().back().lost == Lost_Wal{"n1", 0x400});
  CHECK(world.logged("the failover lost at least") == 1);
}

TEST_CASE("a promotion that reuses the number of an abandoned timeline has not lost its WAL") {
  World world;
  world.names("n2", "n1");
  const auto look = [&](bool in_recovery, int timeline, Lsn stored) {
    Facts facts = make_facts(make_site(3), in_recovery);
    facts.replication.known = true;
    facts.replication.timeline = timeline;
    facts.replication.stored = stored;
    world.now += 1s;
    world.look(facts);
  };
  look(false, 2, 0x9000);
  look(true, 1, 0x100);
  look(false, 2, 0x200);
  CHECK(world.node.get_state() == State::primary);
}

TEST_CASE("a partial record that the promotion has dropped is no lost WAL") {
  Server_Notes promoted;
  promoted.promoted_at = 0x1F80;
  CHECK(count_lost_wal(promoted, 0x2000) == 0x80);
  promoted.received_at_promotion = 0x2000;
  CHECK(count_lost_wal(promoted, 0x2000) == 0);
  CHECK(count_lost_wal(promoted, 0x2300) == 0x300);
  // This is the end of a record, which replay has not reached.
  promoted.received_at_promotion = 0x2028;
  CHECK(count_lost_wal(promoted, 0x2028) == 0xA8);
  // So much is more likely to be unreadable WAL than one record.
  promoted.received_at_promotion = 0x42000;
  CHECK(count_lost_wal(promoted, 0x42000) == 0x40080);
}

TEST_SUITE_END();
