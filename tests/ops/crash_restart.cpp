// The drop-in with which systemd restarts a crashed server, beside the operator's own settings.

#include "ops/setup/crash_restart.hpp"

#include <doctest/doctest.h>

#include "cli/check_cluster.hpp"
#include "ops/host/inspection/server_unit.hpp"
#include "tests/ops/example_host.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

constexpr const char* crash_drop_in =
    "/etc/systemd/system/postgresql@15-main.service.d/00-primgr-crash.conf";
constexpr const char* restart_line = "RestartForceExitStatus=SIGKILL SIGSEGV SIGBUS SIGABRT\n";
constexpr const char* delay_line = "RestartSec=0\n";
constexpr const char* oom_line = "OOMPolicy=continue\n";

void override_server_unit(Example_Host& example, const std::string& lines) {
  const std::string path = "/etc/systemd/system/postgresql@.service.d/override.conf";
  example.files[path] = {true, "[Service]\n" + lines + "\n"};
  example.host.postgres.unit.drop_ins = {crash_drop_in, path};
}

bool is_restarted(const Example_Host& example) {
  return ops::find_planned_restart_delay(ops::Plan(example.host)).has_value();
}

std::string settings_of_drop_in(Example_Host& example) {
  const std::string text = example.files[crash_drop_in].text.value_or("");
  const std::string start = crash_drop_in_heading("/etc/primgr.conf") + "[Service]\n";
  REQUIRE(text.starts_with(start));
  return text.substr(start.size());
}

}  // namespace

TEST_CASE("the drop-in for crashes has what the operator has not decided") {
  struct Own_Settings {
    std::string lines, added;
    bool restarts;
  };
  const std::string restart_lines = std::string(restart_line) + delay_line;
  const std::string all = restart_lines + oom_line;
  for (const auto& [lines, added, restarts] : std::vector<Own_Settings>{
           {"#Restart=on-failure", all, true},
           {"Restart=on-abort", all, true},
           {"RestartSec=5", std::string(restart_line) + oom_line, true},
           {"RestartForceExitStatus=KILL\nRestartForceExitStatus=1",
            delay_line + std::string(oom_line), true},
           {"Restart=no\nRestart=always", delay_line + std::string(oom_line), true},
           {"Restart = no", oom_line, false},
           {"RestartPreventExitStatus=SIGKILL", oom_line, false},
           {"OOMPolicy=stop", restart_lines, true},
           {"Restart=on-failure\nOOMPolicy=kill\nRestartSec=1", "", true}}) {
    INFO("the operator has ", std::string(lines));
    Example_Host example;
    override_server_unit(example, lines);
    CHECK(ops::find_planned_restart_delay(example.plan()).has_value() == restarts);
    example.complete_setup();
    CHECK(settings_of_drop_in(example) == added);
    CHECK(is_restarted(example) == restarts);
    CHECK(example.print_row("crash-restart").all().empty());
  }
}

TEST_CASE("the drop-in for crashes gives way to settings that the operator adds later") {
  Example_Host example;
  example.complete_setup();
  override_server_unit(example, "Restart=no\nOOMPolicy=stop");
  example.write_files(example.plan());
  CHECK(settings_of_drop_in(example) == "");
}

TEST_CASE("the settings of a package's unit are not the operator's") {
  Example_Host example;
  ops::Unit& unit = example.host.postgres.unit;
  const ops::File_State pgdg{true, "[Service]\nRestart=on-failure\nRestartSec=5s\n"};
  example.files[unit.file = "/usr/lib/systemd/system/postgresql@.service"] = pgdg;
  CHECK(ops::find_planned_restart_delay(example.plan()) == 0s);
  example.files[unit.file = "/etc/systemd/system/postgresql@.service"] = pgdg;
  CHECK(ops::find_planned_restart_delay(example.plan()) == 5s);
}

TEST_CASE("a unit of Type=oneshot is left alone, and one that does not load is reported") {
  Example_Host example;
  override_server_unit(example, "Type=oneshot");
  CHECK(example.print_row("crash-restart").actions == "");
  CHECK(example.print_row("crash-restart").remarks.contains("Type=oneshot"));
  CHECK(ops::find_planned_restart_delay(example.plan()) == std::nullopt);

  example.host.postgres.unit.is_invalid = true;
  CHECK(example.print_row("server-start").tasks.contains("systemctl status postgresql@15-main"));
  example.files[crash_drop_in] = {true, std::string("[Service]\n") + restart_line};
  CHECK(example.print_row("server-start").tasks.contains(std::string("Delete ") + crash_drop_in));
  CHECK(example.print_row("crash-restart").actions.contains(std::string("rm -r ") + crash_drop_in));
}

TEST_CASE("each unit that a plan changes is verified when systemd reloads") {
  Example_Host example;
  example.files[crash_drop_in] = {true, "former"};
  const ops::Plan plan = example.plan();
  std::map<std::string, std::optional<std::string>> former;
  for (const ops::Action& action : plan.actions()) {
    const auto* control = std::get_if<ops::Control_Unit>(&action.operation);
    if (!control) continue;
    for (const ops::Unit_Change& change : control->changes)
      former[change.unit] = change.former_text;
  }
  CHECK(former.at("postgresql@15-main") == "former");
  for (const char* unit :
       {"primgr", "primgr-rehearsal", "primgr-rehearsal.timer", "primgr-watch", "repmgrd"})
    CHECK(former.at(unit) == std::nullopt);
}

TEST_CASE("a service_stop_command that systemd would undo is reported") {
  Example_Host example;
  const auto reason = [&](const char* command) {
    return ops::probe_command(example.host, "service_stop_command", command).reason;
  };
  CHECK_FALSE(reason("pg_ctlcluster 15 main stop").contains("bypasses"));
  override_server_unit(example, "Restart=on-failure\nExecStop=pg_ctlcluster stop");
  CHECK(reason("pg_ctlcluster 15 main stop").contains("bypasses postgresql@15-main"));
  CHECK_FALSE(reason("sudo pg_ctlcluster 15 main stop").contains("bypasses"));
}

TEST_CASE("no restart is promised without the drop-in, or for a server outside its unit") {
  Example_Host example;
  CHECK_FALSE(is_restarted(example));
  example.complete_setup();
  example.host.postgres.unit.active = false;
  CHECK_FALSE(is_restarted(example));
  CHECK(example.print_row("crash-restart").remarks.contains("was not started by postgresql@"));
}

TEST_CASE(
    "--remove takes the drop-in for crashes out, at both levels, and --check-cluster prints it") {
  Example_Host example;
  example.inputs.lacks_setup = true;
  const checks::Findings findings = checks::check_requirements(example.inputs);
  const auto advice = std::ranges::find(findings, "crash-restart", &checks::Finding::check);
  REQUIRE(advice != findings.end());
  CHECK(advice->level == checks::Level::warning);
  for (const char* text : {crash_drop_in, restart_line, oom_line, "daemon-reload"})
    CHECK(advice->changes.contains(text));

  example.inputs.lacks_setup = false;
  example.complete_setup();
  CHECK(example.print_removal().actions.contains(crash_drop_in));
  example.host.installs_health_check = true;
  CHECK(example.print_removal().actions.contains(crash_drop_in));
}

TEST_SUITE_END();
