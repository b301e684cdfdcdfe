// doc/setup.md as an operator follows it: every command, in order, by the user and on the host that
// its prompt names, and the answers that it shows.

#include <doctest/doctest.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <regex>
#include <set>
#include <thread>

#include "base/file.hpp"
#include "base/json.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE(
    "the binary alone answers where repmgr runs, without a file, a role or a right of its own") {
  if (!hosts_possible("the binary alone")) return;
  const Lab lab("--hosts debian --bare");
  const Hosts hosts(lab);
  // n1 lets postgres in, as packages do; n2 has repmgr alone; n3 has repmgr.conf where PGDG has it.
  for (const std::string& node : lab.nodes())
    hosts.must(node, "root", "install /run/lab/primgr /usr/local/bin/primgr");
  hosts.must("n2", "root",
             "sed -i '/^local *all /d' /etc/postgresql/*/main/pg_hba.conf && systemctl reload "
             "postgresql@*");
  hosts.must("n3", "root", "mkdir -p /etc/repmgr/15 && mv /etc/repmgr.conf /etc/repmgr/15");
  CHECK(eventually(
      10, [&] { return hosts.run("n2", "postgres", "primgr --once").output == "Standby"; }));
  CHECK(hosts.run("n3", "postgres", "primgr --once primary").output == "n1");
  const std::string config = hosts.run("n3", "postgres", "primgr --check-config").output;
  CHECK(config.find("repmgr_conf = '/etc/repmgr/15/repmgr.conf'\n") != config.npos);
  CHECK(config.find("logs in as primgr, else as postgres, else as repmgr.") != config.npos);

  // The example file changes nothing, wherever it is. n1 runs with it from here on.
  hosts.must("n1", "root", "primgr --example-config | tee /etc/other.conf >/etc/primgr.conf");
  const std::string other =
      hosts.run("n1", "postgres", "primgr --check-config --config /etc/other.conf").output;
  CHECK(other.find("state_directory = '/var/lib/postgresql/.primgr'\n") != other.npos);

  for (const std::string& node : lab.nodes()) {
    hosts.must(
        node, "root",
        "{ setsid setpriv --reuid postgres --regid postgres --init-groups --reset-env sh -c "
        "'cd && exec primgr' >/run/alone.log 2>&1 </dev/null & } && echo $! >/run/alone.pid");
  }
  const auto statuses = [&] {
    std::string all;
    for (const std::string& node : lab.nodes())
      all += std::to_string(lab.ask(node, "/state").status) + " ";
    return all;
  };
  CHECK(eventually(20, [&] { return statuses() == "200 202 202 "; }));
  std::string logs;
  for (const std::string& node : lab.nodes())
    logs += hosts.run(node, "root", "cat /run/alone.log").output + "\n";
  CAPTURE(logs);
  CHECK(count(logs, ", as postgres\n") == 2);
  CHECK(count(logs, ", as repmgr\n") == 1);
  // Its votes and lists outlive it.
  CHECK(hosts.run("n1", "postgres", "ls ~/.primgr").output.find("grants") != std::string::npos);
}

namespace {

// The hosts of a lab on which repmgr's quickstart was typed, and no more.
class Bare_Hosts {
 public:
  Bare_Hosts(const std::string& kind, const std::string& options = "")
      : lab("--bare --ssh --hosts " + kind + " " + options), hosts(lab) {
    for (const std::string& node : lab.nodes()) hosts.must(node, "root", "cp /run/lab/primgr .");
  }

  // Without the warning that the servers have no SSL, which names the standbys that stream now.
  std::string set_up(const std::string& node, const std::string& options = "") const {
    const Ran ran = hosts.run(node, "root", "./primgr --setup " + options);
    CAPTURE(ran.output);
    CHECK(ran.status == 0);
    return std::regex_replace(ran.output, std::regex("Warning: The cluster key reaches .*\n\n?"),
                              "");
  }
  primgr::Json set_up_as_json(const std::string& node, const std::string& options = "") const {
    return primgr::parse_json(set_up(node, "--json " + options));
  }
  // Waits for that, because a node that was just set up may not have connected or replayed yet.
  bool misses_nothing(const std::string& node, const std::string& options = "") const {
    std::string said;
    const bool is_complete = eventually(30, [&] {
      said = set_up(node, "--dry-run " + options);
      return said == "Nothing is missing on " + node + ".";
    });
    if (!is_complete) MESSAGE(said);
    return is_complete;
  }
  std::string output(const std::string& node, const std::string& command) const {
    return hosts.run(node, "root", command).output;
  }
  // Types the first command that --status shows, until the node answers with that status.
  void heal(const std::string& asked, const std::string& node, int status) const {
    for (int steps = 0; steps < 4 && lab.ask(node).status != status; ++steps) {
      std::vector<Command> commands;
      CHECK(eventually(30, [&] {
        std::string lines;
        for (const auto& line :
             primgr::split(hosts.run(asked, "root", "primgr --status").output, '\n'))
          if (line.find("@" + node) != line.npos && lines.empty()) lines = "    " + line + "\n";
        if (!lines.empty()) commands = commands_of(lines);
        return !commands.empty();
      }));
      if (commands.empty()) return;
      hosts.follow(commands[0]);
      lab.answers(node, status, "/state", 10);
    }
  }

  const Lab lab;
  const Hosts hosts;
};

// After repmgr's quickstart and the manual's commands: a switchover, a crash, and the way back.
void live_by_manual(const std::string& kind) {
  CAPTURE(kind);
  const Bare_Hosts bare(kind);
  const Lab& lab = bare.lab;
  const Hosts& hosts = bare.hosts;
  for (const Command& command : managed_node_commands()) hosts.follow(command);
  for (const std::string& node : lab.nodes()) {
    CHECK(lab.ask(node).status == (node == "n1" ? 200 : 202));
    CHECK(bare.set_up(node) == "Nothing is missing on " + node + ".");
    bare.set_up(node, "--outage 13s");
  }
  lab.run("type n2 postgres 'repmgr standby switchover --siblings-follow'");
  CHECK(lab.answers("n2", 200));
  CHECK(lab.answers("n1", 202));
  CHECK(lab.answers("n3", 202));

  // A repmgrd that does not watch the new primary yet promotes nobody.
  for (const char* node : {"n1", "n3"}) {
    CHECK(eventually(60, [&] {
      return lab.sql(node,
                     "SELECT repmgr.get_upstream_node_id() = 2 AND "
                     "repmgr.get_upstream_last_seen() BETWEEN 0 AND 3") == "t";
    }));
  }
  lab.run("kill n2");
  CHECK(eventually(60, [&] { return lab.ask("n1").status == 200 || lab.ask("n3").status == 200; }));
  bare.heal("n1", "n2", 202);
  CHECK(lab.answers("n2", 202));
}

}  // namespace

TEST_CASE(
    "the manual's commands prepare Debian's hosts for a switchover, a crash and the way back") {
  if (hosts_possible("the manual's commands on Debian")) live_by_manual("debian");
}
TEST_CASE("the manual's commands do so where all of a server is in its data directory" *
          doctest::test_suite("lab-release")) {
  if (hosts_possible("the manual's commands on Red Hat's layout")) live_by_manual("redhat");
}

TEST_CASE("--setup shows what it does, misses each right, and --remove leads back" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("--setup and --remove")) return;
  const Bare_Hosts bare("debian", "--timing fast");
  const Lab& lab = bare.lab;
  const Hosts& hosts = bare.hosts;
  const auto set_up = [&](const std::string& node, const std::string& options = "") {
    return bare.set_up(node, options);
  };
  const std::string shown = set_up("n1", "--dry-run");
  CHECK(set_up("n1", "--dry-run") == shown);  // it did nothing
  // Who runs another event command, has no systemd, and lets nobody else read repmgr.conf.
  hosts.must("n2", "root",
             "cp -a /etc/repmgr.conf . && chmod 600 /etc/repmgr.conf && mv /run/systemd/system . &&"
             " printf %s \"event_notification_command = 'other'\" >>/etc/repmgr.conf");
  const std::string odd = set_up("n2", "--dry-run");
  for (const char* part : {"node_name = 'n2'", "Start primgr now, and at each boot.",
                           "/etc/repmgr.conf already has an event_notification_command."}) {
    CAPTURE(odd);
    CHECK(odd.find(part) != odd.npos);
  }
  hosts.must("n2", "root", "cp -a repmgr.conf /etc/ && mv system /run/systemd/");
  lab.run("install");
  CHECK(hosts.run("n2", "postgres", "/usr/local/bin/primgr --setup").status != 0);  // not root
  const std::string question = " -U app -d postgres -XAtc 'SELECT pg_is_in_recovery()'";
  CHECK(hosts.run("n2", "postgres", "psql -h lb -p 5000" + question).output == "f");
  CHECK(hosts.run("n2", "postgres", "psql -h lb -p 5001" + question).output == "t");

  // Each right that the role needs is missed. By default everybody may connect.
  lab.sql("n1", "REVOKE CONNECT ON DATABASE repmgr FROM PUBLIC");
  for (const char* right : {"SELECT ON primgr.cluster_keys", "EXECUTE ON FUNCTION primgr.nodes()",
                            "EXECUTE ON FUNCTION pg_ls_waldir()", "CONNECT ON DATABASE repmgr"}) {
    CAPTURE(right);
    lab.sql("n1", std::string("REVOKE ") + right + " FROM primgr");
    CHECK(set_up("n1").find("primgr.sql") != std::string::npos);
    CHECK(set_up("n1") == "Nothing is missing on n1.");
  }
  // The repmgrd of a witness fills its list anew, again and again: here until somebody waits for
  // it.
  lab.sql("n1", "REVOKE SELECT ON primgr.cluster_keys FROM primgr");
  // The watch and the rehearsal log in as --setup does. Their queries would wait for the lock too,
  // and end the transaction before --setup has begun.
  hosts.must("n1", "root", "systemctl stop primgr-watch primgr-rehearsal.timer primgr-rehearsal");
  std::jthread filling([&] {
    CHECK(lab.attempt(
                 "psql n1 -X -q -v ON_ERROR_STOP=1 -c BEGIN"
                 " -c 'CREATE TEMP TABLE kept AS TABLE repmgr.nodes' -c 'TRUNCATE repmgr.nodes'"
                 " -c 'INSERT INTO repmgr.nodes TABLE kept'"
                 " -c 'DO $$ BEGIN FOR i IN 1..2000 LOOP EXIT WHEN EXISTS (SELECT FROM "
                 "pg_stat_activity"
                 " WHERE usename = current_user AND wait_event_type = '\\''Lock'\\'');"
                 " PERFORM pg_sleep(0.01), pg_stat_clear_snapshot(); END LOOP; END $$' -c COMMIT")
              .output == "");
  });
  CHECK(eventually(20, [&] {
    return lab.sql("n1",
                   "SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' "
                   "AND relation = 'repmgr.nodes'::regclass") == "1";
  }));
  CHECK(set_up("n1").find("primgr.sql") != std::string::npos);
  filling.join();
  for (const char* node : {"n3", "n2", "n1"}) set_up(node, "--remove");
  hosts.must("n1", "postgres",
             "psql -X -q -d repmgr -c 'DROP SCHEMA primgr CASCADE; DROP OWNED BY primgr; DROP ROLE "
             "primgr'");
  hosts.must("n1", "root", "userdel primgr");
  // What was done for repmgr stays.
  const std::string again = set_up("n1", "--dry-run");
  CHECK(shown.starts_with(again.substr(0, again.find("\n"))));
  for (const char* part : {"primgr.sql", "systemctl enable --now primgr"}) {
    CAPTURE(part);
    CHECK(again.find(part) != again.npos);
  }
}

TEST_CASE("--setup converges with the standbys first, and when it is killed at each step" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("an interrupted --setup")) return;
  const Bare_Hosts bare("debian");
  const Hosts& hosts = bare.hosts;
  CHECK(count(bare.set_up("n2"), "To do on n1,n3: Set up the other nodes") == 1);
  // Each run is killed when it announces its second step, or its third if that one needs a reload.
  // It has a pipe of its own, because a child of the run before may still have that run's open.
  const std::string runs = bare.output(
      "n1",
      "exec 2>/dev/null; for run in $(seq 60); do mkfifo out$run; ./primgr --setup >out$run & "
      "grep -qm 1 \"^$((2 + run % 2))\\.\" out$run || break; kill -9 $!; wait; done; wait; echo "
      "$run");
  CHECK(std::stoi(runs) > 3);
  CHECK(std::stoi(runs) < 60);
  bare.set_up("n1");
  CHECK(count(bare.output("n1", "cat /etc/repmgr.conf"), "tcp_user_timeout") == 1);
  bare.set_up("n3");
  // n2 needs no second run.
  for (const std::string& node : bare.lab.nodes()) CHECK(bare.misses_nothing(node));
  CHECK(bare.lab.answers("n1", 200));

  hosts.must("n2", "root", "sed -i 's|sudo systemctl|/missing/systemctl|' /etc/repmgr.conf");
  hosts.must("n3", "postgres",
             "sed -i '1i local all primgr reject' /etc/postgresql/*/*/pg_hba.conf");
  const Ran checked = hosts.run("n2", "root", "primgr --check-cluster");
  CAPTURE(checked.output);
  CHECK(checked.status == 2);
  CHECK(count(checked.output, "cannot run service_reload_command, service_restart_command") == 1);
  CHECK(count(checked.output, "pg_hba.conf:1 refuses the role primgr") == 1);
}

namespace {

// n3 replays nothing meanwhile, and n2 runs two commands at once.
void set_up_all_at_once(const Bare_Hosts& bare) {
  const auto delay_n3 = [&](const std::string& delay) {
    bare.lab.sql("n3", "ALTER SYSTEM SET recovery_min_apply_delay = " + delay);
    bare.lab.sql("n3", "SELECT pg_reload_conf()");
  };
  delay_n3("'1h'");
  const std::vector<std::string> nodes = {"n1", "n2", "n2", "n3", "w"};
  std::vector<Ran> runs(nodes.size());
  {
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      threads.emplace_back(
          [&, i] { runs[i] = bare.hosts.run(nodes[i], "root", "./primgr --setup"); });
    }
  }
  for (const Ran& ran : runs) CHECK_MESSAGE(ran.status == 0, ran.output);
  CHECK(count(runs[1].output + runs[2].output, "Create the system user") == 1);
  CHECK(count(runs[3].output, "wait for the recovery_min_apply_delay of n3") == 1);
  CHECK(bare.set_up_as_json("n3")["changed"] == false);
  delay_n3("0");
  for (const std::string& node : bare.lab.nodes()) CHECK(bare.misses_nothing(node));
  CHECK(bare.lab.sql(
            "n1", "SELECT count(*) FROM repmgr.nodes WHERE conninfo ~ 'tcp_user_timeout'") == "4");
  CHECK(bare.lab.answers("n1", 200));
}

// As configuration management would: its template lacks a line, and gets it from `remaining`.
void keep_repmgr_conf(const Bare_Hosts& bare) {
  bare.hosts.must("n2", "root",
                  "sed -i /^ssh_options/d /etc/repmgr.conf && cp /etc/repmgr.conf template");
  const primgr::Json result = bare.set_up_as_json("n2", "--keep repmgr.conf");
  CHECK(result.at("changed") == false);
  bare.hosts.must("n2", "root", "cmp template /etc/repmgr.conf");
  const std::string page = primgr::read_file("doc/automation.md");
  for (const auto& field : result.items()) {
    CHECK_MESSAGE(count(page, "\n| `" + field.key() + "`") > 0, field.key());
  }
  REQUIRE(result.at("remaining").size() == 1);
  const primgr::Json& task = result.at("remaining").at(0);
  bare.hosts.must("n2", "root",
                  "echo " + shell_word(task.at("lines").at(0).get<std::string>()) + " >>" +
                      shell_word(primgr::text_at(task, "file")));
  bare.hosts.must("n2", "root", "systemctl restart repmgrd");
  CHECK(bare.misses_nothing("n2", "--keep repmgr.conf"));
}

void replace_copy_with_package(const Bare_Hosts& bare) {
  make_package(lab_folder());
  bare.hosts.must("n3", "root", "dpkg -i /run/lab/*.deb && /usr/bin/primgr --setup");
  CHECK(bare.output(
            "n3", "readlink /usr/local/bin/primgr /proc/$(systemctl show -P MainPID primgr)/exe") ==
        "/usr/bin/primgr\n/usr/bin/primgr");
  CHECK(bare.output("n3", "systemctl is-enabled primgr") == "enabled");
  bare.hosts.must("n3", "root", "test ! -e /etc/systemd/system/primgr.service");
  CHECK(bare.misses_nothing("n3"));
  CHECK(bare.lab.answers("n3", 202));
}

// The timer on n2 runs its service again and again, and leaves nothing in the journal.
void check_idle_timer(const Bare_Hosts& bare, const std::string& name) {
  std::set<std::string> ends;
  CHECK(eventually(60, [&] {
    ends.insert(bare.output("n2", "systemctl show -P ExecMainExitTimestampMonotonic " + name));
    ends.erase("0");
    return ends.size() >= 2;
  }));
  CHECK(bare.output("n2", "systemctl show -P Result " + name) == "success");
  CHECK(bare.output("n2", "journalctl -q -u " + name + ".service") == "");
}

// A cluster of one node, on the host of n2.
void add_and_remove_second_cluster(const Bare_Hosts& bare) {
  const Hosts& hosts = bare.hosts;
  hosts.must("n2", "root", R"(set -e; version=$(ls /etc/postgresql)
    pg_createcluster $version b -p 5433 -o shared_preload_libraries=repmgr -o wal_log_hints=on -- -N
    systemctl start postgresql@$version-b
    mkdir -p /etc/primgr
    printf '%s\n' "listen = '*:6999'" "repmgr_conf = '/etc/repmgr-b.conf'" >/etc/primgr/b.conf
    printf '%s\n' "node_id = 1" "node_name = 'b1'" "conninfo = 'port=5433 user=postgres dbname=repmgr'" \
      "data_directory = '/var/lib/postgresql/$version/b'" >/etc/repmgr-b.conf)");
  hosts.must("n2", "postgres",
             "createdb -p 5433 repmgr && repmgr -f /etc/repmgr-b.conf primary register");
  const std::string config = "--config /etc/primgr/b.conf";
  const std::string first_cluster =
      "systemctl show -P MainPID primgr; cat /run/repmgrd.pid /etc/repmgr.conf";
  const std::string before = bare.output("n2", first_cluster);
  bare.set_up("n2", config + " --auto-rejoin");
  CHECK(eventually(30, [&] { return bare.output("n2", "primgr --once " + config) == "Primary"; }));
  CHECK(bare.output("n2", "systemctl is-active primgr@b repmgrd-b") == "active\nactive");
  check_idle_timer(bare, "primgr-rejoin-b");
  CHECK(bare.set_up("n2", config) == "Nothing is missing on b1.");
  bare.set_up("n2", config + " --remove");
  CHECK(bare.output("n2", "systemctl is-active primgr@b primgr-rejoin-b.timer") ==
        "inactive\ninactive");
  CHECK(bare.output("n2", "find /etc/systemd/system -name 'primgr-rejoin*'") == "");
  CHECK(bare.output("n2", first_cluster) == before);
  CHECK(bare.misses_nothing("n2"));
}

// The lab's trust rules cause warnings, too. A repmgrd with an old conninfo would be a problem.
void report_logical_slot(const Bare_Hosts& bare) {
  bare.lab.sql("n1", "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')");
  std::string text;
  std::jthread meanwhile([&] { text = bare.output("n1", "primgr --check-cluster"); });
  const Ran checked = bare.hosts.run("n2", "root", "primgr --check-cluster --nagios");
  meanwhile.join();
  CAPTURE(text);
  CAPTURE(checked.output);
  CHECK(count(text, "WARNING  n1: The logical replication slot feed does not exist on n2, n3,") ==
        1);
  CHECK(checked.status == 1);
  CHECK(checked.output.starts_with("PRIMGR WARNING - no problems, "));
  CHECK(checked.output.ends_with("reachable_nodes=4;;;0;4"));
  const Ran silent =
      bare.hosts.run("n2", "root", "primgr --check-cluster --nagios --url http://127.0.0.1:1");
  CHECK(silent.status == 3);
  CHECK(silent.output.starts_with("PRIMGR UNKNOWN - "));
}

}  // namespace

TEST_CASE("--setup works on all hosts at once, with --keep, a package and a second cluster" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("--setup driven by programs")) return;
  const Bare_Hosts bare(
      "debian", "--nodes 3 --names n1,n2,n3,w --witness --postgres-set 'wal_level = logical'");
  set_up_all_at_once(bare);
  bare.hosts.must(
      "lb", "root",
      "curl -fo /etc/haproxy/haproxy.cfg http://n1:5999/haproxy.cfg && systemctl restart haproxy");
  keep_repmgr_conf(bare);
  replace_copy_with_package(bare);
  add_and_remove_second_cluster(bare);
  report_logical_slot(bare);
}

TEST_CASE("the manual's commands install the package, fail over and remove primgr as they stand" *
          doctest::test_suite("lab-manual")) {
  if (!hosts_possible("doc/setup.md")) return;
  const Lab lab("--hosts debian --bare --nodes 2 --names n1,n2,w --witness");
  make_package(lab_folder());
  const Hosts hosts(lab);
  for (const std::string& host : {"n1", "n2", "w", "lb"})
    hosts.must(host, "root", "cp /run/lab/*.deb .");
  // The witness is the third node of the pages.
  const auto follow = [&](const std::string& path, const std::string& heading) {
    for (const Command& command : commands_below(path, heading)) {
      for (const std::string& host : command.hosts)
        hosts.follow(command, host == "n3" ? "w" : host);
    }
  };
  follow("doc/setup.md", "### From a package");
  hosts.follow(haproxy_installation());
  CHECK(eventually(120,
                   [&] { return hosts.run("n1", "root", "primgr --check-cluster").status == 0; }));
  follow("doc/health-check.md", "## Log in with a password or a certificate");
  CHECK(eventually(120, [&] { return hosts.run("n1", "root", "primgr --status").status == 0; }));

  hosts.must("n1", "postgres", "repmgr node service --action=stop");
  REQUIRE(lab.answers("n2", 200, "/state", 120));
  hosts.must("n1", "root", "primgr --repair rejoin n2");
  CHECK(lab.answers("n1", 202));
  follow("doc/setup.md", "## Test the routing");
  follow("doc/repair.md", "## Automatic rejoin");
  follow("doc/setup.md", "## Remove");
}

TEST_SUITE_END();
