// primgr --repair on hosts: each command is run as --status prints it.

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("repair: a clone deletes nothing early and keeps links and the node's own files" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a clone by --repair")) return;
  const Repair_Lab cluster("--hosts debian");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const std::string data = lab.sql("n3", "SHOW data_directory");
  const std::string unit = "postgresql@" + primgr::split(data, '/').at(4) + "-main";
  for (const std::string& node : lab.nodes()) {
    hosts.must(node, "root", "install -d -o postgres -m 700 /var/lib/space /var/lib/disk");
  }
  lab.sql("n1", "CREATE TABLESPACE space LOCATION '/var/lib/space'");
  lab.sql("n1", "CREATE TABLE kept TABLESPACE space AS SELECT 1 AS n");
  REQUIRE(eventually(30, [&] { return lab.sql("n3", "SELECT to_regclass('kept')") == "kept"; }));
  hosts.must("n3", "root", "systemctl stop " + unit);
  cluster.as_postgres("n3", "set -e; cd /var/lib/disk; mv " + data + " data; ln -s $PWD/data " +
                                data +
                                "; mv data/pg_wal wal; ln -s $PWD/wal data/pg_wal; "
                                "echo own >data/server.key; rm data/standby.signal");
  hosts.must("n3", "root", "systemctl start " + unit);
  const Command clone = cluster.suggested("n3", "clone n1");
  const std::string postmaster = "head -n 1 " + data + "/postmaster.pid";
  const std::string running = hosts.run("n3", "root", postmaster).output;

  const Ran wrong_host = hosts.run("n1", "root", clone.text);
  CHECK(wrong_host.status == 69);
  CHECK(mentions(wrong_host, "n1 is the primary and has a quorum"));

  const primgr::Json plan =
      primgr::parse_json(hosts.run("n3", "root", clone.text + " --dry-run --json").output, 9);
  CHECK(primgr::text_at(plan, "outcome") == "planned");
  CHECK_FALSE(primgr::list_at(plan, "warnings").empty());

  const std::string hba = lab.sql("n1", "SHOW hba_file");
  const std::string reload = " " + hba + " && psql -Xc 'SELECT pg_reload_conf()'";
  cluster.as_postgres("n1", "sed -i '1i host replication all all reject'" + reload);
  REQUIRE(eventually(
      30, [&] { return hosts.run("n3", "root", clone.text + " --dry-run").status != 0; }));
  const Ran rejected = hosts.run("n3", "root", clone.text);
  CHECK(rejected.status == 69);
  CHECK(mentions(rejected, "Cannot log in to n1 for replication"));
  CHECK(hosts.run("n3", "root", postmaster).output == running);
  CHECK(eventually(30, [&] {
    const Ran status = cluster.status();
    // The command is offered only as the retry.
    const std::size_t retry = status.output.find("When the cause of that failure");
    return mentions(status, "pg_hba.conf") && mentions(status, "# " + clone.text) &&
           status.output.find("# " + clone.text) > retry;
  }));
  cluster.as_postgres("n1", "sed -i 1d" + reload);

  // At this rate, the copy takes many minutes.
  hosts.must("n3", "root", "echo \"pg_basebackup_options='--max-rate=32k'\" >>/etc/repmgr.conf");
  hosts.must("n3", "root", "systemd-run -q --unit=clone " + clone.text);
  REQUIRE(eventually(
      60, [&] { return hosts.run("n3", "root", "test -d " + data + "/primgr-new").status == 0; }));
  CHECK(mentions(hosts.run("n3", "root", clone.text), "another repair is running"));
  hosts.must("n3", "root", "systemctl kill -s KILL clone; sed -i '$d' /etc/repmgr.conf");
  hosts.must("n3", "root", "test -s " + data + "/global/pg_control");

  // The primary may have a copy of a pause of this node that has long ended.
  cluster.as_postgres("n1", "echo 3:1 >" + data + "/pg_stat/repmgrd_state.txt");
  Ran cloned;
  CHECK(eventually(30, [&] {
    cloned = hosts.run("n3", "root", clone.text);
    return !mentions(cloned, "another repair is running");
  }));
  REQUIRE_MESSAGE(cloned.status == 0, cloned.output);
  CHECK(mentions(cloned, "The old data are in /var/lib/disk/data.primgr-old-"));
  CHECK(lab.sql("n3", "SELECT n FROM kept") == "1");
  cluster.as_postgres("n3", "psql -XAtd repmgr -c 'SELECT repmgr.repmgrd_is_paused()' | grep -x f");
  CHECK(
      hosts.run("n3", "root", "cd " + data + "; pwd -P; readlink pg_wal; cat server.key").output ==
      "/var/lib/disk/data\n/var/lib/disk/wal\nown");
  CHECK(mentions(hosts.run("n3", "root", clone.text), "n3 is already streaming from n1"));
}

TEST_CASE("repair: without wal_keep_size, a clone leaves the other standby its WAL" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a clone beside another standby")) return;
  const Repair_Lab cluster("--hosts debian --no-repmgrd --repmgr-set failover=manual");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const std::string clone = "primgr --repair clone n1";
  const auto has_row = [&](const std::string& node) {
    return lab.sql(node, "SELECT to_regclass('last_before_clone')") == "last_before_clone";
  };
  cluster.set_and_reload("n1", "wal_keep_size = 0");
  lab.run("stop n3");
  const std::string sender =
      lab.sql("n1", "SELECT pid FROM pg_stat_replication WHERE application_name = 'n2'");
  cluster.as_postgres("n1", "kill -STOP " + sender);
  lab.sql("n1", "CREATE TABLE last_before_clone ()");
  // The checkpoint outlasts this limit of the replication sessions. Version 13 has no such setting.
  const std::string limit = "' options=-cidle_session_timeout=3s'";
  const auto update_row = [&](const std::string& change) {
    cluster.as_postgres("n1", "psql -Xd repmgr -c \"UPDATE repmgr.nodes SET " + change +
                                  " WHERE node_name = 'n1'"
                                  " AND current_setting('server_version_num')::int >= 140000\"");
  };
  update_row("conninfo = conninfo || " + limit);
  cluster.as_postgres("n1", "pkill -STOP -f ': [c]heckpointer'");

  // At this rate, the copy takes many minutes. Only pg_basebackup's own slot may last that long.
  hosts.must("n3", "root", "echo \"pg_basebackup_options='--max-rate=32k'\" >>/etc/repmgr.conf");
  hosts.must("n3", "root", "systemd-run -q --unit=clone " + clone);
  REQUIRE(eventually(60, [&] {
    return lab.sql("n1",
                   "SELECT count(*) FROM pg_replication_slots JOIN pg_stat_replication"
                   " ON pid = active_pid WHERE backend_start < now() - interval '5 s'") == "1";
  }));
  cluster.as_postgres("n1", "pkill -CONT -f ': [c]heckpointer'");
  const std::string slots = "SELECT string_agg(left(slot_name, 13), ' ') FROM pg_replication_slots";
  REQUIRE(eventually(60, [&] { return lab.sql("n1", slots) == "pg_basebackup"; }));
  cluster.as_postgres("n1", "kill -CONT " + sender);
  REQUIRE(eventually(30, [&] { return has_row("n2"); }));
  hosts.must("n3", "root", "systemctl stop clone && sed -i '$d' /etc/repmgr.conf");
  REQUIRE(eventually(30, [&] { return lab.sql("n1", slots).empty(); }));
  update_row("conninfo = replace(conninfo, " + limit + ", '')");

  // The last free slot is left to pg_basebackup.
  lab.sql("n1",
          "SELECT pg_create_physical_replication_slot('other_' || n)"
          " FROM generate_series(2, current_setting('max_replication_slots')::int) AS n");
  hosts.must("n3", "root", clone);
  CHECK(has_row("n3"));
}

TEST_CASE("repair: a rejoin that asks on a terminal and needs no daemon; then a switchover" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a rejoin by --repair")) return;
  const Repair_Lab cluster("--hosts redhat --ssh --no-repmgrd --repmgr-set failover=manual");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const std::string data = lab.sql("n1", "SHOW data_directory");
  for (const std::string& node : lab.nodes()) {
    cluster.as_postgres(node, "echo " + node + " >" + data + "/server.key");
  }
  lab.run("kill n1");
  lab.run("takeover n2");
  const Command rejoin = cluster.suggested("n1", "rejoin n2");
  const std::string as_repmgrd = "psql -XAtq -d repmgr -c 'SELECT repmgr.set_local_node_id";
  cluster.as_postgres("n2", as_repmgrd + "(2), repmgr.repmgrd_pause(true)'");
  hosts.must("n1", "root", "systemctl stop primgr");
  const auto on_terminal = [&](const std::string& answer) {
    return hosts.run("n1", "root",
                     "echo " + answer + " | script -qec " + shell_word(rejoin.text) + " /dev/null");
  };

  const Ran declined = on_terminal("n");
  CHECK_MESSAGE(mentions(declined, "Continue? [y/N]"), declined.output);
  CHECK(declined.status == 69);
  hosts.must("n1", "root", "test ! -e " + data + "/standby.signal");

  const Ran rejoined = on_terminal("y");
  REQUIRE_MESSAGE(rejoined.status == 0, rejoined.output);
  CHECK(mentions(rejoined, "pg_rewind"));
  CHECK_FALSE(mentions(rejoined, "pg_basebackup"));
  CHECK(mentions(rejoined, "n1 is streaming from n2"));
  CHECK(hosts.run("n1", "root", "cat " + data + "/server.key").output == "n1");
  cluster.as_postgres("n1", as_repmgrd + "(1)'");
  cluster.as_postgres("n1", "psql -XAtd repmgr -c 'SELECT repmgr.repmgrd_is_paused()' | grep -x t");

  hosts.must("n1", "root", "systemctl start primgr");
  REQUIRE(lab.answers("n1", 202));
  lab.run("cut n2 hub");
  cluster.repair("n1", "switchover");
  CHECK(lab.sql("n2", "SELECT pg_is_in_recovery()") == "t");
}

TEST_CASE("repair: settings and sessions that stop replay or writes" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("repairs of settings")) return;
  const Repair_Lab cluster("--hosts debian");
  const Lab& lab = cluster.lab;

  lab.sql("n3", "SELECT pg_wal_replay_pause()");
  cluster.suggested("n3", "resume-replay");
  const Ran offered = cluster.hosts.run("n3", "root", "primgr --repair");
  CHECK(mentions(offered, "To run this: primgr --repair resume-replay"));
  cluster.hosts.must("n3", "root", "primgr --repair --yes");
  CHECK(lab.sql("n3", "SELECT pg_is_wal_replay_paused()") == "f");

  cluster.set_and_reload("n3", "recovery_min_apply_delay = '1h'");
  cluster.repair("n3", "clear-apply-delay");

  lab.sql("n3", "ALTER SYSTEM SET recovery_target_name = 'here'");
  lab.run("restart n3");
  lab.sql("n1", "SELECT pg_create_restore_point('here')");
  lab.sql("n1", "CREATE TABLE busy AS SELECT 1 AS n");
  cluster.repair("n3", "clear-recovery-target");
  CHECK(lab.sql("n3", "SELECT count(*) FROM pg_file_settings WHERE name ~ '^recovery_'") == "0");

  // Replay waits for a buffer pin, then for a snapshot, then for a lock.
  cluster.set_and_reload("n3", "max_standby_streaming_delay = -1");
  lab.sql("n1",
          "CREATE TABLE pinned WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 9)");
  lab.sql("n1", "DELETE FROM pinned WHERE generate_series = 9");
  lab.sql("n1", "CREATE TABLE locked ()");
  REQUIRE(
      eventually(30, [&] { return lab.sql("n3", "SELECT to_regclass('locked')") == "locked"; }));
  cluster.hold("n3", "SELECT 1", "bystander", "postgres");
  cluster.hold("n3", "DECLARE c CURSOR FOR TABLE pinned; FETCH c", "pin");
  lab.sql("n1", "VACUUM pinned");
  cluster.repair("n3", "cancel-queries");
  cluster.hold("n3", "SELECT 1", "snapshot");
  lab.sql("n1", "DELETE FROM busy");
  lab.sql("n1", "VACUUM busy");
  cluster.repair("n3", "cancel-queries");
  cluster.hold("n3", "TABLE locked", "lock");
  lab.sql("n1", "DROP TABLE locked");
  cluster.repair("n3", "cancel-queries");
  for (const char* name : {"pin", "snapshot", "lock"}) CHECK_FALSE(cluster.is_held("n3", name));
  CHECK(cluster.is_held("n3", "bystander"));

  cluster.set_and_reload("n1", "synchronous_standby_names = 'gone'");
  cluster.repair("n1", "commit-without-standby");

  cluster.set_and_reload("n1", "default_transaction_read_only = on");
  cluster.repair("n1", "allow-writes");

  cluster.hold("n1", "LOCK repmgr.nodes");
  cluster.repair("n1", "unlock-nodes");
  cluster.await_health();
}

TEST_CASE("repair: the configuration of primgr and repmgr, limits and slots" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("repairs of configuration")) return;
  const Repair_Lab cluster("--hosts debian");
  const Lab& lab = cluster.lab;
  const auto configure_primgr = [&](const std::string& host, const std::string& line) {
    cluster.hosts.must(
        host, "root", "echo " + shell_word(line) + " >>/etc/primgr.conf; systemctl restart primgr");
  };
  const auto configure_repmgr = [&](const std::string& host, const std::string& line) {
    cluster.hosts.must(host, "root",
                       "echo " + line + " >>/etc/repmgr.conf; systemctl restart repmgrd; true");
  };

  configure_primgr("n3", "consensus = cluster");
  cluster.repair("n3", "set-consensus");
  configure_primgr("n3", "node_name = n2");
  cluster.repair("n3", "set-node-name");
  configure_primgr("n3", "conninfo = host=127.0.0.1 user=primgr dbname=repmgr");
  cluster.repair("n3", "reset-conninfo");

  lab.sql("n1", "CREATE ROLE watcher LOGIN");
  cluster.as_postgres("n1",
                      "sed -i '1i local repmgr watcher trust' " + lab.sql("n1", "SHOW hba_file"));
  lab.sql("n1", "SELECT pg_reload_conf()");
  configure_primgr("n1", "conninfo = host=/var/run/postgresql user=watcher dbname=repmgr");
  cluster.repair("n1", "grant-role");

  configure_repmgr("n3", "reconnect_attempts=three");
  cluster.repair("n3", "remove-invalid-setting");
  configure_repmgr("n2", "failover=manual");
  cluster.repair("n2", "enable-failover");
  cluster.hosts.must("n3", "root", "systemctl stop repmgrd");
  cluster.repair("n3", "restart-repmgrd");
  cluster.set_and_reload("n2", "synchronous_standby_names = 'n1'");
  cluster.repair("n2", "wait-for-any-standby");

  lab.sql("n1", "SELECT pg_create_physical_replication_slot('forgotten', true)");
  lab.sql("n1", "SELECT pg_create_physical_replication_slot('backup', true)");
  lab.sql("n1",
          "DO $$ BEGIN FOR i IN 1..65 LOOP PERFORM pg_logical_emit_message(false, '', ''), "
          "pg_switch_wal(); END LOOP; END $$");
  cluster.repair("n1", "drop-slots forgotten");
  CHECK(lab.sql("n1", "SELECT slot_name FROM pg_replication_slots") == "backup");
  lab.sql("n1", "SELECT pg_drop_replication_slot('backup')");

  cluster.hosts.must("n1", "postgres", "repmgr -f /etc/repmgr.conf service pause");
  lab.sql("n1", "ALTER SYSTEM SET max_prepared_transactions = 5");
  lab.run("restart n1");
  for (const char* standby : {"n2", "n3"}) cluster.repair(standby, "raise-limits n1");
  lab.attempt("register-repmgrd n1");  // if the restart has made that necessary
  cluster.repair("n1", "unpause-repmgrd");
  CHECK(lab.sql("n3", "SHOW max_prepared_transactions") == "5");
}

TEST_SUITE_END();
