// Whether clients may read from a standby: how far it is behind, how stale its data may be, and
// whether its primary waits for it.
//
// A value here has no clock of its own, and is not thread-safe; functions are. All throw
// std::bad_alloc only.

#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// ---- how stale ----------------------------------------------------------------------------------

// How stale the data of a standby may be: for how long a Primary may have acknowledged commits that
// this standby has not received. The age of its data is this time, or the age of the WAL that waits
// for replay (measure_lag()), whichever is longer. `/replica?delay=…` limits both.
//
// There are three rules. Each uses this node's own clock only.
//
// 1. Fresh. The Primary answers a question that was sent at s: it has flushed its WAL up to P.
//    PostgreSQL sends no more than that. Once this standby has received P on the same timeline, it
//    has every durable commit from before the Primary read P. The Primary reads P once a
//    refresh_interval, and reports no P that is older than two refresh_intervals, or 1 s; that is
//    the error of s. A streaming WAL receiver proves less: its connection may be dead for
//    wal_receiver_timeout, and its sender may be an old primary.
// 2. Counting. From s on, a commit may have been missed at every moment.
// 3. No Primary. While no node can be Primary, no commit is acknowledged, and no newer data can be
//    read anywhere. That time does not count. A Primary needs the promises of votes_needed(n) of n
//    voters. So there is none at a moment at which more than n - votes_needed(n) voters are idle:
//    bound by no promise, or only by one to a node that was not Primary (Core::idle_time()). So a
//    node that was promoted, and gets too few votes, stops nobody's reads. A voter reports an
//    interval in which it was idle, and only a moment that the intervals of enough voters share is
//    certain. A voter whose database lists other voters is left out. While a node of any site
//    answers that it is Primary, no time counts as one without a Primary.
//
// Two weaker versions of rule 3 would be wrong:
// - "No node that answers is Primary": a standby that is cut off from n1 alone receives "Standby"
//   from n2 while n2 votes for n1.
// - "A voter that was idle still is": the time after its last report counts.
//
// The promise of a voter ends hand_back_delay() or more after the last 200 that rests on it
// (node/rules/voting.hpp), so the time in which an old Primary still gets writes counts as well.

// An interval of time, both ends included.
struct Interval {
  Time from{}, to{};

  bool operator==(const Interval&) const = default;
};

// The common part of two intervals; none: they have none.
std::optional<Interval> overlap(const Interval& a, const Interval& b);

// The latest interval in which no node could be Primary by a list with this number of `voters`.
// `unbound`: for each voter that reported it, an interval in which it was idle.
// None: there is no such interval. Pure; O(n log n).
std::optional<Interval> time_without_primary(std::vector<Interval> unbound, std::size_t voters);

// Which rule the staleness of a standby follows.
enum class Staleness_Rule { unknown, fresh, no_primary, counting };

inline constexpr Staleness_Rule all_staleness_rules[] = {
    Staleness_Rule::fresh, Staleness_Rule::no_primary, Staleness_Rule::counting,
    Staleness_Rule::unknown};

// "fresh", "no primary", "counting" or "unknown".
const char* to_string(Staleness_Rule rule);

// The rules above.
class Staleness {
 public:
  // The Primary that this standby follows answered a question that was sent at `asked_at`: its WAL
  // has reached `position` on `timeline`. An answer that is not newer than the last one is ignored.
  void reported(Time asked_at, Lsn position, int timeline);
  // This standby has replayed and received the WAL up to these positions, on that timeline; none:
  // not known. Without a WAL receiver, the timeline is that of the last checkpoint, which may be an
  // earlier one. So the highest timeline counts.
  void holds(Lsn replayed, std::optional<Lsn> received, std::optional<int> timeline);
  // The standby had all data at `at`, by other evidence.
  void fresh(Time at);
  // No node could be Primary in that interval.
  void no_primary(const Interval& time);
  // A node was Primary at `at`. The time before that counts, whatever is learnt about it later.
  void primary_at(Time at) {
    counted_ = std::max(counted_, at);
    if (no_primary_until_ <= at) no_primary_until_.reset();
  }
  // Makes all that is known older by `missed`, which the clock did not count.
  void age(Time missed);
  // Forgets everything: the server was started again, perhaps with other data.
  void forget() { *this = {}; }

  // How stale the data may be at `now`; none: not known.
  std::optional<Time> at(Time now) const {
    return since_ ? std::optional(std::max(now - *since_, Time::zero())) : std::nullopt;
  }
  // The rule that at() follows. `fresh` and `no_primary` need evidence that is not older than
  // `recent`.
  Staleness_Rule rule(Time now, Time recent) const;
  // The last reported position, if this standby is on its timeline and has not received it.
  std::optional<Lsn> missing_position() const;

 private:
  void compare();

  // reports whose position is not received yet, oldest first; 1,024 at most
  std::deque<Wal_Sample> reported_;
  Time min_interval_{};          // between these
  std::optional<int> timeline_;  // of these
  Lsn received_ = 0;
  std::optional<int> received_timeline_;
  std::optional<Time> last_asked_at_;
  std::optional<Time> fresh_at_;  // by rule 1
  // The staleness is the time since then: fresh_at_ and all time without a Primary up to counted_.
  std::optional<Time> since_;
  Time counted_{};
  // The end of the last time without a Primary; none: a node was Primary since then.
  std::optional<Time> no_primary_until_;
};

// The last time in which the primary's daemon kept answering that its server is down. No load
// balancer routes to it then, so the veto leaves that time out of the age of the received WAL.
//
// That happens only once the primary has read another position. The span of a loss ends at the last
// reading, so a downtime after that reading is no part of the span anyway, and leaving it out again
// would hide as much time in which commits were lost.
class Primary_Downtime {
 public:
  // The answer to a request at that time is Down. A longer gap than that of two successive requests
  // may hide a run of the server.
  void reported_down(Time asked_at, Time refresh_interval);
  // The primary has read its position at that time. On another timeline, it is a successor, which
  // may have committed throughout the downtime of its predecessor.
  void reported_running(Time read_at, int timeline, Staleness& received);

 private:
  std::optional<Interval> down_;
  int timeline_ = 0;  // of the last reading
};

// ---- how far behind -----------------------------------------------------------------------------

// Remembers when the sender reached which position, by this node's own clock. So the age of WAL
// that waits for replay needs no comparison of two hosts' clocks, and a standby of an idle primary
// has no delay.
class Replay_History {
 public:
  // Records that at `now` the sender was at `sender_lsn`, and the standby had replayed up to
  // `replayed`. If `sender_lsn` goes back, forgets all earlier records.
  void add(Time now, Lsn sender_lsn, Lsn replayed);
  // How long, at `now`, the oldest WAL beyond `replayed` has been known. The precision is the time
  // between two queries. None if it is older than the history.
  std::optional<Time> delay(Time now, Lsn replayed) const;
  // How long the standby needs to replay that many bytes, at the speed that it has had since it
  // last caught up. None: it has not been behind for two queries, or has replayed nothing since.
  std::optional<Time> time_to_replay(Lsn bytes) const;
  void forget() { *this = {}; }

 private:
  // oldest first, 1,024 at most; only the first may be replayed already
  std::deque<Wal_Sample> samples_;
  Time min_interval_{};  // between samples
  // What was replayed at the first and at the last query of the time in which replay was never idle
  Wal_Sample busy_from_{}, busy_to_{};
};

struct Lag {
  // the state of replication could be read, with the rights that this needs
  bool known = false;
  bool streaming = false;  // from its sender
  // Bytes of WAL that it has not flushed, and not replayed: of the WAL that its sender or the
  // primary has reported, or that it has flushed itself. Without a sender, `receive` is none.
  std::optional<Lsn> receive = {}, replay = {};
  std::optional<Time> delay = {};  // how long the oldest WAL that is not replayed has been waiting
  Reason problem = {};             // why it is not streaming, or why the numbers are not known
  // How stale its data may be because of WAL that it did not receive, see Staleness. None: not
  // known.
  std::optional<Time> stale = {};
  Staleness_Rule rule = Staleness_Rule::unknown;
  // why there is no recent proof that it has all of the primary's WAL; empty: there is
  std::string unheard = {};
  // How long it would take to replay the WAL that it has received. None: not known.
  std::optional<Time> catch_up = {};
  // The age of the primary's latest flushed position that it has received. Unlike `stale`, it has
  // no error in the standby's favour, and includes the time without a Primary, except for a
  // Primary_Downtime. None: not known.
  std::optional<Time> received_age = {};
  Time paused = {};  // for how long its replay has been paused
  // Queries have held its replay back, and PostgreSQL cancels them in time. See with_conflict().
  bool conflict_ends = false;
};

// REQUIRES: the facts are of a standby.
Lag measure_lag(const Facts& facts, const Replay_History& history);

// A standby that has replayed every complete record has no lag, although a part of the next record
// may have been there for long. That part holds no commit.
Lag without_partial_record(Lag lag, const Replication& replication);

// The position in a sender's message has waited in the same queue as the WAL, so the primary's own
// report may be further. `flushed` must have been reported before `replication` was read, or a
// standby that keeps up would seem to lack all that a bulk load writes in between. `history` must
// have those reports too.
Lag with_primary_position(Lag lag, const Replication& replication, std::optional<Lsn> flushed,
                          const Replay_History& history);

// The lag of a standby whose replay has met a conflicting query, and has not caught up since.
// PostgreSQL cancels that query when the WAL has `waited` for `limit` since its arrival. If replay
// does not catch up soon afterwards, the lag has another cause.
Lag with_conflict(Lag lag, Time waited, std::optional<Time> limit);

// How much of the old primary's WAL, which ends at `end`, a promoted server lacks at the least. A
// partial record that it has received holds no commit, and does not count. 0: none, or not known.
Lsn count_lost_wal(const Server_Notes& promoted, std::optional<Lsn> end);

// How stale data may be if a health check has no `delay`. After the loss of the primary's host,
// the time counts until the leases have ended and the voters have reported that.
Time default_read_delay(Time vote_lease);

// Why clients must not read from a standby; empty: they may. It may have at most `max_bytes` of WAL
// to replay. That WAL may have waited, and replay may have been paused, for `max_delay` at most.
// `stale` may be at most `max_delay`, or default_read_delay() without one, or `recent` if that is
// longer: the information about the primary may be that old at times. Without a WAL receiver, a lag
// that is not known is no problem.
std::string lag_problem(const Lag& lag, std::optional<Lsn> max_bytes, std::optional<Time> max_delay,
                        Time recent, Time vote_lease);

// Whether the open sessions of a standby must end too: it has not received the primary's WAL within
// the limit of lag_problem(), or its replay has been paused for that long. Any other lag of replay
// does not count, because a long query causes that itself, and neither does an age that is not
// known yet, as after a restart of the daemon.
bool has_fallen_behind(const Lag& lag, std::optional<Time> max_delay, Time recent, Time vote_lease);

// ---- whether it is synchronous ------------------------------------------------------------------

// A standby's own database does not know that, but the primary's database does. So the standby's
// primgr asks the primary's primgr once a refresh_interval while clients want to know.

// A primary's report about a standby.
struct Sync_Report {
  std::string sync;  // "sync", "quorum", "potential" or "async"; empty: not known
  Time age{};        // the age of `sync` when it was sent
  std::string why;   // why it is not known; empty only if it is
};
inline Sync_Report unknown_sync(std::string why) {
  return {"", {}, std::move(why)};
}

// Whether that is a value of pg_stat_replication.sync_state.
bool is_sync_state(std::string_view word);

// The report about the standby whose application_name is that name, from this node's
// pg_stat_replication. REQUIRES: this node is Primary.
Sync_Report find_standby(const Replication& replication, std::string_view name, Time now);

}  // namespace primgr
