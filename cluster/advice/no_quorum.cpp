// One server accepts writes, because it was promoted or has come back, but it has no quorum,
// or a voter refuses it.

#include <algorithm>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/advice/yielding.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr::situations {

namespace {

constexpr std::string_view if_commits_are_gone = "Only if those commits cannot be recovered";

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

// The voter refuses the writer because it remembers a newer timeline. Empty: a server has that
// timeline, or may have it because it is down and has not been declared lost.
Advices forget_vanished_timeline(const Cluster_View& view, const Node_Status& voter,
                                 const Node_Status& writer) {
  const bool none_is_newer = std::ranges::all_of(view.all, [&](const Node_Status& node) {
    return node.is_up() ? timeline_of(node) <= timeline_of(writer)
                        : std::ranges::contains(writer.lost, node.row.name);
  });
  if (!none_is_newer) return {};
  return {{Repair::forget_timeline, voter, writer,
           "{node} has voted for a primary on a newer timeline that no server has any more, as "
           "after a restore from a backup or after --lost."}};
}

Advices restored_from_backup(const Cluster_View& view, const Node_Status& writer) {
  for (const Voter& voter : writer.voters) {
    const Node_Status* node = view.find(voter.name);
    if (node && knows_newer_timeline(voter)) return forget_vanished_timeline(view, *node, writer);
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
  Step_Choice choice;
  for (const Node_Status* voter : view.up_first) {
    const Voter* missing = find_missing_vote(writer, voter->row.name);
    if (!missing || voter == &writer) continue;
    if (missing->why.cause() == Cause::overtaken) continue;  // it names the writer already
    if (!voter->answered) silent.push_back(voter->row.name);
    const Node_Status* named = view.find(voter->primary);
    const bool names_newer = writer.reigned() && named && !named->answered &&
                             !std::ranges::contains(writer.lost, named->row.name);
    if (names_newer) newer = named;
    // A witness that knows of a newer primary must not be registered with this one.
    if (voter->is_witness() && (names_newer || knows_newer_timeline(*missing))) continue;
    if (choice.offer(win_vote(view, *voter, writer))) return choice.steps();
  }
  if (choice.offer(await_start(view, writer))) return choice.steps();
  for (const Voter& voter : writer.voters) {
    const bool is_unregistered = !view.find(voter.name);
    if (!voter.counts && is_unregistered && is_silence(voter.why.cause())) {
      silent.push_back(voter.name);
    }
  }
  if (!silent.empty()) choice.offer(voters_are_unreachable(view, writer, silent, newer));
  if (!choice.steps().empty()) return choice.steps();
  // The primary of another site is no voter, so it is not among the silent ones.
  if (const Node_Status* other = view.find(writer.yields_to); other && !other->answered) {
    Advice start = start_host_of_better_primary(*other, writer);
    start.remark = start.fill(
        "Only if it is gone for good, run primgr --forget-timeline on {other} and on each of its "
        "voters.");
    return {start};
  }
  if (writer.time_in_state < wait_for_leases(view.all, writer) + 16s) {
    return {{Repair::wait, writer, "Wait: {node} is asking the other nodes for their votes."}};
  }
  return {Advice(Repair::by_hand, writer, "{node} has no quorum: {value}.")
              .with_value(writer.decision.reason)};
}

// The writer has just been promoted, and a vote that it lacks is on its way.
Advices await_voters(const Cluster_View& view, const Node_Status& writer) {
  if (writer.reigned() || !names_as_primary(writer, writer)) return {};
  Step_Choice choice;
  for (const Node_Status& voter : view.all) {
    if (!find_missing_vote(writer, voter.row.name)) continue;
    if (find_follow_obstacle(view.all, voter, writer)) continue;
    const Advices wait = await_voter(voter, writer);
    if (wait.empty()) continue;
    Advices repairs = win_vote(view, voter, writer);
    std::erase_if(repairs, [](const Advice& advice) {
      return advice.repair == Repair::wait || advice.is_overdue;
    });
    if (choice.offer(or_else(wait, if_it_stands_still, repairs))) break;
  }
  return choice.steps();
}

// `steps`, unless a vote for the writer is on its way.
Advices after_voters(const Cluster_View& view, const Node_Status& writer, const Advices& steps) {
  Step_Choice choice;
  if (!choice.offer(await_voters(view, writer))) choice.offer(steps);
  return choice.steps();
}

Advice step_back(const Cluster_View& view, const Node_Status& writer, const Node_Status& better) {
  return better.conf.no_data ? mount_last_primary(better) : stop_promoted(view, writer, better);
}

// The operator prefers the overtaken node to the commits since its promotion.
Advices keep_overtaken_promotion(const Cluster_View& view, const Node_Status& writer) {
  // The vote of a node whose server is down would not count.
  const auto voter = std::ranges::find_if(view.up_first, [&](const Node_Status* node) {
    return node->is_up() && holds_void(*node, writer);
  });
  Advices keep =
      voter == view.up_first.end()
          ? win_quorum(view, writer)
          : Advices{{Repair::forget_timeline, **voter, writer,
                     *voter == &writer
                         ? "Let {node} become the primary, although its promotion is void."
                         : "Let {node} vote for {other}, although its promotion is void."}};
  for (Advice& advice : keep) {
    advice.warning = "Any commits that were acknowledged after the promotion of {other} are lost.";
  }
  return keep;
}

Advices undo_overtaken_promotion(const Cluster_View& view, const Node_Status& writer) {
  const Node_Status* better = find_better_primary(view, writer);
  const Advice undo =
      better ? step_back(view, writer, *better)
             : Advice(Repair::by_hand, *find_overtaker(view, writer), writer,
                      "Bring {node} back, or repair the network to it. The promotion of {other} "
                      "counts as overtaken by {node}, so {other} may lack acknowledged commits.");
  return or_else({undo},
                 "Only if those commits cannot be recovered, or you have stopped the last primary "
                 "in order to fail over",
                 keep_overtaken_promotion(view, writer));
}

// A voter that was down while the writer rejoined may refuse it because of an outdated record.
Advices overrule_refusal(const Cluster_View& view, const Node_Status& writer) {
  for (const Voter& voter : writer.voters) {
    const Node_Status* node = view.find(voter.name);
    if (!node || voter.counts || voter.why.cause() != Cause::overtaken) continue;
    return {Advice(Repair::forget_timeline, *node, writer,
                   "Let {node} vote for {other}, which it refuses as overtaken.")
                .with_warning("If another node was the primary after {other}, {other} may lack its "
                              "commits, and they are lost.")};
  }
  return {};
}

// The writer lacks the commits of a later primary, and a node whose server is down has voted for
// that primary. To win that node's vote, the writer would have it rejoined.
Advices yield_to_stopped_node(const Cluster_View& view, const Node_Status& writer) {
  const Node_Status* voter = find_voter_of_successor(view.all, writer);
  if (!voter || !voter->is_down_with_data()) return {};
  // Once the writer is stopped, nothing shows whether it is that primary, restored to older data.
  const Advice first =
      is_safe_to_start(*voter)
          ? Advice(Repair::start, *voter, writer,
                   "Start the standby {node}: it has voted for a primary on a newer timeline, "
                   "whose commits {other} lacks.")
          : stop_in_favour_of(writer, *voter,
                              "Stop {node}, an old primary: {other} has voted for a primary on a "
                              "newer timeline, whose commits {node} lacks.");
  return or_else(
      {first},
      "Only if the cluster was restored from a backup, or those commits cannot be recovered",
      {Advice(Repair::forget_timeline, *voter, writer, "Let {node} vote for {other} again.")
           .with_warning("The commits of that newer timeline are lost.")});
}

Advices keep_or_replace(const Cluster_View& view, const Node_Status& writer) {
  // To stop the writer would lead back to it, or its own daemon is about to decide.
  if (yields_to_earlier_primary(view, writer) ||
      writer.decision.reason.cause() == Cause::other_site)
    return resolve_yielding(view, writer);
  const Node_Status* later = view.former_primary;
  if (later && later != &writer && writer.reigned()) {
    Advice stop =
        stop_in_favour_of(writer, *later,
                          "Stop {node}, an old primary: {other} was the primary after it, "
                          "and may have commits that {node} lacks.");
    if (later->server == Server::stopped) stop.remark = stop.fill("Then {other} can be started.");
    return {stop};
  }
  for (const Node_Status* standby : view.standbys) {
    const bool is_newer = timeline_of(writer) != 0 && timeline_of(*standby) > timeline_of(writer);
    if (!is_newer || names_as_primary(*standby, writer)) continue;
    const Node_Status* promoted = view.find(standby->primary);
    if (promoted && is_overtaken(view, *promoted)) continue;
    return {stop_in_favour_of(
        writer, *standby,
        "Stop {node}, an old primary: {other} follows a node that was promoted after it.")};
  }
  if (is_overtaken(view, writer)) return undo_overtaken_promotion(view, writer);
  const Node_Status* better = find_better_primary(view, writer);
  if (!better) {
    if (Advices advices = resolve_yielding(view, writer); !advices.empty()) return advices;
    if (Advices advices = yield_to_stopped_node(view, writer); !advices.empty()) return advices;
    return after_voters(view, writer, win_quorum(view, writer));
  }
  const Advices back =
      or_else({step_back(view, writer, *better)}, if_commits_are_gone, win_quorum(view, writer));
  return after_voters(view, writer, better->is_standby() ? back : after_replay(view, writer, back));
}

}  // namespace

Advice register_as_primary(const Node_Status& node) {
  return {Repair::register_node, node,
          "Register {node}: it accepts writes, but repmgr.nodes does not name it as the primary."};
}

// The old primary does not return while it admits no clients and `promoted` runs, so one of those
// has to change. A standby that has streamed past the promotion has commits that only a restart of
// the old primary keeps.
Advices old_primary_gives_way(const Cluster_View& view, const Node_Status& old,
                              const Node_Status& promoted) {
  const bool has_forked = std::ranges::any_of(view.standbys, [&](const Node_Status* standby) {
    return has_wal_past_promotion(*standby, promoted);
  });
  if (has_forked && !is_timeline_taken_up(view, promoted)) return admit_clients(old);
  return after_voters(view, promoted, win_quorum(view, promoted));
}

Advices no_quorum(const Cluster_View& view) {
  if (view.primary || view.writers.size() != 1) return {};
  const Node_Status& writer = *view.writers.front();
  Advices advices = keep_or_replace(view, writer);
  if (std::ranges::contains(advices, Repair::forget_timeline, &Advice::repair)) return advices;
  return or_else(advices, "Only if no other node was the primary after {other}",
                 overrule_refusal(view, writer));
}

// The primary does not list a node that is declared lost among its voters, so the node's own report
// must show that it refuses.
Advices timeline_was_given_up(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status& primary = *view.primary;
  for (const Node_Status& node : view.all) {
    const bool can_vote = node.is_up() && have_same_voters(view.all, node, primary);
    if (can_vote && remembers_higher_timeline(node, primary))
      return forget_vanished_timeline(view, node, primary);
  }
  return {};
}

}  // namespace primgr::situations
