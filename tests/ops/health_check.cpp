// --check-cluster and --setup on a host that has only the health check.

#include <doctest/doctest.h>

#include "cli/check_cluster.hpp"
#include "cli/rehearse.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("health-check");

namespace {

void install_health_check(Example_Host& example) {
  example.inputs.lacks_setup = true;
  example.host.agent.unit = {"primgr", true, true, true};
  example.host.agent.unit.user = "postgres";
  example.files["/etc/systemd/system/primgr.service"] = {.exists = true,
                                                         .text = "[Service]\nUser=postgres\n"};
  example.probes.daemon_login = {true, "postgres"};
}

}  // namespace

TEST_CASE("--check-cluster gives the lines to add by hand, and mentions --setup once") {
  Example_Host example(2);
  install_health_check(example);
  example.probes.commands = {{"follow_command", ops::Command_Probe::Verdict::fails}};
  example.set_repmgr_key("follow_command", "follow");
  example.set_repmgr_key("conninfo", limited_conninfo(2));
  example.files["/etc/chrony.conf"] = {.exists = true, .text = ""};
  const std::string text = checks::print_findings(checks::check_requirements(example.inputs), {});
  INFO(text);
  CHECK(count(text, "--setup") == 1);
  CHECK(count(text, "PROBLEM  n2: The user postgres cannot run follow_command") == 1);
  CHECK(count(text, "    /etc/chrony.conf:\n      maxslewrate 4000\n") == 1);
  CHECK(count(text, "      wal_keep_size = '1GB'\n") == 1);
  CHECK(count(text, "--force standby register") == 1);
  CHECK(count(text, "      postgres ALL = NOPASSWD: /usr/bin/systemctl start postgresql@15") == 1);
  CHECK(count(text, "      service_start_command = 'sudo systemctl start postgresql@15") == 1);
  for (const char* only_for_setup : {"for pg_rewind in", "role primgr", "cluster key"})
    CHECK_MESSAGE(count(text, only_for_setup) == 0, only_for_setup);
}

TEST_CASE("--check-cluster gives the line of the fallback where a failover depends on it") {
  Example_Host example(2);
  install_health_check(example);
  example.set_repmgr_key("follow_command", "repmgr standby follow");
  const auto findings = [&] {
    return checks::print_findings(checks::check_requirements(example.inputs), {});
  };
  CHECK(count(findings(), "--prepare-follow") == 0);
  example.inputs.needs_follow_fallback = true;
  CHECK(count(findings(),
              "follow_command = '/usr/local/bin/primgr --prepare-follow %n; repmgr standby follow "
              "|| /usr/local/bin/primgr --repair follow --unattended'") == 1);
}

TEST_CASE("--check-cluster names the calls that a script lacks, although no daemon reports it") {
  Example_Host example(2);
  example.set_repmgr_key("follow_command", "/opt/follow %n");
  std::vector<Cluster_Node> members;
  for (Node_Status node : Nodes().told()) {
    node.lacks_setup = true;
    if (node.is_standby()) node.failover = Failover_Votes{{2, 2, 3}, {}};
    members.push_back({node, "{}", true});
  }
  add_reports_of_daemons(example.inputs, assess_cluster("n2", members, {}), 0s);
  const auto requests_with = [&](const std::string& script) {
    example.files["/opt/follow"] = {.exists = true, .text = script};
    return count(checks::print_findings(checks::check_requirements(example.inputs), {}),
                 "--prepare-follow %n; YOUR_COMMAND");
  };
  CHECK(requests_with("repmgr standby follow") == 1);
  CHECK(requests_with("primgr --prepare-follow $1\nprimgr --repair follow --unattended") == 0);
}

TEST_CASE("the line of the fallback does not show a password in follow_command") {
  Example_Host example(2);
  install_health_check(example);
  example.inputs.needs_follow_fallback = true;
  example.set_repmgr_key("follow_command", "PGPASSWORD=\"open sesame\" repmgr standby follow");
  const std::string text = checks::print_findings(checks::check_requirements(example.inputs), {});
  CHECK(count(text, "--prepare-follow %n; PGPASSWORD=******** repmgr standby follow ||") == 1);
  CHECK(count(text, "sesame") == 0);
  CHECK(count(text, "Keep your own values in place of the stars.") == 1);
}

TEST_CASE("a managed node is not asked for the fallback if its script has both calls") {
  Example_Host example(2);
  example.set_repmgr_key("follow_command", "bash /opt/follow %n");
  const auto requests_with = [&](const std::string& script) {
    example.files["/opt/follow"] = {.exists = true, .text = script};
    return count(checks::print_findings(checks::check_requirements(example.inputs), {}),
                 "inside the script");
  };
  const std::string half = "primgr --prepare-follow $1\nrepmgr standby follow";
  CHECK(requests_with(half) == 1);
  CHECK(requests_with(half + " || primgr --repair follow --unattended") == 0);
}

TEST_CASE("no finding sends a host with only the health check to --setup") {
  Example_Host example(2);
  install_health_check(example);
  example.host.has_sudo = false;
  example.host.postgres.version = 17;
  example.probes.nodes.front().server->logical_slots = {"feed"};
  example.database().settings["restore_command"] = {
      "test %f != 00000002.history || exit 1; : suspended by primgr; fetch"};
  const std::string text = checks::print_findings(checks::check_requirements(example.inputs), {});
  INFO(text);
  for (const char* finding : {"pg_ctlcluster", "slot feed", "remove what precedes"})
    CHECK_MESSAGE(count(text, finding) > 0, finding);
  CHECK(count(text, "--setup") == 1);
}

TEST_CASE("on a terminal, --check-cluster prints what needs attention last") {
  const checks::Findings findings = {{checks::Level::problem, "a", "first"},
                                     {checks::Level::warning, "b", "second"},
                                     {checks::Level::ok, "c", "third"}};
  CHECK(checks::print_findings(findings, {80, false})
            .starts_with("ok       third\nWARNING  second\nPROBLEM  first\n"));
  CHECK(checks::print_findings(findings, {}).starts_with("PROBLEM  first\n"));
}

TEST_CASE("--setup changes the user of the health check only if the node would keep its vote") {
  Example_Host example(2);
  install_health_check(example);
  example.probes.has_role = true;
  REQUIRE(count(example.print_row("unit").actions, "primgr.service") == 1);

  Config& config = example.host.agent.config;
  std::string obstacle;
  SUBCASE("the primary is not set up yet") {
    example.probes.has_role = false;
    obstacle = "Set the primary up first";
  }
  SUBCASE("the login is the operator's") {
    config.has_conninfo = true;
    config.node.conninfo = "user=postgres";
    obstacle = "has a login of its own";
  }
  SUBCASE("the key is only for postgres") {
    config.cluster_key_file = "/etc/primgr/cluster.key";
    example.files[config.cluster_key_file] = {.exists = true};
    obstacle = "cannot read /etc/primgr/cluster.key";
  }
  const Printed_Plan plan = example.print_row("unit");
  CHECK(plan.actions.empty());
  CHECK_MESSAGE(count(plan.tasks, obstacle) == 1, plan.tasks);
}

TEST_CASE("--setup takes the server's owner out of a drop-in of the package's unit") {
  Example_Host example(2);
  install_health_check(example);
  example.files.erase("/etc/systemd/system/primgr.service");
  const std::string path = "/etc/systemd/system/primgr.service.d/override.conf";
  example.host.agent.is_packaged = true;
  example.host.agent.unit.drop_ins = {path};
  example.files[path] = {.exists = true, .text = "[Service]\nUser=postgres\n"};
  CHECK(count(example.print_row("unit").tasks, "Set the primary up first") == 1);
  example.probes.has_role = true;
  example.own_database.has_role = example.primary_database.has_role = true;
  CHECK(count(example.print_row("unit").actions, "rm -r " + path) == 1);

  example.files[path].text = "[Service]\nUser = postgres\nNice=-5\n";
  example.write_files(example.plan());
  CHECK(example.files[path].text == "[Service]\nNice=-5\n");
}

TEST_SUITE_END();
