// There is a primary with a quorum, but clients cannot write.

#include <algorithm>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/failover/failover_loss.hpp"

namespace primgr::situations {

namespace {

// A synchronous standby that can be streaming again soon; null: there is none.
const Node_Status* find_returning_standby(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  for (const Node_Status& node : view.all) {
    if (&node == &primary || node.is_witness()) continue;
    const bool is_soon = node.server == Server::starting || is_safe_to_start(node) ||
                         (node.is_standby() && node.time_in_state < 5s);
    if (is_soon && is_waited_for(primary, node.row.name)) return &node;
  }
  return nullptr;
}

// Makes a running synchronous standby stream again, if that needs no change of its data.
Advices redirect_standby(const Cluster_View& view) {
  for (const Node_Status* standby : view.standbys) {
    if (!is_waited_for(*view.primary, standby->row.name)) continue;
    Advices advices = reattach(view, *standby);
    if (!advices.empty() && advices.front().repair == Repair::follow) return advices;
  }
  return {};
}

// The steps that end the wait and keep the replication synchronous. Empty: none is worth it.
Advices restore_synchronous_standby(const Cluster_View& view) {
  if (Advices advices = redirect_standby(view); !advices.empty()) return advices;
  if (find_returning_standby(view)) return detached_node(view);
  // A slower repair prolongs the write downtime, which only --max-loss 0 prefers to a risk of loss.
  if (!strictest_loss_limit(view.all).is_zero()) return {};
  const Advices advices = detached_node(view);
  return advices.empty() ? node_is_gone(view) : advices;
}

// The standby need not be a node, and then primgr cannot see its progress.
Advice await_catch_up(const Cluster_View& view, const std::string& name) {
  const Node_Status* node = view.find(name);
  if (!node || !node->answered) {
    return Advice(Repair::by_hand, *view.primary,
                  "Commits resume when {value} has caught up. Check there that it advances.")
        .with_value(name);
  }
  return wait_for_recovery(
      {Repair::wait, *node, *view.primary, "Wait: commits resume when {node} has caught up."},
      "Commits resume when {node} has caught up, which is overdue. Check in "
      "its log what it waits for.");
}

Advices synchronous_standby_is_missing(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  if (!commits_wait(primary)) return {};
  Advices alone = {Advice(Repair::commit_without_standby, primary,
                          "Commits wait for a synchronous standby (synchronous_standby_names is "
                          "{value}), and too few of those are streaming.")
                       .with_value(primary.notes.synchronous)};
  const auto& standbys = primary.replication.standbys;
  const auto next = std::ranges::find(standbys, "potential", &Attached_Standby::sync);
  const Node_Status* returning = find_returning_standby(view);
  if (next != standbys.end() || (returning && returning->server == Server::starting)) {
    const std::string& name = next != standbys.end() ? next->name : returning->row.name;
    return or_else({await_catch_up(view, name)}, if_clients_cannot_wait, alone);
  }
  const Advices restore = restore_synchronous_standby(view);
  return restore.empty() ? alone : or_else(restore, if_clients_cannot_wait, alone);
}

// A restart does not help a disk that hangs, so the primary has to move.
Advices wal_is_stalled(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  Advices repair_storage = {{Repair::by_hand, primary,
                             "Commits hang on {node}, because its WAL is not being written. Check "
                             "the storage of pg_wal."}};
  const Node_Status* best = view.best_standby();
  if (!best) return repair_storage;
  return or_else({stop_in_favour_of(primary, *best,
                                    "Commits hang on {node}, because its WAL is not being written. "
                                    "Stop {node}, so that a standby can take over.")},
                 "If it does not stop",
                 {{Repair::by_hand, primary, "Switch the host of {node} off."}});
}

Advices primary_blocks_clients(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  const Cause cause = primary.clients_blocked.cause();
  if (cause == Cause::wal_stalled) return wal_is_stalled(view);
  Advices admit = admit_clients(primary);
  if (cause == Cause::not_listening)
    admit = or_else(admit, "For that restart", restart_cut_off_primary(view));
  const Node_Status* best = view.best_standby();
  if (cause != Cause::connections || !best || find_vetoed_successor(view))
    return with_veto(view, admit);
  return or_else(admit, "To end all its sessions by moving the primary",
                 {{Repair::switchover, *best, primary, "Switch over from {other} to {node}."}});
}

}  // namespace

Advices admit_clients(const Node_Status& node) {
  if (node.clients_blocked.cause() == Cause::connections) {
    return {{Repair::by_hand, node,
             "{node} refuses new clients, because max_connections is used up. A superuser can "
             "still log in: find the sessions in pg_stat_activity, and end those that are idle."}};
  }
  if (node.clients_blocked.cause() == Cause::not_listening) {
    return {Advice(Repair::by_hand, node,
                   "Check listen_addresses and port on {node}: {value}. Once that address is up, "
                   "restart PostgreSQL there while repmgrd is paused.")
                .with_value(node.clients_blocked)};
  }
  return {
      Advice(Repair::restart, node, "Restart PostgreSQL on {node}: {value}. No commits are lost.")
          .with_symptom(Symptom::clients_blocked)
          .with_value(node.clients_blocked)};
}

Advices clients_cannot_write(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status& primary = *view.primary;
  if (primary.conf.no_space) {
    return or_else({{Repair::by_hand, primary,
                     "The disk of {node} is full. Free some space, but delete nothing in pg_wal."}},
                   "If a replication slot has filled it", slot_retains_wal(view));
  }
  if (!primary.clients_blocked.empty()) return primary_blocks_clients(view);
  if (primary.notes.read_only) {
    return {{Repair::allow_writes, primary,
             "The primary refuses writes, because default_transaction_read_only is on."}};
  }
  return synchronous_standby_is_missing(view);
}

Advices read_only_database(const Cluster_View& view) {
  if (!view.primary || view.primary->notes.read_only_database.empty()) return {};
  return {Advice(Repair::allow_writes, *view.primary,
                 "The database {value} refuses writes, because default_transaction_read_only is on "
                 "there. That may be intended.")
              .with_subject(view.primary->notes.read_only_database)};
}

}  // namespace primgr::situations
