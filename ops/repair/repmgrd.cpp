#include "ops/repair/repmgrd.hpp"

#include "ops/repair/logs.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

void add_repmgrd_restart(const Host& host, Repair_Plan& plan) {
  const Repmgrd& repmgrd = host.repmgrd;
  if (!repmgrd.unit.exists) {
    throw Repair_Error("repmgrd has no systemd unit on " + host.name() +
                       ". primgr --setup creates one.");
  }
  if (repmgrd.is_stray) {
    plan.steps.emplace_back(Action{"End the repmgrd that was started outside its unit",
                                   host.postgres.owner, End_Process{repmgrd.pid}});
  }
  const Strings command = {"systemctl", "restart", repmgrd.unit.name};
  const auto restart = [&host, command] {
    const Program_Result restarted = run_program({}, command, {}, 5min);
    const auto is_running = [&] {
      const Query query{local_login(host), "SELECT repmgr.repmgrd_is_running()"};
      return run_queries({query}).front().rows == Rows{{"t"}};
    };
    if (restarted.succeeded() && holds_within(20s, is_running)) return;
    fail_with_log(
        "repmgrd does not start; the end of its log says why. If it has never run here, "
        "run primgr --setup.",
        repmgrd_log(host));
  };
  plan.steps.emplace_back(Procedure{"Restart repmgrd", {}, restart, command});
}

void add_pause_if_replaceable(const Repair_Context& context, Repair_Plan& plan) {
  const Node_Status& self = *context.advice.on;
  if (!self.writes()) return;
  for (const Node_Status* standby : context.view.standbys_that_would_replace(self)) {
    plan.steps.emplace_back(
        Action{"Pause repmgrd on " + standby->row.name + ", which would promote that standby",
               context.host.postgres.owner,
               Run_Sql{{login_to(context, *standby), "SELECT repmgr.repmgrd_pause(true)"}}});
  }
}

}  // namespace primgr::ops
