// What this node needs of the other nodes. --setup changes nothing there, so these rows only
// report.

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/setup/conninfo_limits.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::ops {

namespace {

Task refused_replication(const Inputs& inputs, const std::string& failure,
                         const std::string& error) {
  return {.description = failure +
                         " for replication. Check its pg_hba.conf. If this login needs a password, "
                         "repmgr reads it from ~" +
                         inputs.host.postgres.owner.name + "/.pgpass here, and not from conninfo.",
          .output = error};
}

// The winner of an election logs in to each node, and each node to the winner.
void report_failed_login(const Inputs& inputs, const Node_Probe& probe, Plan& plan) {
  const std::string& name = probe.node.name;
  const auto& running = inputs.running_nodes;
  const Task task{.description = "repmgr cannot log in to " + name + ".",
                  .unreachable = probe.accepts_connections ? "" : name,
                  .output = probe.login_error};
  // A server can come up between the login and the test whether it accepts connections.
  const bool was_down = !probe.accepts_connections || inputs.restarting_nodes.contains(name);
  if (was_down && running && !running->contains(name)) {
    plan.add(Unchecked{.reason = name + " is down", .kind = Unchecked::Kind::expected});
  } else if (!probe.accepts_connections && !running && inputs.host.is_rehearsal) {
    plan.add(Unchecked{name + " is down, or cannot be reached from here"});
  } else if (may_be_primary(probe.node) || may_be_primary(*inputs.host.row())) {
    plan.add(task);
  } else {
    plan.note(task.with_output().description);
  }
}

// Why the WAL receiver does not log in as repmgr does, and what to change.
std::string describe_receiver_secret(const Inputs& inputs, const Node_Probe& probe) {
  const std::string pgpass = "~" + inputs.host.postgres.owner.name + "/.pgpass";
  switch (probe.receiver_secret) {
    case Node_Probe::Receiver_Secret::other_passfile:
      return "It does not get the passfile of conninfo, so set the key passfile in repmgr.conf "
             "here to a file with its password";
    case Node_Probe::Receiver_Secret::other_roles_password:
      return "It gets the password in that node's conninfo, although it has another role, so move "
             "that password to " +
             pgpass + " on each node";
    case Node_Probe::Receiver_Secret::none:
      break;
  }
  return "It does not get the password of follow_command, so put that into " + pgpass + " here";
}

void report_unshared_password(const Inputs& inputs, const Node_Probe& probe, Plan& plan) {
  const bool streams = inputs.probes.saves_follow_password &&
                       probe.receiver_secret == Node_Probe::Receiver_Secret::none;
  const Task task{
      .description = (streams ? "primgr's fallback in follow_command" : "The WAL receiver") +
                     (" could not log in to " + probe.node.name) + ". " +
                     describe_receiver_secret(inputs, probe) + ", and check pg_hba.conf there.",
      .output = probe.receiver_error};
  if (streams) return plan.note(task.with_output().description);
  plan.add(task);
}

void compare_node_logins(const Inputs& inputs, Plan& plan) {
  if (!require_repmgrd_environment(inputs.host, plan)) return;
  for (const Node_Probe& probe : inputs.probes.nodes) {
    if (!probe.login_error.empty()) {
      report_failed_login(inputs, probe, plan);
    } else if (!probe.replication_error.empty() && probe.accepts_connections) {
      plan.add(refused_replication(
          inputs,
          "This node could not follow " + probe.node.name + ", because repmgr cannot log in there",
          probe.replication_error));
    } else if (!probe.receiver_error.empty() && probe.accepts_connections) {
      report_unshared_password(inputs, probe, plan);
    }
  }
  if (!inputs.probes.knows_follow_password && !inputs.is_witness()) {
    plan.add(Unchecked{.reason = "follow_command provides a password in a way that needs a shell",
                       .kind = Unchecked::Kind::never_tried});
  }
  if (const std::string& error = inputs.probes.own_replication_error; !error.empty()) {
    plan.add(refused_replication(
        inputs,
        "This node could not follow a new primary, because repmgr cannot log in to its own server",
        error));
  }
}

Unchecked unreadable_rules(const std::string& node,
                           Unchecked::Kind kind = Unchecked::Kind::expected) {
  return {.reason = "repmgr's user cannot read the pg_hba.conf of " + node, .kind = kind};
}

void compare_daemon_logins(const Inputs& inputs, Plan& plan) {
  for (const Node_Probe& probe : inputs.probes.nodes) {
    const std::string& name = probe.node.name;
    if (!inputs.socket_logins.contains(name)) continue;
    if (!probe.hba) {
      plan.add(unreadable_rules(name));
      continue;
    }
    const Hba_Rule* const rule = find_local_rule(*probe.hba, inputs.host.repmgr.database);
    if (!refuses_role(*probe.hba, rule)) continue;
    plan.add(Task{.description = (rule ? rule->place() : "pg_hba.conf") +
                                 " refuses the role primgr, so the node will be Down after the "
                                 "next restart of PostgreSQL.",
                  .nodes = {name},
                  .commands = {setup_command(inputs)}});
  }
}

void warn_of_trust(const Inputs& inputs, Plan& plan, const std::string& node, const Hba& hba) {
  for (const std::string& address : inputs.balancer_addresses) {
    const std::optional<Trusted_Superuser> trusted = find_trusted_superuser(hba, address);
    if (!trusted) continue;
    plan.add(
        Task{.description = formatted(
                 "{} trusts the superuser {} from addresses that {}include the load balancer at "
                 "{}. Every client of the load balancer can then log in as a superuser without a "
                 "password. Require a password, or limit the rule to the addresses of the nodes.",
                 trusted->rule->place(), trusted->role, trusted->is_certain ? "" : "may ", address),
             .nodes = {node}});
    return;
  }
}

void compare_trust(const Inputs& inputs, Plan& plan) {
  if (inputs.balancer_addresses.empty()) return plan.skip("no load balancer is known");
  // No client is sent to a witness.
  if (!inputs.is_witness()) warn_of_trust(inputs, plan, inputs.host.name(), inputs.database().hba);
  for (const Node_Probe& probe : inputs.probes.nodes) {
    if (probe.node.type == "witness") continue;
    if (probe.hba) {
      warn_of_trust(inputs, plan, probe.node.name, *probe.hba);
    } else {
      plan.add(unreadable_rules(probe.node.name));
    }
  }
}

// Null: the rules of that node could not be read.
const Hba* hba_of(const Inputs& inputs, const Registered_Node& node) {
  const Node_Probe* const probe = inputs.probe_of(node);
  if (!probe) return &inputs.database().hba;
  return probe->hba ? &*probe->hba : nullptr;
}

// None: the node does not answer.
const std::optional<Server_Probe>& server_of(const Inputs& inputs, const Registered_Node& node) {
  const Node_Probe* const probe = inputs.probe_of(node);
  return probe ? probe->server : inputs.probes.own_server;
}

// pg_hba.conf is not replicated.
void compare_client_rules(const Inputs& inputs, Plan& plan) {
  const Registered_Node* const primary = inputs.primary();
  if (!primary) return plan.skip("no primary is registered");
  if (inputs.balancer_addresses.empty()) return plan.skip("no load balancer is known");
  for (const Registered_Node& node : inputs.database().nodes) {
    if (!node.active || node.type != "standby" || !may_be_primary(node)) continue;
    const Hba *const before = hba_of(inputs, *primary), *const after = hba_of(inputs, node);
    // Each standby rehearses its own rules.
    const bool is_own = &node == inputs.host.row() && server_of(inputs, *primary);
    if (!before || !after) {
      plan.add(unreadable_rules(before ? node.name : primary->name,
                                is_own ? Unchecked::Kind::hindered : Unchecked::Kind::expected));
      continue;
    }
    if (is_own && before->is_sample) {
      plan.add(Unchecked{.reason = "only --check-cluster compares more than " +
                                   std::to_string(hba_sample_size) + " roles and databases",
                         .kind = Unchecked::Kind::never_tried});
    }
    for (const std::string& address : inputs.balancer_addresses) {
      const std::optional<Refused_Client> refused = find_refused_client(*before, *after, address);
      if (!refused) continue;
      plan.add(Task{
          .description = formatted(
              "pg_hba.conf does not admit a client from the load balancer at {}, which would be "
              "refused after a failover. Copy the rule from {} on {}, and reload PostgreSQL.",
              address, refused->rule->place(), primary->name),
          .nodes = {node.name},
          .output = "no rule admits the role " + refused->role + " to the database " +
                    refused->database});
      break;
    }
  }
}

void compare_voters(const Inputs& inputs, Plan& plan) {
  if (!inputs.has_two_voters()) return;
  plan.warnings.emplace_back(
      "there are only two voters, and a quorum needs both. Writes through HAProxy stop "
      "while either node is down, even the standby. Add a witness or a third node first.");
}

// An old primary keeps its slots unless it is rewound, and PostgreSQL overwrites none with a copy.
Task drop_own_slot(const Inputs& inputs, const std::string& slot, const Registered_Node& standby) {
  return {.description = "The logical replication slot " + slot +
                         " is this node's own, not a copy of the primary's. It prevents the "
                         "synchronization, and is outdated after a failover. Drop it.",
          .nodes = {standby.name},
          .commands = {psql_command(inputs.host, "SELECT pg_catalog.pg_drop_replication_slot(" +
                                                     quote_literal(slot) + ")")}};
}

// A base backup leaves slots out, and streaming replication does not copy them. So a slot survives
// only if something else keeps a copy on the standby: PostgreSQL itself from version 17 on, or an
// extension.
void compare_logical_slots(const Inputs& inputs, Plan& plan) {
  const Registered_Node* const primary = inputs.primary();
  if (!primary || !server_of(inputs, *primary)) {
    plan.add(Unchecked{"the slots of the primary cannot be read"});
    return;
  }
  const std::set<std::string>& slots = server_of(inputs, *primary)->logical_slots;
  if (slots.empty()) return;
  std::map<std::string, Strings> missing_on;  // by slot
  for (const Registered_Node& node : inputs.database().nodes) {
    if (!node.active || node.type != "standby") continue;
    const std::optional<Server_Probe>& standby = server_of(inputs, node);
    if (!standby) {
      plan.add(Unchecked{"the slots of " + node.name + " cannot be read"});
      continue;
    }
    for (const std::string& slot : slots) {
      if (!standby->logical_slots.contains(slot)) {
        missing_on[slot].push_back(node.name);
      } else if (server_of(inputs, *primary)->failover_slots.contains(slot) &&
                 !standby->synced_slots.contains(slot)) {
        plan.add(drop_own_slot(inputs, slot, node));
      }
    }
  }
  const std::string advice =
      inputs.host.postgres.version >= 17
          ? "Enable the failover option of the slot. On each standby, turn sync_replication_slots "
            "and hot_standby_feedback on, and set use_replication_slots in repmgr.conf. Then run "
            "repmgr standby follow there, which creates its physical slot, and " +
                std::string(inputs.lacks_setup ? "add a dbname to primary_conninfo."
                                               : "primgr --setup.")
          : "Synchronize it with an extension such as pg_failover_slots, or plan to resynchronize "
            "the subscriber after a failover.";
  for (const auto& [slot, standbys] : missing_on) {
    plan.add(
        Task{.description = formatted(
                 "The logical replication slot {} does not exist on {}, so a failover or a "
                 "switchover would lose it, and its subscriber would stop receiving changes. {}",
                 slot, joined(standbys), advice),
             .nodes = {primary->name}});
  }
}

// Another node sees little of what --setup does. The limits in a row are not enough for an upstream
// node, because --setup on its standbys sets them, too.
bool seems_set_up(const Inputs& inputs, const Registered_Node& node) {
  const bool is_upstream =
      std::ranges::contains(inputs.database().nodes, node.id, &Registered_Node::upstream);
  const std::optional<Server_Probe>& server = server_of(inputs, node);
  return has_time_limits(inputs, node) && !(is_upstream && server && !server->has_daemon);
}

void compare_other_nodes(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  Task task{.description = "Set up the other nodes, in any order.",
            .commands = {command_for_other_nodes(inputs)}};
  for (const Registered_Node& node : inputs.database().nodes) {
    if (node.active && &node != host.row() && !seems_set_up(inputs, node))
      task.nodes.push_back(node.name);
  }
  if (!task.nodes.empty()) plan.add(std::move(task));
}

}  // namespace

Requirements cluster_requirements() {
  return {
      {"node-logins", "repmgr can log in to every other node, also for replication",
       "this node could not follow a new primary, which would then lack its vote",
       Severity::problem, compare_node_logins},
      {"daemon-logins", "pg_hba.conf on every other node admits the role primgr",
       "that node would be Down after its next restart", Severity::problem, compare_daemon_logins,
       Needed_By::managed_node},
      {"client-rules", "pg_hba.conf on every standby admits the clients that the primary admits",
       "they would be refused after a failover", Severity::problem, compare_client_rules},
      {"trust", "no trust rule admits a superuser from a load balancer",
       "every client could log in as a superuser", Severity::warning, compare_trust},
      {"logical-slots", "a failover would lose no logical replication slot",
       "its subscriber would stop receiving changes", Severity::warning, compare_logical_slots},
      {"voters", "the number of voters is not two", "stopping the standby would stop all writes",
       Severity::none, compare_voters},
      {"other-nodes", "the other nodes are set up", "they would not vote", Severity::none,
       compare_other_nodes},
  };
}

}  // namespace primgr::ops
