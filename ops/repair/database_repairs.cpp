// The repairs of a running server's settings, sessions and replication slots.

#include "base/text.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/replay_conflict.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

using Settings = std::vector<std::pair<std::string, std::string>>;

void add_sql(const Host& host, const std::string& description, const std::string& sql,
             Repair_Plan& plan) {
  plan.steps.emplace_back(
      Action{description, host.postgres.owner, Run_Sql{{local_login(host), sql}}});
}

// Like repmgr, this writes postgresql.auto.conf directly, which allow_alter_system cannot forbid.
void add_settings(const Host& host, const std::string& description, const Settings& settings,
                  Repair_Plan& plan) {
  const std::string file = host.postgres.data_directory + "/postgresql.auto.conf";
  plan.steps.emplace_back(
      Action{description, host.postgres.owner, Set_Keys{file, Syntax::repmgr, settings}});
}

void set_and_reload(const Host& host, const std::string& name, const std::string& value,
                    Repair_Plan& plan) {
  add_settings(host, "Change " + name, {{name, value}}, plan);
  add_sql(host, "Let PostgreSQL read its configuration again", "SELECT pg_reload_conf()", plan);
  plan.result = name + " is now '" + value + "' on " + host.name();
}

void set_and_restart(const Host& host, const std::string& description, const Settings& settings,
                     Repair_Plan& plan) {
  if (settings.empty()) throw Repair_Error("The server has no setting that needs this change.");
  if (!host.postgres.has_standby_signal) {
    throw Repair_Error("The server of " + host.name() + " is not a standby.");
  }
  add_settings(host, description, settings, plan);
  add_stop(host, plan);
  add_start(host, plan);
  plan.result = "PostgreSQL is running with the new settings on " + host.name();
}

// Once a conflict is resolved, replay may wait for other sessions at a later record.
void terminate_blocking_sessions(const Host& host) {
  const Login login = local_login(host);
  const auto replayed = [&] { return run_query({login, "SELECT pg_last_wal_replay_lsn()"}); };
  const auto is_unblocked = [&] {
    const Rows blocked_at = replayed();
    const Strings sessions = find_sessions_blocking_replay(host);
    for (const std::string& pid : sessions) {
      run_query({login, "SELECT pg_terminate_backend($1::int)", {pid}});
    }
    // The startup process sleeps for up to a second before it notices that a session has ended.
    if (!sessions.empty()) holds_within(5s, [&] { return replayed() != blocked_at; });
    return sessions.empty();
  };
  if (!holds_within(2min, is_unblocked)) throw Repair_Error("New sessions keep blocking replay.");
}

// The names of the recovery targets that are set, one in each row.
Rows find_recovery_targets(const Host& host) {
  return run_query({local_login(host),
                    "SELECT name FROM pg_settings WHERE setting <> ''"
                    " AND name ~ '^recovery_target(_lsn|_name|_time|_xid)?$'"});
}

}  // namespace

void plan_resume_replay(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Rows targets = find_recovery_targets(host);
  if (!targets.empty()) {
    throw Repair_Error(targets.front().at(0) + " is set, so resuming would promote the standby.");
  }
  plan.checks.emplace_back("no recovery target is set");
  add_sql(host, "Resume WAL replay", "SELECT pg_wal_replay_resume()", plan);
  plan.result = host.name() + " is replaying WAL";
}

void plan_raise_limits(const Repair_Context& context, Repair_Plan& plan) {
  const auto limit_on = [](const Login& login, const char* name) {
    return whole_number(run_query({login, "SELECT current_setting($1)", {name}}).at(0).at(0));
  };
  const Login own = local_login(context.host), primary = login_to(context, *context.advice.other);
  Settings raised;
  for (const char* name : standby_limits) {
    const std::optional<int> needed = limit_on(primary, name);
    if (limit_on(own, name) < needed) raised.emplace_back(name, std::to_string(*needed));
  }
  set_and_restart(context.host, "Raise the limits to those of the primary", raised, plan);
}

void plan_clear_recovery_target(const Repair_Context& context, Repair_Plan& plan) {
  Settings cleared;
  for (const Strings& row : find_recovery_targets(context.host)) {
    cleared.emplace_back(row.at(0), "");
  }
  set_and_restart(context.host, "Remove the recovery target", cleared, plan);
}

void plan_clear_apply_delay(const Repair_Context& context, Repair_Plan& plan) {
  set_and_reload(context.host, "recovery_min_apply_delay", "0", plan);
  plan.warnings.emplace_back("The standby then replays all WAL that it has been holding back.");
}

void plan_cancel_queries(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Strings sessions = find_sessions_blocking_replay(host);
  if (sessions.empty()) throw Repair_Error("No session blocks WAL replay now.");
  plan.checks.push_back("replay waits for the sessions with the process IDs " + joined(sessions));
  plan.steps.emplace_back(Procedure{"Terminate the sessions for which replay waits",
                                    host.postgres.owner,
                                    [&host] { terminate_blocking_sessions(host); }});
  plan.result = "No session blocks WAL replay on " + host.name();
}

void plan_unlock_nodes(const Repair_Context& context, Repair_Plan& plan) {
  add_sql(context.host, "Terminate the sessions",
          "SELECT pg_terminate_backend(pid)\nFROM pg_locks WHERE mode = 'AccessExclusiveLock'\n"
          "AND relation = 'repmgr.nodes'::regclass\n"
          "AND database = (SELECT oid FROM pg_database WHERE datname = current_database())\n"
          "AND pid <> pg_backend_pid()",
          plan);
  plan.result = "The sessions are terminated";
}

void plan_allow_writes(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const std::string& database = context.advice.value;
  if (database.empty()) {
    set_and_reload(host, "default_transaction_read_only", "off", plan);
    return;
  }
  const Rows statement =
      run_query({local_login(host),
                 "SELECT format('ALTER DATABASE %I RESET default_transaction_read_only', datname)"
                 " FROM pg_database WHERE datname = $1",
                 {database}});
  if (statement.empty()) throw Repair_Error("There is no database " + database + ".");
  add_sql(host, "Allow writes in the database " + database, statement.front().at(0), plan);
  plan.result = "New sessions in " + database + " can write";
}

void plan_commit_without_standby(const Repair_Context& context, Repair_Plan& plan) {
  const Login login = local_login(context.host);
  Node_Status self;
  self.notes.synchronous = run_query({login, "SHOW synchronous_standby_names"}).at(0).at(0);
  self.replication.known = true;
  for (const Strings& row : run_query({login, "SELECT sync_state FROM pg_stat_replication"})) {
    self.replication.standbys.emplace_back().sync = row.at(0);
  }
  if (!commits_wait(self)) throw Repair_Error("Enough synchronous standbys are streaming now.");
  plan.notes.push_back("synchronous_standby_names was '" + self.notes.synchronous + "'.");
  set_and_reload(context.host, "synchronous_standby_names", "", plan);
}

void plan_wait_for_any_standby(const Repair_Context& context, Repair_Plan& plan) {
  Strings names;
  for (const Strings& row :
       run_query({local_login(context.host),
                  "SELECT node_name FROM repmgr.nodes WHERE type <> 'witness' ORDER BY node_id"})) {
    names.push_back(row.at(0));
  }
  set_and_reload(context.host, "synchronous_standby_names", print_standby_names(names), plan);
}

void plan_drop_slots(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const std::string& slot = context.advice.value;
  const Rows rows =
      run_query({local_login(host),
                 "SELECT slot_type, pg_size_pretty(retained) FROM pg_replication_slots,"
                 " pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()"
                 " ELSE pg_current_wal_lsn() END, restart_lsn) AS retained"
                 " WHERE slot_name::text = $1 AND NOT active AND retained >= $2::numeric",
                 {slot, std::to_string(Replication_Slot::much_wal)}});
  if (rows.empty()) throw Repair_Error(slot + " is no inactive slot that retains much WAL.");
  add_sql(host, "Drop the " + rows[0].at(0) + " slot " + slot + ", which retains " + rows[0].at(1),
          "SELECT pg_drop_replication_slot(" + quote_literal(slot) + ")", plan);
  plan.result = "The slot " + slot + " is dropped, and the next checkpoint removes its WAL";
}

}  // namespace primgr::ops
