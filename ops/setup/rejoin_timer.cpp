#include "ops/setup/rejoin_timer.hpp"

#include "base/text.hpp"
#include "ops/setup/timer_units.hpp"

namespace primgr::ops {

namespace {

constexpr const char* rejoin_timer_text = R"(# Written by primgr --setup --auto-rejoin.
[Unit]
Description=Check whether this PostgreSQL node must rejoin its cluster
Documentation=man:primgr(8)

[Timer]
OnActiveSec=1s
OnUnitInactiveSec=2s
AccuracySec=100ms

[Install]
WantedBy=timers.target
)";

// The service has no sandbox, because a repair uses sudo and rewrites the data directory. The paths
// in it have passed is_safe_path(), in the row `unit`.
//
// It waits for a start of PostgreSQL that systemd has queued, as at boot, so that a rejoin is
// planned for the state in which that start leaves the server.
std::string rejoin_service_text(const Host& host) {
  const Agent& agent = host.agent;
  const std::string& server = host.postgres.unit.name;
  const Strings lines = {
      "# Written by primgr --setup --auto-rejoin.",
      "[Unit]",
      "Description=Rejoin this PostgreSQL node to its cluster if it is safe",
      "Documentation=man:primgr(8)",
      "After=" + full_unit_name(agent.unit.name) +
          (server.empty() ? "" : " " + full_unit_name(server)),
      "ConditionFileIsExecutable=" + agent.program,
      "StartLimitIntervalSec=0",
      "",
      "[Service]",
      "Type=oneshot",
      "ExecStart=" + joined(host.primgr_command({"--repair", "--unattended"}, agent.program), " "),
      "# A server that repmgr starts without systemd must outlive the repair.",
      "KillMode=process",
      "# Log the output of a repair, but not the start and end of every run.",
      "SyslogLevel=notice",
      "LogLevelMax=notice"};
  return joined(lines, "\n") + "\n";
}

Timer_Units rejoin_units(const Host& host) {
  return {host.agent.rejoin_timer, "automatic rejoin"};
}

}  // namespace

void compare_rejoin_timer(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Unit& timer = host.agent.rejoin_timer;
  if (!inputs.auto_rejoin && !timer.exists) return;
  if (inputs.is_witness()) {
    plan.note("A witness never has to rejoin, so --auto-rejoin installs nothing here.");
    return;
  }
  if (!host.has_systemd) {
    const std::string command = joined(host.primgr_command({"--repair", "--unattended"}), " ");
    plan.add(Task{"--auto-rejoin needs systemd. On this host, run `" + command +
                  "` as root every few seconds by other means."});
    return;
  }
  const Timer_Units units = rejoin_units(host);
  if (inputs.auto_rejoin && units.is_masked(host))
    plan.add(Task{"--auto-rejoin has no effect while " + timer.name +
                  " or its service is masked. Unmask it, and run --setup again."});
  if (!units.install(rejoin_service_text(host), rejoin_timer_text, plan)) return;
  if (!inputs.auto_rejoin || !units.start(plan)) return;
  plan.note(
      "Warning: after a failover, this node now rejoins without asking. That discards any commits "
      "that it never sent to the new primary.");
}

void plan_rejoin_timer_removal(const Host& host, Plan& plan) {
  rejoin_units(host).remove(plan);
}

}  // namespace primgr::ops
