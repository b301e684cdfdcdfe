// A primary that has its quorum, while new clients cannot work.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("a primary that admits no client or archives nothing is not HEALTHY, and is repaired" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("blocked clients")) return;
  const Repair_Lab cluster("--hosts debian");
  const Lab& lab = cluster.lab;
  const auto is_reported = [&](const char* field, const primgr::Json& value) {
    return eventually(60, [&] { return lab.node_document("n1")[field] == value; });
  };
  cluster.set_and_reload("n1", "archive_command = 'false'");
  lab.sql("n1", "SELECT txid_current(), pg_switch_wal()");
  CHECK(is_reported("archiverFails", true));
  cluster.set_and_reload("n1", "archive_command = 'true'");

  cluster.as_postgres("n1",
                      "for i in $(seq 97); do setsid psql -Xc 'SELECT pg_sleep(300)' "
                      "</dev/null >/dev/null 2>&1 & done");
  CHECK(is_reported("clientsBlockedCause", "connections"));
  CHECK(mentions(cluster.status(), "clients cannot write"));
  cluster.as_postgres("n1", "pkill -INT -x psql");
  CHECK(is_reported("clientsBlockedCause", nullptr));

  cluster.as_postgres("n1", "kill -STOP $(head -n 1 ~/*/main/postmaster.pid)");
  CHECK(is_reported("clientsBlockedCause", "silent"));
  CHECK(lab.ask("n1", "/state?name=test").status == 200);
  cluster.repair("n1", "restart");
  cluster.await_health();
  lab.run("write 'CREATE TABLE written ()'");
}

TEST_SUITE_END();
