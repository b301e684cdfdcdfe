// What is known about a node and its cluster, as plain values: the results of the database, voters
// and the lists that a node saves, promises, votes, decisions, and the last changes of state.
//
// Thread-safe: functions without state. They throw std::bad_alloc only.

#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "node/rules/lists.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

// What a node is right now. The numbers are the exit statuses of `primgr --once state`.
enum class State { primary = 0, standby = 1, unknown = 2, down = 3 };

inline constexpr State all_states[] = {State::primary, State::standby, State::unknown, State::down};

// "Primary", "Standby", "Unknown" or "Down": the words of the HTTP contract.
const char* to_string(State state);
// The state with that name; none if there is no such state.
std::optional<State> parse_state(std::string_view word);

// One row of repmgr.nodes.
struct Node {
  int id = 0;
  std::string name = {};
  std::string site = {};  // column "location"
  std::string type = {};  // "primary", "standby" or "witness"
  bool active = false;
  // As in its conninfo, with a comma between several, see conninfo_host(). `host`: empty if there
  // is none. `hostaddr`: the address to connect to instead; empty: that of `host`.
  std::string host = {};
  std::string hostaddr = {};
  int port = 5432;  // of PostgreSQL, on the first host
  // For commands that are named to people; no decision depends on them.
  int priority = 100;           // repmgrd promotes no node with 0
  int upstream = 0;             // node_id of the node that it is to follow; 0: none
  std::string conf = {};        // the path of its repmgr.conf
  std::string reached_by = {};  // host, port, user and database of its conninfo
  // Of its conninfo, in seconds; 0: it has none. None: not known.
  std::optional<double> connect_timeout = {}, user_timeout = {}, keepalives_idle = {};

  bool operator==(const Node&) const = default;
};

// One host of a node: the name that its certificate is for, and where to connect to it.
struct Node_Host {
  std::string name, at;
};

// The hosts of a node, in the order of its conninfo.
std::vector<Node_Host> hosts_of(const Node& node);
// Where to connect to each of them, with commas between.
std::string targets_of(const Node& node);

// Returns the IP addresses of a host name, best first; empty if there is none or `timeout` is over.
// For an IP address, returns that. Must be thread-safe.
using Resolve = std::function<std::vector<std::string>(const std::string& host, Time timeout)>;

// Compares node names: case does not matter, and '_' equals '-'.
bool names_equal(std::string_view a, std::string_view b);

// A node name written as a host name: in lower case, '-' for '_'. It is names_equal() to the name.
std::string host_name(std::string_view name);

// The one row that is the active primary; null if there is none or more than one.
const Node* named_primary(const std::vector<Node>& nodes);

// The one row with that name; null if there is none, or if several names are equal to it.
const Node* find_node(const std::vector<Node>& nodes, std::string_view name);
// The one with that node_id; null if there is none.
const Node* find_node(const std::vector<Node>& nodes, int id);

// Up to where a server had WAL, and when that was known.
struct Wal_Sample {
  Time at{};
  Lsn lsn = 0;
};

// The WAL that a server has on its disk.
struct Stored_Wal {
  Lsn end = 0;
  Time age{};    // since it was read, at the most
  int from = 0;  // node_id of the primary that wrote it: the node itself, if it is no standby

  bool operator==(const Stored_Wal&) const = default;
};

// A standby that streams from the local server: a row of pg_stat_replication.
struct Attached_Standby {
  std::string name, address, state, sync;
  std::optional<Lsn> replayed;
  std::optional<Time> lag;  // replay_lag; also none if it is idle and has replayed everything
  std::optional<Time> silent = {};  // since its last message, which it sends each 10 s, or sooner
  std::optional<Lsn> behind = {};   // what it has not replayed, in bytes, where that is told
  std::optional<Lsn> flushed = {};
  std::optional<Lsn> unsent = {};  // what it has not flushed, in bytes, where that is told
};

// Which transactions have ended on a server, by the bounds of a snapshot. A standby knows only
// those that it has replayed.
struct Transactions {
  std::uint64_t xmin = 0;  // the oldest one that is still running, or else xmax
  std::uint64_t xmax = 0;  // the one after the newest that has ended

  // Whether a transaction has ended here that has not ended on `other`. xmax alone would miss a
  // long transaction that ends last.
  bool has_more_than(const Transactions& other) const {
    return xmax > other.xmax || xmin > other.xmin;
  }
  // Whether every transaction that has ended here has ended on `other` too. Equal bounds prove that
  // only if none is running, because a transaction between the bounds moves neither when it ends.
  bool have_all_ended_on(const Transactions& other) const { return xmax <= other.xmin; }
};

// The state of replication to and from the local server. What does not apply is none or empty.
struct Replication {
  Time asked_at{};     // when it was queried, successfully or not
  bool known = false;  // it could be read
  Reason problem;      // why it could not be read
  // the end of the WAL that was written; in recovery: of the WAL that was replayed
  std::optional<Lsn> position;
  std::optional<Lsn> stored;  // the end of the WAL that is on its disk, for certain
  std::optional<int> timeline;
  std::optional<Transactions> transactions;
  std::string server_started;              // when the server started, as the server prints it
  std::vector<Attached_Standby> standbys;  // by name
  // When they were queried. This is earlier than asked_at while they are being queried anew.
  Time standbys_asked_at{};
  // The rest is set in recovery only. status, from and sender_lsn are shown to members of
  // pg_read_all_stats only.
  bool receiving = false;            // there is a WAL receiver
  std::string status;                // of the WAL receiver: "streaming", …
  std::string from;                  // the host of its sender
  std::optional<Lsn> sender_lsn;     // the last position that its sender reported (latest_end_lsn)
  std::optional<Lsn> received;       // flushed by the WAL receiver
  std::optional<Time> since_commit;  // since the last transaction replayed, by the primary's clock
  bool paused = false;
  Time apply_delay{};  // recovery_min_apply_delay
  // Replay has been seen to wait for more WAL since `position` and `received` last changed.
  bool has_awaited_wal = false;

  // The end of the WAL, as far as this standby knows. REQUIRES: sender_lsn.
  Lsn end() const { return std::max(*sender_lsn, received.value_or(0)); }
};

// A row of pg_replication_slots.
struct Replication_Slot {
  static constexpr std::int64_t much_wal = std::int64_t{1} << 30;

  std::string name = {};
  bool is_logical = false, is_active = false;
  bool survives_failover = false;  // the column `failover` of PostgreSQL 17 and later
  std::int64_t retained = 0;       // bytes of WAL

  bool retains_much_wal() const { return !is_active && retained >= much_wal; }
  bool operator==(const Replication_Slot&) const = default;
};

// What primgr.faults() reports.
struct Server_Faults {
  std::optional<bool> archiver_fails = {};
  // A setting in postgresql.auto.conf that repmgr corrupts when it rewrites the file; empty: none.
  std::string quoted_setting = {};
  // sync_replication_slots is on, and primary_conninfo lacks the dbname that it needs.
  bool lacks_dbname = false;
};

// For which standbys the commits of a server wait.
struct Commit_Wait {
  std::string standby_names = {};  // synchronous_standby_names; empty: commits do not wait
  Lsn since = 0;                   // commits up to this position may not have waited for them
};

// How a server that is down has ended.
struct Server_End {
  bool was_shut_down = false;  // in an orderly way, as at the beginning of a restart
  // If it has crashed: how long before that it had crashed the last two times, the latest first.
  std::vector<Time> earlier_crashes = {};
  bool has_crashed = false;  // or was stopped in immediate mode, which looks the same to a session
};

// What people are told of a server. Votes depend on promotion_pending only. None: not known.
struct Server_Notes {
  std::optional<bool> repmgrd_runs, repmgrd_paused;
  std::optional<double> upstream_seen;  // seconds since its repmgrd saw the primary
  bool read_only = false;               // default_transaction_read_only is on
  std::string synchronous;              // synchronous_standby_names
  // Where its own timeline began, if it was promoted and has not been restarted since.
  std::optional<Lsn> promoted_at;
  std::optional<Lsn> oldest_wal = {};  // where the WAL begins that it still has
  // The settings that no standby may have lower than its primary, in the order of standby_limits.
  std::string limits = {};
  std::string recovery_target = {};  // the setting that makes a standby stop somewhere; empty: none
  bool replay_blocked = false;       // a standby waits for a query before it replays more
  // Seconds since the server was started, since it read its configuration, and since its repmgrd
  // connected to it.
  std::optional<double> started = {}, configured = {}, repmgrd_connected = {};
  // pg_rewind can make a standby of it: wal_log_hints or data_checksums is on.
  std::optional<bool> rewindable = {};
  std::string slot = {};  // primary_slot_name of a standby
  // The names of its replication slots.
  std::optional<std::vector<std::string>> slots = {};
  std::string read_only_database = {};  // one that has default_transaction_read_only on
  // The server has the process ID of a repmgrd. repmgrd removes it when it is stopped cleanly, but
  // not when it is killed.
  std::optional<bool> repmgrd_registered = {};
  // synchronous_commit makes commits wait for standbys: by default, or for some database or role.
  std::optional<bool> synchronous_commit = {};
  // Its inactive and its logical slots; of many, those that retain the most WAL.
  std::vector<Replication_Slot> slot_details = {};
  // A standby has been told to promote, and is still in recovery. It then waits for "replay",
  // "restore_command" or "queries".
  std::optional<bool> promotion_pending = {};
  std::string promotion_waits_for = {};
  // How many more clients max_connections admits, apart from superusers.
  std::optional<double> free_connections = {};
  bool waits_for_wal = false;  // a process waits for a write or a sync of WAL
  Server_Faults faults = {};
  Time read_at{};                               // when upstream_seen was read
  std::optional<Commit_Wait> commit_wait = {};  // none in recovery
  // Whose synchronous_commit is weaker than `on`: "the database shop". Empty: nobody's.
  std::string opted_out = {};
  // A delayed standby waits until its next commit is due, or has just replayed one that was due.
  // PostgreSQL starts no WAL receiver as long as it finds such WAL in pg_wal or in the archive.
  bool replay_on_schedule = false;
  bool has_restore_command = false;
  // Where the WAL ended that it had received at its promotion. What follows `promoted_at` is a
  // partial record. None: not known, or a recovery target may have left complete records there.
  std::optional<Lsn> received_at_promotion = {};
  // Another repmgrd has told this one to follow a node, or to repeat the election.
  bool repmgrd_has_notice = false;
  // recovery_target_timeline of a standby, which keeps it from following a promotion. Empty: it is
  // `latest`.
  std::string fixed_timeline = {};
  bool replay_awaits_wal = false;  // a standby has replayed every complete record that it has
  int repmgrd_pid = 0;             // not positive: none is registered
  Server_End end = {};             // the only note of a server that is down
  std::vector<std::string> pending_restart = {};  // the changed settings that wait for a restart
  // max_standby_streaming_delay. None: replay waits for a conflicting query for ever.
  std::optional<Time> conflict_limit = {};
};

constexpr const char* standby_limits[] = {"max_connections", "max_worker_processes",
                                          "max_wal_senders", "max_prepared_transactions",
                                          "max_locks_per_transaction"};

// The highest number of nodes in repmgr.nodes that primgr supports, see Core_Step::limit_rows().
inline constexpr std::size_t max_nodes = lists::most_members;

// The limits for the keys of one source: the length of each, and their number.
inline constexpr std::size_t shortest_key = 32, most_keys = 3;

// The result of one query of the local database.
struct Facts {
  Time asked_at{};         // when the query began
  bool reachable = false;  // it answered; if not, only `problem` below means anything
  // If it is not reachable: nothing listens there, or the server is starting or stopping. Then it
  // costs the server nothing to be queried again soon.
  bool gone = false;
  bool in_recovery = false;  // pg_is_in_recovery()
  bool superuser = false;    // primgr's role is one
  std::uint64_t system = 0;  // the system identifier; 0: it could not be read
  bool nodes_known = false;  // repmgr.nodes was read
  std::vector<Node> nodes;   // its rows, by node_id; empty if it was not read
  // when they were queried; before asked_at if the query is blocked now
  Time nodes_read_at{};
  Reason blocked;              // why there is no newer list; empty: it is not blocked
  bool nodes_pending = false;  // not read yet, but being queried
  // The rows that are active primaries, if these are several: `nodes` are older then.
  std::vector<std::string> primary_rows = {};
  Reason problem;  // why it was not reachable, or why repmgr.nodes could not be read
  Replication replication;
  Server_Notes notes = {};
  // Why the server has refused a later query than that of asked_at; empty: it has refused none.
  Reason refusal = {};
  // Why no client can connect, although open sessions work; empty: nothing of that kind is known.
  Reason login_problem = {};
  // The server refuses a new login of primgr itself, whose open sessions work. For people only.
  bool refuses_own_login = false;
};

// ---- voters -------------------------------------------------------------------------------------

// What a node stores about its own claim to be Primary: see node/rules/precedence.hpp. 0: none.
// Other nodes learn the result as its Claim.
struct Standing {
  int served_timeline = 0;    // on which it has been Primary, for as long as it keeps that claim
  int newer_timeline = 0;     // on which another node has been Primary, and its server was running
  int awaited_timeline = 0;   // a newer one, which `yields_to_node` claims while its server is down
  int void_timeline = 0;      // its own, if the Primary of another site has outlasted its promotion
  int yields_to_node = 0;     // the node_id of the last node that has kept it from becoming Primary
  bool has_quorum = false;    // it is Primary, or continues the quorum of its previous process
  bool is_preferred = false;  // by --forget-timeline, to the nodes whose servers are down

  bool operator==(const Standing&) const = default;
};

// On which timeline of its cluster's WAL a Primary was.
struct Primary_Timeline {
  std::uint64_t system = 0;  // the cluster's system identifier; 0: not known
  int number = 0;            // 0: there was none
  int node = 0;  // the node_id of that Primary; 0: none may be on the timeline before `number`
  int lost = 0;  // the node_id of a server that has lost WAL, until it is a standby; 0: none
  // The nodes whose promotion, if they have one, is void: see node/rules/overtaking.hpp.
  lists::Members overtaken = {};
  Standing standing = {};  // of the node that has this record

  bool operator==(const Primary_Timeline&) const = default;
};

using Voter_List = std::vector<Node>;  // in the order of node_id

// A voter that the operator has declared lost for good. It is saved only to report to people when
// it answers.
struct Lost_Voter {
  Node node;
  std::string since;  // when, for people to read

  bool operator==(const Lost_Voter&) const = default;
};

// The operator's statement that these voters are lost for good.
struct Lost_Declaration {
  std::vector<std::string> names;
  // when the operator declared this, for people to read; empty: there was no declaration
  std::string since;
};

// The last known address of a voter, for a node that does not find it in repmgr.nodes. It is not
// part of a list: a list identifies a voter by its node_id.
struct Voter_Address {
  std::string name, host, hostaddr = {};  // at most 63, 255 and 63 bytes; else it is left out

  bool operator==(const Voter_Address&) const = default;
};
using Addresses = std::map<int, Voter_Address>;  // by node_id

// What a node saves over a restart.
struct Voter_Lists {
  std::vector<lists::Held> held;  // one for each scope
  Addresses addresses;
  std::vector<Lost_Voter> lost;
  // The cluster whose Primary it votes for; the highest timeline on which it has voted for a
  // Primary of that cluster; and that Primary.
  Primary_Timeline voted = {};
  Time vote_lease{};  // for how long the node promised its vote then
  // Why the lists that were saved before this process started cannot be used, and what to do about
  // it. Empty: they are known, or there were none. Until a Primary sends its lists, the node does
  // not vote.
  std::string unreadable;

  bool operator==(const Voter_Lists&) const = default;
};

// Their node_ids. With `site`: of those that are in it.
lists::Members members_of(const Voter_List& voters, const std::optional<std::string>& site = {});

// A hash of the list, as 8 hexadecimal digits; collisions are negligible.
std::string digest(const lists::Members& members);

// "n1, n2, n3".
std::string names_of(const Voter_List& voters);

// ---- votes --------------------------------------------------------------------------------------

// A voter's promise, on its own clock, to vote for no other node before `until`. With an empty
// name, the voter votes for no node until then: it has just started, and does not know what it
// promised before.
struct Grant {
  std::string to;
  Time until{};
  // a node that shows it ends the promise, see hand_back(); empty: nobody can
  std::string token = {};
  Time kept_until{};  // promises to `to` under other tokens last until then, even if this one ends
  // That node's Core_Settings::instance; empty: not known.
  std::string instance = {};

  bool operator==(const Grant&) const = default;
};

// The node to which a voter had promised its vote before.
struct Predecessor {
  std::string name;
  Time last_200{};           // when it answered 200 for the last time, at the latest
  bool handed_back = false;  // it handed the vote back; false: the promise expired
};

// A voter's last answer to a candidate.
struct Vote {
  Time sent_at{};          // when the question was sent; the promise was given later
  std::string names = {};  // the node that the voter named; empty: none
  Reason why = {};         // why it named none, or the last question failed
  // how long the promise lasts, by the voter's reply; max(): it sent none
  Time lease = Time::max();
  std::optional<Predecessor> before = {};  // as sent with this vote
  Time bound_until{};  // the latest known end of its promise to another node, if any
  // The voter may have forgotten a list of voters, see lists::Participant::forgetful.
  bool forgetful = false;
  int to = 0;  // the node_id of the node that it names; 0: none, or no node of that name is known
};

// How long votes are promised, and how long a node may be used after its last 200: the settings
// vote_lease and check_delay.
struct Lease {
  Time vote_lease{}, check_delay{};
};
// A node's timing. switchover_delay is the value in force, which is check_delay at most.
struct Timing : Lease {
  Time switchover_delay{};
};
inline constexpr Timing default_timing{{4s, 1s}, 1s};

using Votes = std::map<int, Vote>;  // by the voter's node_id

// A voter as it is shown to users (/node, the log).
struct Voter {
  std::string name;
  bool self = false;
  bool counts = false;  // it votes for the candidate
  std::string names;    // the node it voted for; empty: no vote, or it has expired
  Reason why;           // why `names` is empty
  bool late = false;    // it learns so late who the primary is that `names` may be out of date
  std::optional<Time> age, left;   // of the vote: since it was asked for, until it expires
  std::optional<Time> lease = {};  // its vote_lease, as sent with its last vote
  bool forgetful = false;          // it votes for the candidate, but see Vote::forgetful
};

// A decision, and how long it is valid.
struct Decision {
  State state = State::down;
  Time until = Time::max();  // after that a Primary becomes Unknown, as too few votes are left
  Reason reason;             // the same text for the same cause
};

// ---- history ------------------------------------------------------------------------------------

// For people who ask afterwards what happened. No decision depends on it.

using Wall_Time = std::chrono::system_clock::time_point;
using Wall_Clock = std::function<Wall_Time()>;

// The WAL that a primary is known to have had, and that its successor lacks.
struct Lost_Wal {
  std::string primary = {};
  Lsn bytes = 0;

  bool operator==(const Lost_Wal&) const = default;
};

// A final change of state. The state of a node before its voters have answered does not count.
struct State_Change {
  Wall_Time at{};
  std::optional<State> from = {};     // none: primgr started
  std::optional<State> to = {};       // none: primgr ended, or its end was not recorded
  std::string reason = {};            // in words; at most max_reason bytes
  std::string primary = {};           // the node that its own database names; empty: none
  Time lasted{};                      // how long it had been `from`, zero without one
  std::optional<Time> handover = {};  // from the last 200 of the Primary before to its own first
  std::optional<Lost_Wal> lost = {};  // when it first became the primary after a promotion
  bool is_last_sign = false;          // primgr ended unexpectedly, at some time after `at`

  bool operator==(const State_Change&) const = default;
};

// Oldest first, at most max_changes.
using History = std::deque<State_Change>;

inline constexpr std::size_t max_changes = 100;
inline constexpr std::size_t max_reason = 240;

// Adds a change at the end, and forgets the oldest ones.
void add_change(History& history, State_Change change);

enum class Daemon_End { stopped, unexpected };

// Ends the run in a history: adds that primgr ended, unless the history has that already.
// `last_running`: the last time at which it is known to have been running.
void end_run(History& history, Wall_Time last_running, Daemon_End how);

// The text, cut to max_reason bytes, not within a character.
std::string bounded_reason(std::string text);

}  // namespace primgr
