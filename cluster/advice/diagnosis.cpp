#include "cluster/advice/diagnosis.hpp"

#include <algorithm>

#include "base/time.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/advice/routing.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/advice/time_limits.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/advice/yielding.hpp"

namespace primgr {

namespace {

using Situation = Advices (*)(const Cluster_View&);

// From the most urgent down. The first one that has advice is what --status shows.
constexpr Situation by_urgency[] = {
    situations::two_primaries,            // one of them must stop
    situations::primary_lost_wal,         // a standby has that WAL, and must be promoted
    situations::promotion_is_pending,     // it would discard what another primary commits now
    situations::guess_has_failed,         // what that node reports may be untrue
    situations::votes_do_not_count,       // no wait would help
    situations::failover_under_way,       // it resolves by itself
    situations::wrong_identity,           // the node has no vote
    situations::key_differs,              // the same, and its state is not believed
    situations::last_primary_is_running,  // although no node reaches it
    situations::primgr_is_down,           // nobody can know what its server does
    situations::database_refuses_primgr,  // the same
    situations::two_writers,              // one must stop before the others vote
    situations::no_quorum,                // the others must follow, or are lost
    situations::no_writer,                // start the last primary, or promote a standby
    situations::clients_cannot_write,     // from here on, there is a primary
    situations::primary_is_unreachable,   // no standby could follow it
    situations::writes_are_not_routed,    // clients cannot write
    situations::second_server_is_up,      // it would get the writes if the primary failed
    situations::link_is_broken,           // that standby could take over without the last commits
    situations::primgr_is_too_old,        // it reports too little, and its repairs may be unsafe
    situations::detached_node,            // stop, start, follow, rejoin, clone
    situations::checks_are_too_slow,      // a failover could cause split brain
    situations::timing_differs,           // a new primary would get no quorum
    situations::restart_changes_timing,   // a restart could stop writes
    situations::next_login_would_fail,    // a restart would make the node Down
    situations::timeline_was_given_up,    // a node that remembers it never votes again
    situations::lost_node_is_registered,  // its row would count again
    situations::no_reads,                 // a standby refuses clients, or does not replay
    situations::delayed_voter,            // a failover would lack its vote
    situations::commits_would_wait,       // after a failover, nobody could commit
    situations::wrong_rows,               // the node does not count in a failover
    situations::nodes_table_is_locked,    // a new primary could not be named
    situations::veto_cannot_judge,        // it would veto every failover
    situations::missing_prerequisite,     // there would be no failover, or no rejoin
    situations::standby_is_starting,      // it serves nothing yet
    situations::node_is_gone,             // its vote is missing
    situations::loss_limit_is_not_kept,   // a failover could lose more than was promised
    situations::veto_is_missing,          // a failover could lose any number of commits
    situations::limit_is_too_low,         // a new primary would lack a vote
    situations::timeline_is_abandoned,    // no standby would start again
    situations::rehearsal_has_failed,     // a failover or a restart may fail
    situations::archive_has_gap,          // no backup can be restored to the present
    situations::slot_retains_wal,         // the disk will fill up
    situations::one_route_fails,          // clients have another load balancer
    situations::standby_is_left_out,      // it would get no writes after a failover
    situations::repmgrd_is_waking,        // it resolves by itself
    situations::drained_node,             // it may be intended
    situations::read_only_database,       // it may be intended
    situations::unexpected_standby,       // it may be intended
};

Advices most_urgent(const Cluster_View& view) {
  Step_Choice choice;
  for (const Situation situation : by_urgency) {
    if (choice.offer(situation(view))) break;
  }
  return with_recovery_target_cleared(with_override(view, choice.steps()));
}

// Whether this repair has failed, and nothing suggests that a second attempt would end otherwise.
bool has_just_failed(const Advice& advice) {
  const auto& failed = advice.on->failed_repair;
  const Repair_Definition* repair = find_repair(advice.repair);
  if (!failed || !repair || failed->name != repair->name) return false;
  // The stop that failed concerned an earlier run of the server.
  const bool has_restarted = is_within(advice.on->notes.started, failed->ago);
  if (advice.repair == Repair::stop && has_restarted) return false;
  if (advice.targets().empty()) return true;
  if (repair->targets == Targets::value) return failed->target == advice.value;
  const Node_Status& target = *advice.other;
  const bool target_has_changed = (target.answered && target.time_in_state < failed->ago) ||
                                  is_within(target.notes.configured, failed->ago);
  return names_equal(failed->target, target.row.name) && !target_has_changed;
}

Advices report_failure(const Advice& advice) {
  const Failed_Repair& failed = *advice.on->failed_repair;
  const std::string event = describe_duration(failed.ago) + " ago: " + failed.cause;
  Advice report(Repair::by_hand, *advice.on, "On {node}, the repair {value}");
  report.value = failed.name + (failed.needs_yes ? " was refused " : " failed ") + event;
  report.when = advice.when;
  if (!failed.needs_yes) return {report};
  Advice insist = advice;
  insist.with_yes = true;
  return or_else({report}, "Only if that loss is acceptable", {insist});
}

// An alternative keeps its own condition, which may be what makes it safe.
Advice as_retry(Advice advice) {
  if (advice.when.empty()) {
    advice.when = "When the cause of that failure on {node} is corrected";
  } else {
    advice.remark = "First correct the cause of its last failure.";
  }
  return advice;
}

// A host runs one repair at a time, and the states through which that one passes need no other.
Advices with_running_repairs(const Advices& advices) {
  const auto is_busy = [&](const Node_Status* node) {
    return node->running_repair && std::ranges::any_of(advices, [&](const Advice& advice) {
             return advice.on == node && find_repair(advice.repair);
           });
  };
  Advices shown;
  for (const Advice& advice : advices) {
    if (!is_busy(advice.on)) {
      shown.push_back(advice);
    } else if (!std::ranges::contains(shown, advice.on, &Advice::on)) {
      const Running_Repair& running = *advice.on->running_repair;
      Advice& notice = shown.emplace_back(
          Repair::by_hand, *advice.on,
          "On {node}, the repair {value}. Let it finish; its output shows its progress.");
      notice.value = running.name + " has been running for " + describe_duration(running.ago);
      notice.when = advice.when;
    }
  }
  return shown;
}

}  // namespace

Advices diagnose(const Cluster_View& view) {
  Advices advices, retries;
  for (const Advice& advice : with_cause_first(most_urgent(view))) {
    const Advices shown = has_just_failed(advice) ? report_failure(advice) : Advices{advice};
    advices.append_range(shown);
    if (has_just_failed(advice) && !advice.on->failed_repair->needs_yes)
      retries.push_back(as_retry(advice));
  }
  // These come last, so that the first command is one that can help now.
  advices.append_range(retries);
  return with_running_repairs(situations::with_deadline_of_veto(view, advices));
}

Advices find_repairs_for(const Cluster_View& view, const Node_Status& node) {
  Advices repairs;
  const auto add = [&](const Advices& advices) {
    for (const Advice& advice : advices) {
      const bool is_here = names_equal(advice.on->row.name, node.row.name);
      // The repair alone would not add the timeouts.
      if (is_here && find_repair(advice.repair) && advice.timeouts_in.empty())
        repairs.push_back(advice);
    }
  };
  add(most_urgent(view));
  if (!view.primary || view.lacks_wal == view.primary) return repairs;
  if (find_failed_guess(node) != Guess::none) return repairs;
  add(situations::reattach(view, node));
  for (const Situation situation : by_urgency) add(situation(view));
  // This repair acts on all nodes, so it may run on any. Its condition keeps it from being offered.
  const auto is_paused = [](const Node_Status& any) { return any.notes.repmgrd_paused == true; };
  if (node.is_up() && std::ranges::any_of(view.all, is_paused)) {
    repairs.emplace_back(Repair::unpause_repmgrd, node, "repmgrd is paused.");
    repairs.back().when = "If the pause is no longer needed";
  }
  // PostgreSQL ends this conflict by itself, so --status does not advise this.
  if (node.notes.replay_blocked && node.lag.conflict_ends) {
    repairs.emplace_back(Repair::cancel_queries, node, "Queries on {node} block WAL replay.");
    repairs.back().when = "If replay cannot wait for max_standby_streaming_delay";
  }
  // Only its operator knows whether it is meant to be a node, so --status does not advise this.
  if (std::ranges::contains(find_unregistered_replicas(*view.primary), node.row.name)) {
    repairs.emplace_back(Repair::register_node, node, *view.primary,
                         "{node} follows {other}, but has no vote because repmgr.nodes does not "
                         "list it. If it is meant to be a node, register it.");
  }
  // As a due repair, it ends only when the daemon reports the new row, which the command of the
  // next node needs. Its condition keeps it from being offered.
  if (is_due_for_time_limits(view, node, Repair::register_node) &&
      !find_upstream_without_time_limits(view, node)) {
    repairs.push_back(apply_time_limits(Repair::register_node, node));
    repairs.back().when = "If repmgr.conf has them";
  }
  return repairs;
}

}  // namespace primgr
