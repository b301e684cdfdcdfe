// What repmgr needs in order to promote, follow, rejoin and switch over. Except for --outage, a
// setting of the administrator's is never changed.

#include <algorithm>

#include "base/text.hpp"
#include "daemon/config/repmgrd_times.hpp"
#include "ops/host/shell_words.hpp"
#include "ops/setup/repmgrd_service.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::ops {

namespace {

using Key_Values = std::vector<std::pair<std::string, std::string>>;

void set_missing_keys(const Host& host, Plan& plan, const std::string& description,
                      Key_Values settings) {
  std::erase_if(settings,
                [&](const auto& entry) { return !host.repmgr.conf.value(entry.first).empty(); });
  plan.set_repmgr_keys(description, settings);
}

// The value that a key will have after the actions planned so far.
std::string planned_value(const Plan& plan, const std::string& key) {
  const auto found = plan.repmgr_settings().find(key);
  return found == plan.repmgr_settings().end() ? "" : found->second;
}

void compare_repmgr_link(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::string link = "/usr/local/bin/repmgr";
  const bool leads_to_pgdg = host.file({}, link).link.starts_with("/usr/pgsql-");
  if (host.repmgr.pgdg_program.empty() || !host.agent.instance.empty()) return;
  if (host.repmgr.is_in_path && !leads_to_pgdg) return;
  plan.add(Action{"Put repmgr into the PATH", {}, Make_Link{link, host.repmgr.pgdg_program}});
}

// systemd knows a server only if systemd has started it.
bool can_use_sudo(const Host& host) {
  return host.has_systemd && host.has_sudo && host.postgres.unit.exists &&
         is_safe_user_name(host.postgres.owner.name) && is_safe_path(host.systemctl);
}

std::string sudo_command(const Host& host, const std::string& verb) {
  return "sudo systemctl " + verb + " " + host.postgres.unit.name;
}

// Whether repmgr controls the server with the commands of --setup, or is going to.
bool uses_sudo(const Host& host) {
  const std::string restart = host.repmgr.conf.value("service_restart_command");
  return can_use_sudo(host) && (restart.empty() || restart == sudo_command(host, "restart"));
}

void compare_sudo_rule(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::vector<Command_Probe>& probes = inputs.probes.commands;
  const auto restart = std::ranges::find(probes, "service_restart_command", &Command_Probe::key);
  const bool works = restart != probes.end() && restart->verdict == Command_Probe::Verdict::runs;
  if (!uses_sudo(host) || works) return;
  plan.add(Action{"Let " + host.postgres.owner.name + " start and stop its server",
                  {},
                  Allow_Unit_Control{"/etc/sudoers.d/repmgr", host.postgres.owner.name,
                                     host.systemctl, host.postgres.unit.name}});
}

void compare_service_commands(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Postgres& postgres = host.postgres;
  const std::string cluster = joined(split(postgres.debian_cluster, '/'), " ");
  if (!uses_sudo(host) && cluster.empty()) return;  // repmgr's own pg_ctl finds the configuration
  Key_Values settings;
  for (const std::string verb : {"start", "stop", "restart", "reload"}) {
    settings.emplace_back("service_" + verb + "_command",
                          uses_sudo(host)
                              ? sudo_command(host, verb)
                              : "pg_ctlcluster --skip-systemctl-redirect " + cluster + " " + verb);
  }
  set_missing_keys(host, plan, "Tell repmgr how to start and stop the server", settings);
  if (host.has_systemd && !host.has_sudo &&
      host.repmgr.conf.value("service_restart_command").empty()) {
    plan.note(
        "There is no sudo here, so systemd will not know a server that repmgr starts. To change "
        "that, install sudo, remove the lines service_..._command from " +
        host.repmgr.conf_path + ", and run --setup again.");
  }
}

void compare_failover_settings(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  set_missing_keys(
      host, plan, "Give repmgr the settings for a failover",
      {{"failover", "automatic"},
       {"promote_command", quote_command(host.repmgr_command({"standby", "promote"}))},
       {"follow_command",
        quote_command(host.repmgr_command({"standby", "follow", "--upstream-node-id=%n"}))},
       {"pg_bindir", host.postgres.bindir}});
}

// repmgr checks once a second whether a promotion has finished, and pg_ctl ten times a second. But
// when pg_ctl gives up, so does repmgr, so pg_ctl must wait for promote_check_timeout.
void compare_promote_command(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Repmgr_Conf& conf = host.repmgr.conf;
  const std::string start = quote_command({host.postgres.bindir + "/pg_ctl", "-w"});
  const std::string end = quote_command({"-D", conf.data_directory, "promote"});
  const std::string present = conf.value("service_promote_command");
  const bool is_ours = present == start + " " + end ||
                       (present.starts_with(start + " -t ") && present.ends_with(end));
  if (!present.empty() && !is_ours) return;
  constexpr int default_timeout = 60;  // of both repmgr and pg_ctl
  const int timeout = conf.number("promote_check_timeout", default_timeout);
  const std::string option =
      timeout == default_timeout ? " " : " -t " + std::to_string(timeout) + " ";
  plan.set_repmgr_keys("Let repmgr notice at once that a promotion has finished",
                       {{"service_promote_command", start + option + end}});
}

void compare_ssh_and_log(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  Key_Values settings = {
      {"ssh_options",
       "-q -o ConnectTimeout=10 -o ServerAliveInterval=3 -o ServerAliveCountMax=2 "
       "-o ControlMaster=auto -o ControlPersist=10m -o ControlPath=~/.ssh/%C"}};
  const std::string directory = "/var/log/postgresql", &instance = host.agent.instance;
  if (host.postgres.owner.name == "postgres" && host.file({}, directory).exists &&
      host.repmgr.conf.value("log_facility").empty()) {
    settings.emplace_back(
        "log_file", directory + "/repmgrd" + (instance.empty() ? "" : "-" + instance) + ".log");
  }
  set_missing_keys(host, plan, "Set repmgr's options for ssh, and its log", settings);
}

void compare_outage(const Inputs& inputs, Plan& plan) {
  if (!inputs.outage) return;
  const Repmgr_Settings settings = settings_for_outage(*inputs.outage, plan.repmgr_settings());
  plan.set_repmgr_keys("Set repmgr's times for an outage of " + print_duration(*inputs.outage),
                       {settings.begin(), settings.end()});
  if (inputs.host.repmgr.version == "5.2.0") {
    plan.note(
        "repmgr 5.2.0 waits for 1 s between its attempts, whatever is set. So it promotes "
        "earlier than estimated.");
  }
}

void compare_time_limits(const Inputs& inputs, Plan& plan) {
  const Repmgr& repmgr = inputs.host.repmgr;
  const Conninfo_Values limits = {{"connect_timeout", std::to_string(usual_connect_timeout / 1s)},
                                  {"tcp_user_timeout", print_milliseconds(usual_user_timeout)}};
  const auto conninfo = conninfo_with(repmgr.conf.conninfo, limits, inputs.outage.has_value());
  if (conninfo) {
    plan.set_repmgr_keys("Limit how long repmgrd on the other nodes waits for this host",
                         {{"conninfo", *conninfo}});
  } else {
    plan.add(Task{"Add connect_timeout=" + limits.at("connect_timeout") +
                  " and tcp_user_timeout=" + limits.at("tcp_user_timeout") +
                  " to the conninfo in " + repmgr.conf_path + ", and run --setup again."});
  }
}

Run_Program register_command(const Inputs& inputs) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  Run_Program run{host.repmgr_command({"-q", "--force"}), database.superuser.environment};
  const auto append = [&](const Strings& more) {
    run.arguments.insert(run.arguments.end(), more.begin(), more.end());
  };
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
      append({"-d", print_conninfo(node.conninfo, true)});
      const std::string password = conninfo_values(node.conninfo)["password"];
      if (!password.empty()) run.environment["PGPASSWORD"] = password;
      break;
    }
  } else {
    append({"primary", "register"});
  }
  return run;
}

void compare_registration(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Registered_Node& self = *host.row();
  if (inputs.registered_conninfo(self) == planned_value(plan, "conninfo")) return;
  plan.add(Action{"Copy this node's conninfo to repmgr.nodes",
                  host.postgres.owner,
                  register_command(inputs),
                  {Follow_Up::restart_repmgrd}});
  Strings readers;
  for (const Registered_Node& node : inputs.database().nodes) {
    const bool is_set_up =
        conninfo_values(inputs.registered_conninfo(node)).contains("tcp_user_timeout");
    if (node.active && node.upstream == self.id && is_set_up) readers.push_back(node.name);
  }
  if (readers.empty()) return;
  plan.add(Task{.description = "repmgrd reads the conninfo of " + host.name() +
                               " only when it starts. --setup restarts it.",
                .nodes = readers,
                .commands = {setup_command(host)}});
}

void compare_repmgrd_service(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Repmgrd& repmgrd = host.repmgrd;
  const bool is_wanted = planned_value(plan, "failover") == "automatic" &&
                         !planned_value(plan, "promote_command").empty() &&
                         !planned_value(plan, "follow_command").empty();
  const bool has_unit = plan_repmgrd_unit(host, plan, is_wanted);
  plan.reload_systemd();
  if (!inputs.database().preloads_repmgr()) return;  // see the row restart-settings
  if (is_wanted && has_unit && !repmgrd.unit.enabled) {
    plan.add(Action{"Start repmgrd at each boot", {}, Control_Unit{{"enable"}, repmgrd.unit.name}});
  }
  const bool needs_restart =
      plan.is_due(Follow_Up::restart_repmgrd) || (repmgrd.is_stray && has_unit);
  if (repmgrd.pid ? needs_restart : is_wanted) plan_repmgrd_restart(host, plan, has_unit);
}

void compare_repmgrd_conninfo(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Probes& probes = inputs.probes;
  if (probes.registrations.empty()) {
    plan.add(Unchecked{probes.primary_error});
    return;
  }
  for (const Registered_Node& node : inputs.database().nodes) {
    const auto found = probes.registrations.find(node.id);
    if (!node.active || found == probes.registrations.end()) continue;
    const Registration& registration = found->second;
    if (!registration.upstream_registered) continue;
    if (&node != host.row()) {
      if (!registration.repmgrd_started_before) continue;
      plan.add(Task{.description =
                        "repmgrd was started before its upstream node was registered anew, and "
                        "still uses the old conninfo. If that has no tcp_user_timeout, a "
                        "failover can take a quarter of an hour.",
                    .nodes = {node.name},
                    .commands = {setup_command(host)}});
    } else if (host.repmgrd.pid && host.repmgrd.age > *registration.upstream_registered) {
      plan_repmgrd_restart(host, plan, host.repmgrd.unit.exists && !host.repmgrd.is_stray);
    }
  }
}

void compare_commands(const Inputs& inputs, Plan& plan) {
  if (has_action(plan, "sudo-rule")) return;  // they were tried without that rule
  for (const Command_Probe& probe : inputs.probes.commands) {
    if (probe.verdict == Command_Probe::Verdict::unknown) {
      plan.add(Unchecked{probe.key + ": " + probe.reason});
    } else if (probe.verdict == Command_Probe::Verdict::fails) {
      plan.add(Task{"The user " + inputs.host.postgres.owner.name + " cannot run " + probe.key +
                    " of " + inputs.host.repmgr.conf_path + ": " + probe.reason +
                    ". Correct it, or remove it and run primgr --setup."});
    }
  }
}

}  // namespace

Requirements repmgr_requirements() {
  return {
      {"repmgr-link", "repmgr is in the PATH", "the manual's commands would not work",
       Severity::none, compare_repmgr_link},
      {"sudo-rule", "the server's owner may start and stop its unit",
       "repmgr could not restart a standby", Severity::none, compare_sudo_rule},
      {"service-commands", "repmgr knows how to start and stop the server",
       "repmgr.conf lacks a service_..._command, so repmgr would bypass systemd or fail to start "
       "the "
       "server",
       Severity::warning, compare_service_commands},
      {"failover-settings", "repmgr.conf has the settings for a failover",
       "repmgr.conf lacks failover, promote_command, follow_command or pg_bindir", Severity::none,
       compare_failover_settings},
      {"promote-command", "a promotion is noticed at once, and may take promote_check_timeout",
       "service_promote_command is missing, or does not wait for promote_check_timeout",
       Severity::warning, compare_promote_command},
      {"ssh-and-log", "ssh has time limits, and repmgrd has a log",
       "a switchover could hang, and a failover would leave no trace", Severity::none,
       compare_ssh_and_log},
      {"outage", "repmgr's times fit --outage", "a failover would take longer", Severity::none,
       compare_outage},
      {"time-limits", "conninfo has time limits",
       "repmgrd could wait a quarter of an hour for a lost host", Severity::none,
       compare_time_limits},
      {"registration", "repmgr.nodes has the conninfo of repmgr.conf",
       "the other nodes use another conninfo for this node than that in its repmgr.conf",
       Severity::warning, compare_registration},
      {"repmgrd-service", "repmgrd runs, and starts at boot", "nobody would promote a standby",
       Severity::none, compare_repmgrd_service},
      {"repmgrd-conninfo", "each repmgrd knows the current conninfo of its upstream node",
       "repmgrd still uses the old conninfo of its upstream node, so a failover can take a quarter "
       "of "
       "an hour",
       Severity::problem, compare_repmgrd_conninfo},
      {"commands", "repmgr can run the commands in repmgr.conf",
       "a standby could not be promoted, or could not follow", Severity::problem, compare_commands},
  };
}

}  // namespace primgr::ops
