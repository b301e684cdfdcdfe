#include "ops/repair/standby_goal.hpp"

#include <algorithm>

#include "config/repmgrd_times.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/actions/partial_record.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/repair/compare_wal.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/setup/repmgrd_service.hpp"

namespace primgr::ops {

namespace {

void add_registration(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const Upstream& upstream = goal.upstream;
  add_repmgr(host, "Register " + host.name() + " as a standby of " + upstream.name,
             {"-d", conninfo_argument(upstream.login), "standby", "register", "--force",
              "--upstream-node-id=" + upstream.id},
             environment_of(upstream.login), "repmgr could not register the standby", plan);
}

// Drops the inactive physical slots that meet the condition.
Query slot_drop(const Login& login, const std::string& condition) {
  return {login,
          "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
          "AS s\nWHERE slot_type = 'physical' AND NOT active AND " +
              condition};
}

bool has_slot(const Host& host, const Login& login, const std::string& condition) {
  return !host.try_query({login, "SELECT 1 FROM pg_replication_slots WHERE " + condition})
              .rows.empty();
}

std::string own_slot(const Host& host) {
  return "repmgr_slot_" + std::to_string(host.repmgr.conf.node_id);
}

std::string is_own_slot(const Host& host) {
  return "slot_name = '" + own_slot(host) + "'";
}

bool uses_slots(const Host& host) {
  return setting_is_on(host.repmgr.conf.settings, "use_replication_slots");
}

// Drops this node's slot on that server.
void add_own_slot_drop(const Standby_Goal& goal, const std::string& description, const Node& server,
                       Plan& plan) {
  const Host& host = goal.context.host;
  if (goal.upstream.may_manage_slots) {
    const Login login = login_at(host, server);
    plan.add(Action{description, login.user, Run_Sql{slot_drop(login, is_own_slot(host))}});
    return;
  }
  const Login replication = redirected(goal.upstream.replication, server);
  plan.add(Action{description, replication.user,
                  Run_Sql{{replication, "DROP_REPLICATION_SLOT " + own_slot(host) + " WAIT"}}});
}

// `follow` leaves the data as they are, and the server running.
bool keeps_running(const Standby_Goal& goal) {
  return goal.context.advice.repair == Repair::follow;
}

bool delays_replay(const Repair_Context& context) {
  return context.advice.on->replication.apply_delay > 0s;
}

// A standby may be a former primary that was only given a standby.signal. A failover can be waiting
// for this follow, so the archive is not asked.
void check_replayed_wal(const Standby_Goal& goal, Plan& plan) {
  const Repair_Context& context = goal.context;
  const auto fork = find_fork(context.evidence, goal.upstream.name);
  const Wal_Comparison wal = fork && context.evidence.control
                                 ? compare_wal(context, context.host.own_wal(), *fork, "")
                                 : Wal_Comparison();
  if (wal.is_different()) {
    fall_back_to(Repair::clone, context.advice.fill("{node} cannot follow {other}, because ") +
                                    describe_other_wal(context) + ".");
  }
  if (!wal.is_same()) plan.add(describe_uncompared_wal(context));
}

void ensure_data_fit(const Standby_Goal& goal, Plan& plan) {
  const auto& [context, upstream] = goal;
  if (context.advice.repair == Repair::clone) return fit_data_by_clone(goal, plan);
  if (context.advice.repair == Repair::rejoin) return fit_data_by_rewind(goal, plan);
  if (context.evidence.self.timeline == upstream.timeline) return;
  if (context.evidence.find(upstream.name)->ancestors) {
    plan.checks.push_back("the timeline of " + upstream.name + " continues that of " +
                          context.host.name());
    check_replayed_wal(goal, plan);
  } else {
    plan.add(Unchecked{"the timeline history of " + upstream.name + ", which could not be read"});
  }
}

void ensure_no_partial_record(const Standby_Goal& goal, Plan& plan) {
  const auto& [context, upstream] = goal;
  const Server_Evidence& self = context.evidence.self;
  const auto& forks = context.evidence.find(upstream.name)->ancestors;
  if (!keeps_running(goal) || !forks) return;
  // Not find_fork(): after an interruption, this node's newest WAL is on the upstream's timeline.
  const auto fork = std::ranges::find(*forks, self.replayed, &Timeline_End::position);
  if (fork == forks->end()) return;
  const auto skip = plan_partial_record(context.host, upstream.login, *fork, self.wal_end);
  if (!skip) return;
  plan.add(Action{"Switch the WAL on " + upstream.name +
                      " past the old primary's incomplete record, and copy those segments",
                  context.host.postgres.owner, *skip});
}

// A clone puts them into the copy before it installs that.
void ensure_own_files(const Standby_Goal& goal, Plan& plan) {
  if (goal.context.advice.repair != Repair::rejoin) return;
  plan.add(
      Action{"Restore this node's own configuration and certificates, and create standby.signal",
             goal.context.host.postgres.owner, Restore_Own_Files{}});
}

// A rewind or a clone copies the file in which the upstream stores its pause, and a server that was
// down has missed each pause and unpause since.
void ensure_same_pause(const Standby_Goal& goal, Plan& plan) {
  if (keeps_running(goal)) return;
  plan.add(Action{"Pause or unpause repmgrd here, as it is on " + goal.upstream.name,
                  goal.context.host.postgres.owner,
                  Adopt_Repmgrd_Pause{goal.upstream.login, is_repmgrd_paused(goal.context.view)}});
}

// repmgr writes no replication settings for a node that has no row.
void ensure_listed(const Standby_Goal& goal, Plan& plan) {
  if (!goal.upstream.lists_this_node) add_registration(goal, plan);
}

// The slot retains the WAL that the upstream writes during a rewind or a clone. repmgr would use an
// invalidated slot again, which PostgreSQL 18 refuses, and cannot create one through
// replication_user here.
void ensure_valid_slot(const Standby_Goal& goal, Plan& plan) {
  const auto& [context, upstream] = goal;
  const Host& host = context.host;
  const bool is_lost =
      has_slot(host, upstream.login, is_own_slot(host) + " AND wal_status = 'lost'");
  if (is_lost)
    add_own_slot_drop(goal, "Drop this node's invalidated slot on " + upstream.name,
                      context.evidence.find(upstream.name)->node, plan);
  if (!uses_slots(host) || (!is_lost && has_slot(host, upstream.login, is_own_slot(host)))) return;
  plan.add(Action{"Create this node's slot on " + upstream.name, upstream.login.user,
                  Run_Sql{slot_creation(upstream.replication, own_slot(host))}});
  // It would fill the upstream's disk. The server refuses to drop a slot that is in use by then.
  plan.after_failure.push_back(
      {"Drop the slot again", upstream.login.user,
       Run_Sql{{upstream.replication, "DROP_REPLICATION_SLOT " + own_slot(host)},
               inspection_limit}});
}

// repmgr 5.2 writes no replication settings for a row without the name of the slot.
void ensure_slot_in_row(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const Login& login = goal.upstream.login;
  const std::string lacks_slot = " WHERE coalesce(slot_name, '') = '' AND node_id = " +
                                 std::to_string(host.repmgr.conf.node_id);
  if (!uses_slots(host) || host.query({login, "SELECT 1 FROM repmgr.nodes" + lacks_slot}).empty())
    return;
  // Commits may be waiting for this very standby.
  plan.add(Action{"Name that slot in repmgr.nodes", login.user,
                  Run_Sql{{login, "SET synchronous_commit = local;\nUPDATE repmgr.nodes SET " +
                                      is_own_slot(host) + lacks_slot}}});
}

// A standby does not start with a limit below the primary's. A restore leaves its target timeline
// in the configuration, where it has no effect until the primary becomes a standby.
void ensure_standby_settings(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  if (keeps_running(goal)) return;
  const Settings needed = query_standby_limits(host, goal.upstream.login);
  if (!has_own_configuration(host)) {
    // The files outside the data directory are known before the copy.
    const std::string& config_file = host.postgres.config_file;
    if (!config_file.empty() && !config_file.starts_with(host.postgres.data_directory + "/"))
      plan.reset_server_settings({{timeline_setting, "latest"}});
    plan.add(Action{"Raise any limit that is lower than on " + goal.upstream.name +
                        ", and reset recovery_target_timeline",
                    host.postgres.owner, Fit_Standby_Settings{needed}});
    return;
  }
  if (const Settings raised = find_low_limits(host, needed); !raised.empty()) {
    plan.add(
        Action{"Raise the limits that are lower than on " + goal.upstream.name, host.postgres.owner,
               Set_Keys{auto_conf_path(host.postgres.data_directory), Syntax::repmgr, raised}});
  }
  plan.reset_server_settings(find_timeline_reset(read_server_setting(host, timeline_setting)));
}

void ensure_replication_settings(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const Upstream& upstream = goal.upstream;
  // Unlike `standby follow`, this needs no replication login to the standby itself, no row for the
  // new primary in the standby's own copy of repmgr.nodes, and no restart.
  const Run_Program write{host.repmgr_command({"-d", conninfo_argument(upstream.login), "standby",
                                               "clone", "--replication-conf-only", "--force",
                                               "--upstream-node-id=" + upstream.id}),
                          environment_of(upstream.login), repmgr_limit,
                          "repmgr could not write the replication settings"};
  plan.add(Action{"Write primary_conninfo and the other replication settings", host.postgres.owner,
                  Rewrite_Auto_Conf{write}});
  // That command writes the user of the upstream's conninfo, whatever replication_user says.
  if (const std::string user = user_of(upstream.replication); user != upstream.conninfo_user) {
    plan.add(Action{"Let the standby log in as " + user, host.postgres.owner,
                    Edit_Primary_Conninfo{{{"user", user}}}});
  }
  // It also leaves out the passfile of that conninfo, with which the repair has logged in.
  const auto passfile = upstream.replication.conninfo.find("passfile");
  if (passfile != upstream.replication.conninfo.end() && is_word(passfile->second, "/._-") &&
      host.repmgr.conf.value("passfile").empty()) {
    plan.add(Action{"Add the passfile of conninfo to primary_conninfo", host.postgres.owner,
                    Edit_Primary_Conninfo{{*passfile}}});
  }
  if (upstream.version >= 17 && is_word(host.repmgr.database)) {
    plan.add(Action{"Add the dbname that sync_replication_slots needs to primary_conninfo",
                    host.postgres.owner,
                    Edit_Primary_Conninfo{{{"dbname", host.repmgr.database}}}});
  }
}

void ensure_streaming(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const Upstream& upstream = goal.upstream;
  if (keeps_running(goal)) {
    add_reload(host, plan);
  } else {
    add_standby_start(host, upstream.abandoned_timeline, plan,
                      goal.context.advice.repair == Repair::rejoin);
  }
  plan.add(Action{"Wait until " + host.name() + " has caught up with " + upstream.name,
                  host.postgres.owner,
                  Wait_For_Streaming{upstream.name, upstream.login, upstream.replication}});
}

// A slot that nobody uses retains WAL, and its xmin keeps VACUUM on the primary from removing rows.
void ensure_no_stale_slots(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  for (const Server_Evidence& other : goal.context.evidence.others) {
    if (other.role != Server_Evidence::Role::standby) continue;
    if (!has_slot(host, login_at(host, other.node), is_own_slot(host))) continue;
    add_own_slot_drop(goal, "Drop this node's slot on " + other.node.name, other.node, plan);
  }
  if (!uses_slots(host)) return;
  // repmgr's role may lack REPLICATION, and a superuser may not be fit to read repmgr.nodes.
  const Login login = local_login(host);
  const Query in_use{login,
                     "SELECT coalesce(array_agg(slot_name), '{}') FROM repmgr.nodes WHERE "
                     "slot_name <> '' AND type = 'standby' AND upstream_node_id = " +
                         std::to_string(host.repmgr.conf.node_id)};
  const Query drop =
      slot_drop(login, "slot_name ~ '^repmgr_slot_[0-9]+$' AND slot_name <> ALL ($1::text[])");
  plan.add(Action{"Drop the slots of nodes that no longer follow this one", login.user,
                  Copy_Value{.from = in_use, .to = drop, .is_secret = false}});
}

// repmgrd ends if its server is down when it starts, and may still be watching the old primary.
void ensure_repmgrd(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const bool is_in_use = goal.context.advice.other->notes.repmgrd_runs == true;
  if (!is_in_use || !can_restart_repmgrd(host)) return;
  if (!delays_replay(goal.context)) return plan.restart_repmgrd(true);
  // It takes its upstream from this node's copy of repmgr.nodes, and ends if that one is down.
  plan.note("repmgrd cannot run here until " + host.name() +
            " has replayed its new registration. Restart it after the apply delay.");
}

using Standby_Row = void (*)(const Standby_Goal&, Plan&);

// Each row relies on those before it.
constexpr Standby_Row standby_rows[] = {
    ensure_valid_slot,            // its slot on the upstream can be used
    ensure_data_fit,              // its data fit the upstream's history
    ensure_no_partial_record,     // it does not wait for WAL that nobody would write
    ensure_own_files,             // its own configuration and certificates are in place
    ensure_same_pause,            // its repmgrd will be paused if the upstream's is, and only then
    ensure_standby_settings,      // its limits are not below the upstream's, nor its timeline fixed
    ensure_listed,                // repmgr.nodes has a row for it
    ensure_slot_in_row,           // that row names its slot
    ensure_replication_settings,  // they lead to the upstream
    ensure_streaming,             // it runs, and has caught up
    add_registration,             // its row says that it is a standby of the upstream
    ensure_no_stale_slots,        // no slot is left of its former place in the cluster
    ensure_repmgrd,               // repmgrd runs, and watches the upstream
};

}  // namespace

void plan_standby(const Repair_Context& context, Plan& plan) {
  Upstream upstream = connect_upstream(context, plan);
  if (context.advice.repair != Repair::follow)
    upstream.abandoned_timeline = find_abandoned_timeline(context.host, upstream.timeline, plan);
  const Standby_Goal goal{context, upstream};
  for (const Standby_Row ensure : standby_rows) ensure(goal, plan);
  plan.result = context.host.name() +
                (delays_replay(context) ? " is a delayed standby of " : " is streaming from ") +
                goal.upstream.name;
}

}  // namespace primgr::ops
