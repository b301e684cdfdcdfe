// Routine changes of a host, and what the rehearsal makes of them.

#include "base/file.hpp"
#include "base/text.hpp"
#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab");

namespace {

// Root runs both commands on `host`. The rehearsal of n2 must then meet `error`.
struct Routine_Change {
  const char* host;
  std::string change, undo, error;
};

std::string as_superuser(const std::string& statement) {
  return "runuser -u postgres -- psql -Xqd repmgr -c " + shell_word(statement);
}

Routine_Change edit(const char* host, const std::string& file, const std::string& script,
                    const std::string& error, const std::string& then = "true") {
  return {
      host,
      "cp " + file + " /root/saved && sed -i " + shell_word(script) + " " + file + " && " + then,
      "cat /root/saved >" + file + " && " + then, error};
}

std::vector<Routine_Change> routine_changes() {
  const std::string settings = "/etc/postgresql/*/main/postgresql.conf";
  const std::string wal = "/var/lib/postgresql/*/main/pg_wal";
  const std::string log = "/var/log/postgresql/repmgrd.log";
  return {
      {"n2", "chmod 644 ~postgres/.pgpass", "chmod 600 ~postgres/.pgpass", "no password supplied"},
      {"n2", "mv /etc/sudoers.d/repmgr /root", "mv /root/repmgr /etc/sudoers.d", "sudo does not"},
      edit("n2", "/etc/repmgr.conf", "$a log_status_interval = often", "log_status_interval"),
      edit("n3", "/etc/postgresql/*/main/pg_hba.conf", "/^host.*replication/d",
           "could not follow n3", as_superuser("SELECT pg_reload_conf()")),
      edit("n2", "/etc/postgresql/*/main/pg_hba.conf", "1i host replication all samehost reject",
           "its own server", as_superuser("SELECT pg_reload_conf()")),
      {"n1",
       as_superuser("UPDATE pg_extension SET extversion = '0' || '.' || extversion WHERE extname = "
                    "'repmgr'"),
       as_superuser(
           "UPDATE pg_extension SET extversion = substr(extversion, 3) WHERE extname = 'repmgr'"),
       "ALTER EXTENSION"},
      edit("n2", settings, "$a shared_preload_libraries = 'repmgr, removed'", "removed"),
      edit("n2", "/etc/repmgr.conf",
           "/^service_restart/c standby_follow_restart = true\n$a service_start_command = "
           "'/missing'",
           "/missing"),
      {"n2", "chmod 755 /tmp", "chmod 1777 /tmp", "cannot create a file in /tmp"},
      {"n2", "chmod 500 " + wal, "chmod 700 " + wal, "no file can be written"},
      {"n2", "cp /etc/hosts /root && sed '/ n3$/s/^[0-9.]*/10.99.0.77/' /root/hosts >/etc/hosts",
       "cat /root/hosts >/etc/hosts", "cannot log in to n3"},
      // The daemon forgets the address, and so does not reach that node either.
      edit("n2", "/root/hosts", "/ n3$/d", "cannot log in to n3",
           "cat /root/hosts >/etc/hosts && systemctl restart primgr"),
      {"n1", as_superuser("ALTER ROLE repmgr VALID UNTIL '2020-01-01'"),
       as_superuser("ALTER ROLE repmgr VALID UNTIL 'infinity'"), "authentication failed"},
      edit("n2", settings, "$a listen_addresses = 'localhost, 10.99.0.77'", "no other host"),
      {"n1",
       as_superuser("ALTER ROLE repmgr NOSUPERUSER REPLICATION; GRANT USAGE ON SCHEMA repmgr TO "
                    "repmgr; REVOKE UPDATE ON repmgr.nodes FROM repmgr"),
       as_superuser("ALTER ROLE repmgr SUPERUSER"), "repmgr.nodes"},
      {"n2", "chown root " + log, "chown postgres " + log, "cannot open the log_file"},
      {"n2", "chown root /var/log/postgresql/postgresql-*", "chown postgres /var/log/postgresql/*",
       "the server's log"},
      {"n1", as_superuser("UPDATE pg_database SET datctype = 'xx_XX' WHERE datname = 'postgres'"),
       as_superuser("UPDATE pg_database SET datctype = datcollate"), "xx_XX"},
      edit("n2", settings, "$a unix_socket_directories = '/var/run/postgresql, /usr'",
           "(unix_socket_directories)"),
      edit("n2", settings, "$a max_locks_per_transaction = 10", "max_locks_per_transaction = 10")};
}

// The rehearsal must pass after each of these, and print `error`.
std::vector<Routine_Change> harmless_changes() {
  const std::string settings = "/etc/postgresql/*/main/postgresql.conf";
  const std::string drop_ins = "/etc/systemd/system/repmgrd.service.d";
  return {{"n1", "runuser -u postgres -- repmgr -q primary register --force", "true", "has passed"},
          edit("n2", "/etc/repmgr.conf", "$a service_restart_command = '/missing'", "has passed"),
          edit("n2", "/etc/repmgr.conf", "$a promote_command = '/bin/cat'", "runs a script"),
          edit("n2", "/etc/sudoers.d/repmgr", "$a Defaults listpw=always", "lists its rules"),
          {"n2",
           "mkdir -p " + drop_ins + " && printf '[Service]\\nEnvironmentFile=-/root/none' >" +
               drop_ins + "/hidden.conf && systemctl daemon-reload && systemctl stop repmgrd",
           "rm " + drop_ins + "/hidden.conf && systemctl daemon-reload && systemctl start repmgrd",
           "EnvironmentFile cannot be read"},
          edit("n2", settings, "$a shared_buffers = '1TB'", "shared_buffers"),
          edit("n2", settings, "$a max_stack_depth = '16MB'", "has passed"),
          edit("n2", settings, "$a ssl = on\\nssl_passphrase_command = 'false'", "TLS is left out"),
          {"n2",
           "cp /etc/hosts /root && sed '/ n2$/s/n2$/other/' /root/hosts >/etc/hosts && cp "
           "/etc/repmgr.conf /root && sed -i 's/host=n2/host=other/' /etc/repmgr.conf",
           "cat /root/hosts >/etc/hosts && cat /root/repmgr.conf >/etc/repmgr.conf", "sends mail"}};
}

void set_up_with_passwords(const Repair_Lab& cluster) {
  cluster.lab.sql("n1", "ALTER ROLE repmgr PASSWORD 'secret'");
  for (const std::string& node : cluster.lab.nodes()) {
    cluster.as_postgres(node,
                        "umask 077 && echo '*:*:*:repmgr:secret' >.pgpass && sed -i '/^host .* "
                        "repmgr /s/trust/scram-sha-256/' /etc/postgresql/*/main/pg_hba.conf");
    cluster.lab.sql(node, "SELECT pg_reload_conf()");
  }
  for (const std::string& node : cluster.lab.nodes())
    cluster.hosts.must(node, "root", "primgr --setup");
  cluster.await_health();
}

// repmgr's own logins use only the passfile of conninfo, and the WAL receiver only the key.
void check_passfile(const Repair_Lab& cluster) {
  const Hosts& hosts = cluster.hosts;
  const std::string file = "/var/lib/postgresql/repmgr.pass";
  Ran rehearsed;
  const auto says = [&](const std::string& text) {
    return eventually(30, [&] {
      rehearsed = hosts.run("n2", "postgres", "primgr --rehearse");
      return mentions(rehearsed, text);
    });
  };
  // The line for repmgr's database stays, because other rows and repmgr.conf name no passfile.
  cluster.as_postgres("n2", "cp -p .pgpass " + file + " && sed -i 's/^[*]:[*]:[*]/*:*:repmgr/' " +
                                ".pgpass && printf '%s:*:*:repmgr:secret\\n' n1 n2 >>.pgpass");
  const std::string update = "UPDATE repmgr.nodes SET conninfo = ";
  hosts.must("n1", "root",
             as_superuser(update + "conninfo || ' passfile=" + file + "' WHERE node_id = 3"));
  CHECK_MESSAGE(says("set the key passfile"), rehearsed.output);
  hosts.must("n2", "root", "cp /etc/repmgr.conf /root/saved");
  hosts.must("n2", "root", "echo \"passfile='" + file + "'\" >>/etc/repmgr.conf");
  CHECK_MESSAGE(says("has passed"), rehearsed.output);
  hosts.must("n1", "root", as_superuser(update + "split_part(conninfo, ' passfile=', 1)"));
  CHECK_MESSAGE(says("has passed"), rehearsed.output);
  // Without primgr's fallback, repmgr's own login decides.
  hosts.must("n2", "root",
             "echo \"follow_command='repmgr standby follow -f /etc/repmgr.conf "
             "--upstream-node-id=%n'\" >>/etc/repmgr.conf");
  CHECK_MESSAGE(says("could not follow n3"), rehearsed.output);
  hosts.must("n2", "root", "cat /root/saved >/etc/repmgr.conf");
  cluster.as_postgres("n2", "mv " + file + " .pgpass");
}

void await_verdict(const Repair_Lab& cluster, const std::string& text, double seconds) {
  const auto is_shown = [&] { return mentions(cluster.status(), text); };
  REQUIRE_MESSAGE(eventually(seconds, is_shown), cluster.status().output);
}

// `search` ends in `grep` on a log of n2. A first rehearsal must have added such a line, and a
// later one must not.
void check_silent_rehearsal(const Hosts& hosts, const std::string& search) {
  hosts.must("n2", "root", "systemctl restart primgr-rehearsal");
  const Ran before = hosts.run("n2", "root", search);
  REQUIRE_MESSAGE(before.status == 0, before.output);
  hosts.must("n2", "root", "systemctl start primgr-rehearsal");
  CHECK(hosts.run("n2", "root", search).output == before.output);
}

}  // namespace

TEST_CASE("the rehearsal meets the error of each routine change, and the timer reports it" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("the rehearsal")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Hosts& hosts = cluster.hosts;
  set_up_with_passwords(cluster);
  Ran rehearsed;
  const auto rehearse = [&] {
    rehearsed = hosts.run("n2", "postgres", "primgr --rehearse");
    return rehearsed.status == 0;
  };
  for (const Routine_Change& change : routine_changes()) {
    CAPTURE(change.change);
    hosts.must(change.host, "root", change.change);
    // A change on another node takes a moment to be reloaded or replicated.
    CHECK_MESSAGE(eventually(10, [&] { return !rehearse() && mentions(rehearsed, change.error); }),
                  rehearsed.output);
    CHECK_FALSE(mentions(rehearsed, "secret"));
    hosts.must(change.host, "root", change.undo);
    REQUIRE_MESSAGE(eventually(20, rehearse), rehearsed.output);
  }

  for (const Routine_Change& change : harmless_changes()) {
    CAPTURE(change.change);
    hosts.must(change.host, "root", change.change);
    CHECK_MESSAGE((rehearse() && mentions(rehearsed, change.error)), rehearsed.output);
    hosts.must(change.host, "root", change.undo);
  }

  check_passfile(cluster);

  hosts.must("n2", "root", "mv /etc/sudoers.d/repmgr /root && systemctl restart primgr-rehearsal");
  await_verdict(cluster, "n2: the rehearsal failed", 75);
  CHECK(mentions(cluster.status(), "the failover may not work"));
  check_silent_rehearsal(hosts, "journalctl --sync && journalctl -q -t sudo | grep .");
  CHECK(cluster.lab.metric("n2", "primgr_rehearsal_failed") == 1);
  CHECK(cluster.lab.ask("n2").status == 202);
  hosts.must("n2", "root", "primgr --setup");
  CHECK(cluster.lab.metric("n2", "primgr_rehearsal_failed") == 0);

  cluster.lab.sql("n1",
                  "CREATE EXTENSION hstore; UPDATE pg_proc SET probin = '$libdir/gone' WHERE "
                  "proname = 'hstore_in'");
  CHECK(eventually(20, [&] {
    return mentions(hosts.run("n2", "root", "primgr --check-cluster"), "the extension hstore");
  }));

  cluster.lab.run("poweroff n3");
  CHECK_MESSAGE(rehearse(), rehearsed.output);
}

TEST_CASE("the rehearsal keeps secrets, leaves no session, and can be turned off" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("the limits of the rehearsal")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Hosts& hosts = cluster.hosts;
  for (const std::string& node : cluster.lab.nodes())
    hosts.must(node, "root",
               "chown postgres /etc/repmgr.conf && chmod 600 /etc/repmgr.conf && primgr --setup");
  await_verdict(cluster, "HEALTHY", 60);

  const std::string log = "/var/log/postgresql/repmgrd.log";
  const std::string is_private = " && test $(stat -c %a " + log + ") = 600";
  hosts.must("n2", "root", "chmod 644 " + log + " && primgr --setup" + is_private);
  hosts.must("n2", "root", "rm " + log + " && systemctl restart repmgrd" + is_private);
  hosts.must("n2", "root", "chmod 604 " + log + " && systemctl restart repmgrd" + is_private);

  hosts.must("n2", "root", "chown root /etc/repmgr.conf && ! systemctl restart primgr-rehearsal");
  await_verdict(cluster, "cannot use repmgr.conf", 20);
  hosts.must("n2", "root", "chown postgres /etc/repmgr.conf");

  const std::string added = "$(echo /etc/postgresql/*/main/conf.d)/added.conf";
  cluster.as_postgres("n2", "echo \"archive_command = 'KEY=Hunter2 push\" >" + added);
  CHECK(mentions(hosts.run("n2", "root", "primgr --rehearse"), "would not start"));
  await_verdict(cluster, "added.conf:1", 20);
  CHECK_FALSE(
      mentions(hosts.run("lb", "root", "curl -sS n2:5999/node n1:5999/cluster"), "Hunter2"));
  cluster.as_postgres("n2", "rm " + added);

  cluster.as_postgres("n1",
                      "setsid psql -Xq repmgr -c BEGIN -c 'LOCK repmgr.events' -c 'SELECT "
                      "pg_sleep(100)' >/dev/null 2>&1 &");
  const auto is_waiting = [&](const std::string& event) {
    return cluster.lab.sql("n1", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = '" +
                                     event + "' AND query LIKE '%SELECT%'") != "0";
  };
  REQUIRE(eventually(10, [&] { return is_waiting("PgSleep"); }));
  CHECK(mentions(hosts.run("n2", "root", "primgr --rehearse"), "repmgr.events cannot be read"));
  CHECK(eventually(20, [&] { return !is_waiting("relation"); }));
  cluster.lab.sql(
      "n1", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");

  // `sameuser` admits neither primgr nor postgres to repmgr's database.
  const std::string rules = " /etc/postgresql/*/main/pg_hba.conf";
  hosts.must("n2", "root",
             "sed -i '/ primgr /d; /^local *all *postgres/d; s/^local *all *all/local sameuser "
             "all/'" +
                 rules +
                 " && systemctl reload 'postgresql@*' && primgr --setup && grep ' primgr '" +
                 rules);
  // Whenever the watch needs a new session, it logs the same refusal as a first rehearsal.
  // Only the daemon logs in as primgr.
  hosts.must("n2", "root", "systemctl stop primgr-watch");
  check_silent_rehearsal(
      hosts, "grep 'no pg_hba.conf entry' /var/log/postgresql/postgresql-* | grep -v primgr@");
  hosts.must("n2", "root", "systemctl start primgr-watch");

  hosts.must("n2", "root", "chmod 644 /etc/repmgr.conf");
  for (const Command& command : commands_of(primgr::read_file("doc/rehearsal.md")))
    hosts.follow(command, "n2");
  hosts.must("n2", "root", "test -L /etc/systemd/system/primgr-rehearsal.timer");
  await_verdict(cluster, "not rehearsed on n2", 20);
  await_verdict(cluster, "HEALTHY", 20);
}

TEST_CASE("--setup follows a moved data directory, and the failover then works" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("a moved data directory")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  for (const std::string& node : cluster.lab.nodes())
    cluster.hosts.must(node, "root", "primgr --setup");
  for (const std::string node : {"n2", "n3"}) {
    cluster.hosts.must(node, "root",
                       "unit=postgresql@$(ls /etc/postgresql)-main; systemctl stop repmgrd $unit "
                       "&& mv /var/lib/postgresql/*/main /var/lib/postgresql/moved && sed -i "
                       "\"s|^data_directory.*|data_directory = '/var/lib/postgresql/moved'|\" "
                       "/etc/postgresql/*/main/postgresql.conf /etc/repmgr.conf && systemctl "
                       "start $unit repmgrd");
    REQUIRE(cluster.lab.answers(node, 202));
    const Ran rehearsed = cluster.hosts.run(node, "root", "primgr --rehearse");
    CHECK_MESSAGE(mentions(rehearsed, "but the data directory is"), rehearsed.output);
    cluster.hosts.must(node, "root", "primgr --setup");
  }
  await_verdict(cluster, "HEALTHY", 60);
  cluster.lab.run("kill n1");
  CHECK(eventually(60, [&] {
    return cluster.lab.ask("n2").status == 200 || cluster.lab.ask("n3").status == 200;
  }));
}

TEST_CASE("--setup on a witness gets past old timeouts and passwords in its copy of repmgr.nodes" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("an old password on a witness")) return;
  const Repair_Lab cluster(
      "--hosts debian --nodes 2 --witness --names n1,n2,w --repmgr-set witness_sync_interval=3600");
  const Lab& lab = cluster.lab;
  // By default, the first keepalive of repmgrd's connection would be due in 120 minutes.
  CHECK(eventually(20, [&] {
    const Ran sockets = cluster.hosts.run("w", "root", "ss -Htno dst n1:5432");
    return mentions(sockets, "keepalive") && !mentions(sockets, "min");
  }));

  lab.sql("n1", "ALTER ROLE repmgr PASSWORD 'new'");
  lab.sql("n1", "UPDATE repmgr.nodes SET conninfo = conninfo || ' password=new'");
  lab.sql("w", "UPDATE repmgr.nodes SET conninfo = conninfo || ' password=old'");
  cluster.as_postgres("n1",
                      "sed -i '/^host .* repmgr /s/trust/scram-sha-256/' "
                      "/etc/postgresql/*/main/pg_hba.conf");
  lab.sql("n1", "SELECT pg_reload_conf()");
  cluster.hosts.must("w", "root", R"(sed -i "/^conninfo/s/'$/ password=new'/" /etc/repmgr.conf)");
  cluster.hosts.must("w", "root", "primgr --setup");
  CHECK(lab.sql("w", "SELECT count(*) FROM repmgr.nodes WHERE conninfo LIKE '%=old%'") == "0");
}

TEST_SUITE_END();
