// Elections that must not end in a failover, and failovers that must end.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("a restart causes no failover, and the next crash does although repmgrd cannot start") {
  if (!hosts_possible("a restart of the primary")) return;
  // The veto then waits for 21 s, which is enough for a restart on a busy machine.
  const Repair_Lab cluster(
      "--hosts debian --repmgr-set reconnect_attempts=6 --repmgr-set reconnect_interval=1 "
      "--repmgr-set monitor_interval_secs=1");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const auto on_a_standby = [&](const std::string& command) {
    return hosts.run("n2", "root", command).status == 0 ||
           hosts.run("n3", "root", command).status == 0;
  };
  const auto is_ready = [&](const std::string& node) {
    return lab.sql(node,
                   "SELECT repmgr.get_new_primary() = -1 AND "
                   "repmgr.get_upstream_last_seen() BETWEEN 0 AND 1") == "t";
  };
  const auto story = [&] {
    const std::string logs =
        "grep '^\\[' /var/log/postgresql/repmgrd.log | tail -n 60; journalctl -u primgr-watch";
    return cluster.status().output + hosts.run("n2", "root", logs).output +
           hosts.run("n3", "root", logs).output;
  };
  REQUIRE(eventually(30, [&] { return is_ready("n2") && is_ready("n3"); }));

  // The veto logs in with repmgrd's environment. This variable makes a login to a standby fail.
  const std::string veto = "primgr --validate-failover 0";
  CHECK(mentions(hosts.run("n2", "postgres", veto), "n1 is running"));
  CHECK(mentions(hosts.run("n2", "postgres", "PGTARGETSESSIONATTRS=read-write " + veto),
                 "cannot be determined"));
  const Ran unlimited =
      hosts.run("n2", "postgres", "PGTARGETSESSIONATTRS=read-write primgr --validate-failover any");
  CHECK(unlimited.status == 69);
  CHECK(mentions(unlimited, "cannot be determined"));

  const std::string checkpointer =
      lab.sql("n1", "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
  hosts.must("n1", "root",
             "kill -STOP " + checkpointer + " && systemctl restart --no-block 'postgresql@*'");
  REQUIRE(eventually(30, [&] { return on_a_standby("pgrep -f '[v]alidate-failover'"); }));
  CHECK(primgr::at(lab.node_document("n1"), "shutDown") == true);
  hosts.must("n1", "root", "kill -CONT " + checkpointer);
  REQUIRE(eventually(
      30, [&] { return on_a_standby("grep -q 'primgr vetoes' /var/log/postgresql/repmgrd.log"); }));
  REQUIRE_MESSAGE(eventually(60, [&] { return is_ready("n2") && is_ready("n3"); }), story());
  // Whether the veto leaves a notice behind depends on a race, so the test leaves one itself.
  lab.sql("n3", "SELECT repmgr.notify_follow_primary(1)");
  REQUIRE(eventually(30, [&] { return is_ready("n3"); }));
  REQUIRE(lab.answers("n1", 200, "/state", 30));

  // n3 is then behind, which follow_command has to cope with.
  const std::string sender = "SELECT pid FROM pg_stat_replication WHERE application_name = 'n3'";
  const std::string streaming =
      "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
  REQUIRE(eventually(30, [&] { return lab.sql("n1", streaming) == "2"; }));
  hosts.must("n1", "root", "kill -STOP " + lab.sql("n1", sender));
  lab.sql("n1", "CREATE TABLE lagged ()");
  REQUIRE(
      eventually(30, [&] { return lab.sql("n2", "SELECT to_regclass('lagged')") == "lagged"; }));
  hosts.must("n3", "root", "systemctl stop repmgrd");
  lab.run("kill n1");
  hosts.run("n3", "root", "systemctl start repmgrd");
  CHECK_MESSAGE(lab.answers("n2", 200, "/state", 90), story());
  CHECK(primgr::at(lab.node_document("n1"), "shutDown") == false);
}

TEST_SUITE_END();
