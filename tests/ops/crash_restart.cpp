// The drop-in with which systemd restarts a crashed server, beside the operator's own settings.

#include "ops/setup/crash_restart.hpp"

#include <doctest/doctest.h>

#include "cli/check_cluster.hpp"
#include "ops/host/inspection/crash_policy.hpp"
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
           {"RestartForceExitStatus=KILL\nRestartForceExitStatus=1", oom_line, true},
           {"Restart=no\nRestart=always", oom_line, true},
           {"Restart = no", oom_line, false},
           {"RestartPreventExitStatus=SIGKILL", oom_line, false},
           {"OOMPolicy=stop", restart_lines, true},
           {"Restart=on-failure\nOOMPolicy=kill", "", true}}) {
    INFO("the operator has ", std::string(lines));
    Example_Host example;
    override_server_unit(example, lines);
    CHECK(ops::will_restart_after_crash(example.plan()) == restarts);
    example.complete_setup();
    CHECK(example.files[crash_drop_in].text.value_or("[Service]\n") == "[Service]\n" + added);
    CHECK(ops::restarts_after_crash(example.host) == restarts);
    CHECK(example.print_row("crash-restart").all().empty());
  }
}

TEST_CASE("the drop-in for crashes gives way to settings that the operator adds later") {
  Example_Host example;
  example.complete_setup();
  override_server_unit(example, "Restart=no\nOOMPolicy=stop");
  CHECK(example.print_row("crash-restart").actions.contains(std::string("rm -r ") + crash_drop_in));
}

TEST_CASE("no restart is promised without the drop-in, or for a server outside its unit") {
  Example_Host example;
  CHECK_FALSE(ops::restarts_after_crash(example.host));
  example.complete_setup();
  example.host.postgres.unit.active = false;
  CHECK_FALSE(ops::restarts_after_crash(example.host));
  CHECK(example.print_row("crash-restart").remarks.contains("was not started by postgresql@"));
}

TEST_CASE("--remove takes the drop-in for crashes out, and the health check gets it as advice") {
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
}

TEST_SUITE_END();
