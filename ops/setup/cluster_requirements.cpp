// What this node needs of the other nodes. --setup changes nothing there, so these rows only
// report.

#include <algorithm>

#include "base/text.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::ops {

namespace {

void compare_node_logins(const Inputs& inputs, Plan& plan) {
  const std::string& owner = inputs.host.postgres.owner.name;
  for (const Node_Probe& probe : inputs.probes.nodes) {
    const std::string& name = probe.node.name;
    if (!probe.login_error.empty()) {
      plan.add(Task{"repmgr cannot log in to " + name + ": " +
                    and_then(probe.login_error, "Check that it runs, its pg_hba.conf, and ~" +
                                                    owner + "/.pgpass here.")});
    } else if (!probe.replication_error.empty()) {
      plan.add(
          Task{"This node could not follow " + name + ", because " + probe.node.replication_user +
               " cannot log in there for replication: " +
               and_then(probe.replication_error,
                        "Check pg_hba.conf there. repmgr does not use the password in conninfo for "
                        "this login, so put it into ~" +
                            owner + "/.pgpass here.")});
    }
  }
}

void compare_daemon_logins(const Inputs& inputs, Plan& plan) {
  for (const Node_Probe& probe : inputs.probes.nodes) {
    const std::string& name = probe.node.name;
    if (!inputs.socket_logins.contains(name)) continue;
    if (!probe.hba) {
      plan.add(Unchecked{"repmgr's user cannot read the pg_hba.conf of " + name});
      continue;
    }
    const Hba_Rule* const rule = find_local_rule(*probe.hba, inputs.host.repmgr.database);
    if (!refuses_role(*probe.hba, rule)) continue;
    plan.add(Task{.description = (rule ? rule->place() : "pg_hba.conf") +
                                 " does not let primgr in, so the node will be Down after the next "
                                 "restart of PostgreSQL.",
                  .nodes = {name},
                  .commands = {setup_command(inputs.host)}});
  }
}

void warn_of_trust(const Inputs& inputs, Plan& plan, const std::string& node, const Hba& hba) {
  for (const std::string& address : inputs.balancer_addresses) {
    const std::optional<Trusted_Superuser> trusted = find_trusted_superuser(hba, address);
    if (!trusted) continue;
    plan.add(
        Task{.description = trusted->rule->place() + " trusts the superuser " + trusted->role +
                            " from addresses that " + (trusted->is_certain ? "" : "may ") +
                            "include the load balancer at " + address +
                            ". Every client of the load balancer can then log in as a superuser "
                            "without a password. Require a password, or limit the rule to the "
                            "addresses of the nodes.",
             .nodes = {node}});
    return;
  }
}

void compare_trust(const Inputs& inputs, Plan& plan) {
  if (inputs.balancer_addresses.empty()) return;
  // No client is sent to a witness.
  if (!inputs.is_witness()) warn_of_trust(inputs, plan, inputs.host.name(), inputs.database().hba);
  for (const Node_Probe& probe : inputs.probes.nodes) {
    if (probe.node.type == "witness") continue;
    if (probe.hba) {
      warn_of_trust(inputs, plan, probe.node.name, *probe.hba);
    } else {
      plan.add(Unchecked{"repmgr's user cannot read the pg_hba.conf of " + probe.node.name});
    }
  }
}

void compare_voters(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const auto votes_here = [&](const Registered_Node& node) {
    return host.agent.config.node.consensus_cluster || node.location == host.row()->location;
  };
  if (std::ranges::count_if(inputs.database().nodes, votes_here) != 2) return;
  plan.note(
      "Warning: there are only two voters, and a quorum needs both. Behind HAProxy, nobody can "
      "write "
      "while either node is stopped, the standby included. Add a witness or a third node first.");
}

void compare_other_nodes(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  Task task{.description = "Set the other nodes up, too.", .commands = {setup_command(host)}};
  for (const Registered_Node& node : inputs.database().nodes) {
    // Of what --setup does, only this can be seen from another node.
    const bool is_set_up =
        conninfo_values(inputs.registered_conninfo(node)).contains("tcp_user_timeout");
    if (!node.active || &node == host.row() || is_set_up) continue;
    task.nodes.push_back(node.name);
    if (node.id != host.row()->upstream) continue;
    task.description += " After " + node.name + ", run --setup on " + host.name() +
                        " again, so that its repmgrd reads the new conninfo.";
  }
  if (!task.nodes.empty()) plan.add(std::move(task));
}

}  // namespace

Requirements cluster_requirements() {
  return {
      {"node-logins", "repmgr can log in to each other node, also for replication",
       "this node could not follow a new primary, which would then lack its vote",
       Severity::problem, compare_node_logins},
      {"daemon-logins", "pg_hba.conf of each other node lets its primgr in",
       "that node would be Down after its next restart", Severity::problem, compare_daemon_logins},
      {"trust", "no load balancer's address is trusted as a superuser",
       "every client would be a superuser", Severity::warning, compare_trust},
      {"voters", "there are not just two voters", "stopping the standby would stop all writes",
       Severity::none, compare_voters},
      {"other-nodes", "the other nodes are set up", "they would not vote", Severity::none,
       compare_other_nodes},
  };
}

}  // namespace primgr::ops
