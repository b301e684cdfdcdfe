#include "ops/repair/planners.hpp"

#include <algorithm>
#include <utility>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/synchronous.hpp"
#include "cluster/guards/objections.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/actions/replay_conflict.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/repmgrd/election.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/standby_goal.hpp"
#include "ops/setup/repmgrd_service.hpp"

namespace primgr::ops {

namespace {

// ---- starting, stopping and promoting the server

void check_startable(const Host& host, Plan& plan) {
  check_data_directory(host, plan);
  if (!host.postgres.data.control) {
    throw Plan_Error("The data directory " + host.postgres.data_directory +
                     " is empty or has no valid control file. Is its disk mounted?");
  }
  const User& owner = host.postgres.owner;
  const std::string auto_conf = auto_conf_path(host.postgres.data_directory);
  const auto corrupted = find_corrupted_settings(host.file(owner, auto_conf).text.value_or(""));
  if (corrupted.empty()) return check_configuration(host, plan);
  plan.add(Action{"Restore the values that repmgr has corrupted", owner,
                  Set_Keys{auto_conf, Syntax::repmgr, {corrupted.begin(), corrupted.end()}}});
  plan.add(Unchecked{"the rest of the configuration, which PostgreSQL cannot read before that"});
}

// A timeline after that of a primary with a quorum has never had a quorum itself, because its
// voters would refuse the older one. If the primary lacks its quorum, that timeline may be the
// right one, so it is hidden only from a standby that cannot follow it. That standby has streamed
// nothing of it, and returns to where it was before it stopped; whom it votes for is up to its
// daemon.
//
// A standby that has replayed the timeline needs its files until it is rewound. 0: there is none.
int find_timeline_to_hide(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Evidence& evidence = context.evidence;
  const Server_Evidence* writer = find_only_writer(evidence);
  const bool can_follow = writer && evidence.has_standby_signal && evidence.control &&
                          evidence.control->timeline <= writer->timeline;
  if (!can_follow) return 0;
  if (!is_named_by_majority(evidence, *writer)) {
    const std::string command = read_server_setting(host, "restore_command");
    if (!is_suspended(command) && !has_replayed_past_fork(host, command, writer->timeline + 1))
      return 0;
  }
  return find_abandoned_timeline(host, writer->timeline, plan);
}

void plan_restart(const Repair_Context& context, Plan& plan) {
  check_startable(context.host, plan);
  add_pause_if_replaceable(context, true, plan);
  add_stop(context.host, plan);
  add_standby_start(context.host, find_timeline_to_hide(context, plan), plan);
  add_pause_if_replaceable(context, false, plan);
  plan.result = "PostgreSQL is running on " + context.host.name();
}

void plan_start(const Repair_Context& context, Plan& plan) {
  if (context.host.postgres.pid != 0) throw Plan_Error("PostgreSQL is already running.");
  plan_restart(context, plan);
}

void plan_stop(const Repair_Context& context, Plan& plan) {
  // A primary that cannot write WAL is stopped so that repmgrd replaces it.
  // Commits that hang use up all connections in the end, and the server then cannot confirm it.
  const Server_Evidence& self = context.evidence.self;
  const bool is_stalled = self.role == Server_Evidence::Role::silent
                              ? context.advice.on->clients_blocked.cause() == Cause::wal_stalled
                              : self.is_stalled;
  // So is one whose operator fails over in spite of the veto.
  const bool lifts_veto = context.advice.on == context.view.primary &&
                          context.advice.other == situations::find_vetoed_successor(context.view);
  // And so is one that has lost WAL, and with it its quorum.
  const bool has_lost_wal = context.host.avoids_own_server;
  if (!is_stalled && !lifts_veto && !has_lost_wal) add_pause_if_replaceable(context, true, plan);
  // With archive_mode, a clean shutdown fills the current segment with zeros, and archives it with
  // the commits that the cluster has left behind. If the server has lost WAL, its standbys also
  // receive those zeros, which destroy the commits that only they have.
  add_immediate_stop(context.host, plan);
  plan.result = "PostgreSQL is stopped on " + context.host.name();
}

// repmgr runs no failover_validation_command for a manual promotion.
void check_loss(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Loss_Limit limit = host.loss_limit();
  Wal_Account account = reported_account(context.view.all, *context.advice.on);
  if (limit.is_zero()) account = gather_account(host, account, context.view.all);
  const Standby_Wal* self = account.find(host.name());
  if (!self) throw Plan_Error("primgr does not report " + host.name() + " as a standby.");
  if (const std::string veto = find_veto(limit, account, *self); !veto.empty()) {
    plan.loss = Loss::beyond_limit;
    plan.general_risk = "This can lose acknowledged commits: " + veto + ".";
  } else if (limit.is_zero()) {
    const std::string gap = find_gap_in_proof(account, *self);
    if (gap.empty()) return plan.checks.push_back(host.name() + " has every acknowledged commit");
    plan.add(Unchecked{"whether an acknowledged commit is lost, because " + gap});
  } else if (account.primary.is_current) {
    plan.checks.push_back(describe_lacking_wal(account, *self));
  } else {
    plan.add(Unchecked{"the loss, because " + describe_lacking_wal(account, *self)});
  }
}

void plan_promote(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  check_loss(context, plan);
  plan.checks.push_back("no node that answers accepts writes, and " + host.name() +
                        " is the best standby");
  add_repmgr(host, "Promote " + host.name(), {"standby", "promote"}, repmgr_environment(host),
             "repmgr could not promote it", plan,
             repmgr_limit + host.repmgr.conf.number("promote_check_timeout", 60) * 1s);
  plan.result = host.name() + " is promoted";
}

void plan_switchover(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  // repmgr's dry run does not notice that its pg_ctl will not find Debian's configuration.
  if (const Node_Status* primary = context.view.primary;
      primary && primary->conf.unit.starts_with("postgresql@")) {
    throw Plan_Error("repmgr could not start " + primary->row.name +
                     " again, because it has no service_start_command there. primgr "
                     "--check-cluster on that node gives the settings.");
  }
  Strings arguments = {"standby", "switchover", "--siblings-follow"};
  const Environment environment = repmgr_environment(host);
  plan.stops_server = true;
  add_repmgr(host, "Switch over", arguments, environment, "repmgr could not switch over", plan, 1h);
  arguments.emplace_back("--dry-run");
  const Program_Result tried =
      host.run(host.postgres.owner, host.repmgr_command(arguments), environment, 2min);
  if (!tried.succeeded()) {
    fail_with_log("repmgr's prerequisites for a switchover are not met.", last_lines(tried.output));
  }
  plan.checks.emplace_back("repmgr's prerequisites for a switchover");
  plan.result = host.name() + " is the primary";
}

// ---- repmgr.nodes, repmgr.conf and repmgrd

// When repmgrd finds that its old primary has become a standby, it changes the type in the row, but
// sets no upstream. `repmgr witness register` gives a standby without an upstream the primary among
// the rows that it has copied so far. If there is none yet, the copy is rolled back, but repmgr
// reports success.
void add_missing_upstreams(const Node_Status& primary, const Login& login, Plan& plan) {
  const auto lacks_upstream = [](const Node& row) {
    return row.type == "standby" && row.upstream == 0;
  };
  if (std::ranges::none_of(primary.nodes, lacks_upstream)) return;
  const std::string sql =
      "SET synchronous_commit = local;\nUPDATE repmgr.nodes SET upstream_node_id = " +
      std::to_string(primary.row.id) + " WHERE type = 'standby' AND upstream_node_id IS NULL";
  plan.add(Action{"Record " + primary.row.name + " as the upstream of standbys that have none",
                  login.user, Run_Sql{{login, sql}}});
}

// `repmgr witness register` does not notify the running repmgrd. If repmgrd has missed a failover,
// it still treats the old primary as its upstream and no longer synchronizes repmgr.nodes, so it
// can miss the next failover too. A restart makes repmgrd find the current primary.
void restart_repmgrd_of_witness(const Host& host, Plan& plan) {
  if (host.repmgrd.pid == 0) return;
  if (can_restart_repmgrd(host)) return plan.restart_repmgrd(true);
  plan.note("Restart repmgrd on " + host.name() + ", or it may miss the next failover.");
}

void plan_register(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Advice& advice = context.advice;
  Strings arguments = {"primary", "register", "--force"};
  Environment environment = repmgr_environment(host);
  const Server_Evidence& self = context.evidence.self;
  if (self.role != Server_Evidence::Role::standby && self.role != Server_Evidence::Role::writer) {
    throw Plan_Error("The server of " + host.name() + " does not answer: " + self.error + ".");
  }
  if (self.role == Server_Evidence::Role::standby) {
    arguments.front() = "standby";
    // repmgr would otherwise record a cascading standby as following the primary.
    const Registered_Node* row = host.row();
    if (row && row->upstream != 0 && context.view.primary &&
        !is_attached(*advice.on, *context.view.primary)) {
      arguments.push_back("--upstream-node-id=" + std::to_string(row->upstream));
    }
  } else if (advice.on->is_witness()) {
    const Node_Status* primary = advice.other != advice.on ? advice.other : context.view.primary;
    if (!primary) throw Plan_Error("A witness can only be registered with a primary.");
    const Login login = login_to(context, *primary);
    add_missing_upstreams(*primary, login, plan);
    arguments = {"-d", conninfo_argument(login), "witness", "register", "--force"};
    environment = environment_of(login);
  }
  add_repmgr(host, "Write the row of " + host.name() + " in repmgr.nodes", arguments, environment,
             "repmgr could not register the node", plan);
  if (advice.on->is_witness() && advice.on->server == Server::refuses) {
    plan.add(
        Action{"Create the role primgr, and copy the cluster key",
               {},
               Run_Program{host.primgr_command({"--setup"}), {}, 10min, "primgr --setup failed"}});
  }
  // This comes last, because the witness's vote must not wait for a restart that is slow or fails.
  if (advice.on->is_witness()) restart_repmgrd_of_witness(host, plan);
  plan.result = host.name() + " is registered";
}

// repmgr leaves the slot of a node that it unregisters, and the slot then keeps all WAL.
void add_slot_removal(const Host& host, const std::string& slot, Plan& plan) {
  const Login login = local_login(host);
  const std::string where = " FROM pg_replication_slots WHERE slot_name = " + quote_literal(slot);
  if (host.query({login, "SELECT 1" + where}).empty()) return;
  // The WAL sender of a host that is gone remains for wal_sender_timeout.
  plan.add(Action{"End the WAL sender of its replication slot " + slot, login.user,
                  Run_Sql{{login, "SELECT pg_terminate_backend(active_pid)" + where}}});
  plan.add(Action{"Wait until the slot is inactive", login.user,
                  Wait_For_Sql{{login, "SELECT NOT EXISTS (SELECT" + where + " AND active)"},
                               10s,
                               "the slot is still in use"}});
  plan.add(Action{"Drop its replication slot " + slot, login.user,
                  Run_Sql{{login, "SELECT pg_drop_replication_slot(slot_name)" + where}}});
  plan.warnings.emplace_back("If that node returns, it may have to be cloned again.");
}

void plan_unregister(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const std::string& name = context.advice.other->row.name;
  const Rows rows =
      host.query({local_login(host),
                  "SELECT node_id, type, coalesce(slot_name, 'repmgr_slot_' || node_id)"
                  " FROM repmgr.nodes WHERE node_name = $1"
                  " AND type IN ('primary', 'standby', 'witness')",
                  {name}});
  if (rows.size() != 1) throw Plan_Error("repmgr.nodes has no single row for " + name + ".");
  const Strings& row = rows.front();
  plan.checks.push_back("no node reaches " + name);
  add_repmgr(host, "Remove " + name + " from repmgr.nodes",
             {row.at(1), "unregister", "--node-id=" + row.at(0)}, repmgr_environment(host),
             "repmgr could not unregister the node", plan);
  add_slot_removal(host, row.at(2), plan);
  // With archive_mode = always, this node has archived what it received as a standby.
  if (row.at(1) == "primary" &&
      host.query({local_login(host), "SHOW archive_mode"}) == Rows{{"on"}}) {
    plan.note("Take a new base backup now. The archive may lack the last WAL of " + name +
              ", and then no earlier backup can be restored past the failover.");
  }
  plan.result = name + " is unregistered";
}

void plan_unpause_repmgrd(const Repair_Context& context, Plan& plan) {
  // `repmgr service unpause` fails as a whole if any node is unreachable. A server that reports no
  // pause may still have stored one, which returns when repmgrd starts, or with a copy of its data.
  using Role = Server_Evidence::Role;
  for (const Node_Status& node : context.view.all) {
    const bool is_self = &node == context.advice.on;
    const Server_Evidence* server =
        is_self ? &context.evidence.self : context.evidence.find(node.row.name);
    // A witness that was emptied has no rows, and may lack repmgr's functions.
    const bool answers = server &&
                         (server->role == Role::standby || server->role == Role::writer) &&
                         !(node.is_witness() && server->rows.empty());
    if (!answers && node.notes.repmgrd_paused != true) continue;
    const Login login = is_self ? local_login(context.host) : login_to(context, node);
    plan.add(Action{"Unpause repmgrd on " + node.row.name, login.user,
                    Run_Sql{{login, "SELECT repmgr.repmgrd_pause(false)"}}});
  }
  plan.result = "repmgrd is no longer paused";
}

void plan_restart_repmgrd(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  if (host.repmgrd.unit.is_unknown) throw Plan_Error("Only root can restart the unit of repmgrd.");
  if (!host.repmgrd.unit.exists) {
    throw Plan_Error("repmgrd has no systemd unit on " + host.name() +
                     ". Restart repmgrd by hand, or let primgr --setup create the unit.");
  }
  turn_repmgrd_service_on(host, plan);
  plan.restart_repmgrd(true);
  plan.result = "repmgrd is running on " + host.name();
}

void plan_enable_failover(const Repair_Context& context, Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  for (const char* key : {"promote_command", "follow_command"}) {
    if (!repmgr.conf.value(key).empty()) continue;
    throw Plan_Error(repmgr.conf_path + " has no " + key + ". primgr --setup adds it.");
  }
  plan.set_repmgr_keys("Enable automatic failover", {{"failover", "automatic"}});
  plan_restart_repmgrd(context, plan);
}

// Whether repmgr expects a whole number for this setting.
bool is_numeric_setting(const std::string& key) {
  return key == "priority" || key.ends_with("_attempts") || key.ends_with("_interval") ||
         key.ends_with("_secs") || key.ends_with("_timeout");
}

void plan_remove_invalid_setting(const Repair_Context& context, Plan& plan) {
  const Repmgr& repmgr = context.host.repmgr;
  const std::string& key = context.advice.value;
  const auto source = repmgr.conf.files.find(key);
  if (source == repmgr.conf.files.end() || !is_numeric_setting(key) ||
      repmgr_number(repmgr.conf.value(key))) {
    throw Plan_Error(repmgr.conf_path + " has no such invalid setting.");
  }
  plan.add(Action{"Remove " + key + ", so that its default applies", repmgr.editor,
                  Remove_Key{source->second, Syntax::repmgr, key}});
  plan_restart_repmgrd(context, plan);
}

// ---- primgr's own configuration and database role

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

// ---- a running server's settings, sessions and replication slots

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

// ---- all repairs

using Planner = void (*)(const Repair_Context&, Plan&);

#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"  // a repair without a planner does not compile
Planner planner_of(Repair repair) {
  switch (repair) {
    case Repair::start:
      return plan_start;
    case Repair::stop:
      return plan_stop;
    case Repair::restart:
      return plan_restart;
    case Repair::promote:
      return plan_promote;
    case Repair::follow:
    case Repair::rejoin:
    case Repair::clone:
      return plan_standby;
    case Repair::switchover:
      return plan_switchover;
    case Repair::register_node:
      return plan_register;
    case Repair::unregister_node:
      return plan_unregister;
    case Repair::unpause_repmgrd:
      return plan_unpause_repmgrd;
    case Repair::restart_repmgrd:
      return plan_restart_repmgrd;
    case Repair::enable_failover:
      return plan_enable_failover;
    case Repair::remove_invalid_setting:
      return plan_remove_invalid_setting;
    case Repair::set_node_name:
      return plan_set_node_name;
    case Repair::set_consensus:
      return plan_set_consensus;
    case Repair::reset_conninfo:
      return plan_reset_conninfo;
    case Repair::grant_role:
      return plan_grant_role;
    case Repair::resume_replay:
      return plan_resume_replay;
    case Repair::raise_limits:
      return plan_raise_limits;
    case Repair::clear_recovery_target:
      return plan_clear_recovery_target;
    case Repair::clear_apply_delay:
      return plan_clear_apply_delay;
    case Repair::cancel_queries:
      return plan_cancel_queries;
    case Repair::unlock_nodes:
      return plan_unlock_nodes;
    case Repair::allow_writes:
      return plan_allow_writes;
    case Repair::commit_without_standby:
      return plan_commit_without_standby;
    case Repair::wait_for_any_standby:
      return plan_wait_for_any_standby;
    case Repair::drop_slots:
      return plan_drop_slots;
    case Repair::archive_wal:
      return plan_archive_wal;
    case Repair::wait:
    case Repair::by_hand:
    case Repair::restart_primgr:
    case Repair::rehearse:
    case Repair::install:
    case Repair::set_up:
    case Repair::set_outage:
    case Repair::set_max_loss:
    case Repair::undrain:
    case Repair::declare_lost:
    case Repair::withdraw_lost:
    case Repair::forget_timeline:
      break;
  }
  throw Plan_Error("primgr --repair does not do this.");
}
#pragma GCC diagnostic pop

void check_objections(const Repair_Context& context, Plan& plan) {
  const auto objection = find_objection(context.view, context.advice, context.evidence);
  if (!objection) return;
  // A failed login is the better message, and would make a fallback fail as well.
  if (makes_standby(context.advice.repair)) connect_upstream(context, plan);
  if (objection->instead) fall_back_to(*objection->instead, objection->cause);
  throw Plan_Error(objection->cause);
}

// Another cluster may have the same node names and the same login. The target is the right one if
// it has this node's system identifier, or the address that --status prints. Only the address tells
// for a witness, and for a data directory that is empty or new.
void check_typed_address(const Repair_Context& context, Plan& plan) {
  const Advice& advice = context.advice;
  const Server_Evidence* target = context.evidence.find(advice.other->row.name);
  if (!target || advice.other == advice.on || target->system_identifier.empty()) return;
  const auto require_consent = [&](const std::string& reason) {
    plan.loss = Loss::other_cluster;
    plan.warnings.push_back("Check the address, because it seems to lead to another cluster: " +
                            advice.fill(reason + ". This would register {node} there."));
  };
  const std::string& own = context.evidence.self.system_identifier;
  const Node known = conninfo_host(advice.other->row.reached_by);
  const bool is_at_known_address =
      !known.host.empty() && known.host == target->node.host && known.port == target->node.port;
  if (is_at_known_address || own == target->system_identifier) return;
  if (!own.empty() && !advice.on->is_witness()) {
    require_consent("its {other} has another system identifier than {node}");
  } else if (known.host.empty()) {
    plan.add(Unchecked{"whether the address leads to this node's cluster"});
  } else {
    require_consent("its {other} is not at " + print_address({known.host, known.port}));
  }
}

}  // namespace

Plan plan_repair(const Repair_Context& context) {
  const Advice& advice = context.advice;
  Plan plan(context.host);
  plan.general_risk = advice.risk();
  try {
    check_objections(context, plan);
    planner_of(advice.repair)(context, plan);
  } catch (const Plan_Error&) {
    throw;
  } catch (const std::runtime_error& error) {
    throw Plan_Error("A precondition could not be tested: " + without_passwords(error.what()) +
                     ".");
  }
  if (!plan.omission().empty()) throw Plan_Error(plan.omission());
  if (!plan.general_risk.empty()) plan.warnings.insert(plan.warnings.begin(), plan.general_risk);

  const std::string& other = advice.other->row.name;
  const std::string contradiction = find_contradiction(context.view, advice, context.evidence);
  if (!contradiction.empty()) {
    throw Plan_Error("The PostgreSQL servers do not confirm what primgr reports: " + contradiction +
                     ".");
  }
  for (std::string& text : describe_unconfirmed(context.evidence, advice.repair)) {
    plan.add(Unchecked{std::move(text)});
  }
  if (makes_standby(advice.repair) && plan.loss != Loss::none &&
      has_own_timeline(context.evidence, other)) {
    plan.loss = std::max(plan.loss, Loss::own_timeline);
    plan.warnings.push_back(advice.fill(
        "{other} has an older history than {node}: it has never been on timeline " +
        std::to_string(context.evidence.self.timeline) +
        " of {node}. All commits since the promotion that began this timeline are discarded."));
  }
  if (context.evidence.has_typed_address) check_typed_address(context, plan);
  return plan;
}

}  // namespace primgr::ops
