// The repairs that start, stop or promote this host's server.

#include "ops/repair/planners.hpp"
#include "ops/repair/repmgrd.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

void check_startable(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  check_data_ownership(host, plan);
  if (!read_control_data(host)) {
    throw Repair_Error("The data directory " + host.postgres.data_directory +
                       " is empty or has no valid control file. Is its disk mounted?");
  }
  if (has_interrupted_rewind(host)) {
    throw Repair_Error("A run of pg_rewind did not finish, so the data files may be inconsistent.");
  }
  check_configuration(host, plan);

  // The daemon cannot see into the data directory, and may take an old primary for a standby.
  const Node_Status& self = *context.advice.on;
  const Cluster_View& view = context.view;
  if (host.postgres.has_standby_signal || self.is_witness() || &self == view.last) return;
  const std::string cause =
      host.name() + " has no standby.signal, so it would start as another primary.";
  if (view.primary && context.advice.other == view.primary) fall_back_to(Repair::rejoin, cause);
  if (view.last) throw Repair_Error(cause);
}

}  // namespace

void plan_start(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  if (find_postmaster(host) != 0) throw Repair_Error("PostgreSQL is already running.");
  check_startable(context, plan);
  add_stop(host, plan);
  add_start(host, plan);
  plan.result = "PostgreSQL is running on " + host.name();
}

void plan_stop(const Repair_Context& context, Repair_Plan& plan) {
  add_pause_if_replaceable(context, plan);
  if (context.advice.on == context.view.lacks_wal) {
    // Its standbys overwrite their current WAL segment with whatever it sends. With archive_mode, a
    // clean shutdown fills that segment with zeros, which destroys the commits that only they have.
    add_immediate_stop(context.host, plan);
  } else {
    add_stop(context.host, plan);
  }
  plan.result = "PostgreSQL is stopped on " + context.host.name();
}

void plan_restart(const Repair_Context& context, Repair_Plan& plan) {
  check_startable(context, plan);
  add_stop(context.host, plan);
  add_start(context.host, plan);
  plan.result = "PostgreSQL is running on " + context.host.name();
}

void plan_promote(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  if (run_query({local_login(host), "SELECT pg_is_in_recovery()"}) != Rows{{"t"}}) {
    throw Repair_Error("The server of " + host.name() + " is not a standby.");
  }
  plan.checks.push_back("no node that answers accepts writes, and " + host.name() +
                        " is the best standby");
  plan.steps.emplace_back(run_as_owner(host, "Promote " + host.name(),
                                       host.repmgr_command({"standby", "promote"}),
                                       repmgr_environment(host), "repmgr could not promote it"));
  plan.result = host.name() + " is promoted";
}

void plan_switchover(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  Strings command = host.repmgr_command({"standby", "switchover", "--siblings-follow"});
  const Environment environment = repmgr_environment(host);
  plan.stops_server = true;
  plan.steps.emplace_back(
      run_as_owner(host, "Switch over", command, environment, "repmgr could not switch over"));
  command.emplace_back("--dry-run");
  const Program_Result tried = run_program(host.postgres.owner, command, environment, 2min);
  if (!tried.succeeded()) {
    fail_with_log("repmgr's prerequisites for a switchover are not met.", last_lines(tried.output));
  }
  plan.checks.emplace_back("repmgr's prerequisites for a switchover");
  plan.result = host.name() + " is the primary";
}

}  // namespace primgr::ops
