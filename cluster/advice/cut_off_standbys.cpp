// The primary has a quorum, but standbys cannot reach its server. Clients may still be committing
// there, so primgr vetoes a failover, and only the operator can end this state.

#include <algorithm>

#include "cluster/advice/situations.hpp"

namespace primgr::situations {

namespace {

// A rehearsal has tried a connection to the primary's address, and none could be made.
std::optional<bool> is_unreachable_in_rehearsal(const Node_Status& standby,
                                                const Node_Status& primary) {
  const std::optional<Rehearsal>& rehearsal = standby.rehearsal;
  if (!rehearsal || rehearsal->is_too_old()) return std::nullopt;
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

// The repair stops a primary with a quorum only if it can see that the standby does not stream.
Advices fail_over_nonetheless(const Node_Status& primary, const Node_Status& standby) {
  const bool is_confirmed = !standby.lag.streaming && reaches(primary, standby);
  return {Advice(is_confirmed ? Repair::stop : Repair::by_hand, primary, standby,
                 "Stop PostgreSQL on {node}. repmgrd can then promote a standby.")
              .with_warning("The commits that no standby has received from {node} are lost.")};
}

Advices lift_veto(const Node_Status& primary, const Node_Status& winner) {
  const std::string_view why =
      reaches(winner, primary)
          ? "Check the firewall and listen_addresses on {node}: {other} cannot connect to its "
            "PostgreSQL. primgr vetoes the promotion of {other}, because {value}."
          : "Repair the network between {node} and {other}. primgr vetoes the promotion of "
            "{other}, because {value}.";
  return or_else({Advice(Repair::by_hand, primary, winner, why).with_value(winner.veto->reason)},
                 "To fail over nonetheless", fail_over_nonetheless(primary, winner));
}

}  // namespace

const Node_Status* find_vetoed_successor(const Cluster_View& view) {
  const Node_Status* winner = find_vetoed_standby(view.all, Veto_Cause::primary_in_use);
  if (!winner || !names_as_primary(*winner, *view.primary)) return nullptr;
  // A restart of the primary may have removed the cause, which repmgrd notices only later.
  const std::optional<double>& started = view.primary->notes.started;
  return started && *started < in_seconds(winner->veto->ago) ? nullptr : winner;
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
  if (const Node_Status* winner = find_vetoed_successor(view))
    return lift_veto(*view.primary, *winner);
  if (!is_unreachable_for_standbys(view)) return {};
  return or_else({{Repair::by_hand, *view.primary,
                   "Check listen_addresses and the firewall on {node}: its PostgreSQL is running, "
                   "but no standby can connect to it."}},
                 "If the standbys can connect", detached_node(view));
}

}  // namespace primgr::situations
