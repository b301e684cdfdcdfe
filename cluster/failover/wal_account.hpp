// Who has which WAL. Everything that primgr says about lost commits follows from this one account:
// the estimate of --status, the veto, the advice, and the plans of `promote` and `rejoin`. The
// daemons' reports fill it (failover_loss.hpp), or a repair does from what it reads itself. Pure
// functions, which prove/loss.cpp model-checks.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/failover/synchronous.hpp"

namespace primgr {

// How current the data of a standby is. Only its daemon knows that.
struct Freshness {
  std::optional<Time> age = {};           // Lag::stale; none: not known
  std::optional<Time> received_age = {};  // as in Lag
  std::optional<Transactions> transactions = {};
};

// The WAL that a running standby has, whether or not it has replayed it.
struct Standby_Wal {
  std::string name = {};
  // PostgreSQL has no received position until it has replayed all WAL that was on its disk when it
  // started. The position then begins again at the start of a segment.
  std::optional<Lsn> received = {};
  Lsn replayed = 0;
  std::string primary = {};     // according to its repmgr.nodes
  bool hears_upstream = false;  // WAL or a message has come from there just now
  bool is_cascading = false;    // its upstream is another standby
  int timeline = 0;             // of its newest WAL; 0: not known
  int priority = 100, id = 0;   // of its row in repmgr.nodes
  Freshness freshness = {};

  // Where its WAL ends, at the least.
  Lsn end() const { return std::max(received.value_or(0), replayed); }
};

// What is known of the primary.
struct Primary_Wal {
  std::optional<Lsn> end = {};  // the last known one
  Time age{};                   // of that report
  // The report is from the last seconds in which the primary is known to have run. Otherwise the
  // primary may have written any amount of WAL since, and changed any setting.
  bool is_current = false;
  // The standbys that its commits waited for, from which position on. None: it has not reported
  // them, or has never had a quorum.
  std::optional<Synchronous> waited_for = {};
  Lsn waited_since = 0;
  std::string opted_out = {};  // as Server_Notes::opted_out
  // Those that had ended when its WAL reached `end`. None: its own daemon does not report them.
  std::optional<Transactions> transactions = {};
  Time interval = 1s;  // the longest refresh_interval of the nodes that report `end`
};

struct Wal_Account {
  Primary_Wal primary = {};
  std::vector<Standby_Wal> standbys = {};  // those that answer
  // The standbys that commits wait for according to the setting of the node that judges.
  Synchronous configured = {};

  // Null: that standby does not answer.
  const Standby_Wal* find(const std::string& name) const;
  // For a standby that is known to answer. Throws std::out_of_range otherwise.
  const Standby_Wal& at(const std::string& name) const;
};

// The standby that repmgrd elects: that with the most received WAL, then by priority, then by
// node_id. `running`: the names of the nodes that take part. Null: none of them may be promoted.
const Standby_Wal* find_winner(const Wal_Account& account, const std::vector<std::string>& running);

// How much WAL the candidate is known to lack. None: no node knows how far the primary had come.
std::optional<Lsn> find_lacking_wal(const Wal_Account& account, const Standby_Wal& candidate);
// The same as a clause, with the age of the primary's position.
std::string describe_lacking_wal(const Wal_Account& account, const Standby_Wal& candidate);

// Whether the candidate is known to lack WAL, and is not known to have all transactions in it.
bool lacks_commits(const Wal_Account& account, const Standby_Wal& candidate);

// For how long the primary is known to have run after the candidate last had all of its WAL. None:
// not known.
//
// Every commit that the candidate lacks was flushed after the primary read the last position that
// the candidate has received, and every known commit before it read its last known position. Both
// moments are past, so the span between them is the same after a crash and after the loss of a
// host, however long the failover takes. Each age is measured on one clock. The age of the data is
// a bound too, because it leaves out only time in which no node could be Primary. Time in which the
// primary's server was reported down between the two moments is no part of it (Primary_Downtime).
//
// The span of any standby with no more WAL is also a bound. So a winner whose daemon has restarted
// is vouched for by the others.
std::optional<Time> find_lost_span(const Wal_Account& account, const Standby_Wal& candidate);

// The longest span that a failover may lose. `accepted`: the time of --max-loss.
Time longest_lost_span(const Wal_Account& account, std::optional<Time> accepted = {});

// Whether it lacks commits, and their span is too long or not known. Such a standby is not promoted
// without consent, whatever size the limit has. A size would not do: a broken link can hide an hour
// of commits in 1 MB, and a bulk load lags by 100 MB for a moment. prove/lost_span.cpp model-checks
// this rule.
bool is_too_stale(const Wal_Account& account, const Standby_Wal& candidate,
                  std::optional<Time> accepted = {});

// Whether a limit protects the WAL that a node has up to `end`, and a successor only up to `fork`.
// With 0, that is any WAL of a node that commits wait for. Other nodes confirm no commit, so WAL
// that only they have was never acknowledged.
bool is_protected(Lsn limit, const Synchronous& synchronous, const std::string& name, Lsn end,
                  Lsn fork);

// The standbys that may hold acknowledged commits which a candidate lacks.
struct Holders {
  std::vector<const Standby_Wal*> ahead = {};  // they have more WAL
  std::vector<std::string> hearing = {};       // they can still confirm another commit
  std::vector<std::string> unknown = {};       // their WAL cannot be compared

  std::size_t size() const { return ahead.size() + hearing.size() + unknown.size(); }
};

// A commit that has waited is on k of the standbys in `synchronous`. If the candidate lacks it,
// these are k other standbys. So the candidate has every such commit if fewer than k listed
// standbys may have more WAL, now or later. The result is then empty. A standby is ruled out if
// 1. it does not hear from the primary, which could send it another commit; and
// 2. it knows where its WAL ends, names the same primary so that positions compare, and is not
//    ahead; or it is on an older timeline than the candidate, and so has no commit of this primary.
//    That covers the commits of earlier primaries only if this one has had a quorum, which proves
//    that it has them all; see Commit_Quorum.
Holders find_holders(const Wal_Account& account, const Synchronous& synchronous,
                     const Standby_Wal& candidate);

// Whether another standby has WAL that the candidate lacks and the limit protects, so that it is
// the better one to promote. If the candidate is too stale, any WAL counts.
bool is_outranked(Lsn limit, const Wal_Account& account, const Standby_Wal& candidate);

}  // namespace primgr
