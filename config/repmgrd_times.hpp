// How long repmgrd needs to replace a primary with given settings, and which settings keep the
// write downtime within a given time. The model follows the source of repmgr 5.2 to 5.5.
// Repmgrd_Times has the settings that count, and repmgrd_times.cpp says why the others do not.
//
// Pure functions. Thread-safe.

#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace primgr {

// The settings of a repmgr.conf, by name.
using Repmgr_Settings = std::map<std::string, std::string>;

// The limits that --setup puts into conninfo. They are the same for every --outage, because repmgr
// also uses that conninfo for replication and pg_rewind, which a shorter tcp_user_timeout would
// abort at a brief network interruption. libpq before version 17 accepts no shorter
// connect_timeout.
constexpr Time usual_connect_timeout = 2s, usual_user_timeout = 3s;

constexpr Time shortest_outage = 8s, longest_outage = 1h;
// The outage that primgr suggests for an ordinary LAN.
constexpr Time suggested_outage = 15s;

// For how long beyond the unit's RestartSec= the veto waits for systemd to start the server. No
// server listens until the processes of the old one have ended, which takes seconds with much
// memory.
constexpr Time time_to_restart = 5s;

// What decides when repmgrd on a standby replaces the primary. Whole numbers are seconds, except
// for `attempts`. The defaults are those of repmgr.
struct Repmgrd_Times {
  int attempts = 6, interval = 10, monitor = 2;  // reconnect_…, monitor_interval_secs
  // connect_timeout and tcp_user_timeout in the conninfo of the primary, as repmgr.nodes has it.
  // Zero: not set. tcp_user_timeout also ends an attempt to connect.
  Time connect_timeout = 0s, user_timeout = 0s;

  bool loop_sync = false;        // reconnect_loop_sync
  bool checks_by_query = false;  // connection_check_type = query
  bool consensus = false;        // primary_visibility_consensus
  int failover_delay = 0, promote_delay = 0;
  // How long `repmgr standby promote` sleeps before it notices that the promotion is complete:
  // promote_check_interval, or zero if service_promote_command waits for the promotion.
  int promote_sleep = 1;
  int notification_timeout = 60;  // primary_notification_timeout
  // sibling_nodes_disconnect_timeout, if standby_disconnect_on_failover is on.
  std::optional<int> disconnect_timeout = {};
  // The settings that make repmgrd wait for a command of the operator's during a failover.
  std::vector<std::string> commands = {};
  int standbys = 2;  // how many are attached to the primary
  // How long the winner, and the standbys whose votes it needs, take to replay the WAL that they
  // have.
  Time replay = 0s;
  bool asks_primgr = false;  // failover_validation_command runs --validate-failover
  // primgr's timing. The successor gets the votes check_delay after a crash at the earliest, and
  // vote_lease after the loss of the host. Zero: not known. Only the downtimes depend on them.
  Time vote_lease = 0s, check_delay = 0s;
  // How long after a crash systemd restarts the primary's server. None: it does not.
  std::optional<Time> restart_delay = {};
  // As count_addresses() of the primary. libpq applies the limits to each of them in turn.
  int addresses = 1;

  // The mean write downtime if the server crashes and stays down, but its host keeps running, so
  // that each attempt to connect is refused at once. It is a lower bound unless unknowns() is
  // empty.
  Time after_crash() const;
  // The same if the host is lost, so that each attempt runs into a limit. None: it may take a
  // quarter of an hour, because without tcp_user_timeout repmgrd can wait that long for a reply.
  std::optional<Time> after_lost_host() const;
  // The settings whose effect on the downtime cannot be computed.
  std::vector<std::string> unknowns() const;

  // The shortest downtime of the primary's server that can cause a failover.
  Time shortest_fault() const;
  // For how long after repmgrd last saw the primary --validate-failover waits for its restart. A
  // lost host with one address gets the same time, unless the other standbys would stop waiting for
  // the winner.
  Time restart_patience() const;
  // For how long it can wait at most, so that the winner's notice still reaches the other standbys.
  Time longest_validation() const;
  // The shortest restart or crash recovery that can cause a failover.
  Time shortest_fatal_restart() const;
  // The shortest interruption of the network that can cause an election.
  Time shortest_fatal_interruption() const;
  // The mean write downtime if the server is shut down or recovers, and is not back in time.
  Time after_failed_restart() const;
  // From the last sight of the primary until the winner's notice, at most, unless WAL is replayed.
  Time longest_failover() const;
  // Whether the election is late enough for primary_visibility_consensus, which cancels it if any
  // node saw the primary less than two monitor_interval_secs ago.
  bool fits_consensus() const;
};

// When repmgrd on the primary runs child_nodes_disconnect_command.
struct Child_Node_Limits {
  int min_connected = 0;     // child_nodes_connected_min_count; zero: not set
  int min_disconnected = 0;  // child_nodes_disconnect_min_count; zero: not set
  bool include_witness = false;

  // The command runs when fewer than this many of the `registered` child nodes are connected.
  int required(int registered) const;
};

// A value that repmgr would refuse counts as its default. The limits are those of the conninfo in
// these settings.
Repmgrd_Times read_times(const Repmgr_Settings& settings);
// None: there is no child_nodes_disconnect_command.
std::optional<Child_Node_Limits> read_child_node_limits(const Repmgr_Settings& settings);
// Whether a Boolean setting is there, and true.
bool setting_is_on(const Repmgr_Settings& settings, const char* name);

// The times with which the loss of the primary's host stops writes for about `outage` at most.
// None: `outage` is shorter than shortest_outage.
std::optional<Repmgrd_Times> times_for(Time outage);

// The settings that `--outage` puts into a repmgr.conf which has the `present` ones. Throws
// Input_Error if repmgrd would not fail over with both together.
Repmgr_Settings settings_for_outage(Time outage, const Repmgr_Settings& present);

// ---- in words: downtime_text.cpp

// Sentences that give the write downtime after a crash and after the loss of the host, and how to
// shorten it if it is long and the nodes use --setup.
std::string describe_downtime(const Repmgrd_Times& times, bool uses_setup = true);

// The sentence that says how to end the delay by Repmgrd_Times::addresses.
constexpr const char* use_one_address =
    "To avoid that, add `hostaddr` with one address to conninfo in each node's repmgr.conf, and "
    "register the nodes again.";

// The last paragraph of --setup: the write downtime with these settings, what is enough to trigger
// a failover, and which network they need. One sentence or two on each line. The settings of a
// witness do not tell whether the standbys wait for a restart.
std::string describe_failover(const Repmgrd_Times& times, bool is_witness = false);

}  // namespace primgr
