// Kept WAL and the archive, with pgBackRest and under load.

#include "tests/lab/repair_lab.hpp"
#include "tests/lab/workload.hpp"

namespace {

class Archiving_Cluster : public Repair_Lab {
 public:
  Archiving_Cluster(const std::string& options, const std::string& mode)
      : Repair_Lab(options +
                   " --wal-segsize 1 --postgres-set 'max_prepared_transactions = 20'"
                   " --repmgr-set reconnect_attempts=3 --repmgr-set reconnect_interval=1"
                   " --repmgr-set monitor_interval_secs=1") {
    for (const std::string& node : lab.nodes()) set_and_reload(node, "wal_keep_size = '8MB'");
    lab.run("pgbackrest " + mode);
    lab.run("write 'CREATE TABLE orders (n int)'");
  }

  // Crashes the primary while segments wait for its archiver, and while it alone has 100 orders.
  // Returns the segment that has their commit.
  std::string crash_with_backlog(const std::string& primary) const {
    as_postgres(primary, "pgbackrest stop");
    for (int segment = 0; segment < 3; ++segment) switch_wal(primary);
    lab.sql(primary, "CHECKPOINT");
    switch_wal(primary);
    const std::string flushed = lab.sql(primary, "SELECT pg_current_wal_flush_lsn()");
    REQUIRE(eventually(60, [&] {
      return lab.sql(primary, "SELECT count(*) FROM pg_stat_replication WHERE flush_lsn >= '" +
                                  flushed + "'") == "2";
    }));
    as_postgres(primary, "pkill -STOP -f ': [w]alsender'");
    lab.run("write 'INSERT INTO orders SELECT generate_series(1, 100)'");
    std::string segment = lab.sql(primary, "SELECT pg_walfile_name(pg_switch_wal())");
    lab.run("kill " + primary);
    REQUIRE(lab.answers(primary, 503));
    await_successor(primary);
    return segment;
  }

  // Empty: there is none.
  std::string find_primary() const {
    const Ran ran = hosts.run("n2", "root", "primgr --once real-primary");
    return ran.status == 0 ? ran.output : "";
  }

  std::string primary() const {
    std::string name;
    REQUIRE(eventually(60, [&] { return !(name = find_primary()).empty(); }));
    return name;
  }

  // On a slow machine, the standbys have become stale before the crash, so the loss needs consent.
  void await_successor(const std::string& old) const {
    const auto has_successor = [&] {
      if (std::regex_search(status().output, std::regex("vetoes the failover: n. lacks ")))
        repair("n[123]", "promote --yes");
      const std::string name = find_primary();
      return !name.empty() && name != old;
    };
    REQUIRE_MESSAGE(eventually(120, has_successor), status().output);
  }

  // Until the standby has recycled or removed all segments that it has now.
  void recycle_wal(const std::string& standby) const {
    const std::string writer = primary();
    const std::string newest =
        lab.sql(standby, "SELECT max(right(name, 16)) FROM pg_ls_waldir() WHERE length(name) = 24");
    REQUIRE(eventually(120, [&] {
      for (int segment = 0; segment < 5; ++segment) switch_wal(writer);
      for (const std::string& node : {writer, standby}) lab.sql(node, "CHECKPOINT");
      return lab.sql(standby, "SELECT min(right(name, 16)) > '" + newest +
                                  "' FROM pg_ls_waldir() WHERE length(name) = 24") == "t";
    }));
  }

  // Twelve segments lie between its redo point and its record. Returns the segment of the former.
  std::string take_long_checkpoint(const std::string& primary) const {
    lab.sql(primary, "CHECKPOINT");
    lab.run("write 'CREATE TABLE dirty AS SELECT 1 AS n'");
    const std::string record = "SELECT checkpoint_lsn FROM pg_control_checkpoint()";
    const std::string before = lab.sql(primary, record);
    as_postgres(primary, R"sh(
      setsid pg_basebackup --checkpoint=spread -Ft -Xnone -D - >/dev/null 2>&1 </dev/null &
      pid=$(timeout 60 sh -c "until psql -XAtc \"SELECT pid FROM pg_stat_activity
        WHERE wait_event = 'CheckpointWriteDelay'\" | grep .; do :; done") && kill -STOP $pid && kill $!)sh");
    for (int segment = 0; segment < 12; ++segment) switch_wal(primary);
    as_postgres(primary, "pkill -CONT -f ': [c]heckpointer'");
    REQUIRE(eventually(60, [&] { return lab.sql(primary, record) != before; }));
    return lab.sql(primary, "SELECT redo_wal_file FROM pg_control_checkpoint()");
  }

  bool is_archived(const std::string& segment) const {
    return !hosts.run("lb", "root", "find /run/lab/repository -name '" + segment + "-*'")
                .output.empty();
  }

  // Follows doc/backups.md on n1, whose part for pgBackRest replaces one of the commands.
  void recover_discarded_commits() const {
    const std::string page = primgr::read_file("doc/backups.md");
    const std::vector<Command> own = commands_of(text_below(page, "### With pgBackRest"));
    hosts.follow(own.front());
    for (const Command& command : commands_of(text_below(page, "## Recover discarded commits"))) {
      const bool is_replaced = command.text.find("restore_command") != std::string::npos;
      hosts.follow(is_replaced ? own.back() : command);
    }
  }

  void switch_wal(const std::string& node) const {
    lab.sql(node, "SELECT txid_current(); SELECT pg_switch_wal()");
  }
};

// The repository's path is then only in a variable of the stopped server. On Red Hat, so is the
// data directory.
void move_repository_to_environment(const Archiving_Cluster& cluster, const std::string& kind) {
  const std::string debian = R"sh(
    echo "PGBACKREST_REPO1_PATH = '/run/lab/repository'" >/etc/backup.env &&
    echo "include '/etc/backup.env'" | tee -a /etc/postgresql/*/*/environment)sh";
  const std::string redhat = R"sh(
    printf '%s\n' PGBACKREST_REPO1_PATH=/run/lab/repository PGDATA=$(echo /var/lib/pgsql/*/data) >/etc/backup.env &&
    sed -i -e '/^User=/a EnvironmentFile=/etc/backup.env' -e 's/ -D .*/ -D ${PGDATA}/' /lib/systemd/system/postgresql-*.service &&
    systemctl daemon-reload)sh";
  cluster.hosts.must(
      "n1", "root",
      "sed -i /repo1-path/d /etc/pgbackrest.conf &&" + (kind == "debian" ? debian : redhat));
}

void check_rejoins_with_pgbackrest(const std::string& kind, const std::string& mode) {
  const Archiving_Cluster cluster("--hosts " + kind, mode);
  const Workload workload(cluster.lab, cluster.hosts);
  const std::string first_discarded = cluster.crash_with_backlog("n1");
  cluster.as_postgres("n1", "pgbackrest start");
  cluster.hosts.must("n1", "root", "cp /etc/pgbackrest.conf .");
  move_repository_to_environment(cluster, kind);
  cluster.repair("n1", "rejoin n[23]");
  cluster.await_health();
  CHECK_FALSE(cluster.is_archived(first_discarded));
  cluster.hosts.must("n1", "root", "cat pgbackrest.conf >/etc/pgbackrest.conf");

  // This time, the archive is still down during the rejoin.
  const std::string second = cluster.primary();
  const std::string second_discarded = cluster.crash_with_backlog(second);
  cluster.repair(second, "rejoin n[123]");
  cluster.recycle_wal(second);
  cluster.as_postgres(second, "pgbackrest start");
  cluster.repair(second, "archive-wal");
  cluster.await_health();
  CHECK_FALSE(cluster.is_archived(second_discarded));
  cluster.as_postgres(second, "! ls -d primgr-unarchived-*");

  const std::string primary = cluster.primary();
  cluster.lab.run("write 'CREATE TABLE latest AS SELECT 42 AS n'");
  cluster.as_postgres(primary, "pgbackrest --stanza=main check");
  cluster.as_postgres("lb", R"sh(
    pgbackrest --stanza=main --pg1-path=$HOME/restored restore && cd restored &&
    printf '%s\n' 'max_prepared_transactions = 20' 'hot_standby = off' 'archive_mode = off' >postgresql.conf &&
    echo 'local all all peer' >pg_hba.conf && $(ls /usr/lib/postgresql/*/bin/pg_ctl | tail -n 1) -D . -l log start)sh");
  cluster.hosts.follow({"postgres", {"lb"}, "psql -XAtc 'TABLE latest'", "    42\n"});

  cluster.recycle_wal("n1");
  cluster.recover_discarded_commits();
}

}  // namespace

TEST_SUITE_BEGIN("lab");

TEST_CASE("with asynchronous pgBackRest, rejoins keep the discarded WAL and archive the rest" *
          doctest::test_suite("lab-long")) {
  if (hosts_possible("asynchronous pgBackRest")) check_rejoins_with_pgbackrest("debian", "async");
}

TEST_CASE("with synchronous pgBackRest on Red Hat, rejoins do the same" *
          doctest::test_suite("lab-release")) {
  if (hosts_possible("synchronous pgBackRest")) check_rejoins_with_pgbackrest("redhat", "");
}

TEST_CASE("standbys start in spite of an abandoned timeline in the archive, until it is removed" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("an abandoned timeline")) return;
  const Archiving_Cluster cluster("--hosts debian", "");
  const Lab& lab = cluster.lab;
  // In the end, n3 lacks the last common checkpoint, and only the archive has its redo point.
  cluster.set_and_reload("n1", "wal_keep_size = '14MB'");
  cluster.set_and_reload("n3", "wal_keep_size = '5MB'");
  const std::string redo = cluster.take_long_checkpoint("n1");
  for (int segment = 0; segment < 6; ++segment) cluster.switch_wal("n1");
  cluster.as_postgres("n1", "pgbackrest --stanza=main check");
  lab.sql("n3", "SELECT pg_promote()");
  cluster.as_postgres("n3", "pgbackrest --stanza=main check");
  lab.run("write 'INSERT INTO orders VALUES (1)'");
  const std::string has_redo = "SELECT count(*) FROM pg_ls_waldir() WHERE name = '" + redo + "'";
  for (const char* node : {"n1", "n3"}) {
    lab.sql(node, "CHECKPOINT");
    REQUIRE(lab.sql(node, has_redo) == "0");
  }
  cluster.repair("n3", "stop");
  const Ran rejoined = cluster.hosts.run("n3", "root", "primgr --repair rejoin n1 --yes");
  REQUIRE_MESSAGE(rejoined.status == 0, rejoined.output);
  CHECK_MESSAGE(!mentions(rejoined, "pg_basebackup"), rejoined.output);
  CHECK(lab.sql("n3", "SHOW restore_command").starts_with("pgbackrest"));
  CHECK(mentions(cluster.hosts.run("n2", "postgres", "primgr --rehearse"), "00000002.history"));

  // Without both standbys, n1 has no quorum.
  for (const char* node : {"n1", "n2"}) lab.sql(node, "CHECKPOINT");
  lab.run("stop n3");
  CHECK(lab.attempt("restart n2").status != 0);
  // For a few seconds after n1 has lost its quorum, the next step is to wait.
  REQUIRE(lab.answers("n1", 509));
  for (const char* node : {"n2", "n3"}) cluster.repair(node, "start");
  cluster.as_postgres("n2", "primgr --rehearse || true");
  CHECK(mentions(cluster.status(), "Move 00000002.history"));
  cluster.as_postgres(
      "n1",
      "rm -r $(sed -n 's/^repo1-path *= *//p' /etc/pgbackrest.conf)/archive/main/*/00000002*");
  // The standbys would find this timeline after the next promotion.
  cluster.as_postgres("n2", "cd */main/pg_wal && rm -f 00000002.history && touch 00000003.history");
  CHECK(mentions(cluster.hosts.run("n2", "postgres", "primgr --rehearse"), "00000003.history"));
  for (const char* node : {"n2", "n3"})
    cluster.as_postgres(node, "rm -f */main/pg_wal/0000000[23].history && primgr --rehearse");
  cluster.await_health();
  lab.run("restart n2");
  CHECK(lab.answers("n2", 202));
}

TEST_CASE("a rejoin archives a segment whose mark a power failure has removed" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a lost mark")) return;
  const Archiving_Cluster cluster("--hosts debian", "");
  const std::string discarded = cluster.crash_with_backlog("n1");
  const std::string unmarked = cluster.hosts
                                   .run("n1", "postgres",
                                        "cd /var/lib/postgresql/*/main/pg_wal/archive_status && "
                                        "mark=$(ls *.ready | tail -n 2 | head -n 1) && rm $mark && "
                                        "basename $mark .ready")
                                   .output;
  REQUIRE(unmarked.size() == discarded.size());
  REQUIRE(unmarked < discarded);
  cluster.as_postgres("n1", "pgbackrest start");
  cluster.repair("n1", "rejoin n[23]");
  CHECK(cluster.is_archived(unmarked));
  CHECK_FALSE(cluster.is_archived(discarded));
}

TEST_CASE("the clone of an old primary's snapshot does not archive its incomplete segment" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("a snapshot")) return;
  const Archiving_Cluster cluster("--hosts debian", "");
  const std::string complete = cluster.lab.sql("n1", "SELECT pg_walfile_name(pg_switch_wal())");
  cluster.lab.sql("n1", "CHECKPOINT");
  const std::string last = cluster.lab.sql("n1", "SELECT pg_walfile_name(pg_current_wal_lsn())");
  const std::string home = "cd /var/lib/postgresql/[0-9]* && ";
  cluster.as_postgres("n1", home + R"sh(
    tar -cf snapshot --exclude=postmaster.pid --exclude='archive_status/*' main; [ $? -le 1 ])sh");
  cluster.crash_with_backlog("n1");
  cluster.as_postgres("n1", home + R"sh(rm -r main && tar -xpf snapshot &&
    echo "archive_command = 'echo %f >>/tmp/archived'" >>main/postgresql.auto.conf)sh");
  cluster.hosts.must("n1", "root", "primgr --repair clone " + cluster.primary() + " --yes");
  const Ran archived = cluster.hosts.run("n1", "root", "cat /tmp/archived");
  CHECK(mentions(archived, complete));
  CHECK_FALSE(mentions(archived, last));
}

TEST_CASE("a damaged segment is not archived, and a rejoin that fails leaves no slot" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("damaged kept WAL")) return;
  const Archiving_Cluster cluster("--hosts debian", "");
  cluster.crash_with_backlog("n1");
  const std::string primary = cluster.primary();
  cluster.hosts.must("n1", "root",
                     "echo use_replication_slots=true >>/etc/repmgr.conf && "
                     "systemctl mask --runtime postgresql@$(ls /etc/postgresql)-main");
  cluster.suggested("n1", "rejoin " + primary);
  CHECK(mentions(cluster.hosts.run("n1", "root", "primgr --repair rejoin " + primary),
                 "PostgreSQL does not start"));
  CHECK(cluster.lab.sql(primary, "SELECT count(*) FROM pg_replication_slots") == "0");
  cluster.hosts.must("n1", "root",
                     "systemctl unmask --runtime postgresql@$(ls /etc/postgresql)-main && "
                     "primgr --repair rejoin " +
                         primary);

  // As 2.5.0 has left it: the last kept segment has been recycled and overwritten.
  const std::string damaged = cluster.hosts
                                  .run("n1", "postgres",
                                       "cd primgr-unarchived-* && last=$(ls 0* | tail -n 1) && "
                                       "cat $(ls 0* | head -n 1) >$last && echo $last")
                                  .output;
  REQUIRE(damaged.size() == 24);
  CHECK(mentions(cluster.hosts.run("n1", "root", "primgr --setup --dry-run"), damaged));
  cluster.as_postgres("n1", "pgbackrest start");
  CHECK(mentions(cluster.hosts.run("n1", "root", "primgr --repair archive-wal"), damaged));
  CHECK_FALSE(cluster.is_archived(damaged));
  CHECK(mentions(cluster.status(), "DEGRADED"));
}

TEST_SUITE_END();
