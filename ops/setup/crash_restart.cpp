#include "ops/setup/crash_restart.hpp"

#include "ops/host/inspection/server_unit.hpp"

namespace primgr::ops {

namespace {

// Restart= would not do. In Debian's unit, `ExecStart=-` hides the signal from on-abort, and
// on-failure undoes `pg_ctlcluster stop`. Without OOMPolicy, systemd stops the whole server when
// the kernel kills one backend, from which PostgreSQL would recover by itself.
std::string print_crash_drop_in(const Host& host) {
  const Crash_Policy own = read_operators_crash_policy(host);
  // The daemon finds the unit by this file, so it is written even without a setting.
  std::string text = crash_drop_in_heading(host.agent.config_path) + "[Service]\n";
  if (own.restart == Crash_Policy::Restart::unset)
    text += "RestartForceExitStatus=SIGKILL SIGSEGV SIGBUS SIGABRT\n";
  // PGDG's unit waits for 5 s. The default is 100 ms, and systemd may defer that by another 250 ms.
  if (own.restart != Crash_Policy::Restart::never && !own.delay) text += "RestartSec=0\n";
  if (!own.sets_oom_policy) text += "OOMPolicy=continue\n";
  return text;
}

}  // namespace

void compare_crash_restart(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Unit& unit = host.postgres.unit;
  if (unit.is_unknown) return plan.add(Unchecked{"only root can inspect its unit on this host"});
  if (!unit.exists) return plan.skip("no unit of systemd is known to run the server");
  if (read_crash_policy(host).is_oneshot) {
    plan_crash_restart_removal(host, plan);
    plan.note(unit.name +
              " has Type=oneshot, so systemd cannot restart PostgreSQL after a crash, and "
              "primgr leaves that unit alone. A crash then causes a failover.");
    return plan.reload_systemd();
  }
  const std::string drop_in = print_crash_drop_in(host);
  const bool restarts = read_crash_policy(host, drop_in).restart_delay().has_value();
  plan.add(Action{restarts ? "Let systemd restart PostgreSQL after a crash"
                           : "Tell systemd how to handle a crash of PostgreSQL",
                  {},
                  Write_File{crash_drop_in_path(unit), drop_in},
                  {Follow_Up::reload_systemd}});
  plan.reload_systemd();
  if (!restarts) {
    plan.skip("your settings of " + unit.name + " rule a restart out");
  } else if (!unit.active) {
    plan.note("PostgreSQL was not started by " + unit.name +
              ", so systemd would not restart it after a crash. Use that unit for the next start.");
  }
}

std::optional<Time> find_planned_restart_delay(const Plan& plan) {
  const Host& host = plan.host();
  if (!host.postgres.unit.active) return std::nullopt;
  const bool is_written = has_action(plan, "crash-restart");
  return (is_written ? read_crash_policy(host, print_crash_drop_in(host)) : read_crash_policy(host))
      .restart_delay();
}

void plan_crash_restart_removal(const Host& host, Plan& plan) {
  if (!host.postgres.unit.exists) return;
  plan.add(Action{"Remove the drop-in for crashes of PostgreSQL",
                  {},
                  Remove_Path{crash_drop_in_path(host.postgres.unit)},
                  {Follow_Up::reload_systemd}});
}

}  // namespace primgr::ops
