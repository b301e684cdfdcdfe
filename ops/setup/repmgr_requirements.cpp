// What repmgr needs in order to promote, follow, rejoin and switch over. Except for --outage, a
// setting of the administrator's is changed only if it cannot work.

#include <algorithm>
#include <filesystem>
#include <map>

#include "base/format.hpp"
#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "config/repmgr_commands.hpp"
#include "config/repmgrd_times.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/conninfo_limits.hpp"
#include "ops/setup/follow_command.hpp"
#include "ops/setup/max_loss.hpp"
#include "ops/setup/repmgr_grants.hpp"
#include "ops/setup/repmgrd_log.hpp"
#include "ops/setup/repmgrd_service.hpp"
#include "ops/setup/requirements.hpp"
#include "ops/setup/timing_choice.hpp"
#include "ops/setup/watch_service.hpp"

namespace primgr::ops {

namespace {

using Key_Values = std::vector<std::pair<std::string, std::string>>;

// Whether a command has a form that --setup writes, whatever its paths and names are.
bool is_written_by_setup(const std::string& command) {
  const auto commands = split_commands(without_follow_fallback(command));
  if (!commands || commands->size() != 1 || commands->front().size() < 4) return false;
  const Strings& words = commands->front();
  const std::string program = std::filesystem::path(words[0]).filename();
  const Strings rest(words.begin() + 3, words.end());
  if (words[0] == "sudo")
    return words[1] == "systemctl" && rest.size() == 1 && rest[0].starts_with("postgresql");
  if (words[0] == "pg_ctlcluster") return words[1] == "--skip-systemctl-redirect";
  if (program == "pg_ctl") {
    const bool has_timeout = words.size() == 7 && words[2] == "-t";
    return words[1] == "-w" && words.back() == "promote" && words[words.size() - 3] == "-D" &&
           (words.size() == 5 || has_timeout);
  }
  return program == "repmgr" && words[1] == "-f" &&
         (rest == Strings{"standby", "promote"} ||
          rest == Strings{"standby", "follow", "--upstream-node-id=%n"});
}

const Command_Probe* find_probe(const Inputs& inputs, const std::string& key) {
  const auto found = std::ranges::find(inputs.probes.commands, key, &Command_Probe::key);
  return found == inputs.probes.commands.end() ? nullptr : &*found;
}

// What --setup has written follows the host, as after a move of the data or a major upgrade.
bool is_outdated(const Inputs& inputs, const std::string& key) {
  const Command_Probe* const probe = find_probe(inputs, key);
  return probe && probe->is_for_other_server &&
         is_written_by_setup(inputs.host.repmgr.conf.value(key));
}

bool is_to_be_set(const Inputs& inputs, const std::string& key) {
  return inputs.host.repmgr.conf.value(key).empty() || is_outdated(inputs, key);
}

void set_missing_keys(const Inputs& inputs, Plan& plan, const std::string& description,
                      Key_Values settings) {
  std::erase_if(settings, [&](const auto& entry) { return !is_to_be_set(inputs, entry.first); });
  plan.set_repmgr_keys(description, settings);
}

void compare_repmgr_link(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::string link = "/usr/local/bin/repmgr";
  const bool leads_to_pgdg = host.file({}, link).link.starts_with("/usr/pgsql-");
  if (host.repmgr.pgdg_program.empty() || !host.agent.instance.empty()) return;
  if (host.repmgr.is_in_path && !leads_to_pgdg) return;
  plan.add(Action{"Link repmgr into the PATH", {}, Make_Link{link, host.repmgr.pgdg_program}});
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
bool uses_sudo(const Inputs& inputs) {
  const Host& host = inputs.host;
  const std::string key = "service_restart_command";
  return can_use_sudo(host) && (is_to_be_set(inputs, key) ||
                                host.repmgr.conf.value(key) == sudo_command(host, "restart"));
}

void compare_sudo_rule(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Command_Probe* const restart = find_probe(inputs, "service_restart_command");
  const bool works = restart && restart->verdict == Command_Probe::Verdict::runs;
  if (!uses_sudo(inputs) || works) return;
  plan.add(Action{"Allow " + host.postgres.owner.name + " to start and stop PostgreSQL with sudo",
                  {},
                  Allow_Unit_Control{"/etc/sudoers.d/repmgr", host.postgres.owner.name,
                                     host.systemctl, host.postgres.unit.name}});
}

void compare_service_commands(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Postgres& postgres = host.postgres;
  const std::string cluster = joined(split(postgres.debian_cluster, '/'), " ");
  if (!uses_sudo(inputs) && cluster.empty()) return;  // repmgr's own pg_ctl finds the configuration
  Key_Values settings;
  for (const std::string verb : {"start", "stop", "restart", "reload"}) {
    settings.emplace_back("service_" + verb + "_command",
                          uses_sudo(inputs)
                              ? sudo_command(host, verb)
                              : "pg_ctlcluster --skip-systemctl-redirect " + cluster + " " + verb);
  }
  const auto is_missing = [&](const auto& entry) { return is_to_be_set(inputs, entry.first); };
  // --check-cluster does not show that row, and the commands would fail without it.
  if (inputs.lacks_setup && std::ranges::any_of(settings, is_missing))
    compare_sudo_rule(inputs, plan);
  set_missing_keys(inputs, plan, "Tell repmgr how to start and stop the server", settings);
  if (host.has_systemd && !host.has_sudo && !inputs.lacks_setup &&
      host.repmgr.conf.value("service_restart_command").empty()) {
    plan.note(
        "sudo is not installed, so a server that repmgr starts will run outside systemd. To change "
        "that, install sudo, remove the service_*_command settings from " +
        host.repmgr.conf_path + ", and run --setup again.");
  }
}

// After an upgrade of PostgreSQL, pg_bindir may still name the directory of the former version.
void correct_bindir(const Host& host, Plan& plan) {
  const Repmgr_Conf& conf = host.repmgr.conf;
  const auto exists = [&](const std::string& path) {
    return host.file(host.postgres.owner, path).exists;
  };
  const bool is_usable = !is_other_version(host, conf.value("pg_bindir")) &&
                         std::ranges::any_of(conf.paths_of("pg_rewind"), exists);
  if (conf.value("pg_bindir").empty() || is_usable) return;
  if (exists(host.postgres.bindir + "/pg_rewind")) {
    plan.set_repmgr_keys("Correct pg_bindir, which lacks this version's pg_rewind",
                         {{"pg_bindir", host.postgres.bindir}});
  } else {
    plan.add(Task{"There is no pg_rewind in pg_bindir of " + host.repmgr.conf_path +
                  ", nor beside the server's program. Install it."});
  }
}

std::string with_follow_fallback(const Host& host, const std::string& command) {
  return primgr::with_follow_fallback(command,
                                      quote_command(host.primgr_command({}, host.agent.program)));
}

void compare_failover_settings(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  set_missing_keys(
      inputs, plan, "Configure automatic failover in repmgr",
      {{"failover", "automatic"},
       {"promote_command", quote_command(host.repmgr_command({"standby", "promote"}))},
       {"follow_command",
        with_follow_fallback(host, quote_command(host.repmgr_command(
                                       {"standby", "follow", "--upstream-node-id=%n"})))},
       {"pg_bindir", host.postgres.bindir}});
  correct_bindir(host, plan);
  // After a veto, a witness no longer waits for a notice. It looks for the new primary among the
  // active standbys in its copy of repmgr.nodes, which by default is up to 15 s old.
  if (inputs.is_witness()) {
    set_missing_keys(inputs, plan, "Keep the witness's copy of repmgr.nodes current",
                     {{"witness_sync_interval", "1"}});
  }
}

// For a command that primgr does not recognize in full. --install is the one occasion to say it, so
// there it is a task with the line. `is_single`: the calls can stand around the command as it is.
void leave_fallback_to_operator(const Host& host, const std::string& command, bool is_single,
                                Plan& plan) {
  const std::string why =
      "repmgr cannot follow if the primary fails in the middle of a WAL record. ";
  const std::string for_script =
      " If it runs a script, put those two calls inside the script instead, as the manual's "
      "failover.md shows.";
  const std::string& path = host.repmgr.conf_path;
  if (!host.installs_health_check) {
    return plan.note(formatted("{}To continue then, give the follow_command in {} the form `{}`.{}",
                               why, path, with_follow_fallback(host, "YOUR_COMMAND"), for_script));
  }
  const bool fits = with_follow_fallback(host, command).size() <= longest_repmgr_value;
  const std::string line = with_follow_fallback(host, is_single && fits ? command : "YOUR_COMMAND");
  plan.add(
      Task{.description = why + "primgr can, if you set this line and " +
                          describe_repmgrd_reload(host) + "." + for_script,
           .file = host.repmgr.conf.files.at("follow_command"),
           .lines = summarize(Set_Keys{path, Syntax::repmgr, {{"follow_command", line}}}).lines});
}

// A bulk load makes it likely that the primary fails in the middle of a WAL record.
void compare_follow_fallback(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::string command = planned_value(plan, "follow_command");
  if (command.empty() || inputs.is_witness()) return plan.skip("it runs no follow_command");
  const bool is_around = has_follow_fallback(command);
  const bool is_inside = !is_around && has_fallback_in_script(host, command);
  if (inputs.lacks_setup && !inputs.needs_follow_fallback && !is_around && !is_inside)
    return plan.skip("no automatic failover is known to depend on it");
  require_follow_privileges(inputs, plan);
  if (is_inside || (is_around && command == with_follow_fallback(host, command))) return;
  const std::string own = without_follow_fallback(command);
  const bool is_single = split_commands(own) && is_simple_command(own);
  if (is_single && is_plain_follow(command)) {
    const bool is_set =
        plan.set_repmgr_keys("Let primgr follow the new primary if repmgr refuses to",
                             {{"follow_command", with_follow_fallback(host, command)}});
    if (!is_set && host.installs_health_check)
      plan.add(Task{"Then " + describe_repmgrd_reload(host) + "."});
  } else {
    leave_fallback_to_operator(host, command, is_single, plan);
  }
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
  if (!is_ours && !is_to_be_set(inputs, "service_promote_command")) return;
  constexpr int default_timeout = 60;  // of both repmgr and pg_ctl
  const int timeout = conf.number("promote_check_timeout", default_timeout);
  const std::string option =
      timeout == default_timeout ? " " : " -t " + std::to_string(timeout) + " ";
  plan.set_repmgr_keys("Promote with pg_ctl, which notices the end of a promotion sooner",
                       {{"service_promote_command", start + option + end}});
}

void compare_ssh_and_log(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  Key_Values settings = {
      {"ssh_options",
       "-q -o ConnectTimeout=10 -o ServerAliveInterval=3 -o ServerAliveCountMax=2 "
       "-o ControlMaster=auto -o ControlPersist=10m -o ControlPath=~/.ssh/%C"}};
  const std::filesystem::path log = usual_log_file(host);
  if (host.postgres.owner.name == "postgres" && host.file({}, log.parent_path()).exists &&
      host.repmgr.conf.value("log_facility").empty()) {
    settings.emplace_back("log_file", log);
  }
  set_missing_keys(inputs, plan, "Set repmgr's ssh options and log file", settings);
}

void compare_outage(const Inputs& inputs, Plan& plan) {
  if (!inputs.outage) return;
  const Repmgr_Settings settings = settings_for_outage(*inputs.outage, plan.repmgr_settings());
  plan.set_repmgr_keys(
      "Set repmgr's timeouts for a write downtime of " + print_duration(*inputs.outage),
      {settings.begin(), settings.end()});
  if (const Time lease = choose_timing(inputs).timing.vote_lease; lease > *inputs.outage) {
    plan.note(
        "Warning: --outage " + print_duration(*inputs.outage) +
        " cannot be met with vote_lease = " + print_duration(lease) +
        ", because after the loss of the primary's host, writes stop until its leases have "
        "expired. Choose an --outage of at least that length, or see \"Change the timing\" in "
        "the manual's loadbalancer.md.");
  }
  Repmgrd_Times times = *times_for(*inputs.outage);
  times.addresses = inputs.host.most_addresses();
  if (times.addresses > 1 && times.after_lost_host() > inputs.outage) {
    plan.note(
        "Warning: --outage " + print_duration(*inputs.outage) +
        " is not met, because the host of another node has " + std::to_string(times.addresses) +
        " addresses, and repmgrd waits for each of them. The loss of that host would stop "
        "writes for about " +
        describe_duration(std::chrono::round<std::chrono::seconds>(*times.after_lost_host())) +
        ". " + use_one_address);
  }
  if (inputs.host.repmgr.version == "5.2.0") {
    plan.note(
        "repmgr 5.2.0 ignores reconnect_interval and always waits for 1 s, so it promotes earlier "
        "than estimated.");
  }
}

bool is_repmgrd_wanted(const Plan& plan) {
  return planned_value(plan, "failover") == "automatic" &&
         !planned_value(plan, "promote_command").empty() &&
         !planned_value(plan, "follow_command").empty();
}

// repmgrd would end at its start.
bool has_unusable_log(const Inputs& inputs, const Plan& plan) {
  return !inputs.probes.log_error.empty() &&
         planned_value(plan, "log_file") == inputs.host.repmgr.conf.value("log_file");
}

void compare_repmgrd_restart(const Inputs& inputs, Plan& plan) {
  if (!is_repmgrd_wanted(plan)) return plan.skip("failover is not automatic");
  plan_repmgrd_restart(inputs.host, plan);
}

void compare_repmgrd_service(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Repmgrd& repmgrd = host.repmgrd;
  const bool is_wanted = is_repmgrd_wanted(plan);
  const bool has_unit = plan_repmgrd_unit(host, plan, is_wanted);
  plan.reload_systemd();
  if (!inputs.database().preloads_repmgr()) return;  // see the row restart-settings
  if (is_wanted && has_unit && !repmgrd.unit.enabled) {
    plan.add(Action{"Start repmgrd at each boot", {}, Control_Unit{{"enable"}, repmgrd.unit.name}});
  }
  if (has_unusable_log(inputs, plan)) return;  // see the row commands
  const bool needs_restart = plan.is_due(Follow_Up::restart_repmgrd) ||
                             (repmgrd.is_stray && has_unit) ||
                             inputs.probes.is_upstream_change_unsure;
  if (repmgrd.pid ? needs_restart : is_wanted) plan.restart_repmgrd(has_unit);
}

// The part of the row repmgrd-service that the daemons cannot report, for --check-cluster.
void compare_repmgrd_boot(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Unit& unit = host.repmgrd.unit;
  if (!is_repmgrd_wanted(plan)) return plan.skip("failover is not automatic");
  if (!host.has_systemd) return plan.skip("this host has no systemd");
  if (!inputs.database().preloads_repmgr()) return plan.skip("the server has not loaded repmgr");
  if (unit.is_unknown) return plan.add(Unchecked{"only root can inspect its unit on this host"});
  if (has_action(plan, "repmgrd-service") || has_task(plan, "repmgrd-service")) return;
  if (!unit.enabled || is_repmgrd_service_off(host)) compare_repmgrd_service(inputs, plan);
}

// The commands of repmgr.conf that fail for one reason.
Task describe_failed_commands(const Inputs& inputs, const Strings& keys,
                              const std::string& reason) {
  const Host& host = inputs.host;
  const std::string failure =
      formatted("The user {} cannot run {} of {}: {}.", host.postgres.owner.name, joined(keys),
                host.repmgr.conf_path, reason);
  if (inputs.lacks_setup) return {failure + " Correct that."};
  if (std::ranges::any_of(keys, [&](const std::string& key) { return is_outdated(inputs, key); }))
    return {.description = failure, .commands = {setup_command(inputs)}};
  return {formatted("{} Correct that, or remove the {} and run `{}`.", failure,
                    keys.size() == 1 ? "setting" : "settings", setup_command(inputs).text)};
}

void compare_commands(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Probes& probes = inputs.probes;
  const std::string& owner = host.postgres.owner.name;
  const bool knows_environment = require_repmgrd_environment(host, plan);
  if (knows_environment && !probes.repmgr_error.empty() && !has_action(plan, "failover-settings"))
    plan.add(Task{.description = "repmgr fails with " + host.repmgr.conf_path + ".",
                  .output = probes.repmgr_error});
  if (has_other_data_path(host)) {
    plan.note("repmgr refuses a switchover away from this node, because it compares the path in " +
              host.repmgr.conf_path + " literally with the server's. Set data_directory to " +
              inputs.database().setting("data_directory") + " there.");
  }
  if (!probes.may_update_nodes)
    plan.add(Task{"repmgr's role may not update repmgr.nodes, so it could not record a failover."});
  if (!probes.log_error.empty()) {
    plan.add(Task{
        "The user " + owner + " cannot open the log_file " + host.repmgr.conf.value("log_file") +
        ", so repmgrd cannot start: " + probes.log_error +
        ". Create that file and its directory for " + owner +
        ", and let logrotate keep that owner. Then " +
        (inputs.lacks_setup ? "restart repmgrd." : "run `" + setup_command(inputs).text + "`.")});
  }
  if (!knows_environment) return;
  if (!probes.temporary_error.empty() && is_repmgrd_wanted(plan) && !inputs.is_witness()) {
    plan.add(Task{"repmgrd cannot create a file in " + probes.temporary_error +
                  ", so it would veto its own promotion, and could not follow a new primary. Let " +
                  owner + " write there, or set TMPDIR for repmgrd and restart it."});
  }
  if (has_action(plan, "sudo-rule")) return;        // the commands were tried without that rule
  std::map<std::string, Strings> failed, harmless;  // by reason
  for (const Command_Probe& probe : probes.commands) {
    if (planned_value(plan, probe.key) != host.repmgr.conf.value(probe.key)) continue;
    if (probe.lacks_own_program && has_action(plan, "program")) continue;
    if (probe.verdict == Command_Probe::Verdict::fails) {
      (probe.is_needed ? failed : harmless)[probe.reason].push_back(probe.key);
    } else if (probe.verdict == Command_Probe::Verdict::unknown && probe.is_needed) {
      plan.add(Unchecked{.reason = probe.key + " " + probe.reason,
                         .kind = Unchecked::Kind::never_tried});
    }
  }
  for (const auto& [reason, keys] : failed)
    plan.add(describe_failed_commands(inputs, keys, reason));
  for (const auto& [reason, keys] : harmless)
    plan.note(describe_task(describe_failed_commands(inputs, keys, reason)));
}

}  // namespace

Requirements repmgr_requirements() {
  return {
      {"repmgr-link", "repmgr is in the PATH",
       "the repmgr commands in the manual would not be found", Severity::none, compare_repmgr_link},
      {"sudo-rule", "the server's owner may start and stop its unit",
       "repmgr could not restart a standby", Severity::none, compare_sudo_rule},
      {"service-commands", "repmgr knows how to start and stop the server",
       "repmgr.conf lacks a service_*_command, so in a switchover repmgr would bypass systemd, or "
       "fail to start the server",
       Severity::warning, compare_service_commands},
      {"failover-settings", "repmgr.conf has the settings for a failover",
       "repmgr.conf lacks failover, promote_command, follow_command or pg_bindir", Severity::none,
       compare_failover_settings},
      {"follow-fallback", "a standby follows even if the primary failed in the middle of a record",
       "after a failure during a bulk load, the new primary could lack its quorum until an "
       "operator steps in",
       Severity::warning, compare_follow_fallback},
      {"promote-command", "repmgr notices the end of a promotion without delay",
       "service_promote_command is missing, or does not wait for promote_check_timeout",
       Severity::warning, compare_promote_command, Needed_By::managed_node},
      {"ssh-and-log", "ssh has timeouts, and repmgrd has a log file",
       "a switchover could hang, and a failover would not be logged", Severity::none,
       compare_ssh_and_log},
      {"private-log", "other users cannot read repmgrd's log",
       "every user of this host can read repmgrd's log, or could if it is created again, and it "
       "may contain a password",
       Severity::warning, compare_private_log, Needed_By::managed_node},
      {"outage", "repmgr's timeouts match --outage", "a failover would take longer than requested",
       Severity::none, compare_outage},
      {"synchronous-replication", "commits wait for enough standbys, with --max-loss 0",
       "a failover could lose acknowledged commits", Severity::problem,
       compare_synchronous_replication},
      {"validation-command", "repmgrd asks primgr before it promotes",
       "primgr's veto is not fully installed, so repmgrd could promote a stale standby, or replace "
       "a primary that only restarts",
       Severity::warning, compare_validation_command},
      {"max-loss", "repmgrd asks primgr before it promotes, with --max-loss",
       "a failover could lose more than requested, or would always be vetoed", Severity::problem,
       compare_loss_veto},
      {"time-limits", "the conninfo in repmgr.conf has timeouts",
       "repmgrd could wait 15 minutes for this host after it is lost", Severity::none,
       compare_time_limits},
      {"upstream-limits", "the upstream node's conninfo in repmgr.nodes has timeouts",
       "repmgrd could wait 15 minutes for the upstream node after it is lost", Severity::none,
       compare_upstream_limits},
      {"registration", "repmgr.nodes has the conninfo of repmgr.conf",
       "the conninfo in repmgr.nodes, which the other nodes use, differs from the one in "
       "repmgr.conf",
       Severity::warning, compare_registration},
      {"repmgrd-restart", "systemd starts repmgrd again when it fails",
       "nothing would start repmgrd again if it exits because the primary boots later than this "
       "host",
       Severity::warning, compare_repmgrd_restart},
      {"repmgrd-service", "repmgrd is running, and starts at boot", "no standby would be promoted",
       Severity::none, compare_repmgrd_service},
      {"repmgrd-boot", "a service starts repmgrd at boot",
       "repmgrd will not start at boot, because its service is missing or turned off",
       Severity::warning, compare_repmgrd_boot},
      {"repmgrd-watch", "a service keeps repmgrd ready for the next failover",
       "the service that watches repmgrd is missing, stopped or outdated, so an election that was "
       "called off could break the next failover",
       Severity::warning, compare_watch_service, Needed_By::managed_node},
      {"repmgrd-conninfo", "repmgrd uses the current conninfo of its upstream node",
       "repmgrd still uses the old conninfo of its upstream node, so a failover can take 15 "
       "minutes",
       Severity::problem, compare_repmgrd_conninfo},
      {"commands", "repmgr can run the commands in repmgr.conf",
       "a standby could not be promoted, or could not follow a new primary", Severity::problem,
       compare_commands},
  };
}

}  // namespace primgr::ops
