#include "ops/repair/standby_goal.hpp"

#include "config/repmgrd_times.hpp"
#include "ops/host/logins.hpp"
#include "ops/repair/server_steps.hpp"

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
void add_slot_drop(const std::string& description, const Login& login, const std::string& condition,
                   Plan& plan) {
  plan.add(Action{description, login.user,
                  Run_Sql{{login,
                           "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                           "AS s\nWHERE slot_type = 'physical' AND NOT active AND " +
                               condition}}});
}

bool has_slot(const Host& host, const Login& login, const std::string& condition) {
  return !host.try_query({login, "SELECT 1 FROM pg_replication_slots WHERE " + condition})
              .rows.empty();
}

std::string is_own_slot(const Host& host) {
  return "slot_name = 'repmgr_slot_" + std::to_string(host.repmgr.conf.node_id) + "'";
}

// `follow` leaves the data as they are, and the server running.
bool keeps_running(const Standby_Goal& goal) {
  return goal.context.advice.repair == Repair::follow;
}

void ensure_data_fit(const Standby_Goal& goal, Plan& plan) {
  const auto& [context, upstream] = goal;
  if (context.advice.repair == Repair::clone) return fit_data_by_clone(goal, plan);
  if (context.advice.repair == Repair::rejoin) return fit_data_by_rewind(goal, plan);
  if (context.evidence.self.timeline == upstream.timeline) return;
  if (context.evidence.find(upstream.name)->ancestors) {
    plan.checks.push_back("the timeline of " + upstream.name + " continues that of " +
                          context.host.name());
  } else {
    plan.add(Unchecked{"the timeline history of " + upstream.name +
                       ", which repmgr's role cannot read"});
  }
}

// A clone puts them into the copy before it installs that.
void ensure_own_files(const Standby_Goal& goal, Plan& plan) {
  if (goal.context.advice.repair != Repair::rejoin) return;
  plan.add(
      Action{"Restore this node's own configuration and certificates, and create standby.signal",
             goal.context.host.postgres.owner, Restore_Own_Files{}});
}

// repmgr writes no replication settings for a node that has no row.
void ensure_listed(const Standby_Goal& goal, Plan& plan) {
  if (!goal.upstream.lists_this_node) add_registration(goal, plan);
}

// repmgr would use an invalidated slot again, which PostgreSQL 18 refuses. It creates a missing
// one.
void ensure_valid_slot(const Standby_Goal& goal, Plan& plan) {
  const auto& [context, upstream] = goal;
  const std::string is_lost = is_own_slot(context.host) + " AND wal_status = 'lost'";
  if (!has_slot(context.host, upstream.login, is_lost)) return;
  add_slot_drop("Drop this node's invalidated slot on " + upstream.name, upstream.login, is_lost,
                plan);
}

void ensure_replication_settings(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const Upstream& upstream = goal.upstream;
  // Unlike `standby follow`, this needs no replication login to the standby itself, no row for the
  // new primary in the standby's own copy of repmgr.nodes, and no restart.
  const Run_Program write{host.repmgr_command({"-d", conninfo_argument(upstream.login), "standby",
                                               "clone", "--replication-conf-only", "--force",
                                               "--upstream-node-id=" + upstream.id}),
                          environment_of(upstream.login), no_limit,
                          "repmgr could not write the replication settings"};
  plan.add(Action{"Write primary_conninfo and the other replication settings", host.postgres.owner,
                  Rewrite_Auto_Conf{write}});
  // That command writes the user of the upstream's conninfo, whatever replication_user says.
  if (const std::string user = user_of(upstream.replication); user != upstream.conninfo_user) {
    plan.add(Action{"Let the standby log in as " + user, host.postgres.owner,
                    Edit_Primary_Conninfo{{{"user", user}}}});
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
    add_start(host, plan);
  }
  plan.add(Action{"Wait until " + host.name() + " has caught up with " + upstream.name,
                  host.postgres.owner, Wait_For_Streaming{upstream.name, upstream.login}});
}

// A slot that nobody uses retains WAL, and its xmin keeps VACUUM on the primary from removing rows.
void ensure_no_stale_slots(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  for (const Server_Evidence& other : goal.context.evidence.others) {
    if (other.role != Server_Evidence::Role::standby) continue;
    const Login login = login_at(host, other.node);
    if (!has_slot(host, login, is_own_slot(host))) continue;
    add_slot_drop("Drop this node's slot on " + other.node.name, login, is_own_slot(host), plan);
  }
  if (!setting_is_on(host.repmgr.conf.settings, "use_replication_slots")) return;
  add_slot_drop("Drop the slots of nodes that no longer follow this one", local_login(host),
                "slot_name ~ '^repmgr_slot_[0-9]+$'\nAND NOT EXISTS (SELECT FROM repmgr.nodes AS n "
                "WHERE n.slot_name = s.slot_name\nAND n.type = 'standby' AND upstream_node_id = " +
                    std::to_string(host.repmgr.conf.node_id) + ")",
                plan);
}

// repmgrd ends if its server is down when it starts, and may still be watching the old primary.
void ensure_repmgrd(const Standby_Goal& goal, Plan& plan) {
  const Host& host = goal.context.host;
  const bool is_in_use = goal.context.advice.other->notes.repmgrd_runs == true;
  if (is_in_use && host.repmgrd.unit.enabled && host.is_root) plan.restart_repmgrd(true);
}

using Standby_Row = void (*)(const Standby_Goal&, Plan&);

// Each row relies on those before it.
constexpr Standby_Row standby_rows[] = {
    ensure_data_fit,              // its data fit the upstream's history
    ensure_own_files,             // its own configuration and certificates are in place
    ensure_listed,                // repmgr.nodes has a row for it
    ensure_valid_slot,            // its slot on the upstream can be used
    ensure_replication_settings,  // they lead to the upstream
    ensure_streaming,             // it runs, and has caught up
    add_registration,             // its row says that it is a standby of the upstream
    ensure_no_stale_slots,        // no slot is left of its former place in the cluster
    ensure_repmgrd,               // repmgrd runs, and watches the upstream
};

}  // namespace

void plan_standby(const Repair_Context& context, Plan& plan) {
  const Standby_Goal goal{context, connect_upstream(context, plan)};
  for (const Standby_Row ensure : standby_rows) ensure(goal, plan);
  plan.result = context.host.name() + " is streaming from " + goal.upstream.name;
}

}  // namespace primgr::ops
