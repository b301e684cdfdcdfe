// Which WAL a node must share with the one that it is to follow, and what a comparison allows.

#include "cluster/guards/common_wal.hpp"

#include <doctest/doctest.h>

#include "tests/world.hpp"

TEST_SUITE_BEGIN("repair");

TEST_CASE("a former primary needs the WAL up to the fork, and a standby what it has replayed") {
  const Timeline_End fork{1, 500};
  Evidence evidence{.control = Control_Data{.replayed = 200}};
  CHECK(end_of_common_wal(evidence, fork) == 500);
  evidence.control->was_in_recovery = true;
  CHECK(end_of_common_wal(evidence, fork) == 200);
  evidence.self.replayed = 300;
  CHECK(end_of_common_wal(evidence, fork) == 300);
  evidence.self.replayed = 600;
  CHECK(end_of_common_wal(evidence, fork) == 500);
}

TEST_CASE("the WAL before a position is in the files of each timeline that copied its segment") {
  // A segment has 100 bytes here. Timeline 3 was abandoned.
  const Server_Evidence server{.timeline = 5, .ancestors = {{{1, 120}, {2, 150}, {4, 300}}}};
  CHECK(timelines_with_wal(server, 50, 100) == std::vector{1});
  CHECK(timelines_with_wal(server, 120, 200) == std::vector{4, 2, 1});
  CHECK(timelines_with_wal(server, 150, 200) == std::vector{4, 2});
  CHECK(timelines_with_wal(server, 300, 300) == std::vector{4});
  CHECK(timelines_with_wal(server, 310, 400) == std::vector{5});
}

TEST_CASE("what follows the header of a segment's last record is not compared") {
  CHECK(length_to_compare(1000, 2000, 1200) == 224);
  CHECK(length_to_compare(1000, 2000, 1992) == 1000);
  CHECK(length_to_compare(1000, 2000, 900) == 1000);
  CHECK(length_to_compare(1000, 2000, 2500) == 1000);
  CHECK(length_to_compare(1000, 1500, std::nullopt) == 500);
}

TEST_CASE("WAL that was not compared allows a rewind only of a standby, or with a link") {
  const Control_Data primary, standby{.was_in_recovery = true};
  for (const Wal_Comparison& unknown : {Wal_Comparison{.own = {"a"}}, {.theirs = {"a"}}, {}}) {
    CHECK_FALSE(unknown.is_same());
    CHECK_FALSE(unknown.is_different());
    CHECK_FALSE(allows_rewind(unknown, primary));
    CHECK(allows_rewind(unknown, standby));
  }
  CHECK(allows_rewind({.is_linked = true}, primary));
  CHECK(allows_rewind({.own = {"incomplete", "a"}, .theirs = {"a"}}, primary));
  for (const Control_Data& control : {primary, standby}) {
    CHECK_FALSE(allows_rewind({.own = {"b"}, .theirs = {"a"}}, control));
    CHECK_FALSE(allows_rewind({.is_short = true}, control));
    CHECK_FALSE(allows_rewind({.is_linked = false}, control));
  }
}

TEST_CASE("a file in the archive that this node may have written can only show a difference") {
  Wal_Comparison wal{.own = {"a"}, .theirs = {"a"}, .may_be_own_copy = true};
  CHECK_FALSE(wal.is_same());
  CHECK_FALSE(wal.is_different());
  CHECK_FALSE(allows_rewind(wal, {}));
  wal.is_linked = true;
  CHECK(allows_rewind(wal, {}));
  wal.own = {"b"};
  CHECK(wal.is_different());
}

TEST_SUITE_END();
