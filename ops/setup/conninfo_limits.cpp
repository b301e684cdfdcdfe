#include "ops/setup/conninfo_limits.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "config/repmgrd_times.hpp"

namespace primgr::ops {

namespace {

// Several hosts may make the same change at once. Only the first one records the event, so the
// event never postdates the start of a repmgrd that has read the new value.
constexpr const char* replace_conninfo_sql =
    "WITH changed AS (UPDATE repmgr.nodes SET conninfo = $3\n"
    "  WHERE node_id = $1 AND conninfo = $2 RETURNING node_id)\n"
    "INSERT INTO repmgr.events (node_id, event, details)\n"
    "SELECT node_id, 'primgr_conninfo', 'time limits set' FROM changed";

// tcp_user_timeout counts only while data are unacknowledged. A server that stalls has acknowledged
// the query, so only keepalives show that its host is lost afterwards.
Conninfo_Values usual_limits() {
  return {{"connect_timeout", std::to_string(usual_connect_timeout / 1s)},
          {"keepalives_idle", "1"},
          {"keepalives_interval", "1"},
          {"tcp_user_timeout", print_milliseconds(usual_user_timeout)}};
}

// As the daemon judges it: a timeout of 0 is none.
bool has_user_timeout(const std::string& conninfo) {
  return whole_number(conninfo_values(conninfo)["tcp_user_timeout"]).value_or(0) > 0;
}

// Limits that the administrator has chosen are replaced only for --outage.
std::optional<std::string> with_limits(const Inputs& inputs, const std::string& conninfo) {
  const auto limited = conninfo_with(conninfo, usual_limits(), inputs.outage.has_value());
  if (!limited) return limited;
  Conninfo_Values present = conninfo_values(*limited), switched_off = usual_limits();
  switched_off["keepalives"] = "1";
  switched_off.erase("connect_timeout");
  std::erase_if(switched_off, [&](const auto& limit) {
    return !present.contains(limit.first) || whole_number(present[limit.first]) > 0;
  });
  return conninfo_with(*limited, switched_off, true);
}

Conninfo_Values without_limits(const std::string& conninfo) {
  Conninfo_Values values = conninfo_values(conninfo);
  for (const auto& [keyword, value] : usual_limits()) values.erase(keyword);
  return values;
}

// Changes a node's row on the primary, unless somebody else has changed it since it was read.
Action set_limits_in_row(const Inputs& inputs, const Registered_Node& node,
                         const std::string& conninfo) {
  const Strings parameters = {std::to_string(node.id), inputs.registered_conninfo(node), conninfo};
  return {"Set timeouts and keepalives for " + node.name + " in repmgr.nodes",
          inputs.host.postgres.owner,
          Run_Sql{{inputs.primary_login(), replace_conninfo_sql, parameters}},
          {Follow_Up::restart_repmgrd}};
}

// repmgrd connects with the row that this node's own database has when it starts, and keeps that
// connection. So the row has to arrive there first.
void update_local_row(const Inputs& inputs, const Registered_Node& node,
                      const std::string& conninfo, Plan& plan) {
  const Database_Facts& database = inputs.database();
  const std::string id = std::to_string(node.id);
  if (inputs.is_witness()) {
    constexpr const char* sql = "UPDATE repmgr.nodes SET conninfo = $2 WHERE node_id = $1";
    plan.add(Action{"Copy the conninfo of " + node.name + " to this witness",
                    inputs.host.postgres.owner,
                    Run_Sql{{database.superuser, sql, {id, conninfo}}},
                    {Follow_Up::restart_repmgrd}});
  } else if (database.setting("recovery_min_apply_delay") == "0") {
    constexpr const char* sql = "SELECT conninfo <> $2 FROM repmgr.nodes WHERE node_id = $1";
    plan.add(
        Action{"Wait until this standby has the new conninfo of " + node.name,
               inputs.host.postgres.owner,
               Wait_For_Sql{
                   {database.superuser, sql, {id, node.conninfo}},
                   30s,
                   "This standby has not replayed the change. primgr --status shows why it lags."},
               {Follow_Up::restart_repmgrd}});
  }
}

Run_Program register_command(const Inputs& inputs) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  Run_Program run{host.repmgr_command({"-q", "--force"}), database.superuser.environment};
  const auto append = [&](const Strings& more) { run.arguments.append_range(more); };
  if (database.in_recovery) {
    append({"standby", "register"});
    // A delayed standby gets its row only after the delay.
    if (database.setting("recovery_min_apply_delay") == "0") append({"--wait-sync=30"});
    if (host.row()->upstream)
      append({"--upstream-node-id=" + std::to_string(host.row()->upstream)});
  } else if (inputs.is_witness()) {
    append({"witness", "register"});
    for (const Registered_Node& node : database.nodes) {
      if (node.type != "primary" || !node.active) continue;
      const std::string& conninfo = inputs.registered_conninfo(node);
      append({"-d", print_conninfo(conninfo, true)});
      const std::string password = inputs.primary_login().conninfo["password"];
      if (!password.empty()) run.environment["PGPASSWORD"] = password;
      break;
    }
  } else {
    append({"primary", "register"});
  }
  return run;
}

}  // namespace

bool has_time_limits(const Inputs& inputs, const Registered_Node& node) {
  return has_user_timeout(inputs.registered_conninfo(node));
}

void compare_time_limits(const Inputs& inputs, Plan& plan) {
  const Repmgr& repmgr = inputs.host.repmgr;
  if (const auto conninfo = with_limits(inputs, repmgr.conf.conninfo)) {
    plan.set_repmgr_keys("Limit how long repmgrd on the other nodes waits for this host",
                         {{"conninfo", *conninfo}});
    return;
  }
  Strings limits;
  for (const auto& [keyword, value] : usual_limits()) limits.push_back(keyword + "=" + value);
  plan.add(Task{"Add " + joined(limits, " ") + " to the conninfo in " + repmgr.conf_path +
                ", and run --setup again."});
}

// The row gets the value that --setup on the upstream node would give it. That run then finds
// nothing to change, so this node's repmgrd needs no second restart, whichever host comes first.
void compare_upstream_limits(const Inputs& inputs, Plan& plan) {
  const std::vector<Registered_Node>& nodes = inputs.database().nodes;
  const auto upstream = std::ranges::find(nodes, inputs.host.row()->upstream, &Registered_Node::id);
  // The row repmgrd-conninfo reports a primary that does not answer.
  if (upstream == nodes.end() || !inputs.probes.registrations.contains(upstream->id)) return;
  const std::string& registered = inputs.registered_conninfo(*upstream);
  const std::string wanted = with_limits(inputs, registered).value_or(registered);
  if (wanted != registered) plan.add(set_limits_in_row(inputs, *upstream, wanted));
  const std::string& local = upstream->conninfo;
  if (local != wanted && without_limits(local) == without_limits(wanted))
    update_local_row(inputs, *upstream, wanted, plan);
}

void compare_registration(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Registered_Node& self = *host.row();
  const std::string& registered = inputs.registered_conninfo(self);
  const std::string planned = planned_value(plan, "conninfo");
  if (inputs.probes.has_outdated_primary_row) {
    plan.add(Action{"Register this witness again, which refreshes its copy of repmgr.nodes",
                    host.postgres.owner,
                    register_command(inputs),
                    {Follow_Up::restart_repmgrd}});
    return;
  }
  // If repmgr.conf is kept without the limits, those that a standby has put into the row stay.
  for (const std::string& wanted : {planned, with_limits(inputs, planned).value_or(planned)}) {
    if (conninfo_values(registered) == conninfo_values(wanted)) return;
  }
  // Any other change is left to repmgr, which tries the new conninfo before it registers it.
  if (!inputs.lacks_setup && inputs.probes.registrations.contains(self.id) &&
      without_limits(registered) == without_limits(planned)) {
    plan.add(set_limits_in_row(inputs, self, planned));
  } else {
    plan.add(Action{"Copy this node's conninfo to repmgr.nodes",
                    host.postgres.owner,
                    register_command(inputs),
                    {Follow_Up::restart_repmgrd}});
  }
  // The others have yet to be set up, which the row other-nodes says.
  Strings readers;
  for (const Registered_Node& node : inputs.database().nodes) {
    if (node.active && node.upstream == self.id && has_time_limits(inputs, node)) {
      readers.push_back(node.name);
    }
  }
  if (readers.empty() || inputs.lacks_setup) return;
  plan.add(Task{.description = "The conninfo of " + host.name() +
                               " changes, and repmgrd reads it only at startup. Run --setup again, "
                               "which restarts repmgrd.",
                .nodes = readers,
                .commands = {setup_command(inputs)}});
}

void compare_repmgrd_conninfo(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Probes& probes = inputs.probes;
  if (host.row()->upstream == 0) return plan.skip("it has no upstream node");
  if (probes.registrations.empty()) {
    plan.add(Unchecked{
        .reason = "the primary's repmgr.events cannot be read",
        .kind = probes.has_primary_login ? Unchecked::Kind::hindered : Unchecked::Kind::expected,
        .output = probes.primary_error});
  } else if (probes.is_upstream_change_unsure) {
    plan.add(Unchecked{.reason = "that node was registered again before the first rehearsal. If "
                                 "its conninfo has changed, run primgr --setup",
                       .kind = Unchecked::Kind::never_tried});
  } else if (host.repmgrd.pid && probes.upstream_changed &&
             host.repmgrd.age > *probes.upstream_changed) {
    plan.restart_repmgrd(host.repmgrd.unit.exists && !host.repmgrd.is_stray);
  }
}

}  // namespace primgr::ops
