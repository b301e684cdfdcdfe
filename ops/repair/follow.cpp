// `follow`: a running standby streams from the primary again, with its data as they are.

#include "base/text.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/streaming.hpp"

namespace primgr::ops {

namespace {

// Falls back to a rewind if this standby has replayed WAL that the upstream does not have.
void check_history(const Repair_Context& context, const Upstream& upstream, Repair_Plan& plan) {
  const Host& host = context.host;
  const Server_Evidence& self = context.evidence.self;
  if (self.system_identifier != upstream.system_identifier) {
    throw Repair_Error(host.name() + " and " + upstream.name +
                       " have different system identifiers, so they are not one cluster.");
  }
  const std::string diverged = host.name() + " has replayed WAL that " + upstream.name +
                               " does not have, so it cannot follow without a rewind.";
  if (has_own_timeline(context.evidence, upstream.name)) fall_back_to(Repair::rejoin, diverged);
  if (self.timeline == upstream.timeline) return;
  const auto& ancestors = context.evidence.find(upstream.name)->ancestors;
  if (!ancestors) {
    plan.unchecked.push_back("the timeline history of " + upstream.name +
                             ", which repmgr's role cannot read");
    return;
  }
  const auto fork = std::ranges::find(*ancestors, self.timeline, &Timeline_End::timeline);
  const Rows replayed = run_query({local_login(host), "SELECT pg_last_wal_replay_lsn()"});
  // The control file may lag behind a timeline switch that the standby has already replayed.
  const Node* named = named_primary(self.rows);
  const bool has_switched = named && names_equal(named->name, upstream.name);
  if (!has_switched &&
      (fork == ancestors->end() || parse_lsn(replayed.at(0).at(0)) > fork->position)) {
    fall_back_to(Repair::rejoin, diverged);
  }
  plan.checks.push_back("the timeline of " + upstream.name + " continues that of " + host.name());
}

}  // namespace

void plan_follow(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Upstream upstream = connect_upstream(context, plan);
  if (context.evidence.self.role != Server_Evidence::Role::standby) {
    throw Repair_Error("The server of " + host.name() + " is not a standby.");
  }
  check_history(context, upstream, plan);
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
