#include "ops/setup/rehearsal.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "ops/setup/timer_units.hpp"

namespace primgr::ops {

namespace {

// --setup has just rehearsed when it starts the timer, but after a boot the first result is due
// soon.
constexpr const char* timer_text = R"(# Written by primgr --setup.
[Unit]
Description=Rehearse the part of this PostgreSQL node in a failover once a minute
Documentation=man:primgr(8)

[Timer]
OnActiveSec=30s
OnUnitActiveSec=1min
AccuracySec=1s

[Install]
WantedBy=timers.target
)";

// The service has no sandbox, because it must find what repmgrd would find, and asks sudo. The
// paths in it have passed is_safe_path(), in the row `unit`.
// The previous release compares the whole text, so after a rollback it warns of any change here.
std::string service_text(const Host& host) {
  const Agent& agent = host.agent;
  const std::string directory = rehearsal_directory(agent.config.listen.port);
  const Strings lines = {
      "# Written by primgr --setup.",
      "[Unit]",
      "Description=Try what a failover will need of this PostgreSQL node",
      "Documentation=man:primgr(8)",
      "ConditionFileIsExecutable=" + agent.program,
      "",
      "[Service]",
      "Type=oneshot",
      "User=" + host.postgres.owner.name,
      "ExecStart=" + joined(host.primgr_command({"--rehearse"}, agent.program), " "),
      "TimeoutStartSec=50s",
      "RuntimeDirectory=" + directory.substr(std::string_view("/run/").size()),
      "RuntimeDirectoryPreserve=yes",
      "# primgr --status reports a failure. The log does not need a line for every run.",
      "SuccessExitStatus=2",
      "StandardOutput=null",
      "StandardError=journal",
      "SyslogLevel=notice",
      "LogLevelMax=notice"};
  return joined(lines, "\n") + "\n";
}

Timer_Units rehearsal_units(const Host& host) {
  return {host.agent.rehearsal_timer, "the rehearsal"};
}

void add_failures(const Requirement& requirement, const Inputs& inputs, bool with_output,
                  Rehearsal& rehearsal) {
  const Plan plan = compare_alone(requirement, inputs);
  if (!plan.actions().empty())
    rehearsal.failures.push_back({requirement.name, describe_unmet(requirement, inputs), true});
  for (const Task& task : plan.tasks()) {
    // Each node rehearses its own part.
    if (!task.nodes.empty() && !std::ranges::contains(task.nodes, inputs.host.name())) continue;
    const bool needs_setup = task.commands.size() == 1 && task.commands[0].is_setup;
    rehearsal.failures.push_back({requirement.name,
                                  describe_task(with_output ? task.with_output() : task),
                                  needs_setup, task.unreachable, task.subject});
  }
  for (const Unchecked& unchecked : plan.unchecked()) {
    if (unchecked.kind == Unchecked::Kind::expected) continue;
    rehearsal.unchecked.push_back(
        describe_unchecked(requirement, with_output ? unchecked.with_output() : unchecked));
  }
}

// Nothing is recorded without that directory.
void remove_results(const Host& host, Plan& plan) {
  plan.add(Action{"Remove the result of the last rehearsal",
                  {},
                  Remove_Path{rehearsal_directory(host.agent.config.listen.port)}});
}

}  // namespace

Rehearsal judge_rehearsal(const Inputs& inputs, bool with_output) {
  Rehearsal rehearsal;
  for (const Requirement& requirement : requirements()) {
    if (requirement.severity == Severity::problem && requirement.concerns(inputs))
      add_failures(requirement, inputs, with_output, rehearsal);
  }
  if (!inputs.running_nodes) {
    const bool needs_key = !inputs.host.agent.config.tls.ca.empty();
    rehearsal.unchecked.push_back(
        "which nodes are down, and whether pg_hba.conf admits primgr and the clients: " +
        inputs.host.postgres.owner.name + " cannot ask the daemon" +
        (needs_key ? " without reading tls_key" : ""));
  }
  return rehearsal;
}

void compare_rehearsal_timer(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  if (const std::string obstacle = find_obstacle_to_owners_unit(host); !obstacle.empty()) {
    if (host.agent.rehearsal_timer.exists) plan_rehearsal_removal(host, plan);
    plan.reload_systemd();
    if (host.has_systemd) plan.note("No failover is rehearsed here, because " + obstacle + ".");
    return;
  }
  const Timer_Units units = rehearsal_units(host);
  if (units.is_masked(host)) remove_results(host, plan);
  if (!units.install(service_text(host), timer_text, plan)) return;
  units.start(plan);
  // The service does this too, but --setup and --check-cluster may come first.
  const std::string directory = rehearsal_directory(host.agent.config.listen.port);
  if (plan.actions().empty() || host.file({}, directory).exists) return;
  plan.add(Action{"Create the directory for the result of the rehearsal",
                  {},
                  Run_Program{{"install", "-d", "-o", host.postgres.owner.name, directory}}});
}

void plan_rehearsal_removal(const Host& host, Plan& plan) {
  rehearsal_units(host).remove(plan);
  remove_results(host, plan);
}

}  // namespace primgr::ops
