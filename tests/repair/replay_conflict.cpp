// What pg_waldump says of the record for which replay waits.

#include "ops/host/actions/replay_conflict.hpp"

#include <doctest/doctest.h>

TEST_SUITE_BEGIN("repair");

TEST_CASE("the database and the removed transaction of a WAL record are found in each version") {
  const auto read = [](const std::string& description) {
    const auto change = primgr::ops::parse_wal_change(
        "rmgr: Heap2 len (rec/tot): 59/ 59, tx: 0, lsn: 0/03000060, prev 0/03000028, desc: " +
        description);
    return change ? change->database + " " + change->file_node + " " + change->removed_xid : "none";
  };
  CHECK(read("CLEAN remxid 735, blkref #0: rel 1663/5/16384 blk 0") == "5 16384 735");
  CHECK(
      read("PRUNE latestRemovedXid 735 nredirected 0 ndead 1, blkref #0: rel 1663/5/16384 blk 0") ==
      "5 16384 735");
  CHECK(read("VISIBLE cutoff xid 9 flags 0x01, blkref #0: rel 1663/0/1260 fork vm blk 0") ==
        "0 1260 9");
  CHECK(read("REUSE_PAGE rel: 1663/5/7, snapshotConflictHorizon: 2:735, isCatalogRel: F") ==
        "5 7 735");
  CHECK(read("VACUUM nunused 3, blkref #0: rel 1663/5/16384 blk 0") == "5 16384 ");
  CHECK(read("FREEZE_PAGE cutoff xid 736 ntuples 2, blkref #0: rel 1663/5/7 blk 0") == "5 7 735");
  CHECK(
      read("FREEZE_PAGE snapshotConflictHorizon: 735, nplans: 1, blkref #0: rel 1663/5/7 blk 0") ==
      "5 7 735");
  CHECK(read("VACUUM_REDIRECT newest XID 735, blkref #0: rel 1663/5/7 blk 1") == "5 7 735");
  CHECK(read("DROP 16385") == "none");
}

TEST_SUITE_END();
