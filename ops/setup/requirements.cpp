#include "ops/setup/requirements.hpp"

#include <algorithm>
#include <stdexcept>

#include "base/error.hpp"
#include "cluster/reports/node_status.hpp"
#include "config/timing.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/unit_changes.hpp"

namespace primgr::ops {

const std::string& Inputs::registered_conninfo(const Registered_Node& node) const {
  const auto on_primary = probes.registrations.find(node.id);
  return on_primary == probes.registrations.end() ? node.conninfo : on_primary->second;
}

const Registered_Node* Inputs::primary() const {
  const std::vector<Registered_Node>& nodes = database().nodes;
  const auto found = std::ranges::find_if(
      nodes, [](const Registered_Node& node) { return node.type == "primary" && node.active; });
  return found == nodes.end() ? nullptr : &*found;
}

Login Inputs::primary_login() const {
  const Registered_Node* const node = primary();
  if (!node) throw std::runtime_error("repmgr.nodes lists no active primary");
  if (node == host.row()) return database().superuser;
  return probes.has_outdated_primary_row ? login_at(host, *node) : login_by(host, node->conninfo);
}

const Node_Probe* Inputs::probe_of(const Registered_Node& node) const {
  const auto found = std::ranges::find_if(
      probes.nodes, [&](const Node_Probe& probe) { return probe.node.id == node.id; });
  return found == probes.nodes.end() ? nullptr : &*found;
}

bool Inputs::has_two_voters() const {
  const auto votes_here = [&](const Registered_Node& node) {
    return have_same_voters(host.agent.config.node.consensus_cluster, *host.row(), node);
  };
  return std::ranges::count_if(database().nodes, votes_here) == 2;
}

const Requirements& requirements() {
  static const Requirements all = [] {
    Requirements rows;
    for (const Requirements& part : {primgr_requirements(), postgres_requirements(),
                                     repmgr_requirements(), cluster_requirements()}) {
      rows.append_range(part);
    }
    return rows;
  }();
  return all;
}

void require_database_unless_stopped(const Host& host) {
  const Postgres& postgres = host.postgres;
  if (postgres.database) return;
  if (postgres.pid != 0) throw std::runtime_error(postgres.database_error);
  if (host.try_query({login_by(host, host.repmgr.conf.conninfo)}).logged_in) {
    throw std::runtime_error("no server runs in " + postgres.data_directory +
                             ", but one answers at the conninfo of " + host.repmgr.conf_path +
                             ". Correct data_directory or conninfo in that file");
  }
}

void require_database(const Host& host) {
  const Postgres& postgres = host.postgres;
  if (postgres.database) return;
  require_database_unless_stopped(host);
  if (postgres.has_standby_signal) {
    throw std::runtime_error(postgres.database_error + ". It is a standby, so start it first");
  }
  throw std::runtime_error(postgres.database_error +
                           ". If another node has become the primary, this server must rejoin as a "
                           "standby, because starting it would cause a split brain. Check with "
                           "primgr --status, or with repmgr cluster show on another node");
}

Inputs gather_inputs(Host host) {
  require_database(host);
  if (!host.row()) {
    throw std::runtime_error(host.name() + " (node_id " + std::to_string(host.repmgr.conf.node_id) +
                             ") is not in repmgr.nodes: register it in repmgr first");
  }
  Probes probes = host.installs_health_check ? Probes() : probe_host(host);
  return {std::move(host), std::move(probes)};
}

bool is_part_of_health_check(const Requirement& requirement) {
  const Strings names = {"program", "unit",          "configuration",   "timing",
                         "service", "crash-restart", "follow-fallback", "validation-command",
                         "voters"};
  return std::ranges::contains(names, requirement.name);
}

void plan_setup(const Inputs& inputs, Plan& plan) {
  require_config_of_service(inputs.host);
  if (const std::string other = inputs.host.describe_other_conf(); !other.empty())
    throw Input_Error(other + ". Nothing was changed");
  for (const Requirement& requirement : requirements()) {
    if (inputs.host.installs_health_check && !is_part_of_health_check(requirement)) continue;
    plan.begin(requirement.name);
    requirement.compare(inputs, plan);
  }
  require_no_lost_variables(inputs.host, plan);
}

Plan compare_alone(const Requirement& requirement, const Inputs& inputs) {
  Plan plan(inputs.host);
  try {
    requirement.compare(inputs, plan);
  } catch (const std::exception& error) {
    plan.add(Unchecked{.reason = "the check has met an error", .output = error.what()});
  }
  return plan;
}

std::string describe_unmet(const Requirement& requirement, const Inputs& inputs) {
  return requirement.why + (". Run `" + setup_command(inputs).text + "` there.");
}

std::string describe_task(const Task& task) {
  return task.description +
         (task.commands.size() == 1 ? " Run `" + task.commands[0].text + "` there." : "");
}

std::string describe_unchecked(const Requirement& requirement, const Unchecked& unchecked) {
  return "whether " + (requirement.what + (": " + unchecked.reason));
}

bool require_repmgrd_environment(const Host& host, Plan& plan) {
  if (!host.repmgrd.is_environment_incomplete) return true;
  plan.add(Unchecked{"repmgrd is stopped, and its EnvironmentFile cannot be read"});
  return false;
}

bool has_action(const Plan& plan, const std::string& requirement) {
  return std::ranges::contains(plan.actions(), requirement, &Action::requirement);
}

bool has_task(const Plan& plan, const std::string& requirement) {
  return std::ranges::contains(plan.tasks(), requirement, &Task::requirement);
}

std::string planned_value(const Plan& plan, const std::string& key) {
  const auto found = plan.repmgr_settings().find(key);
  return found == plan.repmgr_settings().end() ? "" : found->second;
}

Typed_Command setup_command(const Inputs& inputs, const std::string& program) {
  Strings arguments = {inputs.host.installs_health_check ? "--install" : "--setup"};
  if (inputs.timing) arguments.insert(arguments.end(), {"--timing", timing_name(*inputs.timing)});
  if (inputs.outage)
    arguments.insert(arguments.end(), {"--outage", print_duration(*inputs.outage)});
  if (inputs.max_loss)
    arguments.insert(arguments.end(), {"--max-loss", print_loss_limit(*inputs.max_loss)});
  if (inputs.auto_rejoin) arguments.emplace_back("--auto-rejoin");
  for (const std::string& file : inputs.kept) arguments.insert(arguments.end(), {"--keep", file});
  return {"root", quote_command(inputs.host.primgr_command(arguments, program)), true};
}

Typed_Command command_for_other_nodes(const Inputs& inputs) {
  const Agent& agent = inputs.host.agent;
  const bool is_copy = !agent.own_program.empty() && agent.own_program != agent.program;
  // In a directory such as /tmp, another user of those hosts could put a program at that path.
  const std::string copy = agent.is_in_private_directory ? agent.own_program : "/root/primgr";
  return setup_command(inputs, is_copy ? copy : primgr_name);
}

int planned_peer_port(const Agent& agent) {
  const Config& config = agent.config;
  return agent.instance.empty() || config.peers.is_port_set ? config.peers.port
                                                            : config.listen.port;
}

}  // namespace primgr::ops
