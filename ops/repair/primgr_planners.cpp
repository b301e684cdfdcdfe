#include "ops/repair/primgr_planners.hpp"

#include <utility>

#include "cluster/advice/situations.hpp"
#include "node/database/conninfo.hpp"
#include "ops/host/inspection/logins.hpp"

namespace primgr::ops {

namespace {

void change_and_restart(const Host& host, const std::string& description, Operation change,
                        Plan& plan) {
  const Agent& agent = host.agent;
  plan.add(Action{description, agent.config_editor, std::move(change)});
  if (!agent.unit.exists) {
    plan.note("primgr has no systemd unit here. Restart it, so that this takes effect.");
    plan.result = agent.config_path + " is corrected";
    return;
  }
  plan.add(Action{"Restart primgr", {}, Control_Unit{{"restart"}, agent.unit.name}});
  plan.result = "primgr is running with the corrected " + agent.config_path;
}

}  // namespace

void plan_set_node_name(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  change_and_restart(host, "Use the node_name of " + host.repmgr.conf_path,
                     Set_Keys{host.agent.config_path, Syntax::primgr, {{"node_name", host.name()}}},
                     plan);
}

void plan_set_consensus(const Repair_Context& context, Plan& plan) {
  const std::string consensus = situations::common_consensus(context.view);
  change_and_restart(
      context.host, "Use the same consensus as the other nodes",
      Set_Keys{context.host.agent.config_path, Syntax::primgr, {{"consensus", consensus}}}, plan);
}

void plan_reset_conninfo(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  if (!host.agent.config.has_conninfo) {
    throw Plan_Error(host.agent.config_path + " sets no conninfo, and primgr does not find the " +
                     "server by itself. primgr --setup configures where it listens.");
  }
  change_and_restart(host, "Remove conninfo",
                     Remove_Key{host.agent.config_path, Syntax::primgr, "conninfo"}, plan);
}

void plan_grant_role(const Repair_Context& context, Plan& plan) {
  // The role is that of this host's configuration; another node must not choose who gets
  // privileges.
  const Host& host = context.host;
  const std::string role = conninfo_values(host.agent.config.node.conninfo)["user"];
  if (role.empty() || role != context.advice.other->role) {
    throw Plan_Error("primgr on " + context.advice.other->row.name +
                     " logs in as another role than on " + host.name() +
                     ". Grant the role primgr to that role by hand.");
  }
  const Login login = local_login(host);
  const Rows grant = host.query({login, "SELECT format('GRANT primgr TO %I', $1::text)", {role}});
  plan.add(Action{"Give " + role + " the privileges of the role primgr", login.user,
                  Run_Sql{{login, grant.at(0).at(0)}}});
  plan.result = role + " has the privileges of the role primgr";
}

}  // namespace primgr::ops
