// The repairs of repmgr.nodes, repmgr.conf and repmgrd.

#include <algorithm>

#include "base/text.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/repmgrd.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// Whether repmgr expects a whole number for this setting.
bool is_numeric_setting(const std::string& key) {
  return key == "priority" || key.ends_with("_attempts") || key.ends_with("_interval") ||
         key.ends_with("_secs") || key.ends_with("_timeout");
}

// repmgr leaves the slot of a node that it unregisters, and the slot then keeps all WAL.
void add_slot_removal(const Host& host, const std::string& slot, Repair_Plan& plan) {
  const Login login = local_login(host);
  const std::string where = " FROM pg_replication_slots WHERE slot_name = " + quote_literal(slot);
  if (run_query({login, "SELECT 1" + where}).empty()) return;
  const auto drop = [login, where] {
    // The WAL sender of a host that is gone remains for wal_sender_timeout.
    run_query({login, "SELECT pg_terminate_backend(active_pid)" + where});
    holds_within(10s, [&] {
      return run_query({login, "SELECT 1" + where + " AND active"}).empty();
    });
    run_query({login, "SELECT pg_drop_replication_slot(slot_name)" + where});
  };
  plan.steps.emplace_back(Procedure{"Drop its replication slot " + slot, login.user, drop});
  plan.warnings.push_back("If that node returns, it may have to be cloned again.");
}

void add_setup(const Host& host, Repair_Plan& plan) {
  const Strings command = host.primgr_command({"--setup"});
  const auto set_up = [command] {
    const Program_Result result = run_program({}, command, {}, 10min);
    if (result.succeeded()) return;
    fail_with_log("primgr --setup failed (" + result.error + ").", last_lines(result.output));
  };
  plan.steps.emplace_back(
      Procedure{"Create the role primgr, and copy the cluster key", {}, set_up, command});
}

}  // namespace

void plan_register(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Advice& advice = context.advice;
  Strings arguments = {"primary", "register", "--force"};
  Environment environment = repmgr_environment(host);
  if (run_query({local_login(host), "SELECT pg_is_in_recovery()"}) == Rows{{"t"}}) {
    arguments.front() = "standby";
    // repmgr would otherwise record a cascading standby as following the primary.
    const Registered_Node* row = host.row();
    if (row && row->upstream != 0 && context.view.primary &&
        !is_attached(*advice.on, *context.view.primary)) {
      arguments.push_back("--upstream-node-id=" + std::to_string(row->upstream));
    }
  } else if (advice.on->is_witness()) {
    const Node_Status* primary = advice.other != advice.on ? advice.other : context.view.primary;
    if (!primary) throw Repair_Error("A witness can only be registered with a primary.");
    const Login login = login_to(context, *primary);
    arguments = {"-d", conninfo_argument(login), "witness", "register", "--force"};
    environment = environment_of(login);
  } else if (context.view.primary && context.view.primary != advice.on) {
    throw Repair_Error(host.name() + " accepts writes, but " + context.view.primary->row.name +
                       " is the primary.");
  }
  plan.steps.emplace_back(run_as_owner(host, "Write the row of " + host.name() + " in repmgr.nodes",
                                       host.repmgr_command(arguments), environment,
                                       "repmgr could not register the node"));
  if (advice.on->is_witness() && advice.on->server == Server::refuses) add_setup(host, plan);
  plan.result = host.name() + " is registered";
}

void plan_unregister(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const std::string& name = context.advice.other->row.name;
  const Rows rows =
      run_query({local_login(host),
                 "SELECT node_id, type, coalesce(slot_name, 'repmgr_slot_' || node_id)"
                 " FROM repmgr.nodes WHERE node_name = $1"
                 " AND type IN ('primary', 'standby', 'witness')",
                 {name}});
  if (rows.size() != 1) throw Repair_Error("repmgr.nodes has no single row for " + name + ".");
  const Strings& row = rows.front();
  plan.checks.push_back("no node reaches " + name);
  plan.steps.emplace_back(
      run_as_owner(host, "Remove " + name + " from repmgr.nodes",
                   host.repmgr_command({row.at(1), "unregister", "--node-id=" + row.at(0)}),
                   repmgr_environment(host), "repmgr could not unregister the node"));
  add_slot_removal(host, row.at(2), plan);
  plan.result = name + " is unregistered";
}

void plan_unpause_repmgrd(const Repair_Context& context, Repair_Plan& plan) {
  // `repmgr service unpause` fails as a whole if any node is unreachable.
  for (const Node_Status& node : context.view.all) {
    if (node.notes.repmgrd_paused != true) continue;
    const bool is_self = &node == context.advice.on;
    const Login login = is_self ? local_login(context.host) : login_to(context, node);
    plan.steps.emplace_back(Action{"Unpause repmgrd on " + node.row.name, login.user,
                                   Run_Sql{{login, "SELECT repmgr.repmgrd_pause(false)"}}});
  }
  plan.result = "repmgrd is no longer paused";
}

void plan_restart_repmgrd(const Repair_Context& context, Repair_Plan& plan) {
  add_repmgrd_restart(context.host, plan);
  plan.result = "repmgrd is running on " + context.host.name();
}

void plan_enable_failover(const Repair_Context& context, Repair_Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  for (const char* key : {"promote_command", "follow_command"}) {
    if (!repmgr.conf.value(key).empty()) continue;
    throw Repair_Error(repmgr.conf_path + " has no " + key + ". primgr --setup adds it.");
  }
  const auto source = repmgr.conf.files.find("failover");
  const std::string file = source == repmgr.conf.files.end() ? repmgr.conf_path : source->second;
  plan.steps.emplace_back(Action{"Enable automatic failover", repmgr.editor,
                                 Set_Keys{file, Syntax::repmgr, {{"failover", "automatic"}}}});
  plan_restart_repmgrd(context, plan);
}

void plan_remove_invalid_setting(const Repair_Context& context, Repair_Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  const std::string& key = context.advice.value;
  const auto source = repmgr.conf.files.find(key);
  if (source == repmgr.conf.files.end() || !is_numeric_setting(key) ||
      whole_number(repmgr.conf.value(key))) {
    throw Repair_Error(repmgr.conf_path + " has no such invalid setting.");
  }
  plan.steps.emplace_back(Action{"Remove " + key + ", so that its default applies", repmgr.editor,
                                 Remove_Key{source->second, Syntax::repmgr, key}});
  plan_restart_repmgrd(context, plan);
}

}  // namespace primgr::ops
