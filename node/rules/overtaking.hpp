// One history: when a promotion is void because another node has overtaken it, and for which node
// a primary waits before it returns. Pure functions: no I/O, no state. Thread-safe. They throw
// std::bad_alloc only.
//
// Leases ensure that two nodes are never Primary at once. These rules ensure that the next Primary
// lacks only what it had not received when its promotion was requested, and the commits of at most
// longest_loss() further.
//
// A node has a *regular role* while it is a standby that has not been told to promote, or while it
// is Primary. Its promotion was therefore requested after it last had one. No node needs to have
// seen the promotion itself, which matters if the host loses power a moment later.
//
// 1. The Primary P reports which voters do not confirm WAL to it, and which of these have not done
//    so while P was Primary for the grace period (Absentees). It reports only while its quorum is
//    recent: its votes would be a quorum without those older than recent_vote_age().
// 2. A voter that has voted for P records those of the latter that had no regular role during the
//    grace period before that vote (find_overtaken()). It stores the record, and refuses these
//    nodes.
// 3. It removes a node from the record on positive evidence only: the node confirms WAL to the
//    Primary, or it has had a regular role since. Otherwise only the operator removes it.
// 4. As long as P is Primary, the voter treats in the same way the absent nodes for which only the
//    voter's own condition holds. It stores nothing, so if P fails early, the cluster goes forward.
// 5. A voter whose database names a node that it refuses continues to vote for P.
// 6. A primary that has lost its quorum asks the other voters for their states before it returns,
//    and waits for one that is being promoted (is_being_promoted()), unless that one is refused.
//
// An example with the default settings, in which the grace period is 4 s:
//
//    0 s  The server of the primary n1 stops. n2 is its standby, and n3 a witness.
//   10 s  repmgrd tells n2 to promote, which ends its regular role. Its host then loses power.
//   12 s  n1 starts again, and n3 still votes for it. n1 asks n2 for its state, gets no answer, and
//         becomes Primary a second later (rule 6).
//   13 s  n1 acknowledges commits, and reports n2 as absent (rule 1).
//   14 s  n2 has had no regular role for the grace period. If it asked for votes now, n1 and n3
//         would refuse it, but would forget that if n1 failed (rule 4).
//   16 s  With one second for the age of n2's last confirmation, n1 has been Primary without n2 for
//         the grace period, and reports it as overtaken (rule 1). n1 and n3 know of no regular role
//         of n2 since 12 s, so both store n2 in their records (rule 2).
//   60 s  n2 boots as a primary, and the repmgrd of n3 attaches to it. n3 refuses n2, and continues
//         to vote for n1 (rule 5). Even if n1 failed now, n2 would get no quorum.
//   90 s  The operator rejoins n2. It confirms WAL to n1, and leaves the records (rule 3).
//
// Why the loss is bounded. Suppose that P was Primary for longer than longest_loss() after the
// promotion of B was requested. The votes of P's last quorum were requested at most vote_lifetime()
// before its end. By then, B had missed the grace period for a refresh_interval, in which each of
// these voters asks for P's state. If P's quorum was recent in that interval, P reported B to them.
// If it was not, these votes made it recent again within peer_timeout, and for at least a further
// refresh_interval, in which the voters ask again. So a quorum has recorded B. Every quorum of B
// shares a voter with that one.
//
// The argument needs voters that reach P at its own address in those intervals, because a request
// for a vote alone must change nothing durable. A quorum of them must reach P in the same interval:
// voters that take turns can keep P Primary with a quorum that is never recent. All times are those
// of one clock, or ages.
//
// If P is idle, all of this counts from when it first flushes WAL that B lacks. Until then, the row
// of a B that is cut off looks like that of any standby (confirms_wal()), and B can lack only
// asynchronous commits, which a crash of P would lose as well.
//
// Why no ordinary failover is refused. A standby that confirms WAL is not reported, even if its
// daemon is down. A standby that only lags is seen as a standby, or else it reports afterwards how
// long ago its regular role ended. In both cases that is later than the last vote for the failed
// primary.
//
// A primary that is cut off sees neither confirmations nor regular roles. If its votes outlast the
// grace period, it would take its own silence for that of its standbys. It would record them all,
// and so would a standby on its side. Both would refuse the rightful successor, whose quorum may
// need them after a second failure. But the quorum of that primary stops being recent before the
// grace period is over, as it ends altogether with the default timing. That holds while
// refresh_interval + peer_timeout is shorter than the grace period, and for a standby whose daemon
// answered until the network partition. If that daemon was down, the primary knows only when the
// standby last confirmed WAL. The bound on data loss requires overestimating the time since then,
// so the primary may record the standby just before its quorum stops being recent. The voters on
// the standby's side of the partition still vote for it, and rule 3 later clears the record.
//
// Rules 4 to 6 are not needed for the bound. They avoid the loss within it where that costs no
// outage, and the outage where a void promotion would otherwise cause one.

#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>

#include "node/rules/voting.hpp"

namespace primgr {

// For how long another node may be Primary after a promotion, before that promotion is void. In
// this time the voters must begin to follow a node that is promoted beside a running primary.
//
// It need not cover the leases that the promoted node then waits for. A voter that follows grants
// the old primary no further vote, and rule 2 counts back from its last one. So the period may be
// shorter than the lifetime of a vote. A longer one would only let a promotion discard more
// commits.
inline Time grace_period(const Lease& lease) {
  return std::min<Time>(lease.vote_lease, 4s);
}

// The highest age of the votes of a recent quorum: their lifetime with the default timing, or the
// longest time from the request for a vote to its renewal.
inline Time recent_vote_age(Time refresh_interval, Time peer_timeout) {
  return std::max(vote_lifetime(default_timing), refresh_interval + peer_timeout);
}

// The bound of the guarantee: 8 s with the default timing, and 12 s with the tolerant one. No rule
// uses it: the model checker and the simulation test the rules against it.
inline Time longest_loss(const Lease& lease, Time refresh_interval) {
  return grace_period(lease) + refresh_interval + vote_lifetime(lease);
}

// When a node last had a regular role. It may have had one later, too.
struct Regular_Role {
  Time at{};
  int primary = 0;  // the node_id of its primary, or its own if it was Primary; 0: not known
};

// The same as a node reports it.
struct Regular_Role_Ago {
  Time age{};
  int primary = 0;
};

// What a Primary reports of the voters of its site, except for witnesses.
struct Absentees {
  lists::Members absent = {};     // they do not confirm WAL to it
  lists::Members overtaken = {};  // those of `absent` that have missed the grace period

  bool operator==(const Absentees&) const = default;
};

// Whether a standby confirms WAL: it has flushed all that its primary has (`end`), or more than at
// the previous reading. A row of pg_stat_replication alone shows nothing, because it outlives a
// lost connection by wal_sender_timeout.
inline bool confirms_wal(std::optional<Lsn> flushed, std::optional<Lsn> before,
                         std::optional<Lsn> end) {
  return flushed && ((end && *flushed >= *end) || (before && *flushed > *before));
}

// Those of `suspects` that are not known to have had a regular role after `since`. To be a standby
// of a node that is itself overtaken does not count, because the standby has that node's history.
lists::Members find_overtaken(const lists::Members& suspects,
                              const std::map<int, Regular_Role>& roles, Time since);

// What a voter reports of its server, as far as a primary that returns needs it.
struct Reported_Server {
  State state = State::down;
  bool promoting = false;       // it was told to promote, and has not been Primary since
  std::optional<int> timeline;  // none: not known
};

// Whether that server is promoted, or is being promoted, in place of a primary on `own_timeline`
// (0: not known). The timeline alone shows it if the daemon has restarted.
bool is_being_promoted(const Reported_Server& server, int own_timeline);

}  // namespace primgr
