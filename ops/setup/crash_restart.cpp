#include "ops/setup/crash_restart.hpp"

#include "ops/host/inspection/crash_policy.hpp"

namespace primgr::ops {

namespace {

// Restart= would not do. In Debian's unit, `ExecStart=-` hides the signal from on-abort, and
// on-failure undoes `pg_ctlcluster stop`. Without OOMPolicy, systemd stops the whole server when
// the kernel kills one backend, from which PostgreSQL would recover by itself.
std::string list_missing_settings(const Crash_Policy& policy) {
  std::string lines;
  if (policy.restart == Crash_Policy::Restart::unset) {
    lines += "RestartForceExitStatus=SIGKILL SIGSEGV SIGBUS SIGABRT\n";
    // The default is 100 ms, and systemd may defer such a timer by another 250 ms.
    if (!policy.sets_delay) lines += "RestartSec=0\n";
  }
  if (!policy.sets_oom_policy) lines += "OOMPolicy=continue\n";
  return lines;
}

}  // namespace

void compare_crash_restart(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Unit& unit = host.postgres.unit;
  if (unit.is_unknown) return plan.add(Unchecked{"only root can inspect its unit on this host"});
  if (!unit.exists) return plan.skip("no unit of systemd is known to run the server");
  const Crash_Policy policy = read_operators_crash_policy(host);
  if (const std::string lines = list_missing_settings(policy); lines.empty()) {
    plan_crash_restart_removal(host, plan);
  } else {
    plan.add(Action{"Tell systemd how to handle a crash of PostgreSQL",
                    {},
                    Write_File{crash_drop_in_path(unit), "[Service]\n" + lines},
                    {Follow_Up::reload_systemd}});
  }
  plan.reload_systemd();
  if (policy.restart == Crash_Policy::Restart::never) {
    plan.skip("your settings of " + unit.name + " rule a restart out");
  } else if (!unit.active) {
    plan.note("PostgreSQL was not started by " + unit.name +
              ", so systemd would not restart it after a crash. Use that unit for the next start.");
  }
}

bool will_restart_after_crash(const Plan& plan) {
  const Host& host = plan.host();
  if (!has_action(plan, "crash-restart")) return restarts_after_crash(host);
  return host.postgres.unit.active &&
         read_operators_crash_policy(host).restart != Crash_Policy::Restart::never;
}

void plan_crash_restart_removal(const Host& host, Plan& plan) {
  if (!host.postgres.unit.exists) return;
  plan.add(Action{"Remove the drop-in for crashes of PostgreSQL",
                  {},
                  Remove_Path{crash_drop_in_path(host.postgres.unit)},
                  {Follow_Up::reload_systemd}});
}

}  // namespace primgr::ops
