// Which of the commits after a fork are a loss, by what pg_waldump prints.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/format.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("repair");

namespace diverged_commits {
namespace {

namespace ops = primgr::ops;

constexpr const char* events = "1663/16385/16400";
constexpr const char* orders = "1663/5/16400";

// A server whose pg_waldump prints the records that a test has added.
class Dumped_Wal {
 public:
  void add(const std::string& manager, std::uint32_t xid, const std::string& description) {
    const std::string line = primgr::formatted(
        "rmgr: {:<11} len (rec/tot):     54/    54, tx: {:10}, lsn: 0/0100{}, prev 0/01000028, "
        "desc: {}\n",
        manager, xid, has_forked_ ? "0100" : "0040", description);
    std::ofstream(folder_.path("all"), std::ios::app) << line;
    if (has_forked_) std::ofstream(folder_.path("diverged"), std::ios::app) << line;
  }
  void note_next_id(std::uint32_t xid) {
    add("Standby", 0, primgr::formatted("RUNNING_XACTS nextXid {} latestCompletedXid 1", xid));
  }
  void insert(std::uint32_t xid, const std::string& file) {
    add("Heap", xid, "INSERT off 2 flags 0x00, blkref #0: rel " + file + " blk 0 FPW");
  }
  void commit(std::uint32_t xid, const std::string& details = "") {
    add("Transaction", xid, "COMMIT 2026-01-31 12:00:00.123456 UTC" + details);
  }
  void fork() { has_forked_ = true; }

  // "1 lost, 2 of repmgr".
  std::string count(const ops::Strings& repmgr_files = {events}) const {
    const std::string program = folder_.path("pg_waldump");
    std::ofstream(program)
        << "#!/bin/sh\ncd " << folder_.folder
        << "\ncase $* in *'-r Transaction'*) cat diverged ;; *) cat all ;; esac\n";
    std::filesystem::permissions(program, std::filesystem::perms::owner_all);
    ops::Host host;
    host.postgres.owner = ops::user_with_id(geteuid());
    host.postgres.programs["pg_waldump"] = program;
    const ops::Wal_Segments segments = {{"000000010000000000000001", 1, 0x1000000, 0x2000000}};
    const primgr::Diverged_Commits commits =
        ops::count_diverged_commits(host, segments, {}, {1, 0x1000080}, repmgr_files);
    REQUIRE(commits.count);
    return primgr::formatted("{} lost, {} of repmgr", commits.count.value_or(0), commits.of_repmgr);
  }

 private:
  State_Folder folder_;
  bool has_forked_ = false;
};

}  // namespace

TEST_CASE("a commit that changed only repmgr's tables is no loss") {
  Dumped_Wal wal;
  std::uint32_t xid = 700;
  wal.add("Storage", 0, "CREATE base/16385/16400");
  SUBCASE("after a boot") {
    wal.fork();
    wal.add("XLOG", 0, "CHECKPOINT_SHUTDOWN redo 0/1000100; tli 1; fpw true; xid 0:700; oid 16500");
  }
  SUBCASE("without one") {
    wal.note_next_id(700);
    wal.fork();
  }
  SUBCASE("after a wraparound") {
    wal.note_next_id(4294967290);
    wal.fork();
    xid = 5;
  }
  wal.insert(xid, events);
  wal.add("XLOG", xid, "FPI_FOR_HINT , blkref #0: rel 1663/16385/1259 blk 0 FPW");
  wal.commit(xid);
  CHECK(wal.count() == "0 lost, 1 of repmgr");
  CHECK(wal.count({}) == "1 lost, 0 of repmgr");
  wal.insert(xid + 1, orders);
  wal.commit(xid + 1);
  CHECK(wal.count() == "1 lost, 1 of repmgr");
}

TEST_CASE("a commit is lost unless the WAL proves that it is only repmgr's") {
  Dumped_Wal wal;
  wal.note_next_id(700);
  wal.insert(700, orders);
  wal.fork();
  std::uint32_t xid = 701;
  std::string details;
  SUBCASE("it changed another table too") {
    wal.insert(xid, orders);
  }
  SUBCASE("it did so before the fork") {
    xid = 700;
  }
  SUBCASE("it may have done so before the dump begins") {
    xid = 699;
  }
  SUBCASE("it has subtransactions") {
    details = "; subxacts: 702";
  }
  SUBCASE("it has a record without a relation") {
    wal.add("LogicalMessage", xid, "MESSAGE transactional, prefix \"a\"; payload (1 bytes): 61");
  }
  SUBCASE("the file has been created since the fork") {
    wal.add("Storage", 0, "CREATE base/16385/16400");
  }
  wal.insert(xid, events);
  wal.commit(xid, details);
  CHECK(wal.count() == "1 lost, 0 of repmgr");
  wal.commit(710);  // it has no other record
  CHECK(wal.count() == "2 lost, 0 of repmgr");
}

}  // namespace diverged_commits

TEST_SUITE_END();
