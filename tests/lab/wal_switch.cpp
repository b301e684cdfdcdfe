// A standby replays a WAL switch before the primary has flushed the rest of that segment.

#include <doctest/doctest.h>

#include <csignal>
#include <nlohmann/json.hpp>

#include "tests/lab/lab.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("a standby does not claim the rest of a switched segment before it has received it") {
  if (!lab_possible("a WAL switch")) return;
  const Lab lab(
      "--no-repmgrd --no-haproxy --postgres-set wal_sender_timeout=0 --postgres-set "
      "wal_receiver_timeout=0");
  const auto await = [&](const std::string& node, const std::string& query) {
    REQUIRE_MESSAGE(eventually(60, [&] { return lab.sql(node, query) == "t"; }), query);
  };
  const auto switch_wal = [&] {
    return lab.sql("n1", "SELECT pg_switch_wal() FROM pg_create_restore_point('not empty')");
  };
  const std::string sender_row = " FROM pg_stat_replication WHERE application_name = 'n3'";

  // The next connection buffers half of a segment, which has 1 MB here.
  lab.run("exec-node n1 sysctl -w net.ipv4.tcp_wmem='4096 16384 16384'");
  lab.run("exec-node n3 sysctl -w net.ipv4.tcp_rmem='4096 524288 524288'");
  switch_wal();
  lab.run("restart n3");
  await("n1", "SELECT state = 'streaming' AND sent_lsn = pg_current_wal_lsn()" + sender_row);
  const int sender = std::stoi(lab.sql("n1", "SELECT pid" + sender_row));
  const int receiver = std::stoi(lab.sql("n3", "SELECT pid FROM pg_stat_wal_receiver"));

  REQUIRE(kill(receiver, SIGSTOP) == 0);
  const std::string switched = switch_wal();
  await("n1", "SELECT sent_lsn - '" + switched + "'::pg_lsn > 300000" + sender_row);
  REQUIRE(kill(sender, SIGSTOP) == 0);
  REQUIRE(kill(receiver, SIGCONT) == 0);
  await("n3", "SELECT pg_last_wal_replay_lsn() > pg_last_wal_receive_lsn()");

  // If it reported more, a primary with a slow disk would seem to have lost WAL.
  CHECK(eventually(20, [&] {
    auto report = primgr::Json::parse(lab.ask("n3", "/state?node=n3").body, nullptr, false);
    return report.is_object() && report["wal"] == lab.sql("n3", "SELECT pg_last_wal_receive_lsn()");
  }));
  CHECK(lab.sql("n3", "SELECT pg_last_wal_replay_lsn() > pg_last_wal_receive_lsn()") == "t");
  kill(sender, SIGCONT);
}

TEST_SUITE_END();
