// The primary has a quorum, but standbys cannot reach its server. Clients may still be committing
// there, so primgr vetoes a failover, and only the operator can end this state. The veto also
// outlasts a restart of that primary.

#include <algorithm>

#include "base/format.hpp"
#include "base/time.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/validation.hpp"

namespace primgr::situations {

namespace {

// A rehearsal has tried a connection to the primary's address, and none could be made.
std::optional<bool> is_unreachable_in_rehearsal(const Node_Status& standby,
                                                const Node_Status& primary) {
  const std::optional<Rehearsal>& rehearsal = standby.rehearsal;
  if (!rehearsal) return std::nullopt;
  // A restart of the primary may have changed its listen_addresses since.
  if (primary.notes.started && *primary.notes.started < in_seconds(rehearsal->age))
    return std::nullopt;
  return std::ranges::any_of(rehearsal->failures, [&](const Rehearsal_Failure& failure) {
    return names_equal(failure.unreachable, primary.row.name);
  });
}

// repmgrd's probe needs no login, so a wrong password or pg_hba.conf does not make it fail. A
// repmgrd that waits for an election does not probe, but then the standby would stream.
bool is_missed_by_repmgrd(const Node_Status& standby, const Node_Status& primary) {
  // A standby tries again every wal_retrieve_retry_interval, which is 5 s by default.
  const Time patience = standby.conf.times.monitor * 1s + 10s;
  // A WAL receiver notices a firewall that drops packets only after wal_receiver_timeout.
  const bool receives_wal = standby.lag.streaming && standby.lag.stale.value_or(0s) < patience;
  return standby.row.upstream == primary.row.id && names_as_primary(standby, primary) &&
         standby.notes.repmgrd_runs == true && !receives_wal && !is_held_back(standby) &&
         reaches(standby, primary) &&
         std::min(standby.time_without_upstream(), primary.time_in_state) > patience;
}

// Whether some standby cannot connect to the primary, and none is known to be able to.
bool is_unreachable_for_standbys(const Cluster_View& view) {
  bool has_evidence = false;
  for (const Node_Status* standby : view.standbys) {
    const std::optional<bool> is_unreachable =
        is_missed_by_repmgrd(*standby, *view.primary)
            ? true
            : is_unreachable_in_rehearsal(*standby, *view.primary);
    if (is_unreachable == false) return false;
    if (!is_unreachable && standby->lag.streaming && is_attached(*standby, *view.primary))
      return false;
    has_evidence = has_evidence || is_unreachable == true;
  }
  return has_evidence;
}

// The host and port of a node, as a copy of repmgr.nodes has them.
std::string address_in(const std::vector<Node>& rows, const std::string& name) {
  const Node* row = find_node(rows, name);
  std::vector<std::string> words = split(row ? row->reached_by : "", ' ');
  std::erase_if(words, [](const std::string& word) {
    return !word.starts_with("host=") && !word.starts_with("port=");
  });
  return joined(words, " ");
}

// Where `node` looks for the primary. A standby learns of a new address only by replication.
std::string describe_tried_address(const Node_Status& node, const Node_Status& primary) {
  const std::string& name = primary.row.name;
  const std::string tried = address_in(node.nodes, name), own = address_in(primary.nodes, name);
  if (tried.empty()) return "its registered address";
  if (own.empty() || own == tried) return tried;
  return formatted("{}, although {} is registered with {}", tried, name, own);
}

// The repairs stop a primary with a quorum only if they can see that the standby does not stream.
bool can_confirm_cut(const Node_Status& primary, const Node_Status& standby) {
  return !standby.lag.streaming && reaches(primary, standby);
}

constexpr std::string_view to_fail_over = "To fail over nonetheless";
constexpr std::string_view loses_unsent_commits =
    "The commits that no standby has received from {node} are lost.";

std::string_view describe_failover_after_stop(const Promotion& promotion,
                                              const Node_Status& standby, bool is_vetoed) {
  if (is_vetoed) {
    return "Stop PostgreSQL on {node} in immediate mode. primgr then vetoes the failover too, "
           "because {value}. Clients cannot write until you promote a standby with the command "
           "that primgr --status then shows.";
  }
  if (standby.notes.repmgrd_paused == true) {
    return "Stop PostgreSQL on {node} in immediate mode. repmgrd is paused, so clients cannot "
           "write until you promote a standby with the command that primgr --status then shows.";
  }
  if (promotion.obstacle && promotion.by.empty()) {
    return "Stop PostgreSQL on {node} in immediate mode. Do not wait for repmgrd, but promote a "
           "standby with the command that primgr --status then shows.";
  }
  return "Stop PostgreSQL on {node} in immediate mode. repmgrd can then promote a standby, unless "
         "that has come to lack too many commits.";
}

bool renews_vote_unreached(const Node_Status& primary, const Node_Status& voter) {
  return names_equal(voter.votes_for_unreachable, primary.row.name);
}

Advice reach_primary(const Node_Status& primary, const Node_Status& voter) {
  return Advice(Repair::by_hand, primary, voter,
                "{node} is running, because it keeps renewing the vote of {other}, and clients may "
                "be committing there. {other} gets no answer at {value}. Check the network and the "
                "firewall. If {node} has a new address, give it to the other nodes as the manual "
                "describes in \"Rename or move a node\".")
      .with_value(describe_tried_address(voter, primary));
}

Advices lift_veto(const Cluster_View& view, const Node_Status& winner) {
  const Node_Status& primary = *view.primary;
  const std::string_view why =
      reaches(winner, primary)
          ? "Check the firewall and listen_addresses on {node}: {other} cannot connect to its "
            "PostgreSQL at {value}."
          : "Repair the network between {node} and {other}, which gets no answer at {value}.";
  const Advice step = Advice(Repair::by_hand, primary, winner, why)
                          .with_value(describe_tried_address(winner, primary));
  return or_else(with_veto(view, {step}), "If a corrected setting needs a restart",
                 restart_cut_off_primary(view));
}

// What --validate-failover finds on the winner while view.last has no quorum, as a sentence. Empty:
// no veto stands or is about to begin, or its end would change nothing, because of another
// promotion, a pause or a veto for the loss.
std::string describe_veto_for_last_primary(const Cluster_View& view) {
  if (!view.last || !view.primaries.empty() || !view.promotion.veto.empty()) return {};
  const auto takes_over = [&](const Node_Status& node) {
    return &node != view.last && (node.writes() || node.is_promoting());
  };
  if (std::ranges::any_of(view.all, takes_over)) return {};
  const Node_Status* elected = view.find(view.promotion.by);
  const Node_Status* winner =
      elected ? elected : find_vetoed_standby(view.all, Veto_Cause::primary_in_use);
  if (!winner || winner->notes.repmgrd_paused == true) return {};
  const Repmgrd_State state{
      .name = winner->row.name,
      .primary = view.last->row.name,
      .received = std::max(winner->position, winner->replication.received).value_or(0)};
  const Election_Evidence evidence{.self = state, .reports = view.all};
  const Repmgrd_Times times = with_limits_of(winner->row, winner->conf.times);
  if (const std::optional<Standing_Veto> veto = find_standing_veto(evidence, times)) {
    return "primgr vetoes the failover for another " + describe_duration(veto->time_left) +
           ", because " + veto->reason + ".";
  }
  // The standby's report can be older than the last WAL of an ordinary shutdown.
  const bool is_settled = view.last->time_in_state >= 3s;
  if (!times.asks_primgr || !is_settled || !shutdown_begins_veto(evidence, times)) return {};
  return state.name + " lacks transactions of " + state.primary +
         ", so primgr will veto a failover for more than a minute, unless they arrive.";
}

// The veto against a standby that still streams from a shutdown. It has no deadline, and the
// primary's daemon may be stopped, so only its record shows it. Empty: there is none.
std::string describe_veto_while_streaming(const Cluster_View& view) {
  const Node_Status* winner = find_vetoed_standby(view.all, Veto_Cause::other);
  if (!winner || !winner->lag.streaming || !view.last || !view.primaries.empty() ||
      !view.writers.empty())
    return {};
  return formatted("primgr vetoed the promotion of {} {} ago, because {}.", winner->row.name,
                   describe_duration(winner->veto->ago), winner->veto->reason);
}

}  // namespace

const Node_Status* find_vetoed_successor(const Cluster_View& view) {
  const Node_Status* winner = find_vetoed_standby(view.all, Veto_Cause::primary_in_use);
  if (!winner || !names_as_primary(*winner, *view.primary)) return nullptr;
  // A restart of the primary may have removed the cause, which repmgrd notices only later.
  const std::optional<double>& started = view.primary->notes.started;
  return started && *started < in_seconds(winner->veto->ago) ? nullptr : winner;
}

Advices with_veto(const Cluster_View& view, Advices steps) {
  const Node_Status* winner = find_vetoed_successor(view);
  if (!winner) return steps;
  const Node_Status& primary = *view.primary;
  steps.front().remark = "primgr vetoes the promotion of " + winner->row.name + ", because " +
                         winner->veto->reason + ".";
  const std::string next_veto = find_reported_veto(view.all, *winner);
  return or_else(
      steps, to_fail_over,
      {Advice(can_confirm_cut(primary, *winner) ? Repair::stop : Repair::by_hand, primary, *winner,
              describe_failover_after_stop(view.promotion, *winner, !next_veto.empty()))
           .with_value(next_veto)
           .with_warning(loses_unsent_commits)});
}

Advices start_or_overrule_veto(const Cluster_View& view, const Advices& start,
                               const Node_Status& best) {
  if (start.empty() || view.last->server != Server::stopped ||
      describe_veto_for_last_primary(view).empty())
    return {};
  return or_else(
      start, to_fail_over,
      {Advice(Repair::promote, best, *view.last, promote_instead)
           .with_warning("The commits that {node} has not received from {other} are lost.")});
}

Advices with_deadline_of_veto(const Cluster_View& view, Advices steps) {
  std::string veto = describe_veto_for_last_primary(view);
  if (veto.empty()) veto = describe_veto_while_streaming(view);
  if (veto.empty() || steps.empty()) return steps;
  steps.front().remark = veto;
  if (!view.last->answered || view.last->server == Server::stopped) return steps;
  return or_else(
      steps, to_fail_over,
      {Advice(Repair::by_hand, *view.last,
              "Stop PostgreSQL on {node} in immediate mode, and run primgr --status again.")
           .with_warning(loses_unsent_commits)});
}

Advices restart_cut_off_primary(const Cluster_View& view) {
  for (const Node_Status* standby : view.standbys) {
    if (!can_confirm_cut(*view.primary, *standby)) continue;
    return {
        {Repair::restart, *view.primary, *standby,
         "Restart PostgreSQL on {node} with this repair, which pauses repmgrd meanwhile. A slow "
         "restart would otherwise cause a failover."}};
  }
  return {};
}

const Node_Status* find_voter_of_unreachable_primary(const Cluster_View& view) {
  if (!view.last || view.last->answered || !view.primaries.empty() || !view.writers.empty())
    return nullptr;
  const auto found = std::ranges::find_if(
      view.all, [&](const Node_Status& node) { return renews_vote_unreached(*view.last, node); });
  return found == view.all.end() ? nullptr : &*found;
}

Advices last_primary_is_running(const Cluster_View& view) {
  const Node_Status* voter = find_voter_of_unreachable_primary(view);
  if (!voter) return {};
  return or_else({reach_primary(*view.last, *voter)}, to_fail_over,
                 {Advice(Repair::by_hand, *view.last,
                         "Stop PostgreSQL on {node}, and run primgr --status again.")
                      .with_warning(loses_unsent_commits)});
}

Advices link_is_broken(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status* standby = find_cut_off_standby(view.all, *view.primary);
  if (!standby) return {};
  return {{Repair::by_hand, *view.primary, *standby,
           "Repair the network between {node} and {other}, which other nodes still reach. Do not "
           "stop {node} before {other} has caught up."}};
}

Advices primary_is_unreachable(const Cluster_View& view) {
  if (!view.primary) return {};
  if (const Node_Status* winner = find_vetoed_successor(view)) return lift_veto(view, *winner);
  for (const Node_Status* standby : view.standbys) {
    if (renews_vote_unreached(*view.primary, *standby) && !view.is_heard(*standby))
      return {reach_primary(*view.primary, *standby)};
  }
  if (!is_unreachable_for_standbys(view)) return {};
  return or_else({{Repair::by_hand, *view.primary,
                   "Check listen_addresses and the firewall on {node}: its PostgreSQL is running, "
                   "but no standby can connect to it."}},
                 "If the standbys can connect", detached_node(view));
}

}  // namespace primgr::situations
