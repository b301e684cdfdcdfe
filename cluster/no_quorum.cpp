// One server accepts writes, because it was promoted or has come back, but it has no quorum.

#include <algorithm>

#include "cluster/situations.hpp"

namespace primgr::situations {

namespace {

// Null: the voter's vote counts.
const Voter* find_missing_vote(const Node_Status& writer, const std::string& name) {
  const auto found = std::ranges::find_if(writer.voters, [&](const Voter& voter) {
    return !voter.counts && names_equal(voter.name, name);
  });
  return found == writer.voters.end() ? nullptr : &*found;
}

bool knows_newer_timeline(const Voter& voter) {
  return !voter.counts && voter.why.cause() == Cause::newer_timeline;
}

// Voters remember a timeline that no server has any more. This is certain only if all are up.
Advices restored_from_backup(const Cluster_View& view, const Node_Status& writer) {
  const bool none_is_newer = std::ranges::all_of(view.all, [&](const Node_Status& node) {
    return std::ranges::count(writer.lost, node.row.name) > 0 ||
           (node.is_up() && timeline_of(node) <= timeline_of(writer));
  });
  if (!none_is_newer) return {};
  for (const Voter& voter : writer.voters) {
    const Node_Status* node = view.find(voter.name);
    if (!node || !knows_newer_timeline(voter)) continue;
    return {{Repair::forget_timeline, *node, writer,
             "{node} has voted for a primary on a newer timeline that no server has any more, as "
             "after a restore from a backup."}};
  }
  return {};
}

// `newer`: an unreachable node that was the primary after the writer; null: there is none.
Advices voters_are_unreachable(const Cluster_View& view, const Node_Status& writer,
                               const std::vector<std::string>& silent, const Node_Status* newer) {
  Advice give_up =
      Advice(Repair::declare_lost, writer, "Continue without {value}.").with_value(listed(silent));
  give_up.lost = silent;
  if (newer) {
    give_up.warning = "The commits that the newer primary accepted are lost.";
    return or_else({{Repair::by_hand, *newer, writer,
                     "Start the host of {node}, or repair the network to it: it was the primary "
                     "after {other}, and has newer commits."}},
                   if_gone_for_good, {give_up});
  }
  if (writer.is_unused(true, true) || (writer.is_unused(false, true) && view.standbys.empty())) {
    return {Advice(Repair::by_hand, writer,
                   "A load balancer uses other nodes than {node}, so {value} may be running. "
                   "Repair the network between them, and do not declare any node lost.")
                .with_value(listed(silent))};
  }
  const char* why = writer.reigned()
                        ? "Start the hosts of {value}, or repair the network to them; {node} then "
                          "regains its quorum. If only {node} is cut off, another node may be the "
                          "primary by now."
                        : "Start the hosts of {value}, or repair the network to them; {node} then "
                          "gets its quorum.";
  return or_else({Advice(Repair::by_hand, writer, why).with_value(listed(silent))},
                 "Only if those hosts are gone for good, and stay off", {give_up});
}

// The writer is the right primary. Gets it the missing votes.
Advices win_quorum(const Cluster_View& view, const Node_Status& writer) {
  if (Advices advices = nodes_table_is_locked(view); !advices.empty()) return advices;
  if (!names_as_primary(writer, writer)) return {register_as_primary(writer)};
  if (writer.votes.of == 0) return {};
  if (Advices advices = restored_from_backup(view, writer); !advices.empty()) return advices;

  std::vector<std::string> silent;
  const Node_Status* newer = nullptr;
  for (const Node_Status* voter : view.up_first) {
    const Voter* missing = find_missing_vote(writer, voter->row.name);
    if (!missing || voter == &writer) continue;
    if (!voter->answered) silent.push_back(voter->row.name);
    const Node_Status* named = view.find(voter->primary);
    const bool names_newer = writer.reigned() && named && !named->answered &&
                             std::ranges::count(writer.lost, named->row.name) == 0;
    if (names_newer) newer = named;
    // A witness that knows of a newer primary must not be registered with this one.
    if (voter->is_witness() && (names_newer || knows_newer_timeline(*missing))) continue;
    if (Advices advices = win_vote(view, *voter, writer); !advices.empty()) return advices;
  }
  if (Advices advices = await_start(view, writer); !advices.empty()) return advices;
  for (const Voter& voter : writer.voters) {
    const bool is_unregistered = !view.find(voter.name);
    if (!voter.counts && is_unregistered && is_silence(voter.why.cause())) {
      silent.push_back(voter.name);
    }
  }
  if (!silent.empty()) return voters_are_unreachable(view, writer, silent, newer);
  if (writer.time_in_state < 20s) {
    return {{Repair::wait, writer, "Wait: {node} is asking the other nodes for their votes."}};
  }
  return {Advice(Repair::by_hand, writer, "{node} has no quorum: {value}.")
              .with_value(writer.decision.reason)};
}

}  // namespace

Advice register_as_primary(const Node_Status& node) {
  return {Repair::register_node, node,
          "Register {node}: it accepts writes, but repmgr.nodes does not name it as the primary."};
}

Advices no_quorum(const Cluster_View& view) {
  if (view.primary || view.writers.size() != 1) return {};
  const Node_Status& writer = *view.writers.front();
  const Node_Status* later = view.former_primary;
  if (later && later != &writer && writer.reigned()) {
    return {stop_in_favour_of(writer, *later,
                              "Stop {node}, an old primary: {other} was the primary after it.")};
  }
  for (const Node_Status* standby : view.standbys) {
    const bool is_newer = timeline_of(writer) != 0 && timeline_of(*standby) > timeline_of(writer);
    if (!is_newer || names_as_primary(*standby, writer)) continue;
    return {stop_in_favour_of(
        writer, *standby,
        "Stop {node}, an old primary: {other} follows a node that was promoted after it.")};
  }
  const Node_Status* better = find_better_primary(view, writer);
  if (!better) return win_quorum(view, writer);
  const Advice step_back =
      better->conf.no_data
          ? mount_last_primary(*better)
          : Advice(Repair::stop, writer, *better,
                   "Stop {node}: it was promoted but never had a quorum, and it may lack commits "
                   "that {other} has.");
  return or_else({step_back}, "Only if those commits cannot be recovered",
                 win_quorum(view, writer));
}

}  // namespace primgr::situations
