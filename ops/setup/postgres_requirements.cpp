// What a failover, and the return of the old primary, need of PostgreSQL.

#include <algorithm>
#include <ranges>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/inspection/server_unit.hpp"
#include "ops/host/inspection/setting_files.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/automatic_updates.hpp"
#include "ops/setup/crash_restart.hpp"
#include "ops/setup/database_needs.hpp"
#include "ops/setup/repmgr_grants.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::ops {

namespace {

// The server shows the fields of a line that it accepts with a warning, such as `hostssl` while ssl
// is off.
bool is_invalid(const Hba_Rule& rule) {
  return !rule.error.empty() && rule.type.empty();
}

void compare_hba_syntax(const Inputs& inputs, Plan& plan) {
  for (const Hba_Rule& rule : inputs.database().hba.rules) {
    if (!is_invalid(rule)) continue;
    plan.add(Task{.description = rule.place() +
                                 " is not valid, so PostgreSQL ignores changes of pg_hba.conf, and "
                                 "would not start again. Correct the line.",
                  .output = rule.error});
  }
}

// Before it rewinds a server that has crashed, pg_rewind runs `postgres --single` in its data
// directory, which needs the server's real settings. Those include data_directory, so a server that
// is started in a copy of the directory would be the original. Only a postmaster reads hba_file,
// and it does so before recovery: a wrong one keeps it from starting.
void compare_rewind_config(const Inputs& inputs, Plan& plan) {
  const Postgres& postgres = inputs.host.postgres;
  if (postgres.config_file.starts_with(postgres.data_directory + "/")) return;
  const std::string path = postgres.data_directory + "/postgresql.conf";
  const std::string include = "include " + quote_value(Syntax::repmgr, postgres.config_file) + "\n";
  const File_State present = inputs.host.file(postgres.owner, path);
  const std::string header = "# Only for pg_rewind. No server can be started with this file.\n";
  // Earlier versions wrote only the include. Any other file is the administrator's.
  const bool is_ours = present.text == include || present.text.value_or("").starts_with(header);
  if (present.exists && !is_ours) return;
  // A server that repmgr starts with a bare pg_ctl has come to depend on that file.
  const std::string start = inputs.host.repmgr.conf.value("service_start_command");
  if (present.exists && start.contains("pg_ctl ")) return;
  plan.add(Action{"Write a postgresql.conf for pg_rewind into the data directory", postgres.owner,
                  Write_File{path, header + include +
                                       "hba_file = '/postgresql.conf-is-only-for-pg_rewind'\n"}});
}

void compare_rewindable(const Inputs& inputs, Plan& plan) {
  if (inputs.is_witness()) return plan.skip("it is a witness");
  const std::string consequence =
      "After a failover, this node would have to be cloned: pg_rewind cannot be used, because ";
  if (const std::string& obstacle = inputs.host.postgres.data.rewind_obstacle; !obstacle.empty()) {
    plan.add(Task{consequence + obstacle + ". Move that elsewhere."});
  }
  if (inputs.database().setting("full_page_writes") == "off") {
    plan.add(
        Task{"No old primary could be rewound from this node, because full_page_writes is off. "
             "Turn it on."});
  }
  Strings with_checksums;
  for (const Node_Probe& probe : inputs.probes.nodes) {
    if (may_be_primary(probe.node) && probe.server && probe.server->has_checksums)
      with_checksums.push_back(probe.node.name);
  }
  if (inputs.database().setting("data_checksums") == "off" && !with_checksums.empty()) {
    plan.add(Task{consequence + "data checksums are off on this node, but not on " +
                  joined(with_checksums) + ". Enable them with pg_checksums."});
  }
  require_rewind_privileges(inputs, plan);
}

void compare_kept_files(const Inputs& inputs, Plan& plan) {
  const Postgres& postgres = inputs.host.postgres;
  const std::filesystem::path data = postgres.data_directory;
  Data_Areas areas = {{Data_Area::Kind::data, data}, {Data_Area::Kind::wal, data / "pg_wal"}};
  for (const std::string& tablespace : postgres.tablespaces)
    areas.push_back({Data_Area::Kind::tablespace, tablespace});
  for (const auto& [path, size, is_shared, damaged] : inputs.host.kept(postgres.owner, areas)) {
    if (is_shared) {
      plan.add(Action{"Replace the hard links in " + path + " with copies", postgres.owner,
                      Unshare_Kept_Wal{path}});
    }
    if (!damaged.empty()) {
      plan.warnings.push_back("The kept WAL in " + path +
                              " is damaged. These segments have been "
                              "overwritten, and cannot be replayed or archived: " +
                              joined(damaged) + ".");
    }
    plan.note(formatted(
        "A repair has kept {} in {} ({}). Delete that directory when it is no longer needed.",
        describe_kept(std::filesystem::path(path).filename()), path,
        describe_size(static_cast<double>(size))));
  }
}

// Sets a parameter on a node with data, unless the operator has. `purpose`: an imperative sentence.
void replace_default(const Inputs& inputs, const std::string& name, const std::string& value,
                     const std::string& purpose, Plan& plan) {
  const Database_Facts& database = inputs.database();
  const auto setting = database.settings.find(name);
  const bool is_missing =
      !inputs.is_witness() && setting != database.settings.end() && setting->second.is_default;
  if (inputs.is_witness()) plan.skip("it is a witness");
  if (is_missing && database.allows_alter_system()) {
    plan.set_server_setting(purpose, name, value, {Follow_Up::reload_postgres});
  } else if (is_missing) {
    plan.add(Task{.description = purpose +
                                 ". allow_alter_system is off, so add this setting yourself, and "
                                 "reload PostgreSQL.",
                  .file = inputs.host.postgres.config_file,
                  .lines = {print_setting(Syntax::repmgr, name, value)}});
  }
  plan.reload_postgres();
}

void compare_wal_keep_size(const Inputs& inputs, Plan& plan) {
  replace_default(inputs, "wal_keep_size", "1GB",
                  "Keep enough WAL for a switchover, pg_rewind and standbys that follow", plan);
}

// A second failure loses what the primary has committed before its standbys have reconnected.
void compare_wal_retry(const Inputs& inputs, Plan& plan) {
  replace_default(inputs, "wal_retrieve_retry_interval", "500ms",
                  "Let a standby reconnect soon after a restart of the primary", plan);
}

// --setup does not move the setting, because configuration management may own postgresql.conf.
void compare_auto_conf(const Inputs& inputs, Plan& plan) {
  if (inputs.is_witness()) return plan.skip("it is a witness");
  const Host& host = inputs.host;
  const std::string path = auto_conf_path(host.postgres.data_directory);
  const File_State file = host.file(host.postgres.owner, path);
  if (!file.error.empty()) plan.add(Unchecked{file.error});
  for (const auto& [name, value] : find_quoted_settings(file.text.value_or(""))) {
    plan.add(Task{.description = formatted(
                      "The value of {} in {} has a quote or a backslash, which repmgr corrupts in "
                      "a failover. Copy that line to {}, and then reset it.",
                      name, path, host.postgres.config_file),
                  .commands = {psql_command(host, "ALTER SYSTEM RESET " + name)}});
  }
}

// repmgr leaves dbname out whenever it writes primary_conninfo.
void compare_slot_sync(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  if (!database.in_recovery || database.setting("sync_replication_slots") != "on")
    return plan.skip("it synchronizes no slots");
  if (conninfo_values(database.setting("primary_conninfo")).contains("dbname")) return;
  plan.add(Action{"Add the dbname that sync_replication_slots needs to primary_conninfo",
                  host.postgres.owner,
                  Edit_Primary_Conninfo{{{"dbname", host.repmgr.database}}},
                  {Follow_Up::reload_postgres}});
  plan.reload_postgres();
}

// The commands that restart the server. A restart of the primary could trigger a failover.
std::vector<Typed_Command> restart_commands(const Inputs& inputs) {
  const Host& host = inputs.host;
  const auto repmgr = [&](const Strings& arguments) {
    return Typed_Command{host.postgres.owner.name, quote_command(host.repmgr_command(arguments))};
  };
  const Typed_Command restart = repmgr({"node", "service", "--action=restart"});
  const bool is_watched = host.row()->type == "primary" && inputs.database().preloads_repmgr() &&
                          inputs.database().nodes.size() > 1;
  if (!is_watched) return {restart};
  return {repmgr({"service", "pause"}), restart, repmgr({"service", "unpause"})};
}

void compare_restart_settings(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  Strings reasons;
  Task task{.description = {}, .file = host.postgres.config_file};
  const auto require = [&](const std::string& name, const Strings& values, const char* reason) {
    reasons.emplace_back(reason);
    task.lines.push_back(print_setting(Syntax::repmgr, name, joined(values, ",")));
    const auto literals =
        values | std::views::transform(quote_literal) | std::ranges::to<Strings>();
    if (!database.allows_alter_system()) return;
    task.commands.push_back(
        psql_command(host, "ALTER SYSTEM SET " + name + " = " + joined(literals)));
  };
  if (!inputs.is_witness() && database.setting("wal_log_hints") != "on" &&
      database.setting("data_checksums") != "on") {
    require("wal_log_hints", {"on"}, "pg_rewind needs wal_log_hints");
  }
  if (!database.preloads_repmgr()) {
    Strings libraries;
    for (std::string library :
         split(database.setting("shared_preload_libraries") + ",repmgr", ',')) {
      std::erase(library, '"');
      if (!trimmed(library).empty()) libraries.emplace_back(trimmed(library));
    }
    require("shared_preload_libraries", libraries,
            "repmgrd needs repmgr in shared_preload_libraries");
  }
  if (reasons.empty()) return;
  task.description =
      joined(reasons, ", and ") +
      ". This requires a restart of PostgreSQL, which interrupts its clients for a few seconds. " +
      (database.allows_alter_system() ? "The commands set it with ALTER SYSTEM."
                                      : "Change the file first.");
  for (const Typed_Command& command : restart_commands(inputs)) task.commands.push_back(command);
  task.commands.push_back(setup_command(inputs));
  plan.add(std::move(task));
}

// With a limit below the primary's, a standby ends at its start.
void report_low_limits(const Inputs& inputs, Plan& plan) {
  const Registered_Node* const primary = inputs.primary();
  const Node_Probe* const probe = primary ? inputs.probe_of(*primary) : nullptr;
  if (!inputs.database().in_recovery || !probe || !probe->server) return;
  for (const auto& [name, needed] : probe->server->limits) {
    const auto next = inputs.probes.next_settings.find(name);
    if (next == inputs.probes.next_settings.end()) continue;
    if (whole_number(next->second).value_or(needed) >= needed) continue;
    plan.add(
        Task{formatted("PostgreSQL would not start again, because its configuration has {} = {}, "
                       "and a standby needs the {} of {}. Raise it.",
                       name, next->second, needed, primary->name)});
  }
}

void compare_server_start(const Inputs& inputs, Plan& plan) {
  const Trial_Start& trial = inputs.probes.start;
  // The row crash-restart removes a drop-in of 3.1.0 that has made a unit invalid.
  const Unit& unit = inputs.host.postgres.unit;
  const bool has_drop_in = inputs.host.file({}, crash_drop_in_path(unit)).exists;
  const bool is_our_fault =
      unit.is_invalid && has_drop_in && read_crash_policy(inputs.host).is_oneshot;
  if (unit.is_invalid && !(is_our_fault && inputs.is_installing)) {
    plan.add(Task{"PostgreSQL would not start again, because systemd refuses to load " + unit.name +
                  ". " +
                  (is_our_fault ? "Delete " + crash_drop_in_path(unit)
                                : "Correct what `systemctl status " + unit.name + "` names") +
                  ", and run `systemctl daemon-reload`."});
  }
  // The row hba-syntax names the line.
  const bool has_hba_error = std::ranges::any_of(inputs.database().hba.rules, is_invalid);
  if (trial.verdict == Trial_Start::Verdict::fails && !has_hba_error) {
    const std::string& place = inputs.probes.settings_error_place;
    plan.add(Task{.description = "PostgreSQL would not start again with its configuration." +
                                 (place.empty() ? "" : " Correct " + place + "."),
                  .output = trial.error});
  }
  if (trial.verdict == Trial_Start::Verdict::unknown)
    plan.add(Unchecked{.reason = "the trial start has no result", .output = trial.error});
  if (trial.skips_tls) {
    plan.add(Unchecked{.reason = "TLS is left out, because its key needs ssl_passphrase_command",
                       .kind = Unchecked::Kind::never_tried});
  }
  if (const std::string& settings = inputs.probes.untried_settings; !settings.empty()) {
    plan.add(Unchecked{.reason = "the trial start leaves out the new value of " + settings,
                       .kind = Unchecked::Kind::never_tried});
  }
  for (const std::string& path : inputs.probes.unwritable_paths) {
    plan.add(Task{"PostgreSQL would not start again, because the user " +
                  inputs.host.postgres.owner.name + " cannot write " + path + "."});
  }
  if (inputs.probes.loses_address) {
    plan.add(Task{
        "After a restart, no other host could connect to PostgreSQL, because the "
        "listen_addresses of its configuration has no address of this host that they can reach."});
  }
  report_low_limits(inputs, plan);
}

void compare_timelines(const Inputs& inputs, Plan& plan) {
  const Probes& probes = inputs.probes;
  const bool hides_history = is_suspended(inputs.database().setting("restore_command"));
  if (hides_history && inputs.lacks_setup) {
    plan.add(Task{"An interrupted repair still hides a history file from restore_command. In " +
                  auto_conf_path(inputs.host.postgres.data_directory) +
                  ", remove what precedes your own command, and reload PostgreSQL."});
  } else if (hides_history) {
    plan.add(Action{"Let restore_command fetch all files again",
                    inputs.host.postgres.owner,
                    Resume_Restore_Command{},
                    {Follow_Up::reload_postgres}});
    plan.reload_postgres();
  }
  if (!inputs.database().in_recovery) plan.skip("it is no standby");
  if (!probes.history_error.empty())
    plan.add(Unchecked{.reason = "the archive cannot be read", .output = probes.history_error});
  if (probes.abandoned_history.empty()) return;
  plan.add(Task{.description = "PostgreSQL could fail to start again or to follow a new primary, "
                               "because it would find " +
                               probes.abandoned_history +
                               " in the archive or in pg_wal, and the primary has never been on "
                               "that timeline.",
                .subject = probes.abandoned_history});
}

// A primary restarts before it is a standby, so only its files count, and it needs no restart now.
void compare_recovery_target(const Inputs& inputs, Plan& plan) {
  if (inputs.is_witness()) return plan.skip("it is a witness");
  if (inputs.database().in_recovery) return plan.skip("--status reports that of a standby");
  if (!inputs.probes.settings_error_place.empty())
    return plan.add(Unchecked{"the configuration has an error"});
  const auto& next = inputs.probes.next_settings;
  if (!next.contains(timeline_setting)) return;
  const Settings reset = find_timeline_reset(next.at(timeline_setting));
  if (!reset.empty() && find_overrides(inputs.host, reset).empty())
    plan.add(Task{"Remove recovery_target_timeline from the command that starts the server."});
  plan.reset_server_settings(reset);
}

void compare_disk(const Inputs& inputs, Plan& plan) {
  if (inputs.probes.disk_error.empty()) return;
  plan.add(Task{"PostgreSQL could not write new WAL: " + inputs.probes.disk_error + "."});
}

void compare_repmgr_library(const Inputs& inputs, Plan& plan) {
  if (const Probes& probes = inputs.probes; probes.extension_version != probes.package_version) {
    plan.add(
        Task{"repmgr's extension has version " + probes.extension_version +
             ", but its package has " + probes.package_version +
             ", so repmgrd could not start, and a failover may fail. With the same package on "
             "all nodes, run ALTER EXTENSION repmgr UPDATE on the primary and on each witness, "
             "and restart repmgrd."});
  }
  // Whatever its own `failover` is, a witness learns of a new primary only through its repmgrd.
  const bool is_needed = planned_value(plan, "failover") == "automatic" ||
                         (inputs.is_witness() && inputs.has_automatic_failover);
  if (!is_needed) return plan.skip("failover is not automatic");
  const bool is_reported =
      std::ranges::contains(plan.tasks(), "restart-settings", &Task::requirement);
  const auto next = inputs.probes.next_settings.find("shared_preload_libraries");
  if (!inputs.database().preloads_repmgr()) {
    if (is_reported) return;
    const std::string by_hand = inputs.lacks_setup ? " Add it, and restart PostgreSQL." : "";
    plan.add(Task{.description = "repmgrd cannot run, because the running server has no repmgr in "
                                 "shared_preload_libraries." +
                                 by_hand,
                  .commands = {setup_command(inputs)}});
  } else if (next != inputs.probes.next_settings.end() && !lists_repmgr(next->second)) {
    plan.add(
        Task{"repmgrd could not run after the next restart of PostgreSQL, because its "
             "configuration has no repmgr in shared_preload_libraries. Add it again."});
  }
}

}  // namespace

Requirements postgres_requirements() {
  return {
      {"hba-syntax", "pg_hba.conf has no errors", "PostgreSQL would not start again",
       Severity::problem, compare_hba_syntax},
      {"rewind-config", "pg_rewind finds the server's settings",
       "the postgresql.conf for pg_rewind in the data directory is missing or outdated, so "
       "pg_rewind would fail after a crash, or a server started in a copy of the directory would "
       "use the original",
       Severity::warning, compare_rewind_config, Needed_By::managed_node},
      {"rewindable", "nothing prevents a rewind", "an old primary would have to be cloned",
       Severity::warning, compare_rewindable, Needed_By::managed_node},
      {"kept-files", "no repair has left files that take up disk space",
       "kept WAL is still linked to files in pg_wal, which PostgreSQL will overwrite",
       Severity::warning, compare_kept_files},
      {"wal-keep-size", "wal_keep_size is set",
       "wal_keep_size is not set, so a switchover can abort and leave no primary, and WAL that a "
       "standby or pg_rewind needs may be removed at the next checkpoint",
       Severity::warning, compare_wal_keep_size},
      {"wal-retry", "a standby reconnects at once after a restart of the primary",
       "wal_retrieve_retry_interval is not set, so after each restart the primary commits for up "
       "to 5 s without a standby",
       Severity::warning, compare_wal_retry, Needed_By::managed_node},
      {"auto-conf", "repmgr can rewrite postgresql.auto.conf",
       "this node could not follow a new primary, and would not start again", Severity::problem,
       compare_auto_conf},
      {"slot-sync", "primary_conninfo has a dbname, if sync_replication_slots is on",
       "primary_conninfo has no dbname, so failover slots are not synchronized", Severity::warning,
       compare_slot_sync},
      {"restart-settings", "PostgreSQL has the settings that pg_rewind and repmgrd need",
       "repmgrd would not start, or the old primary could not be rewound", Severity::none,
       compare_restart_settings},
      {"repmgr-library", "the server has repmgr's library and its extension, also after a restart",
       "repmgrd could not run", Severity::problem, compare_repmgr_library},
      {"server-start", "the configuration on disk lets PostgreSQL start",
       "the node would stay down after a restart", Severity::problem, compare_server_start},
      {"timelines", "a standby would start on the primary's timeline",
       "an interrupted repair still hides a history file from restore_command, so a promotion "
       "could choose a timeline that the archive has already",
       Severity::problem, compare_timelines},
      {"recovery-target", "the primary's recovery_target_timeline is latest",
       "recovery_target_timeline is not latest, so this primary "
       "could not follow its successor, and a switchover could stop writes for a minute",
       Severity::warning, compare_recovery_target},
      {"locales", "this host has the locale of each database",
       "logins to that database would fail after a failover", Severity::problem, compare_locales},
      {"extensions", "this host has the library of each extension",
       "queries would fail after a failover", Severity::problem, compare_extensions},
      {"disk", "the disk takes new WAL", "the server would crash in its promotion",
       Severity::problem, compare_disk},
      {"crash-restart", "systemd restarts PostgreSQL after a crash",
       "the drop-in for crashes of PostgreSQL is missing or outdated, so a crash, or a backend "
       "that is killed for lack of memory, may leave the server down, and a failover can lose "
       "commits",
       Severity::warning, compare_crash_restart},
      {"automatic-updates", "no automatic update restarts PostgreSQL",
       "needrestart may restart PostgreSQL after an update, which can start a failover",
       Severity::warning, compare_automatic_updates},
  };
}

}  // namespace primgr::ops
