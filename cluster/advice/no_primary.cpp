// No server accepts writes: start the last primary, wait for repmgrd, or promote a standby.

#include <algorithm>

#include "base/time.hpp"
#include "cluster/advice/settling.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/advice/yielding.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/reports/leases.hpp"
#include "node/rules/voting.hpp"

namespace primgr::situations {

namespace {

// A node that may have been promoted after the last primary. Null: all others have stayed standbys.
const Node_Status* find_possible_successor(const Cluster_View& view) {
  const auto found = std::ranges::find_if(view.all, [&](const Node_Status& node) {
    return &node != view.last && !node.is_witness() && !node.is_standby() &&
           (!node.answered || node.wrote() || node.history.empty());
  });
  return found == view.all.end() ? nullptr : &*found;
}

Advice start_last_primary(const Cluster_View& view) {
  for (const Node_Status* standby : view.standbys) {
    if (standby->notes.promotion_pending.has_value()) continue;
    return {Repair::start, *view.last, *standby,
            "Start PostgreSQL on {node}, the last primary. {other} does not report whether it is "
            "being promoted, so the repair checks that first."};
  }
  if (const Node_Status* other = find_possible_successor(view)) {
    return {Repair::start, *view.last, *other,
            is_overtaken(view, *other)
                ? "Start PostgreSQL on {node}, the last primary, which has overtaken the promotion "
                  "of {other}."
                : "Start PostgreSQL on {node}, the last primary. It is not known whether {other} "
                  "has commits that {node} lacks."};
  }
  return {Repair::start, *view.last,
          "Start PostgreSQL on {node}, the last primary. No commits are lost."};
}

Advice end_shutdown(const Node_Status& node) {
  return {Repair::restart, node,
          "Restart PostgreSQL on {node}, the last primary: its shutdown has not finished, as when "
          "archive_command hangs. Its commits are kept."};
}

// Starts the last primary if it is stopped, or else a server that may have more WAL than the rest.
Advices start_a_server(const Cluster_View& view) {
  const Node_Status* last = view.last;
  if (last && last->server == Server::silent) {
    return {{Repair::restart, *last, "Restart PostgreSQL on {node}, the last primary: it hangs."}};
  }
  if (last && last->server == Server::stopping && last != view.lacks_wal) {
    return {end_shutdown(*last)};
  }
  if (last && last->server == Server::stopped) {
    if (last->conf.no_data) return {mount_last_primary(*last)};
    if (last != view.lacks_wal) return {start_last_primary(view)};
  }
  for (const Node_Status& node : view.all) {
    if (last && node.row.type == "standby" && node.hangs()) {
      return {{Repair::restart, node, *last,
               "Restart PostgreSQL on {node}: it hangs, and may have more WAL than the other "
               "standbys."}};
    }
    if (!is_safe_to_start(node)) continue;
    if (!last) {
      return {{Repair::start, node,
               "No server is running, and the last primary is not known. Start the standby {node}, "
               "which is safe and knows the last primary."}};
    }
    if (node.row.type == "standby") {
      return {{Repair::start, node, *last,
               "Start {node}: {other} does not answer, and {node} may have more WAL than the other "
               "standbys."}};
    }
  }
  return {};
}

// Whether the last primary may still have a quorum on the other side of a network partition.
bool may_run_elsewhere(const Cluster_View& view) {
  std::size_t voters = 0;
  std::size_t answering = 0;
  for (const Node_Status& node : view.all) {
    if (!have_same_voters(view.all, *view.last, node)) continue;
    ++voters;
    if (node.answered) ++answering;
  }
  return answering < votes_needed(voters);
}

Time time_until_promotion(const Promotion& promotion, const Node_Status& last) {
  // Its timeouts are not known if repmgr.conf was changed after repmgrd had read it.
  if (!promotion.times) return promotion.obstacle ? 0s : 60s;
  Repmgrd_Times times = *promotion.times;
  times.vote_lease = times.check_delay = 0s;  // repmgrd waits for no lease
  if (last.notes.end.was_shut_down) return times.after_failed_restart();
  return last.answered ? times.after_crash()
                       : times.after_lost_host().value_or(times.after_crash());
}

// How long ago the last primary failed. The clock of the repmgrd that has to act runs whichever
// node is lost. It stands still only while that repmgrd sees a server which the daemons cannot use,
// and then the age of the primary's position grows.
Time time_since_failure(const Node_Status& last, const Node_Status& candidate) {
  const std::optional<Primary_Position>& position = candidate.primary_position;
  const bool has_position = position && names_equal(position->name, last.row.name);
  return std::max({candidate.time_without_upstream(), candidate.lag.stale.value_or(Time::zero()),
                   has_position ? position->age : Time::zero(), last.time_in_state});
}

// Waits while repmgrd can still be expected to promote a standby. Empty: it cannot be at all.
Advices await_repmgrd(const Cluster_View& view) {
  const Node_Status& last = *view.last;
  const Node_Status* candidate = view.find(view.promotion.by);
  const Time expected = time_until_promotion(view.promotion, last);
  if (!candidate || expected <= 0s) return {};
  return {wait_until(
      Advice(Repair::wait, *candidate, last,
             "Wait: repmgrd will promote {node} about {value} after {other} failed.")
          .with_value(describe_duration(expected)),
      time_since_failure(last, *candidate), 2 * expected + 10s,
      "repmgrd should have promoted {node} about {value} after {other} failed, which is overdue. "
      "Start the host of {other}, or check repmgrd's log on {node}.")};
}

bool is_proven_lossless(const Cluster_View& view, const Node_Status& standby) {
  const Wal_Account account = reported_account(view.all, standby);
  return standby.conf.max_loss.is_zero() &&
         find_gap_in_proof(account, account.at(standby.row.name)).empty();
}

// Says what the awaited promotion is known to lose, and how to prevent that.
Advices with_known_loss(const Cluster_View& view, Advice wait, const Advices& start) {
  const Node_Status &winner = *wait.on, &last = *view.last;
  const Wal_Account account = reported_account(view.all, winner);
  const Standby_Wal& wal = account.at(winner.row.name);
  if (!lacks_commits(account, wal) || is_proven_lossless(view, winner)) return {wait};
  wait.remark = describe_lacking_wal(account, wal) + ".";
  wait.warning = "The commits in that WAL are lost when {node} is promoted.";
  constexpr std::string_view to_keep = "To keep those commits, before that promotion";
  if (!last.answered) return or_else({wait}, to_keep, {start_host_of(last)});
  return or_else({wait}, to_keep, !start.empty() && start.front().on == &last ? start : Advices());
}

Advices no_standby_runs(const Cluster_View& view, Advices start) {
  if (start.empty()) {
    return {{Repair::by_hand, *view.last,
             "Start the host of {node}, the last primary: no running server has its data."}};
  }
  for (const Node_Status& node : view.all) {
    if (&node == view.last || &node == start.front().on || !is_safe_to_start(node)) continue;
    return or_else(start, "If it does not start",
                   {{Repair::start, node, "Start the standby {node}, which is always safe."}});
  }
  return start;
}

// `overdue`: the failover that repmgrd should have made; empty: none was expected.
Advices start_or_promote(const Cluster_View& view, const Advices& start, const Node_Status& best,
                         const Advices& overdue) {
  const Node_Status& last = *view.last;
  // After this time, a start has been tried already or nobody is in a hurry.
  constexpr Time long_stopped = 30s;
  // Positions do not compare if the standby has followed another promotion.
  const bool has_all = !start.empty() && start.front().on == &last && has_all_wal_of(best, last) &&
                       std::ranges::none_of(view.all, is_promoted_without_quorum);
  const std::optional<Failover_Votes> votes = foresee_quorum(view.all, best);
  const bool would_have_quorum = !votes || votes->enough();
  // A server that was shut down can be expected to start, which loses nothing. The position that
  // its daemon has last read is not the end of its WAL, so a promotion always has its warning.
  const bool may_not_start =
      last.conf.no_space || (!last.notes.end.was_shut_down && last.time_in_state > long_stopped);
  if (has_all && would_have_quorum && last.server != Server::stopping && may_not_start) {
    return or_else({{Repair::promote, best, last,
                     "Promote {node}: {other} is down, and {node} has the WAL that {other} last "
                     "reported. {other} must then not be started before it has rejoined."}},
                   "If the primary was stopped on purpose", start);
  }
  std::string_view why = promote_instead;
  if (start.empty() && overdue.empty()) {
    why =
        "Promote {node}: {other} does not answer, and repmgrd will not promote a standby. If the "
        "host of {other} can come back soon, wait for it instead.";
  }
  if (last.is_standby()) {
    why =
        "Promote {node}: {other}, the last primary, has come back as a standby, so repmgrd holds "
        "no election.";
  }
  if (&last == view.lacks_wal) why = "Promote {node}: it has commits that {other} has lost.";
  Advices promote = {{Repair::promote, best, last, why}};
  if (&best == &last) {
    promote = {Advice(Repair::promote, last,
                      "Promote {node} again: it was the last primary, and has come back as a "
                      "standby, so repmgrd holds no election.")
                   .with_warning("If {node} was restored, its commits since the backup are lost.")};
  }
  promote = {with_consent_if_needed(view, promote.front())};

  constexpr std::string_view if_no_partition =
      "If it cannot start, and no primary is running behind a network partition";
  const bool may_run = may_run_elsewhere(view);
  if (!start.empty()) {
    return or_else(start, may_run ? if_no_partition : "If it does not start", promote);
  }
  if (view.starting) {
    return or_else(
        {wait_for_recovery({Repair::wait, *view.starting, last,
                            "Wait: PostgreSQL on {node} is starting, and may have more WAL."})},
        may_run ? if_no_partition : "If its log says that WAL is missing", promote);
  }
  // A standby that has never streamed has just booted, and the primary's host may boot next.
  const bool may_bring_wal = !last.answered && promote.front().with_yes;
  if (!last.is_standby() && (may_run || !best.streamed || may_bring_wal))
    return or_else({start_host_of(last)}, if_gone_for_good, promote);
  // The last primary may be a standby because it has been replaced.
  if (const Node_Status* other = last.is_standby() ? find_possible_successor(view) : nullptr) {
    return or_else({{Repair::by_hand, *other, last,
                     "Start the host of {node}, or repair the network to it: {other}, the last "
                     "known primary, is a standby now, and {node} may have replaced it."}},
                   if_gone_for_good, promote);
  }
  if (overdue.empty() || &last == view.lacks_wal || is_proven_lossless(view, best)) return promote;
  return or_else(overdue, if_clients_cannot_wait, promote);
}

Advices replace_or_start(const Cluster_View& view, const Advices& start) {
  const Node_Status* best = view.best_standby();
  if (!best) return no_standby_runs(view, start);
  if (Advices vetoed = failover_is_vetoed(view, start, *best); !vetoed.empty()) return vetoed;
  if (Advices kept = start_or_overrule_veto(view, start, *best); !kept.empty()) return kept;
  const Advices wait = await_repmgrd(view);
  if (wait.empty() || is_overdue(wait)) return start_or_promote(view, start, *best, wait);
  return with_known_loss(view, wait.front(), start);
}

// Whether the voter follows the writer, but may have granted another lease within `time`: before
// the writer's promotion or boot, before its own boot, or while it still followed the old primary.
// It asks that node for its position for as long as it follows it.
bool may_be_bound(const Node_Status& voter, const Node_Status& writer, Time time) {
  if (!names_as_primary(voter, writer) || holds_void(voter, writer)) return false;
  const std::optional<Primary_Position>& last = voter.primary_position;
  return writer.time_in_state < time || (voter.uptime > 0s && voter.uptime < time) ||
         (last && !names_equal(last->name, writer.row.name) && last->age < time);
}

// Empty: the end of the leases would give the writer no quorum.
Advices await_leases(const Cluster_View& view, const Node_Status& writer) {
  const Time lease = wait_for_leases(view.all, writer), limit = lease + 2s;
  const auto bound = std::ranges::count_if(writer.voters, [&](const Voter& vote) {
    const Node_Status* voter = view.find(vote.name);
    return !vote.counts && voter && may_be_bound(*voter, writer, limit);
  });
  if (bound == 0 || writer.votes.counted + static_cast<std::size_t>(bound) < writer.votes.needed)
    return {};
  return {Advice(Repair::wait, writer,
                 "Wait: {node} gets its votes when earlier leases have expired, which takes up "
                 "to {value}.")
              .with_value(describe_duration(lease))};
}

// A switchover pauses repmgrd, and shuts the primary down before it promotes the standby. Commits
// on a primary that is started in between would be lost.
Advices after_switchover(const Cluster_View& view, Advices steps) {
  const Node_Status& last = *view.last;
  if (!is_repmgrd_paused(view) || !last.notes.end.was_shut_down ||
      last.time_in_state >= time_to_settle)
    return steps;
  steps.front().when = "If no switchover or restart is running";
  steps.insert(steps.begin(), Advice(Repair::wait, last,
                                     "Wait up to {value}: {node} has just been shut down while "
                                     "repmgrd is paused, as in a switchover.")
                                  .with_value(describe_duration(time_to_settle)));
  return steps;
}

}  // namespace

Advice start_host_of(const Node_Status& last) {
  return {Repair::by_hand, last,
          "Start the host of {node}, the last primary, or repair the network to it."};
}

Advice mount_last_primary(const Node_Status& node) {
  return {Repair::by_hand, node,
          "The data directory of {node}, the last primary, is empty. If its disk is not mounted, "
          "mount it and start the server, to keep its commits."};
}

// A request to promote cannot be withdrawn, but a restart forgets it.
Advices promotion_is_pending(const Cluster_View& view) {
  const auto found = std::ranges::find_if(view.standbys, &Node_Status::is_promoting);
  if (found == view.standbys.end()) return {};
  const Node_Status& node = **found;
  const std::string& cause = node.notes.promotion_waits_for;
  if (const Node_Status* primary = view.primary ? view.primary : find_overtaker(view, node)) {
    return {
        Advice(Repair::restart, node, *primary,
               "Restart PostgreSQL on {node}, to cancel its promotion, which waits for {value}. "
               "{other} has been the primary since, and its commits would be lost if {node} took "
               "over.")
            .with_value(cause)};
  }
  const Advices wait = {wait_for_recovery(
      Advice(Repair::wait, node,
             "Wait: {node} is being promoted, and waits for {value}. Do not start the old primary: "
             "what it commits from now on would be lost.")
          .with_value(cause),
      "{node} is being promoted, and waits for {value}, which is overdue. Check its log. Do not "
      "start the old primary: what it commits from now on would be lost.")};
  if (cause == "queries") {
    return or_else(
        wait, if_clients_cannot_wait,
        {{Repair::cancel_queries, node, "Long transactions on {node} block WAL replay."}});
  }
  return or_else(wait, "If the promotion cannot finish",
                 {{Repair::restart, node, "Restart PostgreSQL on {node}, which cancels it."}});
}

Advices failover_under_way(const Cluster_View& view) {
  if (view.primary) return {};
  for (const Node_Status* writer : view.writers) {
    if (view.starting && is_yielding(*writer) && view.starting == view.find(writer->yields_to))
      return resolve_yielding(view, *writer);
  }
  if (view.starting && (!view.last || view.starting == view.last)) {
    Advices wait = {wait_for_recovery(
        {Repair::wait, *view.starting, "Wait: PostgreSQL on {node} is starting."})};
    const Node_Status* best = is_overdue(wait) ? view.best_standby() : nullptr;
    if (!best || !view.last) return wait;
    const Advice promote(Repair::promote, *best, *view.last, promote_instead);
    return or_else(wait, if_clients_cannot_wait, {with_consent_if_needed(view, promote)});
  }
  const Node_Status* last = view.last;
  if (last && last->server == Server::stopping && !last->hangs() && last != view.lacks_wal &&
      view.writers.empty()) {
    return or_else({{Repair::wait, *last, "Wait: PostgreSQL on {node} is shutting down."}},
                   if_clients_cannot_wait, {end_shutdown(*last)});
  }
  for (const Node_Status* writer : view.writers) {
    if (writer->decision.reason.cause() != Cause::awaits_promotion) continue;
    const auto promoted = std::ranges::find_if(view.writers, [&](const Node_Status* other) {
      return other != writer && !is_overtaken(view, *other);
    });
    const bool is_known = promoted != view.writers.end();
    if (!writer->clients_blocked.empty())
      return is_known ? old_primary_gives_way(view, *writer, **promoted) : admit_clients(*writer);
    // Its daemon ends this wait after promotion_wait.
    return {Advice(Repair::wait, *writer,
                   "Wait: {value} has been promoted, and {node}, the old primary, is waiting for "
                   "the outcome. Within seconds, one of them becomes the primary.")
                .with_value(is_known ? (*promoted)->row.name : "another node")};
  }
  for (const Node_Status* writer : view.writers) {
    if (Advices wait = await_leases(view, *writer); !wait.empty()) return wait;
  }
  constexpr Time time_for_answers = 6s;
  for (const Node_Status* writer : view.writers) {
    if (writer->time_in_state >= time_for_answers) continue;
    return {{Repair::wait, *writer, "Wait: {node} is asking the other nodes for their votes."}};
  }
  return {};
}

Advices no_writer(const Cluster_View& view) {
  if (view.primary || !view.writers.empty()) return {};
  // A promotion or a start that is overdue may still finish.
  if (std::ranges::any_of(view.standbys, &Node_Status::is_promoting)) return {};
  Advices start = start_a_server(view);
  // Without `last`, no primgr has read repmgr.nodes since it started.
  if (!view.last || view.last == view.starting) return start;
  const Node_Status& last = *view.last;
  if (last.is_standby() && !last.notes.recovery_target.empty()) {
    return {Advice(Repair::by_hand, last,
                   "{node}, the last primary, is being restored and has stopped at its {value}. "
                   "When its data are right, end the recovery there with pg_wal_replay_resume(), "
                   "and make the other nodes its standbys.")
                .with_value(last.notes.recovery_target)};
  }
  const Advices advices = after_switchover(view, replace_or_start(view, start));
  const auto promoted = std::ranges::find_if(view.all, [&](const Node_Status& node) {
    return &node != &last && is_promoted_without_quorum(node) && !is_overtaken(view, node);
  });
  return promoted == view.all.end() ? advices : after_replay(view, *promoted, advices);
}

}  // namespace primgr::situations
