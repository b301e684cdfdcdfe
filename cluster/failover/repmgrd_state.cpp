#include "cluster/failover/repmgrd_state.hpp"

#include <algorithm>

namespace primgr {

namespace {

// A notice that is older than the last sight of the upstream belongs to an earlier election.
bool ignores_new_primary(const Repmgrd_State& state, Time notice_age) {
  constexpr Time longest_reading = 3s;  // a repmgrd that waits for a notice looks once a second
  const bool names_new_primary = state.notice > 0 && state.notice != state.primary_id;
  return state.runs && names_new_primary && notice_age >= longest_reading &&
         notice_age <= state.time_without_upstream();
}

}  // namespace

Assistance find_assistance(const Repmgrd_State& state, const Repmgrd_Times& times,
                           Time notice_age) {
  if (state.writes()) return Assistance::none;
  if (state.notice && state.sees_upstream(times) && *state.unseen + 1s <= notice_age)
    return Assistance::withdraw_notice;
  if (state.is_cascading || state.is_paused) return Assistance::none;
  if (state.is_witness)
    return ignores_new_primary(state, notice_age) ? Assistance::register_witness : Assistance::none;
  if (!state.runs) {
    // follow_command itself may just have restarted the server.
    const bool is_detached = !state.has_wal_receiver && state.uptime >= 3s;
    return is_detached ? Assistance::follow : Assistance::none;
  }
  const bool is_overdue =
      !state.notice && state.time_without_upstream() >= times.longest_failover();
  return is_overdue && times.asks_primgr ? Assistance::rerun_election : Assistance::none;
}

bool can_hold_election(const std::vector<Repmgrd_State>& answering, std::size_t registered) {
  return std::ranges::any_of(answering, &Repmgrd_State::writes) ||
         2 * (answering.size() + 1) >= registered;
}

}  // namespace primgr
