// doc/backups.md, as an operator follows it.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("the manual's point-in-time recovery leads to a healthy cluster with the earlier data" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a point-in-time recovery")) return;
  const Repair_Lab cluster("--hosts debian");
  const Lab& lab = cluster.lab;
  cluster.as_postgres("n1", "mkdir archive");
  cluster.set_and_reload("n1", "archive_command = 'cp %p ~postgres/archive/%f'");
  lab.run("write 'CREATE TABLE orders AS SELECT 42 AS n'");
  cluster.as_postgres("n1", "pg_basebackup -D backup -c fast");
  lab.sql("n1", "SELECT pg_create_restore_point('before')");
  lab.run("write 'DROP TABLE orders'");
  const std::string last_wal = lab.sql("n1", "SELECT pg_walfile_name(pg_switch_wal())");
  REQUIRE(eventually(30, [&] {
    return cluster.hosts.run("n1", "postgres", "test -e archive/" + last_wal).status == 0;
  }));
  const std::string data = lab.sql("n1", "SHOW data_directory");

  follow_manual(cluster.hosts, "doc/backups.md", "### Stop the cluster");
  cluster.as_postgres(
      "n1", "cd " + data +
                " && find . -mindepth 1 -delete && cp -a ~/backup/. . && touch recovery.signal && "
                "printf '%s\\n' \"restore_command = 'cp ~postgres/archive/%f %p'\" "
                "\"recovery_target_name = 'before'\" 'recovery_target_action = promote' "
                ">>postgresql.auto.conf && repmgr node service --action=start");
  REQUIRE(eventually(60, [&] {
    return cluster.hosts.run("n1", "postgres", "psql -XAtc 'SELECT pg_is_in_recovery()'").output ==
           "f";
  }));
  follow_manual(cluster.hosts, "doc/backups.md", "### Rebuild the standbys");

  REQUIRE_MESSAGE(lab.answers("n1", 200), cluster.status().output);
  cluster.await_health();
  CHECK(cluster.hosts.run("n3", "postgres", "psql -XAtc 'TABLE orders'").output == "42");
}

TEST_SUITE_END();
