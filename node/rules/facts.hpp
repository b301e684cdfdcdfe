// The results of a probe of the local database, as plain values.

#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "node/rules/model.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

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

}  // namespace primgr
