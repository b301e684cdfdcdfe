// `follow`: a running standby streams from the primary again, with its data as they are.

#include "base/text.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/streaming.hpp"

namespace primgr::ops {

namespace {

// Where the upstream's history leaves a timeline. None: it does not contain that timeline.
std::optional<Lsn> find_fork(const std::string& history, int timeline) {
  for (const std::string& line : split(history, '\n')) {
    const Strings fields = split(line, '\t');
    if (fields.size() >= 2 && whole_number(fields[0]) == timeline) return parse_lsn(fields[1]);
  }
  return std::nullopt;
}

// Falls back to a rewind if this standby has replayed WAL that the upstream does not have.
void check_history(const Host& host, const Upstream& upstream, Repair_Plan& plan) {
  const Rows local = run_query(
      {local_login(host),
       "SELECT pg_last_wal_replay_lsn(), greatest(timeline_id, min_recovery_end_timeline),"
       " system_identifier FROM pg_control_checkpoint(), pg_control_recovery(), "
       "pg_control_system()"});
  const std::optional<Lsn> replayed = parse_lsn(local.at(0).at(0));
  const int timeline = whole_number(local.at(0).at(1)).value_or(0);
  if (local.at(0).at(2) != upstream.system_identifier) {
    throw Repair_Error(host.name() + " and " + upstream.name +
                       " have different system identifiers, so they are not one cluster.");
  }
  if (timeline == upstream.timeline) return;
  const std::string diverged = host.name() + " has replayed WAL that " + upstream.name +
                               " does not have, so it cannot follow without a rewind.";
  if (timeline > upstream.timeline) fall_back_to(Repair::rejoin, diverged);
  const Query_Result history = run_queries({{upstream.login,
                                             "SELECT pg_read_file('pg_wal/' || upper(lpad("
                                             "to_hex($1::int), 8, '0')) || '.history')",
                                             {std::to_string(upstream.timeline)}}})
                                   .front();
  if (history.rows.empty()) {
    plan.unchecked.push_back("the timeline history of " + upstream.name + ": " + history.error);
    return;
  }
  const std::optional<Lsn> fork = find_fork(history.rows.front().at(0), timeline);
  // The control file may lag behind a timeline switch that the standby has already replayed.
  const Rows has_switched = run_query({local_login(host),
                                       "SELECT 1 FROM repmgr.nodes WHERE node_id = $1::int"
                                       " AND type = 'primary' AND active",
                                       {upstream.id}});
  if (has_switched.empty() && (!fork || replayed > fork)) fall_back_to(Repair::rejoin, diverged);
  plan.checks.push_back("the timeline of " + upstream.name + " continues that of " + host.name());
}

}  // namespace

void plan_follow(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Upstream upstream = connect_upstream(context, plan);
  if (run_query({local_login(host), "SELECT pg_is_in_recovery()"}) != Rows{{"t"}}) {
    throw Repair_Error("The server of " + host.name() + " is not a standby.");
  }
  check_history(host, upstream, plan);
  if (!upstream.lists_this_node) add_registration(host, upstream, plan);
  // Unlike `standby follow`, this needs no replication login to the standby itself, no row for the
  // new primary in the standby's own copy of repmgr.nodes, and no restart.
  plan.steps.emplace_back(write_replication_settings(host, upstream));
  plan.steps.emplace_back(Action{"Let PostgreSQL read its configuration again", host.postgres.owner,
                                 Run_Sql{{local_login(host), "SELECT pg_reload_conf()"}}});
  add_wait_for_streaming(host, upstream, plan);
  add_registration(host, upstream, plan);
  add_repmgrd_restart_if_in_use(context, plan);
}

}  // namespace primgr::ops
