// The table of requirements, on hosts that are only values.

#include "ops/setup/requirements.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/file.hpp"
#include "daemon/cli/check_cluster.hpp"
#include "daemon/cli/cluster_checks.hpp"
#include "ops/host/plan_output.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

// The primary of three nodes on Debian, as repmgr's quickstart leaves it. It has no files.
ops::Inputs quickstart_primary() {
  ops::Inputs inputs;
  ops::Host& host = inputs.host;
  host.has_systemd = host.has_sudo = true;
  host.systemctl = "/usr/bin/systemctl";
  host.file = [](const ops::User& /*user*/, const std::string& /*path*/) {
    return ops::File_State();
  };
  host.query = [](const ops::Query& /*query*/) { return ops::Rows(); };
  host.agent = {.config_path = "/etc/primgr.conf", .unit = {"primgr"}};
  host.repmgr = {.conf_path = "/etc/repmgr.conf",
                 .is_readable_by_daemon = true,
                 .database = "repmgr",
                 .program = "repmgr"};
  host.repmgr.conf.settings = {
      {"node_name", "n1"}, {"node_id", "1"}, {"conninfo", "host=n1"}, {"data_directory", "/data"}};
  host.repmgr.conf.copy_named_settings();
  host.repmgrd = {.origin = ops::Repmgrd::Origin::debian, .unit = {"repmgrd", true}};
  host.postgres = {.owner = {"postgres", 26},
                   .data_directory = "/data",
                   .version = 15,
                   .bindir = "/bin",
                   .config_file = "/etc/postgresql/15/main/postgresql.conf",
                   .debian_cluster = "15/main",
                   .socket = {{"host", "/var/run/postgresql"}, {"port", "5432"}},
                   .unit = {"postgresql@15-main", true}};
  host.postgres.database =
      ops::Database_Facts{.settings = {{"hba_file", {"/hba/pg_hba.conf"}},
                                       {"wal_keep_size", {"0"}},
                                       {"wal_log_hints", {"on"}},
                                       {"shared_preload_libraries", {"repmgr"}}},
                          .nodes = {{1, "n1", "primary", "a", "host=n1"},
                                    {2, "n2", "standby", "a", "host=n2", "repmgr", 1},
                                    {3, "n3", "standby", "a", "host=n3", "repmgr", 1}},
                          .hba = {.role = "primgr"}};
  return inputs;
}

struct Planned {
  std::string actions, rest;
};

Planned plan_for(const ops::Inputs& inputs, const ops::Strings& kept = {}) {
  ops::Plan plan(inputs.host, {}, kept);
  ops::plan_setup(inputs, plan);
  Planned text;
  for (const ops::Action& action : plan.actions())
    text.actions += ops::print_action(action, 1, "n1");
  for (const ops::Task& task : plan.tasks()) text.rest += ops::print_task(task, "n1");
  for (const std::string& note : plan.notes()) text.rest += note;
  return text;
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
  const std::string actions = plan_for(quickstart_primary()).actions;
  CAPTURE(actions);
  std::size_t at = 0;
  for (const char* step :
       {"useradd", "daemon-reload", "CREATE ROLE", "local repmgr primgr peer",
        "enable --now primgr", "--look", "hba_file = ", "wal_keep_size", "NOPASSWD",
        "service_stop_command", "failover = 'automatic'", "tcp_user_timeout=3000",
        "primary register", "REPMGRD_ENABLED=yes", "restart repmgrd"}) {
    CAPTURE(step);
    at = actions.find(step, at);
    REQUIRE(at != actions.npos);
  }
  CHECK(count(actions, "restart repmgrd") == 1);
}

TEST_CASE("--setup leaves the administrator's settings, rules and kept files alone") {
  ops::Inputs inputs = quickstart_primary();
  const Planned kept = plan_for(inputs, {"repmgr.conf", "/hba/pg_hba.conf"});
  for (const char* line : {"local repmgr primgr peer", "tcp_user_timeout=3000"}) {
    CHECK(count(kept.actions, line) == 0);
    CHECK(count(kept.rest, line) == 1);
  }
  CHECK(count(kept.actions, "register") == 0);

  ops::Database_Facts& database = *inputs.host.postgres.database;
  database.settings["allow_alter_system"] = {"off"};
  CHECK(count(plan_for(inputs).actions, "wal_keep_size") == 0);
  CHECK(count(plan_for(inputs).rest, "wal_keep_size") == 1);
  database.settings["wal_keep_size"].is_default = false;
  database.hba.rules = {
      {.type = "local", .method = "reject", .databases = {"repmgr"}, .roles = {"primgr"}}};
  database.nodes.pop_back();
  inputs.host.repmgr.conf.settings["failover"] = "manual";
  const Planned planned = plan_for(inputs);
  CHECK(count(planned.actions + planned.rest, "wal_keep_size") == 0);
  CHECK(count(planned.actions, "primgr peer") + count(planned.actions, "restart repmgrd") == 0);
  CHECK(count(planned.rest, "overrides no such rule") == 1);
  CHECK(count(planned.rest, "only two voters") == 1);
}

TEST_CASE("a second cluster gets its own configuration and units") {
  ops::Inputs inputs = quickstart_primary();
  inputs.host.agent = {.config_path = "/etc/primgr/b.conf", .instance = "b", .unit = {"primgr@b"}};
  inputs.host.agent.config.listen.port = 6999;
  inputs.host.postgres.socket["port"] = "5433";
  inputs.host.repmgrd = {.unit = {"repmgrd-b"}, .program = "/usr/bin/repmgrd"};
  const std::string actions = plan_for(inputs).actions;
  for (const char* part : {"primgr@.service", "--now primgr@b", "port=5433", "peer_port = 6999",
                           "--config /etc/primgr/b.conf --look", "restart repmgrd-b"}) {
    CAPTURE(part);
    CHECK(count(actions, part) == 1);
  }
  CHECK(count(actions, "/etc/primgr.conf") + count(actions, "/etc/default") == 0);
}

TEST_CASE("--check-cluster reports each probe that fails as a problem") {
  ops::Inputs inputs = quickstart_primary();
  CHECK(problems_of(inputs).empty());
  inputs.probes = {.daemon_login = {true, "", "refused"},
                   .nodes = {{inputs.database().nodes[1], "", "no password", ops::Hba()}},
                   .registrations = {{2, {"host=n2", 5s, true}}},
                   .commands = {{"follow_command", ops::Command_Probe::Verdict::fails}}};
  inputs.socket_logins = {"n2"};
  inputs.host.postgres.database->hba.rules = {{.error = "bad"}};
  CHECK(problems_of(inputs) ==
        "database-login hba-syntax repmgrd-conninfo commands node-logins daemon-logins ");
}

TEST_CASE("a failover that no daemon can predict is not reported as fine") {
  const Json cluster = parse_json(R"({"sites": [{"failover": {"candidates": ["n2"]},
      "nodes": [{"name": "n2", "repmgr": {"running": false}}]}]})");
  const std::string text =
      checks::print_findings(checks::check_answers(cluster, cluster, true), false);
  CHECK(count(text, "PROBLEM  n2: repmgrd does not run") == 1);
  CHECK(count(text, "UNKNOWN  not checked whether repmgrd would promote") == 1);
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

TEST_CASE("doc/setup.md lists every requirement, in order, with its severity") {
  const std::string page = read_file("doc/setup.md");
  std::size_t at = 0;
  for (const ops::Requirement& row : ops::requirements()) {
    const char* const severities[] = {"", "warning ", "problem "};
    const std::string line = std::string("| `") + row.name + "` | " + row.what + " | " +
                             severities[static_cast<int>(row.severity)] + "|";
    CAPTURE(line);
    at = page.find(line, at);
    REQUIRE(at != page.npos);
  }
}

TEST_SUITE_END();
