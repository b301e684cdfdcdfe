// On a managed node, systemd restarts a server that has crashed, and no other.

#include "tests/lab/repair_lab.hpp"

namespace {

std::string unit_of_server(const Lab& lab) {
  const std::string variables = lab.run("env");
  std::smatch found;
  REQUIRE(std::regex_search(variables, found, std::regex("PG_UNIT=(.+)")));
  return found[1];
}

// The veto waits for 21 s with these timeouts, which is enough for a restart on a busy machine.
class Crashing_Cluster : public Repair_Lab {
 public:
  explicit Crashing_Cluster(const std::string& kind)
      : Repair_Lab("--hosts " + kind +
                   " --timing tolerant --repmgr-set reconnect_attempts=6"
                   " --repmgr-set reconnect_interval=1 --repmgr-set monitor_interval_secs=1"),
        unit(unit_of_server(lab)) {
    await_health();
  }

  // With the aids of `lab/lab type`.
  Ran type(const std::string& host, const std::string& user, const std::string& command) const {
    return lab.attempt("type " + host + " " + user + " " + shell_word(command));
  }
  void must_type(const std::string& host, const std::string& command) const {
    const Ran ran = type(host, "postgres", command);
    REQUIRE_MESSAGE(ran.status == 0, command, ": ", ran.output);
  }
  // Empty: its server does not answer.
  std::string start_time(const std::string& node) const {
    const Ran ran = lab.attempt("psql " + node + " -Atc 'SELECT pg_postmaster_start_time()'");
    return ran.status == 0 ? ran.output : "";
  }
  void crash_and_await_restart(const std::string& node) const {
    const std::string before = start_time(node);
    lab.run("crash " + node);
    REQUIRE(eventually(60, [&] {
      const std::string now = start_time(node);
      return !now.empty() && now != before;
    }));
  }
  // Whether the server's unit comes to rest without a server.
  bool stays_down(const std::string& node) const {
    const std::string states = "systemctl show -p ActiveState --value " + shell_word(unit);
    return eventually(30, [&] {
      return !mentions(hosts.run(node, "root", states), "activating") &&
             hosts.run(node, "root", "pgrep -x postgres").status != 0;
    });
  }
  std::string await_successor(const std::string& old) const {
    std::string successor;
    const auto is_replaced = [&] {
      successor = lab.server("write");
      return !successor.empty() && successor != old;
    };
    REQUIRE_MESSAGE(eventually(90, is_replaced), status().output);
    return successor;
  }

  const std::string unit;
};

void check_restart_of_primary(const Crashing_Cluster& cluster) {
  const Lab& lab = cluster.lab;
  const std::string forecast = "primgr --status | tr -s ' \\n' ' '";
  CHECK(eventually(60, [&] {
    return mentions(cluster.hosts.run("n2", "root", forecast), "A crashed server is restarted");
  }));
  cluster.hosts.must("lb", "root",
                     "PGAPPNAME=reader setsid psql -Xh lb -p 5001 -U app -d postgres"
                     " -c 'SELECT pg_sleep(300)' >/tmp/reader 2>&1 </dev/null &");
  REQUIRE(eventually(
      30, [&] { return cluster.is_held("n2", "reader") || cluster.is_held("n3", "reader"); }));

  cluster.as_postgres(
      "n1", "pkill -STOP -f ': [w]alsender' && psql -Xd repmgr -c 'CREATE TABLE unsent ()'");
  cluster.crash_and_await_restart("n1");
  REQUIRE(eventually(60, [&] { return lab.server("write") == "n1"; }));
  cluster.await_health();
  CHECK(eventually(30, [&] { return lab.sql("n2", "SELECT to_regclass('unsent')") == "unsent"; }));
  CHECK(cluster.hosts.run("lb", "root", "cat /tmp/reader").output.empty());

  CHECK(lab.metric("n1", "primgr_database_crashes_total") == 1);
  CHECK(mentions(cluster.hosts.run("n2", "root", "primgr --history"), "after a crash"));
  CHECK(mentions(cluster.hosts.run("n1", "root", "journalctl -u primgr"), "after a crash"));
}

void check_replacement_of_server_that_cannot_start(const Crashing_Cluster& cluster) {
  cluster.hosts.must("n1", "root",
                     "primgr --setup --auto-rejoin && systemctl stop primgr-rejoin.timer");
  cluster.must_type(
      "n1", "echo \"shared_preload_libraries = 'missing'\" >>$files/data/postgresql.auto.conf");
  cluster.lab.run("crash n1");
  cluster.await_successor("n1");
  cluster.must_type("n1", "sed -i /missing/d $files/data/postgresql.auto.conf");
  cluster.hosts.must("n1", "root", "systemctl start primgr-rejoin.timer");
  CHECK_MESSAGE(cluster.lab.answers("n1", 202, "/state", 90),
                cluster.hosts.run("n1", "root", "primgr --repair --unattended --dry-run").output);
}

// The old primary hangs, so the rejoin has to kill it. Only the rewound server may start.
void check_rejoin_of_hung_server(const Crashing_Cluster& cluster, const std::string& user) {
  CAPTURE(user);
  const Lab& lab = cluster.lab;
  const std::string old = lab.server("write");
  lab.run("kill " + old);
  const std::string successor = cluster.await_successor(old);
  lab.run("start " + old);
  REQUIRE(lab.answers(old, 509, "/state", 60));
  cluster.hosts.must(old, "root",
                     "rm -f /tmp/starts && mkdir -p /run/systemd/system/" + cluster.unit +
                         ".service.d && cd $_ && printf '[Service]\\nExecStartPre=+sh -c "
                         "\"echo start >>/tmp/starts\"\\n' >count.conf && systemctl daemon-reload");
  lab.run("pause " + old);
  const Ran ran = cluster.hosts.run(old, user, "primgr --repair rejoin " + successor + " --yes");
  REQUIRE_MESSAGE(ran.status == 0, ran.output);
  CHECK_MESSAGE(cluster.hosts.run(old, "root", "cat /tmp/starts").output == "start", ran.output);
  cluster.await_health();
}

// The command in the row of the drill's table that has this text.
std::string drill_command(const std::string& text) {
  const std::string table =
      text_below(primgr::read_file("doc/operations.md"), "## Test a failover");
  std::smatch found;
  REQUIRE(std::regex_search(table, found, std::regex("\\| `([^`]+)`[^\n]*" + text)));
  return found[1];
}

void check_drill(const Crashing_Cluster& cluster) {
  const std::string before = cluster.start_time("n1");
  cluster.hosts.must("n1", "root", drill_command("restarts"));
  CHECK(eventually(60, [&] {
    const std::string now = cluster.start_time("n1");
    return !now.empty() && now != before && cluster.lab.server("write") == "n1";
  }));
  cluster.await_health();
  cluster.hosts.must("n1", "root", drill_command("immediate"));
  cluster.await_successor("n1");
  CHECK(cluster.stays_down("n1"));
  cluster.repair("n1", "rejoin n[23]");
  cluster.await_health();
}

void check_replacement_after_series_of_crashes(const Crashing_Cluster& cluster) {
  const std::string old = cluster.lab.server("write");
  cluster.hosts.must(old, "root", "primgr --setup --auto-rejoin");
  cluster.await_health();
  cluster.hosts.must(old, "root",
                     "systemd-run -q --unit=crashes sh -c 'while sleep 0.2; do "
                     "! runuser -u postgres -- psql -Xl || pkill -KILL -x postgres; done'");
  cluster.await_successor(old);
  cluster.hosts.must(old, "root", "systemctl stop crashes");
  CHECK(cluster.lab.answers(old, 202, "/state", 120));
  cluster.await_health();
}

// The startup process waits at a named pipe, until the file's contents are written into it.
void check_replacement_during_long_recovery(const Crashing_Cluster& cluster) {
  const std::string old = cluster.lab.server("write");
  const std::string enter = "cd $files/data/pg_logical && file=replorigin_checkpoint && ";
  cluster.hosts.must(old, "root", "primgr --setup --auto-rejoin && systemctl restart primgr");
  cluster.await_health();
  cluster.must_type(old, enter + "psql -Xc CHECKPOINT && mv $file saved && mkfifo $file");
  cluster.lab.run("crash " + old);
  cluster.await_successor(old);
  const Watcher watcher(cluster.lab, old);
  cluster.must_type(
      old, enter + "mv $file pipe && cp saved $file && timeout 30 dd if=saved of=pipe && rm pipe");
  CHECK(watcher.seen(202, {}, 120) >= 0);
  CHECK_FALSE(watcher.ever(200));
}

void check_replacements(const std::string& kind) {
  const Crashing_Cluster cluster(kind);
  check_drill(cluster);
  check_rejoin_of_hung_server(cluster, "root");
  check_rejoin_of_hung_server(cluster, "postgres");
  check_replacement_after_series_of_crashes(cluster);
  check_replacement_during_long_recovery(cluster);
}

}  // namespace

TEST_SUITE_BEGIN("lab-long");

TEST_CASE("a crashed server is restarted with its commits, and replaced if it cannot start") {
  if (!hosts_possible("a crash on a managed node")) return;
  const Crashing_Cluster cluster("debian");
  check_restart_of_primary(cluster);
  cluster.crash_and_await_restart("n3");
  cluster.await_health();
  check_replacement_of_server_that_cannot_start(cluster);
}

TEST_SUITE_END();

TEST_SUITE_BEGIN("lab-manual");

TEST_CASE("Red Hat's unit restarts a crashed server too") {
  if (!hosts_possible("a crash on Red Hat")) return;
  const Crashing_Cluster cluster("redhat");
  check_restart_of_primary(cluster);
  check_replacement_of_server_that_cannot_start(cluster);
}

TEST_CASE("on Debian, a server that is stopped, recovers for long or keeps crashing is replaced") {
  if (hosts_possible("what follows a crash on Debian")) check_replacements("debian");
}

TEST_CASE("on Red Hat, such a server is replaced too") {
  if (hosts_possible("what follows a crash on Red Hat")) check_replacements("redhat");
}

TEST_SUITE_END();
