// --remove: takes primgr off this host. What repmgr needs stays.

#include <algorithm>

#include "base/text.hpp"
#include "config/repmgr_commands.hpp"
#include "config/repmgrd_times.hpp"
#include "ops/host/inspection/saved_nodes.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/automatic_updates.hpp"
#include "ops/setup/crash_restart.hpp"
#include "ops/setup/max_loss.hpp"
#include "ops/setup/primgr_unit.hpp"
#include "ops/setup/rehearsal.hpp"
#include "ops/setup/rejoin_timer.hpp"
#include "ops/setup/repmgrd_service.hpp"
#include "ops/setup/requirements.hpp"
#include "ops/setup/watch_service.hpp"

namespace primgr::ops {

namespace {

void remove_event_command(const Host& host, Plan& plan) {
  const std::string key = "event_notification_command", command = host.repmgr.conf.value(key);
  if (command == look_command(host, host.agent.program) ||
      command == look_command(host, copied_program)) {
    plan.add(Action{"Remove the setting with which repmgr notifies primgr",
                    host.repmgr.editor,
                    Remove_Key{host.repmgr.conf.files.at(key), Syntax::repmgr, key},
                    {Follow_Up::restart_repmgrd}});
  } else if (command.find("--look", command.find(primgr_name)) != command.npos) {
    plan.add(Task{"The " + key + " in " + host.repmgr.conf_path +
                  " runs `primgr --look`. Remove that part of the command."});
  }
}

// The files that the clusters of a host share are removed with the last of them.
void remove_service(const Host& host, Plan& plan) {
  const Agent& agent = host.agent;
  const bool is_last = agent.other_units.empty(), is_instance = !agent.instance.empty();
  const auto remove = [&](const std::string& what, const std::string& path, Follow_Ups needs = {}) {
    plan.add(Action{"Remove " + what, {}, Remove_Path{path}, std::move(needs)});
  };
  // Purging the package stops its primgr.service, but would leave the drop-in of --install.
  const bool is_left_to_package =
      agent.is_packaged && is_last && !is_instance && !host.installs_health_check;
  if (!is_left_to_package && (agent.unit.active || agent.unit.enabled)) {
    plan.add(Action{"Stop and disable primgr",
                    {},
                    Control_Unit{{"disable", "--now"}, agent.unit.name},
                    {},
                    Follow_Up::restart_primgr});
  }
  if (is_left_to_package) {
    for (const std::string name : {"home.conf", "tmp.conf"}) {
      remove("the drop-in " + name, drop_in_directory(agent) + "/" + name,
             {Follow_Up::reload_systemd});
    }
  } else {
    remove("the unit's drop-ins", drop_in_directory(agent), {Follow_Up::reload_systemd});
    for (const std::string directory : {"/run/primgr", "/var/lib/primgr"}) {
      if (is_last && !agent.is_packaged) {
        remove("primgr's state", directory);
      } else if (is_instance) {
        remove("this cluster's state", directory + "/" + agent.instance);
      }
    }
    // The directory has the state of the other clusters too. A membership that stayed would keep a
    // later installation from choosing a timing.
    if (!is_last && !is_instance) {
      for (const std::string name : {"voters", "history", "keys", "routed"}) {
        if (!std::ranges::contains(agent.other_units, "primgr@" + name))
          remove("this cluster's " + name, "/var/lib/primgr/" + name);
      }
    }
  }
  if (is_last && !agent.is_packaged) {
    remove("the unit", "/etc/systemd/system/primgr.service", {Follow_Up::reload_systemd});
    remove("the unit for several clusters", "/etc/systemd/system/primgr@.service",
           {Follow_Up::reload_systemd});
    remove("the program", copied_program);
    if (host.file({}, make_install_unit_path(agent)).exists)
      plan.add(
          Task{"Run `make uninstall` in primgr's source tree, which removes the other files."});
  } else if (is_last) {
    if (!host.file({}, copied_program).link.empty())
      remove("the link to the program", copied_program);
    plan.add(
        Task{.description = "Remove the package.",
             .commands = {{"root", host.has_dpkg ? "apt-get purge primgr" : "dnf remove primgr"}}});
  }
  plan.reload_systemd();
}

void note_hook(const Host& host, Plan& plan) {
  if (host.agent.config.on_change.empty()) return;
  plan.note(
      "Warning: on_change is set. The primary loses its quorum while primgr is being removed, and "
      "nothing will undo what its hook does then. If the hook is a fence, remove it from the "
      "primary now, as \"Remove the fence\" in the manual describes.");
}

// Without the votes, a promoted standby is a second writer beside a primary that returns.
void turn_failover_off(const Host& host, Plan& plan) {
  const Repmgr_Conf& conf = host.repmgr.conf;
  if (conf.value("failover") != "automatic") return;
  plan.begin("failover-settings");
  if (plan.set_repmgr_keys("Turn automatic failover off", {{"failover", "manual"}})) {
    plan.note(
        "To turn automatic failover on again, also after a new installation, set failover = "
        "automatic in " +
        conf.files.at("failover") + " and restart repmgrd.");
  }
}

// Only the veto has made the timeouts of --outage safe. The values before them are not known.
void restore_default_timeouts(const Host& host, Plan& plan) {
  const Repmgr_Conf& conf = host.repmgr.conf;
  const Repmgrd_Times times = read_times(conf.settings), defaults;
  if (conf.value("failover") != "automatic" || times.shortest_fault() >= defaults.shortest_fault())
    return;
  std::vector<std::pair<std::string, std::string>> settings;
  const auto restore = [&](const std::string& key, int present, int usual) {
    if (present != usual) settings.emplace_back(key, std::to_string(usual));
  };
  restore("reconnect_attempts", times.attempts, defaults.attempts);
  restore("reconnect_interval", times.interval, defaults.interval);
  restore("monitor_interval_secs", times.monitor, defaults.monitor);
  plan.begin("outage");
  plan.set_repmgr_keys("Restore repmgr's default timeouts", settings);
}

void note_what_is_left(const Host& host, Plan& plan) {
  const Agent& agent = host.agent;
  if (agent.is_packaged && agent.instance.empty()) return;
  const bool has_own_user = !host.installs_health_check || agent.has_system_user;
  const bool deletes_user = has_own_user && agent.other_units.empty() && !agent.is_packaged;
  plan.add(Task{.description = "Unless you plan to reinstall primgr, remove what is left of it.",
                .commands = {{"root", quote_command({"rm", "-f", agent.config_path}) +
                                          (deletes_user ? "; userdel primgr" : "")}}});
}

void note_what_stays(const Host& host, Plan& plan) {
  const std::optional<Database_Facts>& database = host.postgres.database;
  if (database && !database->in_recovery) {
    plan.add(
        Task{.description =
                 "After you have removed primgr from all nodes, drop its role and its schema.",
             .commands = {psql_command(
                 host,
                 "DROP SCHEMA IF EXISTS primgr CASCADE; DROP OWNED BY primgr; DROP ROLE primgr")}});
  }
  plan.note(
      "These changes for repmgr stay in place: the other settings in " + host.repmgr.conf_path +
      ", the timeouts in repmgr.nodes, the repmgrd service, the rule in /etc/sudoers.d/repmgr, "
      "wal_keep_size, wal_retrieve_retry_interval, synchronous_standby_names, and the "
      "postgresql.conf for pg_rewind in "
      "the data directory.");
}

void remove_follow_fallback(const Host& host, Plan& plan) {
  plan.begin("follow-fallback");
  plan.set_repmgr_keys(
      "Remove primgr from follow_command",
      {{"follow_command", without_follow_fallback(host.repmgr.conf.value("follow_command"))}});
}

void remove_from_failover(const Host& host, Plan& plan) {
  turn_failover_off(host, plan);
  if (!host.installs_health_check) restore_default_timeouts(host, plan);
  plan.begin(host.loss_limit().allows_any() ? "validation-command" : "max-loss");
  plan_veto_removal(host, plan);
  remove_follow_fallback(host, plan);
}

void remove_health_check(const Host& host, Plan& plan) {
  remove_from_failover(host, plan);
  plan.reload_repmgrd();
  plan.begin("crash-restart");
  plan_crash_restart_removal(host, plan);
  plan.begin("service");
  remove_service(host, plan);
}

// repmgrd would still fail over, and run the program that is about to be removed.
void apply_to_repmgrd(const Host& host, Plan& plan) {
  const Repmgrd& repmgrd = host.repmgrd;
  if (repmgrd.pid && (!repmgrd.unit.exists || repmgrd.is_stray)) return plan.reload_repmgrd();
  if (!plan.is_due(Follow_Up::restart_repmgrd)) return;
  if (repmgrd.pid) plan.restart_repmgrd(true);
  if (host.postgres.database) return;
  // Only the server knows repmgrd's process.
  if (repmgrd.unit.active) {
    plan.add(Action{"Stop repmgrd, which cannot restart while PostgreSQL is stopped",
                    {},
                    Control_Unit{{"stop"}, repmgrd.unit.name},
                    {},
                    Follow_Up::restart_repmgrd});
  } else if (!repmgrd.unit.exists) {
    plan.add(Task{"If repmgrd is running, stop it, because it still has the old settings."});
  }
}

void remove_peer_rule(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  const std::string file = postgres.database ? postgres.database->setting("hba_file")
                                             : read_server_setting(host, "hba_file");
  // Without the server's word, root does not edit the file, and its owner may be unable to.
  if (file.empty() || (!postgres.database && !host.file(postgres.owner, file).replaceable)) {
    return plan.add(Task{"If you keep this server, remove primgr's line from its pg_hba.conf."});
  }
  plan.add(Action{"Remove primgr's rule from pg_hba.conf", postgres.hba_editor,
                  Remove_Peer_Rule{file, host.repmgr.database, primgr_name},
                  postgres.database ? Follow_Ups{Follow_Up::reload_postgres} : Follow_Ups()});
  plan.reload_postgres();
}

void remove_managed_node(const Host& host, Plan& plan) {
  plan.begin("auto-rejoin");
  plan_rejoin_timer_removal(host, plan);
  plan.begin("rehearsal");
  plan_rehearsal_removal(host, plan);
  plan.begin("repmgrd-watch");
  plan_watch_removal(host, plan);
  plan.begin("crash-restart");
  plan_crash_restart_removal(host, plan);
  plan.begin("automatic-updates");
  plan_exemption_removal(host, plan);
  plan.begin("saved-nodes");
  plan.add(Action{
      "Remove the saved addresses of the nodes", {}, Remove_Path{saved_nodes_path(host.agent)}});
  remove_from_failover(host, plan);
  plan.begin("event-command");
  remove_event_command(host, plan);
  apply_to_repmgrd(host, plan);
  plan.begin("service");
  remove_service(host, plan);
  plan.begin("peer-rule");
  remove_peer_rule(host, plan);
}

}  // namespace

void plan_removal(const Host& host, Plan& plan) {
  if (host.installs_health_check) {
    remove_health_check(host, plan);
  } else {
    remove_managed_node(host, plan);
  }
  plan.begin("removal");
  note_hook(host, plan);
  note_what_is_left(host, plan);
  if (!host.installs_health_check) note_what_stays(host, plan);
  if (!host.agent.other_units.empty())
    plan.note("The program, its units and its user stay, because other clusters use them.");
}

}  // namespace primgr::ops
