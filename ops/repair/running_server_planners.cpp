#include "ops/repair/running_server_planners.hpp"

#include <optional>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/failover/promotion.hpp"
#include "cluster/failover/synchronous.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/actions/replay_conflict.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

void add_sql(const Host& host, const std::string& description, const std::string& sql, Plan& plan) {
  plan.add(Action{description, host.postgres.owner, Run_Sql{{local_login(host), sql}}});
}

void set_and_reload(const Host& host, const std::string& name, const std::string& value,
                    Plan& plan) {
  plan.set_server_setting("Change " + name, name, value);
  add_reload(host, plan);
  plan.note("The new " + name +
            " overrides postgresql.conf until you remove it from postgresql.auto.conf.");
  plan.result = formatted("{} is now '{}' on {}", name, value, host.name());
}

void restart_with_new_settings(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  if (!host.postgres.has_standby_signal) {
    throw Plan_Error("The server of " + host.name() + " is not a standby.");
  }
  add_stop(host, plan);
  add_standby_start(host, find_timeline_to_hide(context, plan), plan);
  plan.result = "PostgreSQL is running with the new settings on " + host.name();
}

// The names of the recovery targets that are set, one in each row.
Rows find_recovery_targets(const Host& host) {
  return host.query({local_login(host),
                     "SELECT name FROM pg_settings WHERE setting <> ''"
                     " AND name ~ '^recovery_target(_lsn|_name|_time|_xid)?$'"});
}

}  // namespace

void plan_resume_replay(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Rows targets = find_recovery_targets(host);
  if (!targets.empty()) {
    throw Plan_Error(targets.front().at(0) + " is set, so resuming would promote the standby.");
  }
  plan.checks.emplace_back("no recovery target is set");
  add_sql(host, "Resume WAL replay", "SELECT pg_wal_replay_resume()", plan);
  plan.result = host.name() + " is replaying WAL";
}

void plan_raise_limits(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Settings own = query_standby_limits(host, local_login(host));
  const Settings needed = query_standby_limits(host, login_to(context, *context.advice.other));
  Settings raised;
  for (std::size_t i = 0; i < needed.size(); ++i) {
    if (whole_number(own[i].second) < whole_number(needed[i].second)) raised.push_back(needed[i]);
  }
  if (raised.empty()) throw Plan_Error("The server has no setting that needs this change.");
  for (const auto& [name, value] : raised) plan.set_server_setting("Raise " + name, name, value);
  restart_with_new_settings(context, plan);
}

void plan_clear_recovery_target(const Repair_Context& context, Plan& plan) {
  const Query fixed_timeline{local_login(context.host),
                             "SELECT name FROM pg_settings WHERE name = 'recovery_target_timeline' "
                             "AND setting <> 'latest'"};
  if (find_recovery_targets(context.host).empty() && context.host.query(fixed_timeline).empty())
    throw Plan_Error("The server has no setting that needs this change.");
  Settings defaults = {{timeline_setting, "latest"}};
  for (const std::string kind : {"", "_lsn", "_name", "_time", "_xid"})
    defaults.emplace_back("recovery_target" + kind, "");
  plan.reset_server_settings(defaults);
  restart_with_new_settings(context, plan);
}

void plan_clear_apply_delay(const Repair_Context& context, Plan& plan) {
  // repmgr would write its own setting again at the next follow.
  const Repmgr& repmgr = context.host.repmgr;
  if (const auto source = repmgr.conf.files.find("recovery_min_apply_delay");
      source != repmgr.conf.files.end()) {
    plan.add(Action{"Remove the delay from repmgr's configuration", repmgr.editor,
                    Remove_Key{source->second, Syntax::repmgr, source->first}});
  }
  plan.reset_server_settings({{"recovery_min_apply_delay", "0"}});
  add_reload(context.host, plan);
  plan.result = context.host.name() + " no longer delays WAL replay";
  plan.warnings.emplace_back("The standby then replays all WAL that it has been holding back.");
}

void plan_cancel_queries(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Strings sessions = find_sessions_blocking_replay(host);
  if (sessions.empty()) throw Plan_Error("No session blocks WAL replay now.");
  plan.checks.push_back("replay waits for the sessions with the process IDs " + joined(sessions));
  plan.add(Action{"Terminate the sessions for which replay waits", host.postgres.owner,
                  End_Replay_Conflicts{}});
  plan.result = "No session blocks WAL replay on " + host.name();
}

void plan_unlock_nodes(const Repair_Context& context, Plan& plan) {
  add_sql(context.host, "Terminate the sessions",
          "SELECT pg_terminate_backend(pid)\nFROM pg_locks WHERE mode = 'AccessExclusiveLock'\n"
          "AND relation = 'repmgr.nodes'::regclass\n"
          "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())\n"
          "AND pid <> pg_backend_pid()",
          plan);
  plan.result = "The sessions are terminated";
}

void plan_allow_writes(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const std::string& database = context.advice.value;
  if (database.empty()) {
    set_and_reload(host, "default_transaction_read_only", "off", plan);
    return;
  }
  const Rows statement =
      host.query({local_login(host),
                  "SELECT format('ALTER DATABASE %I RESET default_transaction_read_only', datname)"
                  " FROM pg_database WHERE datname = $1",
                  {database}});
  if (statement.empty()) throw Plan_Error("There is no database " + database + ".");
  add_sql(host, "Allow writes in the database " + database, statement.front().at(0), plan);
  plan.result = "New sessions in " + database + " can write";
}

void plan_commit_without_standby(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Login login = local_login(host);
  Node_Status self;
  self.notes.synchronous = host.query({login, "SHOW synchronous_standby_names"}).at(0).at(0);
  self.replication.known = true;
  for (const Strings& row : host.query({login, "SELECT sync_state FROM pg_stat_replication"})) {
    self.replication.standbys.emplace_back().sync = row.at(0);
  }
  if (!commits_wait(self)) throw Plan_Error("Enough synchronous standbys are streaming now.");
  plan.note("synchronous_standby_names was '" + self.notes.synchronous + "'.");
  set_and_reload(context.host, "synchronous_standby_names", "", plan);
}

void plan_wait_for_any_standby(const Repair_Context& context, Plan& plan) {
  Strings names;
  for (const Strings& row : context.host.query(
           {local_login(context.host),
            "SELECT node_name FROM repmgr.nodes WHERE type <> 'witness' ORDER BY node_id"})) {
    names.push_back(row.at(0));
  }
  set_and_reload(context.host, "synchronous_standby_names", print_standby_names(names), plan);
}

void plan_drop_slots(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const std::string& slot = context.advice.value;
  const Rows rows =
      host.query({local_login(host),
                  "SELECT slot_type, pg_size_pretty(retained) FROM pg_replication_slots,"
                  " pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()"
                  " ELSE pg_current_wal_lsn() END, restart_lsn) AS retained"
                  " WHERE slot_name::text = $1 AND NOT active AND retained >= $2::numeric",
                  {slot, std::to_string(Replication_Slot::much_wal)}});
  if (rows.empty()) throw Plan_Error(slot + " is no inactive slot that retains much WAL.");
  add_sql(host,
          formatted("Drop the {} slot {}, which retains {}", rows[0].at(0), slot, rows[0].at(1)),
          "SELECT pg_drop_replication_slot(" + quote_literal(slot) + ")", plan);
  plan.result = "The slot " + slot + " is dropped, and the next checkpoint removes its WAL";
}

void plan_archive_wal(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const std::optional<Archive_Gap> gap = read_repair_record(host).archive_gap;
  if (!gap) throw Plan_Error("No repair on this host has left a gap in the archive.");
  if (!host.is_root) throw Plan_Error("Only root can change the record of the gap.");
  const bool is_kept = !gap->kept_in.empty() && host.file(host.postgres.owner, gap->kept_in).exists;
  const std::string command = is_kept ? read_archive_command(host) : "";
  if (is_kept && command.empty()) {
    throw Plan_Error("This server has no archive_command. Copy the files in " + gap->kept_in +
                     " to the archive by other means, and delete that directory.");
  }
  if (is_kept && !host.postgres.data.control) {
    throw Plan_Error(
        "The data directory has no valid control file, so the kept WAL cannot be "
        "compared with this cluster. Repair this node first.");
  }
  if (!is_kept) {
    plan.warnings.emplace_back(
        "The missing WAL is no longer on this host. Unless you have archived it yourself, only a "
        "base backup from after the failover can be restored to the present.");
  }
  plan.add(Action{is_kept ? "Archive the WAL in " + gap->kept_in + ", and delete it there"
                          : "Remove the record of the gap",
                  host.postgres.owner, Archive_Kept_Wal{command, is_kept ? gap->kept_in : ""}});
  plan.result = "No WAL on " + host.name() + " waits for the archive any more";
}

}  // namespace primgr::ops
