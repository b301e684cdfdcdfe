// What repmgrd 5.2 to 5.5 remembers between elections, and when it needs help. Pure functions.
//
// One repmgrd tells another the result of an election by a notice in that server's shared memory:
// a node_id to follow, or the order to repeat the election. repmgrd reads its notice only when it
// has lost its upstream, however old the notice is then, and clears it only when it begins to
// monitor anew.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/text.hpp"
#include "config/repmgrd_times.hpp"

namespace primgr {

// The notice that makes repmgrd repeat the election.
constexpr int rerun_notice = -2;

// As read from the node's own server.
struct Repmgrd_State {
  std::string name = {};
  std::string primary = {};  // according to its repmgr.nodes
  int primary_id = 0;
  bool in_recovery = false, is_witness = false;
  bool is_cascading = false;  // its registered upstream is a standby
  bool is_candidate = false;  // an election of the other nodes would consider it
  bool runs = false, is_paused = false;
  bool has_wal_receiver = false;
  std::optional<int> notice = {};
  // Whole seconds, rounded down, since repmgrd saw its upstream. None: not within `uptime`.
  std::optional<Time> unseen = {};
  Time uptime{};                   // since the server started, or recovered from a crash
  Lsn received = 0, replayed = 0;  // after a promotion, `replayed` is where that took place

  bool writes() const { return !in_recovery && !is_witness; }
  Time time_without_upstream() const { return unseen.value_or(uptime); }
  // Whether repmgrd's last probe of its upstream has succeeded, as far as can be told.
  bool sees_upstream(const Repmgrd_Times& times) const {
    return unseen && *unseen <= times.monitor * 1s;
  }
};

enum class Assistance {
  none,
  // The next failure would be answered with the result of an earlier election.
  //
  // repmgrd notes that it sees its upstream only in its main loop. If it has done so after the
  // notice arrived, it was in no election then, so the notice belongs to none that is under way. If
  // it also sees its upstream now, no new election can have sent the same notice again.
  withdraw_notice,
  // A standby has lost an election that no other node has held, or whose winner has vanished. Its
  // repmgrd would wait for primary_notification_timeout, and then hold no election at all. The
  // order to repeat the election is safe at any time, because primgr validates each winner.
  rerun_election,
  // repmgrd cannot start while its upstream is down, so it would never run follow_command. Nor does
  // it get a notice if its server has restarted during the election, and so no longer knows of it.
  follow,
  // A witness's repmgrd reads no notice after a veto, or if the primary has failed during one of
  // its queries. It then looks for the winner among its siblings, but before repmgr 5.4.1 it may
  // take those from before the last switchover. One with far more reconnection attempts than the
  // winner's looks the same from outside. The witness is registered with the node that the notice
  // names, so it gives no vote that repmgrd would not give.
  register_witness,
};

// `notice_age`: for how long the present notice is known to have been there.
Assistance find_assistance(const Repmgrd_State& state, const Repmgrd_Times& times, Time notice_age);

// Whether a repeated election would have a result. repmgrd cancels one in which it reaches no
// majority of the nodes beside the primary, and holds no other while the primary is down. So it had
// better go on waiting. `answering`: the other nodes that answer; `registered`: all active nodes.
bool can_hold_election(const std::vector<Repmgrd_State>& answering, std::size_t registered);

}  // namespace primgr
