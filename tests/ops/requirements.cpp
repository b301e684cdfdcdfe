// Whole plans and reports, on hosts that are only values. rows.cpp tests each requirement alone.

#include "ops/setup/requirements.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "cli/check_cluster.hpp"
#include "cli/cluster_checks.hpp"
#include "cli/setup.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

// Runs of --setup on n1, n2 and n3, which share the rows of repmgr.nodes.
class Example_Cluster {
 public:
  // Reads the rows as they are now.
  void plan(int node_id) {
    Example_Host example(node_id);
    for (const auto& [id, conninfo] : rows) example.register_conninfo(id, conninfo);
    actions_[node_id] = example.plan().actions();
  }

  void apply(int node_id) {
    for (const ops::Action& action : actions_.at(node_id)) {
      if (action.completes == ops::Follow_Up::restart_repmgrd) read_by_repmgrd[node_id] = rows[1];
      const auto* run = std::get_if<ops::Run_Sql>(&action.operation);
      if (!run || count(run->query.sql, "UPDATE repmgr.nodes") == 0) continue;
      const ops::Strings& parameters = run->query.parameters;
      std::string& row = rows.at(std::stoi(parameters.at(0)));
      if (row == parameters.at(1)) row = parameters.at(2);
    }
  }

  std::map<int, std::string> rows = {{1, "host=n1"}, {2, "host=n2"}, {3, "host=n3"}};
  std::map<int, std::string> read_by_repmgrd;  // the primary's conninfo, by node

 private:
  std::map<int, std::vector<ops::Action>> actions_;
};

void make_second_cluster(Example_Host& example) {
  ops::Host& host = example.host;
  host.agent = {.config_path = "/etc/primgr/b.conf",
                .instance = "b",
                .unit = {"primgr@b"},
                .rejoin_timer = {"primgr-rejoin-b.timer"}};
  host.agent.config.listen.port = 6999;
  host.postgres.socket["port"] = "5433";
  host.repmgrd = {.unit = {"repmgrd-b"}, .program = "/usr/bin/repmgrd"};
}

void install_timer(Example_Host& example) {
  example.inputs.auto_rejoin = true;
  example.write_files(example.plan());
  example.inputs.auto_rejoin = false;
  ops::Unit& timer = example.host.agent.rejoin_timer;
  timer.exists = timer.active = timer.enabled = true;
}

std::size_t longest_line(const std::string& text) {
  std::size_t longest = 0;
  for (const std::string& line : split(text, '\n'))
    longest = std::max(longest, count_columns(line));
  return longest;
}

std::string problems_of(const ops::Inputs& inputs) {
  std::string names;
  for (const checks::Finding& finding : checks::check_requirements(inputs)) {
    if (finding.level == checks::Level::problem) names += finding.check + " ";
  }
  return names;
}

}  // namespace

TEST_CASE("the plan for repmgr's quickstart has each step once, in an order that works") {
  const std::string actions = Example_Host().print_plan().actions;
  CAPTURE(actions);
  std::size_t at = 0;
  for (const char* step :
       {"useradd", "daemon-reload", "primgr.sql", "local repmgr primgr peer", "enable --now primgr",
        "--look", "hba_file = ", "wal_keep_size", "NOPASSWD", "service_stop_command",
        "failover = 'automatic'", "tcp_user_timeout=3000", "UPDATE repmgr.nodes",
        "REPMGRD_ENABLED=yes", "restart repmgrd"}) {
    CAPTURE(step);
    at = actions.find(step, at);
    REQUIRE(at != actions.npos);
  }
  CHECK(count(actions, "restart repmgrd") == 1);
}

TEST_CASE("one run on each host is enough, in every order and however the runs overlap") {
  // The first time that a node appears it makes its plan, and the second time it applies it.
  std::vector<int> order = {1, 1, 2, 2, 3, 3};
  do {
    Example_Cluster cluster;
    std::set<int> planned;
    std::string name;
    for (const int node_id : order) {
      name += std::to_string(node_id);
      if (planned.insert(node_id).second) {
        cluster.plan(node_id);
      } else {
        cluster.apply(node_id);
      }
    }
    CAPTURE(name);
    for (const int node_id : {1, 2, 3}) {
      CHECK(cluster.rows[node_id] == limited_conninfo(node_id));
      CHECK(cluster.read_by_repmgrd[node_id] == limited_conninfo(1));
    }
  } while (std::ranges::next_permutation(order).found);
}

TEST_CASE("a kept file is not changed, and the lines that it needs are listed") {
  const Example_Host example;
  const Printed_Plan kept = example.print_plan({"repmgr.conf", "/hba/pg_hba.conf"});
  for (const char* line : {"local repmgr primgr peer", "tcp_user_timeout=3000"}) {
    CHECK(count(kept.actions, line) == 0);
    CHECK(count(kept.tasks, line) == 1);
  }
  CHECK(count(kept.actions, "UPDATE repmgr.nodes") == 0);
}

TEST_CASE("with allow_alter_system = off, --setup uses no ALTER SYSTEM and still starts repmgrd") {
  Example_Host example;
  example.database().settings["allow_alter_system"] = {"off"};
  example.database().settings["wal_log_hints"] = {"off"};
  const Printed_Plan plan = example.print_plan();
  CHECK(count(plan.all(), "ALTER SYSTEM") + count(plan.all(), "/data/postgresql.auto.conf") == 0);
  CHECK(count(plan.actions, "systemctl restart repmgrd") == 1);
}

TEST_CASE("with failover = manual, repmgrd is not started") {
  Example_Host example;
  example.set_repmgr_key("failover", "manual");
  CHECK(count(example.print_plan().actions, "systemctl restart repmgrd") == 0);
}

TEST_CASE("a second cluster gets its own configuration and units") {
  Example_Host example;
  make_second_cluster(example);
  example.inputs.auto_rejoin = true;
  const std::string actions = example.print_plan().actions;
  for (const char* part : {"primgr@.service", "--now primgr@b", "port=5433", "peer_port = 6999",
                           "--config /etc/primgr/b.conf --look", "restart repmgrd-b",
                           "/primgr-rejoin-b.service", "--now primgr-rejoin-b.timer"}) {
    CAPTURE(part);
    CHECK(count(actions, part) == 1);
  }
  CHECK(count(actions, "/etc/primgr.conf") + count(actions, "/etc/default") == 0);
  example.write_files(example.plan());
  const std::string unit =
      example.files["/etc/systemd/system/primgr-rejoin-b.service"].text.value_or("");
  CHECK(count(unit, "--config /etc/primgr/b.conf --repair --unattended") == 1);
  CHECK(count(unit, "\nAfter=primgr@b.service postgresql@15-main.service\n") == 1);
}

TEST_CASE(
    "the timer is installed only on request, and a later run updates but does not enable it") {
  Example_Host example;
  CHECK(count(example.print_plan().all(), "rejoin") == 0);
  example.complete_setup();
  install_timer(example);
  CHECK(example.print_plan().all() == "");
  example.host.agent.rejoin_timer.enabled = example.host.agent.rejoin_timer.active = false;
  example.host.agent.program = "/usr/bin/primgr";
  const std::string actions = example.print_row("auto-rejoin").actions;
  example.write_files(example.plan());
  const std::string unit =
      example.files["/etc/systemd/system/primgr-rejoin.service"].text.value_or("");
  CHECK(count(unit, "ExecStart=/usr/bin/primgr --repair --unattended") == 1);
  CHECK(count(actions, "enable") == 0);
}

TEST_CASE("--remove stops the timer first, and removes the program last of its files") {
  Example_Host example;
  example.complete_setup();
  install_timer(example);
  const Printed_Plan plan = example.print_removal();
  CAPTURE(plan.actions);
  std::size_t at = 0;
  for (const char* step :
       {"disable --now primgr-rejoin.timer", "rm -r /etc/systemd/system/primgr-rejoin.timer",
        "rm -r /etc/systemd/system/primgr-rejoin.service", "event_notification_command",
        "restart repmgrd", "disable --now primgr\n", "rm -r /etc/systemd/system/primgr.service",
        "rm -r /usr/local/bin/primgr", "daemon-reload", "local repmgr primgr peer",
        "pg_reload_conf"}) {
    CAPTURE(step);
    at = plan.actions.find(step, at);
    REQUIRE(at != std::string::npos);
  }
  CHECK(count(plan.tasks, "DROP ROLE primgr") == 1);
  CHECK(count(plan.remarks, "stay in place") == 1);
}

TEST_CASE("--remove needs no running server, and leaves no repmgrd with the old settings") {
  Example_Host example(2);
  example.complete_setup();
  example.host.postgres.database.reset();
  example.host.postgres.programs["postgres"] = "/bin/postgres";
  example.host.repmgrd.pid = 0;
  example.host.run = [](const auto&...) { return ops::Program_Result{"", "/hba/pg_hba.conf\n"}; };
  example.files["/hba/pg_hba.conf"] = {.exists = true, .text = "local repmgr primgr peer\n"};
  const std::string actions = example.print_removal().actions;
  INFO(actions);
  CHECK(actions.contains("Stop repmgrd"));
  CHECK(actions.contains("Remove primgr's rule from pg_hba.conf"));
  CHECK(actions.contains("Remove the program"));
}

TEST_CASE("a privilege that another role has granted is a task that names the grantor") {
  Example_Host example;
  example.complete_setup();
  example.own_database.foreign_grants = {{"dba", "repmgr.nodes", "SET ROLE dba; REVOKE"}};
  const Printed_Plan plan = example.print_row("database-role");
  CHECK(plan.actions.empty());
  CHECK(plan.tasks.contains("The role dba has given"));
  CHECK(plan.tasks.contains("SET ROLE dba; REVOKE"));
}

TEST_CASE("--remove warns that a hook may leave the primary fenced") {
  Example_Host example;
  example.complete_setup();
  CHECK(count(example.print_removal().remarks, "on_change") == 0);
  example.host.agent.config.on_change = "/usr/local/lib/primgr/fence";
  CHECK(count(example.print_removal().remarks, "on_change") == 1);
}

TEST_CASE("--remove leaves the program and the units to another cluster") {
  Example_Host example;
  example.complete_setup();
  example.host.agent.other_units = {"primgr@b"};
  const std::string actions = example.print_removal().actions;
  CHECK(count(actions, "disable --now primgr\n") == 1);
  CHECK(count(actions, "rm -r") == 8);
  CHECK(count(actions, "rm -r /etc/tmpfiles.d/primgr-veto.conf\n") == 1);
  CHECK(count(actions, "rm -r /run/primgr-veto/5999\n") == 1);
  CHECK(count(actions, "rm -r /etc/systemd/system/primgr-watch.service\n") == 1);
  CHECK(count(actions, "rm -r /etc/systemd/system/primgr-rehearsal.") == 2);
  CHECK(count(actions, "rm -r /run/primgr-rehearsal/5999\n") == 1);
  CHECK(count(actions, "rm -r /var/lib/primgr-nodes\n") == 1);
}

TEST_CASE("--check-cluster reports each probe that fails as a problem") {
  Example_Host example(2);
  example.complete_setup();
  CHECK(problems_of(example.inputs).empty());
  example.probes.daemon_login = {true, "", "refused"};
  example.probes.nodes[0] = {example.database().nodes[0], "", "no password", ops::Hba()};
  example.probes.upstream_changed = 5s;
  example.probes.commands = {{"follow_command", ops::Command_Probe::Verdict::fails}};
  example.inputs.socket_logins = {"n1"};
  example.database().hba.rules = {{.error = "bad"}};
  CHECK(problems_of(example.inputs) ==
        "database-login hba-syntax repmgrd-conninfo commands node-logins daemon-logins ");
}

TEST_CASE("--check-cluster confirms no requirement that does not apply") {
  Example_Host primary, standby(2);
  primary.complete_setup();
  standby.complete_setup();
  const auto check_skipped = [](const Example_Host& example, const ops::Strings& names) {
    const checks::Findings findings = checks::check_requirements(example.inputs);
    for (const std::string& name : names) {
      INFO(name);
      const auto found = std::ranges::find(findings, name, &checks::Finding::check);
      REQUIRE(found != findings.end());
      CHECK(found->level == checks::Level::skipped);
    }
  };
  check_skipped(primary, {"synchronous-replication", "max-loss", "timelines"});
  primary.host.agent.config.cluster_key_file = "/etc/primgr.key";
  check_skipped(primary, {"cluster-key", "key-encryption"});
  primary.host.repmgr.conf.settings["failover"] = "manual";
  check_skipped(primary, {"repmgrd-restart", "repmgr-library"});
  standby.database().nodes.at(1).type = "witness";
  check_skipped(standby, {"automatic-updates"});
}

TEST_CASE("a logical slot that a failover would lose is a warning") {
  Example_Host example;
  example.complete_setup();
  example.probes.own_server->logical_slots = {"feed"};
  const checks::Findings findings = checks::check_requirements(example.inputs);
  const std::string text = checks::print_findings(findings, {});
  CHECK(count(text, "WARNING  n1: The logical replication slot feed") == 1);
  CHECK(text.ends_with("Summary: no problems, 1 warning.\n"));
}

TEST_CASE("--setup and --check-cluster fit a terminal of 80 columns, and wrap nothing in a pipe") {
  Example_Host example(2);
  example.inputs.auto_rejoin = true;
  const Terminal terminal{80, true};
  const ops::Plan plan = example.plan({"pg_hba.conf"});
  REQUIRE_FALSE(plan.tasks().empty());
  for (const ops::Action& action : plan.actions()) {
    CAPTURE(action.description);
    CHECK(longest_line(fit_action(terminal, action, 1, "n2")) <= 80);
    CHECK(count(fit_action({}, action, 1, "n2"), "\n") <=
          count(ops::print_action(action, 1, "n2"), "\n"));
  }
  for (const ops::Task& task : plan.tasks()) {
    CHECK(longest_line(fit_task(terminal, task, "n2")) <= 80);
    CHECK(fit_task({}, task, "n2") == ops::print_task(task, "n2"));
  }
  const checks::Findings findings = checks::check_requirements(example.inputs);
  CHECK(longest_line(checks::print_findings(findings, terminal)) <= 80);
  CHECK(count(checks::print_findings(findings, {}), "\n") == findings.size() + 1);

  const std::string command = "psql -c '" + std::string(50, 'a') + " " + std::string(50, 'b') + "'";
  CHECK(count(fit_task(terminal, {.description = "Run it.", .commands = {{"root", command}}}, "n2"),
              command) == 1);
}

TEST_CASE("--setup corrects a pg_bindir and a timeout for which --status suggests it") {
  Example_Host example(2);
  example.complete_setup();
  REQUIRE(example.print_plan().all().empty());
  example.set_repmgr_key("pg_bindir", "/usr/lib/postgresql/13/bin");
  CHECK(count(example.print_plan().actions, "pg_bindir = '/bin'") == 1);
  example.files.erase("/bin/pg_rewind");
  CHECK(count(example.print_plan().tasks, "There is no pg_rewind") == 1);
  example.set_repmgr_key("conninfo", "host=n2 connect_timeout=9 tcp_user_timeout=0");
  CHECK(count(example.print_plan().actions, "connect_timeout=9 tcp_user_timeout=3000") == 1);
}

TEST_CASE("a failover or a clock that cannot be checked is not reported as fine") {
  const Cluster_Status cluster =
      read_cluster_status(parse_json(R"({"sites": [{"failover": {"candidates": ["n2"]},
      "nodes": [{"name": "n2", "state": "Standby", "repmgr": {"running": false}}]}]})"));
  const std::string text =
      checks::print_findings(checks::check_answers(cluster, cluster, true), {});
  CHECK(count(text, "PROBLEM  repmgrd is not running on n2") == 1);
  CHECK(count(text, "UNKNOWN  could not check whether repmgrd would promote") == 1);
  CHECK(count(text, "skipped  could not compare the clocks") == 1);
}

TEST_CASE("--nagios has the status of the worst finding, and --json counts them") {
  checks::Findings findings = {{checks::Level::skipped, "a", "elsewhere"}};
  CHECK(checks::plugin_result(findings, {}).status == 0);
  findings.push_back({checks::Level::unchecked, "b", "x"});
  CHECK(checks::plugin_result(findings, {}).status == 1);
  CHECK(checks::findings_json(findings)["ok"] == true);
  findings.push_back({checks::Level::problem, "c", "x | y\n"});
  const checks::Plugin_Result result = checks::plugin_result(findings, {});
  CHECK(result.status == 2);
  CHECK(count(result.line, "|") + count(result.line, "\n") == 1);
  CHECK(checks::findings_json(findings)["problems"] == 1);
}

TEST_SUITE_END();
