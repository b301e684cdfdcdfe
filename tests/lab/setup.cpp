// doc/setup.md as an operator follows it: every command, in order, by the user and on the host that
// its prompt names, and the answers that it shows.

#include <doctest/doctest.h>

#include <filesystem>
#include <thread>

#include "base/file.hpp"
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

  const auto began = Steady::now();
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
  const double took = seconds_since(began);
  std::string logs;
  for (const std::string& node : lab.nodes())
    logs += hosts.run(node, "root", "cat /run/alone.log").output + "\n";
  CAPTURE(logs);
  CHECK(took < 10);
  CHECK(count(logs, ", as postgres\n") == 2);
  CHECK(count(logs, ", as repmgr\n") == 1);
  // Its votes and lists outlive it.
  CHECK(hosts.run("n1", "postgres", "ls ~/.primgr").output.find("grants") != std::string::npos);
  MESSAGE("the binary alone answered ", statuses(), "after ", took, " s");
}

namespace {

// The hosts of a lab on which repmgr's quickstart was typed, and no more.
class Bare_Hosts {
 public:
  Bare_Hosts(const std::string& kind, const std::string& options = "")
      : lab("--bare --ssh --hosts " + kind + " " + options), hosts(lab) {
    for (const std::string& node : lab.nodes()) hosts.must(node, "root", "cp /run/lab/primgr .");
  }

  std::string set_up(const std::string& node, const std::string& options = "") const {
    const Ran ran = hosts.run(node, "root", "./primgr --setup " + options);
    CAPTURE(ran.output);
    CHECK(ran.status == 0);
    return ran.output;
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

std::vector<Command> readme_commands() {
  return commands_of(text_below(primgr::read_file("README.md"), "## Install"));
}

// After repmgr's quickstart and README's commands: a switchover, a crash, and the way back.
void live_by_readme(const std::string& kind) {
  CAPTURE(kind);
  const Bare_Hosts bare(kind);
  const Lab& lab = bare.lab;
  const Hosts& hosts = bare.hosts;
  for (const Command& command : readme_commands()) hosts.follow(command);
  for (const std::string& node : lab.nodes()) {
    CHECK(lab.ask(node).status == (node == "n1" ? 200 : 202));
    CHECK(bare.set_up(node) == "Nothing is missing on " + node + ".");
    bare.set_up(node, "--outage 13s");
  }
  const std::string repmgr =
      kind == "redhat" ? "/usr/pgsql-15/bin/repmgr -f /etc/repmgr/15/repmgr.conf" : "repmgr";
  hosts.must("n2", "postgres", repmgr + " standby switchover --siblings-follow");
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

TEST_CASE("README's commands prepare Debian's hosts for a switchover, a crash and the way back") {
  if (hosts_possible("README's commands on Debian")) live_by_readme("debian");
}
TEST_CASE("README's commands do so where all of a server is in its data directory") {
  if (hosts_possible("README's commands on Red Hat's layout")) live_by_readme("redhat");
}

TEST_CASE("--setup shows what it does, misses each right, and --remove leads back") {
  if (!hosts_possible("--setup and --remove")) return;
  const Bare_Hosts bare("debian");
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
  for (const char* part :
       {"node_name = 'n2'", "Start primgr now, and whenever this host starts.",
        "/etc/repmgr.conf has an event_notification_command. Let that run this"}) {
    CAPTURE(odd);
    CHECK(odd.find(part) != odd.npos);
  }
  hosts.must("n2", "root", "cp -a repmgr.conf /etc/ && mv system /run/systemd/");
  for (const Command& command : readme_commands()) hosts.follow(command);
  CHECK(hosts.run("n2", "postgres", "/usr/local/bin/primgr --setup").status != 0);  // not root
  const std::string question = " -U app -d postgres -XAtc 'SELECT pg_is_in_recovery()'";
  CHECK(hosts.run("n2", "postgres", "psql -h lb -p 5000" + question).output == "f");
  CHECK(hosts.run("n2", "postgres", "psql -h lb -p 5001" + question).output == "t");

  // Each right that the role needs is missed. By default everybody may connect.
  lab.sql("n1", "REVOKE CONNECT ON DATABASE repmgr FROM PUBLIC");
  for (const char* right : {"USAGE ON SCHEMA primgr", "SELECT ON primgr.cluster_keys",
                            "EXECUTE ON FUNCTION primgr.nodes()",
                            "EXECUTE ON FUNCTION pg_ls_waldir()", "CONNECT ON DATABASE repmgr"}) {
    CAPTURE(right);
    lab.sql("n1", std::string("REVOKE ") + right + " FROM primgr");
    CHECK(set_up("n1").find("GRANT") != std::string::npos);
    CHECK(set_up("n1") == "Nothing is missing on n1.");
  }
  // The repmgrd of a witness fills its list anew, again and again: here until somebody waits for
  // it.
  lab.sql("n1", "REVOKE SELECT ON primgr.settings FROM primgr");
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
  CHECK(set_up("n1").find("GRANT") != std::string::npos);
  filling.join();
  for (const char* node : {"n3", "n2", "n1"}) set_up(node, "--remove");
  hosts.must("n1", "postgres",
             "psql -X -q -d repmgr -c 'DROP SCHEMA primgr CASCADE; DROP OWNED BY primgr; DROP ROLE "
             "primgr'");
  hosts.must("n1", "root", "userdel primgr");
  // What was done for repmgr stays.
  const std::string again = set_up("n1", "--dry-run");
  CHECK(shown.starts_with(again.substr(0, again.find("\n"))));
  for (const char* part : {"CREATE ROLE", "systemctl enable --now primgr"}) {
    CAPTURE(part);
    CHECK(again.find(part) != again.npos);
  }
}

TEST_CASE("--setup converges with the standbys first, and when it is killed at each step") {
  if (!hosts_possible("an interrupted --setup")) return;
  const Bare_Hosts bare("debian");
  const Hosts& hosts = bare.hosts;
  bare.set_up("n2");
  // Each run is killed when it announces its second step, or its third if that one needs a reload.
  hosts.must("n1", "root",
             "mkfifo out; for run in $(seq 60); do ./primgr --setup >out & "
             "grep -qm 1 \"^$((2 + run % 2))\\.\" out || break; kill -9 $!; wait; done; wait");
  bare.set_up("n1");
  CHECK(count(hosts.run("n1", "root", "cat /etc/repmgr.conf").output, "tcp_user_timeout") == 1);
  CHECK(count(bare.set_up("n2"), "Restart repmgrd") == 1);
  bare.set_up("n3");
  for (const std::string& node : bare.lab.nodes()) {
    CHECK(bare.set_up(node) == "Nothing is missing on " + node + ".");
  }
  CHECK(bare.lab.answers("n1", 200));

  hosts.must("n2", "root", "sed -i 's/sudo systemctl/systemctl/' /etc/repmgr.conf");
  hosts.must("n3", "postgres",
             "sed -i '1i local all primgr reject' /etc/postgresql/*/*/pg_hba.conf");
  const Ran checked = hosts.run("n2", "root", "primgr --check-cluster");
  CAPTURE(checked.output);
  CHECK(checked.status == 2);
  CHECK(count(checked.output, "cannot run service_restart_command") == 1);
  CHECK(count(checked.output, "pg_hba.conf:1 does not let primgr in") == 1);
}

TEST_CASE("every command of doc/setup.md works as it stands, in order, on hosts without primgr") {
  if (!hosts_possible("doc/setup.md")) return;
  const std::vector<Command> commands = commands_of(primgr::read_file("doc/setup.md"));
  const Lab lab("--hosts debian --bare --nodes 2 --names n1,n2,w --witness");
  make_package(lab_folder());
  const Hosts hosts(lab);
  for (const std::string& host : {"n1", "n2", "w", "lb"})
    hosts.must(host, "root", "cp /run/lab/*.deb .");
  for (const Command& command : commands) hosts.follow(command);
}

TEST_SUITE_END();
