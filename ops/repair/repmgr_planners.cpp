#include "ops/repair/repmgr_planners.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cluster/advice/situations.hpp"
#include "config/repmgr_conf.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/upstream.hpp"
#include "ops/setup/repmgrd_service.hpp"

namespace primgr::ops {

namespace {

// When repmgrd finds that its old primary has become a standby, it changes the type in the row, but
// sets no upstream. `repmgr witness register` gives a standby without an upstream the primary among
// the rows that it has copied so far. If there is none yet, the copy is rolled back, but repmgr
// reports success.
void add_missing_upstreams(const Node_Status& primary, const Login& login, Plan& plan) {
  const auto lacks_upstream = [](const Node& row) {
    return row.type == "standby" && row.upstream == 0;
  };
  if (std::ranges::none_of(primary.nodes, lacks_upstream)) return;
  const std::string sql =
      "SET synchronous_commit = local;\nUPDATE repmgr.nodes SET upstream_node_id = " +
      std::to_string(primary.row.id) + " WHERE type = 'standby' AND upstream_node_id IS NULL";
  plan.add(Action{"Record " + primary.row.name + " as the upstream of standbys that have none",
                  login.user, Run_Sql{{login, sql}}});
}

// `repmgr witness register` does not notify the running repmgrd. If repmgrd has missed a failover,
// it still treats the old primary as its upstream and no longer synchronizes repmgr.nodes, so it
// can miss the next failover too. A restart makes repmgrd find the current primary.
void restart_repmgrd_of_witness(const Host& host, Plan& plan) {
  if (host.repmgrd.pid == 0) return;
  if (can_restart_repmgrd(host)) return plan.restart_repmgrd(true);
  plan.note("Restart repmgrd on " + host.name() + ", or it may miss the next failover.");
}

// repmgr leaves the slot of a node that it unregisters, and the slot then keeps all WAL.
void add_slot_removal(const Host& host, const std::string& slot, Plan& plan) {
  const Login login = local_login(host);
  const std::string where = " FROM pg_replication_slots WHERE slot_name = " + quote_literal(slot);
  if (host.query({login, "SELECT 1" + where}).empty()) return;
  // The WAL sender of a host that is gone remains for wal_sender_timeout.
  plan.add(Action{"End the WAL sender of its replication slot " + slot, login.user,
                  Run_Sql{{login, "SELECT pg_terminate_backend(active_pid)" + where}}});
  plan.add(Action{"Wait until the slot is inactive", login.user,
                  Wait_For_Sql{{login, "SELECT NOT EXISTS (SELECT" + where + " AND active)"},
                               10s,
                               "the slot is still in use"}});
  plan.add(Action{"Drop its replication slot " + slot, login.user,
                  Run_Sql{{login, "SELECT pg_drop_replication_slot(slot_name)" + where}}});
  plan.warnings.emplace_back("If that node returns, it may have to be cloned again.");
}

// Whether repmgr expects a whole number for this setting.
bool is_numeric_setting(const std::string& key) {
  return key == "priority" || key.ends_with("_attempts") || key.ends_with("_interval") ||
         key.ends_with("_secs") || key.ends_with("_timeout");
}

}  // namespace

void plan_register(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Advice& advice = context.advice;
  Strings arguments = {"primary", "register", "--force"};
  Environment environment = repmgr_environment(host);
  const Server_Evidence& self = context.evidence.self;
  if (self.role != Server_Evidence::Role::standby && self.role != Server_Evidence::Role::writer) {
    throw Plan_Error("The server of " + host.name() + " does not answer: " + self.error + ".");
  }
  if (self.role == Server_Evidence::Role::standby) {
    arguments.front() = "standby";
    // repmgr would otherwise record a cascading standby as following the primary.
    const Registered_Node* row = host.row();
    if (row && row->upstream != 0 && context.view.primary &&
        !is_attached(*advice.on, *context.view.primary)) {
      arguments.push_back("--upstream-node-id=" + std::to_string(row->upstream));
    }
  } else if (advice.on->is_witness()) {
    const Node_Status* primary = advice.other != advice.on ? advice.other : context.view.primary;
    if (!primary) throw Plan_Error("A witness can only be registered with a primary.");
    const Login login = login_to(context, *primary);
    add_missing_upstreams(*primary, login, plan);
    arguments = {"-d", conninfo_argument(login), "witness", "register", "--force"};
    environment = environment_of(login);
  }
  add_repmgr(host, "Write the row of " + host.name() + " in repmgr.nodes", arguments, environment,
             "repmgr could not register the node", plan);
  if (advice.on->is_witness() && advice.on->server == Server::refuses) {
    plan.add(
        Action{"Create the role primgr, and copy the cluster key",
               {},
               Run_Program{host.primgr_command({"--setup"}), {}, 10min, "primgr --setup failed"}});
  }
  // This comes last, because the witness's vote must not wait for a restart that is slow or fails.
  if (advice.on->is_witness()) restart_repmgrd_of_witness(host, plan);
  plan.result = host.name() + " is registered";
}

void plan_unregister(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const std::string& name = context.advice.other->row.name;
  const Rows rows =
      host.query({local_login(host),
                  "SELECT node_id, type, coalesce(slot_name, 'repmgr_slot_' || node_id)"
                  " FROM repmgr.nodes WHERE node_name = $1"
                  " AND type IN ('primary', 'standby', 'witness')",
                  {name}});
  if (rows.size() != 1) throw Plan_Error("repmgr.nodes has no single row for " + name + ".");
  const Strings& row = rows.front();
  plan.checks.push_back("no node reaches " + name);
  add_repmgr(host, "Remove " + name + " from repmgr.nodes",
             {row.at(1), "unregister", "--node-id=" + row.at(0)}, repmgr_environment(host),
             "repmgr could not unregister the node", plan);
  add_slot_removal(host, row.at(2), plan);
  // With archive_mode = always, this node has archived what it received as a standby.
  if (row.at(1) == "primary" &&
      host.query({local_login(host), "SHOW archive_mode"}) == Rows{{"on"}}) {
    plan.note("Take a new base backup now. The archive may lack the last WAL of " + name +
              ", and then no earlier backup can be restored past the failover.");
  }
  plan.result = name + " is unregistered";
}

void plan_unpause_repmgrd(const Repair_Context& context, Plan& plan) {
  // `repmgr service unpause` fails as a whole if any node is unreachable. A server that reports no
  // pause may still have stored one, which returns when repmgrd starts, or with a copy of its data.
  using Role = Server_Evidence::Role;
  for (const Node_Status& node : context.view.all) {
    const bool is_self = &node == context.advice.on;
    const Server_Evidence* server =
        is_self ? &context.evidence.self : context.evidence.find(node.row.name);
    // A witness that was emptied has no rows, and may lack repmgr's functions.
    const bool answers = server &&
                         (server->role == Role::standby || server->role == Role::writer) &&
                         !(node.is_witness() && server->rows.empty());
    if (!answers && node.notes.repmgrd_paused != true) continue;
    const Login login = is_self ? local_login(context.host) : login_to(context, node);
    plan.add(Action{"Unpause repmgrd on " + node.row.name, login.user,
                    Run_Sql{{login, "SELECT repmgr.repmgrd_pause(false)"}}});
  }
  plan.result = "repmgrd is no longer paused";
}

void plan_restart_repmgrd(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  if (host.repmgrd.unit.is_unknown) throw Plan_Error("Only root can restart the unit of repmgrd.");
  if (!host.repmgrd.unit.exists) {
    throw Plan_Error("repmgrd has no systemd unit on " + host.name() +
                     ". Restart repmgrd by hand, or let primgr --setup create the unit.");
  }
  turn_repmgrd_service_on(host, plan);
  plan.restart_repmgrd(true);
  plan.result = "repmgrd is running on " + host.name();
}

void plan_enable_failover(const Repair_Context& context, Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  for (const char* key : {"promote_command", "follow_command"}) {
    if (!repmgr.conf.value(key).empty()) continue;
    throw Plan_Error(repmgr.conf_path + " has no " + key + ". primgr --setup adds it.");
  }
  plan.set_repmgr_keys("Enable automatic failover", {{"failover", "automatic"}});
  plan_restart_repmgrd(context, plan);
}

void plan_remove_invalid_setting(const Repair_Context& context, Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  const std::string& key = context.advice.value;
  const auto source = repmgr.conf.files.find(key);
  if (source == repmgr.conf.files.end() || !is_numeric_setting(key) ||
      repmgr_number(repmgr.conf.value(key))) {
    throw Plan_Error(repmgr.conf_path + " has no such invalid setting.");
  }
  plan.add(Action{"Remove " + key + ", so that its default applies", repmgr.editor,
                  Remove_Key{source->second, Syntax::repmgr, key}});
  plan_restart_repmgrd(context, plan);
}

}  // namespace primgr::ops
