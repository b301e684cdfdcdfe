// --max-loss on hosts, and the commands of the manual that belong to it.

#include "base/text.hpp"
#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

namespace {

// From now on, the standbys that meet the condition receive nothing.
void hold_wal_senders(const Repair_Lab& cluster, const std::string& condition,
                      const std::string& primary = "n1") {
  const std::string senders = cluster.lab.sql(
      primary, "SELECT string_agg(pid::text, ' ') FROM pg_stat_replication WHERE " + condition);
  cluster.hosts.must(primary, "root", "kill -STOP " + senders);
}

void await_status(const Repair_Lab& cluster, const std::string& text) {
  std::string status;
  const auto is_shown = [&] {
    status = cluster.status().output;
    return primgr::one_line(status).find(text) != std::string::npos;
  };
  REQUIRE_MESSAGE(eventually(60, is_shown), "no \"", text, "\" in:\n", status);
}

// Sets --max-loss 0 as the manual does, and waits until it holds.
void forbid_any_loss(const Repair_Lab& cluster) {
  follow_manual(cluster.hosts, "doc/synchronous.md", "## Set a limit");
  await_status(cluster, "A failover would lose no acknowledged commit");
}

void await_logged_veto(const Repair_Lab& cluster, const std::string& host) {
  REQUIRE(eventually(60, [&] {
    return cluster.hosts
               .run(host, "root", "grep -q 'primgr vetoes' /var/log/postgresql/repmgrd.log")
               .status == 0;
  }));
}

}  // namespace

TEST_CASE("--max-loss 0 vetoes the wrong standby after a restart of the right one") {
  if (!hosts_possible("--max-loss 0")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  forbid_any_loss(cluster);
  cluster.await_health();
  lab.run("write 'CREATE TABLE kept (n int)'");
  hold_wal_senders(cluster, "application_name = 'n3'");
  lab.run("write 'INSERT INTO kept VALUES (42)'");
  // No election may begin before the restart has reset the position that n2 has received.
  cluster.hosts.must("n3", "root", "pkill -STOP -x repmgrd");
  cluster.hosts.must("n2", "root", "pkill -STOP -x repmgrd");
  lab.run("kill n1");
  lab.run("restart n2");
  for (const char* host : {"n2", "n3"}) cluster.hosts.must(host, "root", "pkill -CONT -x repmgrd");

  await_logged_veto(cluster, "n3");
  cluster.repair("n2", "promote");
  REQUIRE_MESSAGE(lab.answers("n2", 200, "/state", 90), cluster.status().output);
  lab.run("psql n2 -d postgres -c 'INSERT INTO kept SELECT 1 / count(*) FROM kept'");
}

TEST_CASE("a WAL receiver that is only connecting does not keep a standby from taking over") {
  if (!hosts_possible("--max-loss 0")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  forbid_any_loss(cluster);
  // The row of PostgreSQL 19, on any version: its last message is the start of the attempt.
  lab.sql("n1", R"(SET allow_system_table_mods = on;
    CREATE TABLE public.receiver (LIKE pg_stat_wal_receiver);
    CREATE OR REPLACE VIEW pg_catalog.pg_stat_wal_receiver AS
    SELECT shown.* FROM pg_stat_get_wal_receiver() AS w, jsonb_populate_record(NULL::receiver,
      CASE WHEN w.pid IS NULL THEN jsonb_build_object($$pid$$, 1, $$status$$, $$connecting$$,
        $$last_msg_receipt_time$$, now()) ELSE to_jsonb(w) END) AS shown
    WHERE pg_is_in_recovery())");
  for (const char* node : {"n2", "n3"}) {
    REQUIRE(eventually(30, [&] {
      return lab.sql(node, "SELECT pg_get_viewdef('pg_stat_wal_receiver')").contains("connecting");
    }));
  }
  cluster.await_health();
  lab.run("kill n1");
  const auto is_replaced = [&] {
    return lab.ask("n2").status == 200 || lab.ask("n3").status == 200;
  };
  REQUIRE_MESSAGE(eventually(60, is_replaced), cluster.status().output);
}

TEST_CASE("a veto that lasts leaves neither descriptors nor notices behind in repmgrd" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a veto that lasts")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  follow_manual(hosts, "doc/synchronous.md", "## Set a limit");
  await_status(cluster, "A failover would lose no acknowledged commit");
  // The standbys' own setting still has them wait.
  cluster.set_and_reload("n1", "synchronous_standby_names = ''");
  await_status(cluster, "primgr would veto it: commits on n1 do not wait");
  REQUIRE(eventually(20, [&] {
    const primgr::Json known = primgr::at(lab.node_document("n2"), "primaryPosition");
    return primgr::text_at(primgr::at(known, "commitWait"), "standbyNames").empty();
  }));
  lab.run("kill n1");
  await_logged_veto(cluster, "n2");
  const Ran refused = hosts.run("n2", "root", "primgr --repair promote --dry-run");
  CHECK_MESSAGE(mentions(refused, "can lose acknowledged commits: commits on n1"), refused.output);

  const auto notice_on_n3 = [&] { return lab.sql("n3", "SELECT repmgr.get_new_primary()"); };
  REQUIRE(eventually(30, [&] { return notice_on_n3() == "-2"; }));
  // One run of the command stands for many.
  const std::string is_prolonged =
      "pgrep --older 8 -P $(pgrep -d, -P $(pgrep -x repmgrd)) -f validate-failover";
  CHECK(eventually(90, [&] { return hosts.run("n2", "root", is_prolonged).status == 0; }));
  cluster.repair("n1", "start");
  CHECK(eventually(60, [&] { return notice_on_n3() == "-1"; }));
}

TEST_CASE("after a second failover, the only copy of a commit is counted and needs consent") {
  if (!hosts_possible("a second failover")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  follow_manual(hosts, "doc/synchronous.md", "## Set a limit");
  await_status(cluster, "A failover would lose no acknowledged commit");
  lab.run("write 'CREATE TABLE kept (n int)'");
  hold_wal_senders(cluster, "application_name = 'n3'");
  lab.run("write 'INSERT INTO kept VALUES (1)'");
  lab.run("kill n1");
  REQUIRE(lab.answers("n2", 200, "/state", 90));
  cluster.repair("n1", "rejoin n2");
  for (const char* host : {"n1", "n3"}) hosts.must(host, "root", "systemctl stop repmgrd");
  hold_wal_senders(cluster, "application_name = 'n1'", "n2");
  lab.run("write 'INSERT INTO kept VALUES (2)'");
  lab.run("kill n2");
  cluster.as_postgres("n1", "repmgr standby promote");
  REQUIRE(lab.sql("n3", "SELECT timeline_id FROM pg_control_checkpoint()") == "1");

  // --status suggests going back to n2, and the rejoin only as its alternative.
  Ran ran;
  REQUIRE(eventually(60, [&] {
    ran = hosts.run("n3", "root", "primgr --repair rejoin n1");
    return mentions(ran, "only on n3");
  }));
  CHECK_MESSAGE((ran.status == 69 && mentions(ran, "rejoin n1 --yes")), ran.output);
  CHECK_MESSAGE(std::regex_search(ran.output, std::regex("only on n3: [1-9] commit")), ran.output);
}

TEST_CASE("a loss above --max-loss needs consent, is counted, and can be recovered") {
  if (!hosts_possible("--max-loss SIZE")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  for (const std::string& node : lab.nodes()) {
    hosts.must(node, "root",
               "echo \"failover_validation_command = 'touch /tmp/validated'\" >>/etc/repmgr.conf "
               "&& primgr --setup --max-loss 1MB");
  }
  cluster.as_postgres("n1", "mkdir archive");
  cluster.set_and_reload("n1", "archive_command = 'cp %p ~postgres/archive/%f'");
  lab.run("write 'CREATE TABLE orders (note text)'");
  cluster.as_postgres("n1", "pg_basebackup -D backup -c fast");
  const std::string validate =
      "eval \"$(sed -n \"s/^failover_validation_command = '\\(.*\\)'/\\1/p\" /etc/repmgr.conf | "
      "tail -n 1)\"";
  CHECK(eventually(
      30, [&] { return mentions(hosts.run("n2", "postgres", validate), "n1 is running"); }));

  hold_wal_senders(cluster, "true");
  lab.run("write " + shell_word("DO $$ BEGIN FOR i IN 1..100 LOOP INSERT INTO orders SELECT "
                                "string_agg(md5(random()::text), '') FROM generate_series(1, "
                                "1000); COMMIT; END LOOP; END $$"));
  await_status(cluster, "lacks more WAL than --max-loss allows");
  // The record of the loss has only what the new primary has heard itself.
  const primgr::Lsn written =
      primgr::parse_lsn(lab.sql("n1", "SELECT pg_current_wal_flush_lsn()")).value();
  REQUIRE(eventually(30, [&] {
    const primgr::Json heard = primgr::at(lab.node_document("n2"), "primaryPosition");
    return primgr::parse_lsn(primgr::text_at(heard, "position")) >= written;
  }));
  lab.run("kill n1");
  await_logged_veto(cluster, "n2");
  // The amount depends on when n1 was last seen.
  await_status(cluster, "primgr vetoes the failover: n2 lacks ");
  const std::string status = cluster.status().output;
  std::smatch amount;
  REQUIRE(std::regex_search(status, amount, std::regex("n2 lacks [123][0-9]{3} kB")));
  CHECK(lab.metric("n2", "primgr_failover_vetoed") == 1);
  hosts.must("n2", "root",
             "journalctl -u primgr | grep -q 'primgr vetoes' && test ! -e /tmp/validated");
  const Ran refused = hosts.run("n2", "root", "primgr --repair promote");
  CHECK_MESSAGE((refused.status == 69 && mentions(refused, amount.str())), refused.output);
  cluster.repair("n2", "promote --yes");
  REQUIRE_MESSAGE(lab.answers("n2", 200, "/state", 90), cluster.status().output);
  CHECK(lab.metric("n2", "primgr_failover_vetoed") == 0);
  await_status(cluster, "the failover lost at least ");
  lab.run("primgr n2 restart");
  CHECK(eventually(20, [&] {
    return mentions(hosts.run("n3", "root", "primgr --history"), "of WAL that n1 had written");
  }));

  const Command rejoin = cluster.suggested("n1", "rejoin n2");
  const Ran rejoined = hosts.run("n1", "root", rejoin.text);
  // Autovacuum may have added a commit.
  CHECK_MESSAGE(
      std::regex_search(rejoined.output, std::regex("only on n1: 10[0-9] commits, from ")),
      rejoined.output);
  REQUIRE(rejoined.status == 0);
  const auto history = [&] { return hosts.run("n3", "root", "primgr --history"); };
  CHECK_MESSAGE(eventually(20, [&] { return mentions(history(), "a repair discarded 10"); }),
                history().output);
  follow_manual(hosts, "doc/backups.md", "## Recover discarded commits");
}

TEST_SUITE_END();
