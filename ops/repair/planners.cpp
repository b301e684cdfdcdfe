#include "ops/repair/planners.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/guards/objections.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/repmgrd/election.hpp"
#include "ops/repair/primgr_planners.hpp"
#include "ops/repair/repmgr_planners.hpp"
#include "ops/repair/running_server_planners.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/standby_goal.hpp"

namespace primgr::ops {

namespace {

// ---- starting, stopping and promoting the server

void check_startable(const Host& host, Plan& plan) {
  check_data_directory(host, plan);
  if (!host.postgres.data.control) {
    throw Plan_Error("The data directory " + host.postgres.data_directory +
                     " is empty or has no valid control file. Is its disk mounted?");
  }
  const User& owner = host.postgres.owner;
  const std::string auto_conf = auto_conf_path(host.postgres.data_directory);
  const auto corrupted = find_corrupted_settings(host.file(owner, auto_conf).text.value_or(""));
  if (corrupted.empty()) return check_configuration(host, plan);
  plan.add(Action{"Restore the values that repmgr has corrupted", owner,
                  Set_Keys{auto_conf, Syntax::repmgr, {corrupted.begin(), corrupted.end()}}});
  plan.add(Unchecked{"the rest of the configuration, which PostgreSQL cannot read before that"});
}

void plan_restart(const Repair_Context& context, Plan& plan) {
  check_startable(context.host, plan);
  add_pause_if_replaceable(context, true, plan);
  add_stop(context.host, plan);
  add_standby_start(context.host, find_timeline_to_hide(context, plan), plan);
  add_pause_if_replaceable(context, false, plan);
  plan.result = "PostgreSQL is running on " + context.host.name();
}

void plan_start(const Repair_Context& context, Plan& plan) {
  if (context.host.postgres.pid != 0) throw Plan_Error("PostgreSQL is already running.");
  plan_restart(context, plan);
}

void plan_stop(const Repair_Context& context, Plan& plan) {
  // A primary that cannot write WAL is stopped so that repmgrd replaces it.
  // Commits that hang use up all connections in the end, and the server then cannot confirm it.
  const Server_Evidence& self = context.evidence.self;
  const bool is_stalled = self.role == Server_Evidence::Role::silent
                              ? context.advice.on->clients_blocked.cause() == Cause::wal_stalled
                              : self.is_stalled;
  // So is one whose operator fails over in spite of the veto.
  const bool lifts_veto = context.advice.on == context.view.primary &&
                          context.advice.other == situations::find_vetoed_successor(context.view);
  // And so is one that has lost WAL, and with it its quorum.
  const bool has_lost_wal = context.host.avoids_own_server;
  if (!is_stalled && !lifts_veto && !has_lost_wal) add_pause_if_replaceable(context, true, plan);
  // With archive_mode, a clean shutdown fills the current segment with zeros, and archives it with
  // the commits that the cluster has left behind. If the server has lost WAL, its standbys also
  // receive those zeros, which destroy the commits that only they have.
  add_immediate_stop(context.host, plan);
  plan.result = "PostgreSQL is stopped on " + context.host.name();
}

// repmgr runs no failover_validation_command for a manual promotion.
void check_loss(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Loss_Limit limit = host.loss_limit();
  Wal_Account account = reported_account(context.view.all, *context.advice.on);
  if (limit.is_zero()) account = gather_account(host, account, context.view.all);
  const Standby_Wal* self = account.find(host.name());
  if (!self) throw Plan_Error("primgr does not report " + host.name() + " as a standby.");
  if (const std::string veto = find_veto(limit, account, *self); !veto.empty()) {
    plan.loss = Loss::beyond_limit;
    plan.general_risk = "This can lose acknowledged commits: " + veto + ".";
  } else if (limit.is_zero()) {
    const std::string gap = find_gap_in_proof(account, *self);
    if (gap.empty()) return plan.checks.push_back(host.name() + " has every acknowledged commit");
    plan.add(Unchecked{"whether an acknowledged commit is lost, because " + gap});
  } else if (account.primary.is_current) {
    plan.checks.push_back(describe_lacking_wal(account, *self));
  } else {
    plan.add(Unchecked{"the loss, because " + describe_lacking_wal(account, *self)});
  }
}

void plan_promote(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  check_loss(context, plan);
  plan.checks.push_back("no node that answers accepts writes, and " + host.name() +
                        " is the best standby");
  add_repmgr(host, "Promote " + host.name(), {"standby", "promote"}, repmgr_environment(host),
             "repmgr could not promote it", plan,
             repmgr_limit + host.repmgr.conf.number("promote_check_timeout", 60) * 1s);
  plan.result = host.name() + " is promoted";
}

void plan_switchover(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  // repmgr's dry run does not notice that its pg_ctl will not find Debian's configuration.
  if (const Node_Status* primary = context.view.primary;
      primary && primary->conf.unit.starts_with("postgresql@")) {
    throw Plan_Error("repmgr could not start " + primary->row.name +
                     " again, because it has no service_start_command there. primgr "
                     "--check-cluster on that node gives the settings.");
  }
  Strings arguments = {"standby", "switchover", "--siblings-follow"};
  const Environment environment = repmgr_environment(host);
  plan.stops_server = true;
  add_repmgr(host, "Switch over", arguments, environment, "repmgr could not switch over", plan, 1h);
  arguments.emplace_back("--dry-run");
  const Program_Result tried =
      host.run(host.postgres.owner, host.repmgr_command(arguments), environment, 2min);
  if (!tried.succeeded()) {
    fail_with_log("repmgr's prerequisites for a switchover are not met.", last_lines(tried.output));
  }
  plan.checks.emplace_back("repmgr's prerequisites for a switchover");
  plan.result = host.name() + " is the primary";
}

// ---- all repairs

using Planner = void (*)(const Repair_Context&, Plan&);

#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"  // a repair without a planner does not compile
Planner planner_of(Repair repair) {
  switch (repair) {
    case Repair::start:
      return plan_start;
    case Repair::stop:
      return plan_stop;
    case Repair::restart:
      return plan_restart;
    case Repair::promote:
      return plan_promote;
    case Repair::follow:
    case Repair::rejoin:
    case Repair::clone:
      return plan_standby;
    case Repair::switchover:
      return plan_switchover;
    case Repair::register_node:
      return plan_register;
    case Repair::unregister_node:
      return plan_unregister;
    case Repair::unpause_repmgrd:
      return plan_unpause_repmgrd;
    case Repair::restart_repmgrd:
      return plan_restart_repmgrd;
    case Repair::enable_failover:
      return plan_enable_failover;
    case Repair::remove_invalid_setting:
      return plan_remove_invalid_setting;
    case Repair::set_node_name:
      return plan_set_node_name;
    case Repair::set_consensus:
      return plan_set_consensus;
    case Repair::reset_conninfo:
      return plan_reset_conninfo;
    case Repair::grant_role:
      return plan_grant_role;
    case Repair::resume_replay:
      return plan_resume_replay;
    case Repair::raise_limits:
      return plan_raise_limits;
    case Repair::clear_recovery_target:
      return plan_clear_recovery_target;
    case Repair::clear_apply_delay:
      return plan_clear_apply_delay;
    case Repair::cancel_queries:
      return plan_cancel_queries;
    case Repair::unlock_nodes:
      return plan_unlock_nodes;
    case Repair::allow_writes:
      return plan_allow_writes;
    case Repair::commit_without_standby:
      return plan_commit_without_standby;
    case Repair::wait_for_any_standby:
      return plan_wait_for_any_standby;
    case Repair::drop_slots:
      return plan_drop_slots;
    case Repair::archive_wal:
      return plan_archive_wal;
    case Repair::wait:
    case Repair::by_hand:
    case Repair::restart_primgr:
    case Repair::rehearse:
    case Repair::install:
    case Repair::set_up:
    case Repair::set_outage:
    case Repair::set_max_loss:
    case Repair::undrain:
    case Repair::declare_lost:
    case Repair::withdraw_lost:
    case Repair::forget_timeline:
      break;
  }
  throw Plan_Error("primgr --repair does not do this.");
}
#pragma GCC diagnostic pop

void check_objections(const Repair_Context& context, Plan& plan) {
  const auto objection = find_objection(context.view, context.advice, context.evidence);
  if (!objection) return;
  // A failed login is the better message, and would make a fallback fail as well.
  if (makes_standby(context.advice.repair)) connect_upstream(context, plan);
  if (objection->instead) fall_back_to(*objection->instead, objection->cause);
  throw Plan_Error(objection->cause);
}

// Another cluster may have the same node names and the same login. The target is the right one if
// it has this node's system identifier, or the address that --status prints. Only the address tells
// for a witness, and for a data directory that is empty or new.
void check_typed_address(const Repair_Context& context, Plan& plan) {
  const Advice& advice = context.advice;
  const Server_Evidence* target = context.evidence.find(advice.other->row.name);
  if (!target || advice.other == advice.on || target->system_identifier.empty()) return;
  const auto require_consent = [&](const std::string& reason) {
    plan.loss = Loss::other_cluster;
    plan.warnings.push_back("Check the address, because it seems to lead to another cluster: " +
                            advice.fill(reason + ". This would register {node} there."));
  };
  const std::string& own = context.evidence.self.system_identifier;
  const Node known = conninfo_host(advice.other->row.reached_by);
  const bool is_at_known_address =
      !known.host.empty() && known.host == target->node.host && known.port == target->node.port;
  if (is_at_known_address || own == target->system_identifier) return;
  if (!own.empty() && !advice.on->is_witness()) {
    require_consent("its {other} has another system identifier than {node}");
  } else if (known.host.empty()) {
    plan.add(Unchecked{"whether the address leads to this node's cluster"});
  } else {
    require_consent("its {other} is not at " + print_address({known.host, known.port}));
  }
}

}  // namespace

Plan plan_repair(const Repair_Context& context) {
  const Advice& advice = context.advice;
  Plan plan(context.host);
  plan.general_risk = advice.risk();
  try {
    check_objections(context, plan);
    planner_of(advice.repair)(context, plan);
  } catch (const Plan_Error&) {
    throw;
  } catch (const std::runtime_error& error) {
    throw Plan_Error("A precondition could not be tested: " + without_passwords(error.what()) +
                     ".");
  }
  if (!plan.omission().empty()) throw Plan_Error(plan.omission());
  if (!plan.general_risk.empty()) plan.warnings.insert(plan.warnings.begin(), plan.general_risk);

  const std::string& other = advice.other->row.name;
  const std::string contradiction = find_contradiction(context.view, advice, context.evidence);
  if (!contradiction.empty()) {
    throw Plan_Error("The PostgreSQL servers do not confirm what primgr reports: " + contradiction +
                     ".");
  }
  for (std::string& text : describe_unconfirmed(context.evidence, advice.repair)) {
    plan.add(Unchecked{std::move(text)});
  }
  if (makes_standby(advice.repair) && plan.loss != Loss::none &&
      has_own_timeline(context.evidence, other)) {
    plan.loss = std::max(plan.loss, Loss::own_timeline);
    plan.warnings.push_back(advice.fill(
        "{other} has an older history than {node}: it has never been on timeline " +
        std::to_string(context.evidence.self.timeline) +
        " of {node}. All commits since the promotion that began this timeline are discarded."));
  }
  if (context.evidence.has_typed_address) check_typed_address(context, plan);
  return plan;
}

}  // namespace primgr::ops
