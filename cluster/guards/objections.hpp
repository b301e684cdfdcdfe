// Whether a repair can work with the data that this node has, and which more drastic one can if it
// cannot. Pure functions, which prove/operator.cpp model-checks.

#pragma once

#include <optional>
#include <string>

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "cluster/guards/evidence.hpp"

namespace primgr {

struct Objection {
  std::string cause;                   // whole sentences
  std::optional<Repair> instead = {};  // towards the same node; it needs judge_fallback()
};

// `advice` refers to the nodes of `view`.
//
// - A server without standby.signal starts only if it was the primary last. The daemon cannot see
//   into the data directory, and may take an old primary for a standby.
// - A standby follows only a history that contains all of its WAL. Otherwise it would never
//   stream, or would drop commits.
// - A server is rewound only if pg_rewind would notice where it has diverged, and has the WAL since
//   then. Otherwise the result would be a corrupt standby. The planners also compare the WAL before
//   that point; see common_wal.hpp.
// - A server that accepts writes registers only while no other node has a quorum, because
//   repmgr.nodes would then name two primaries.
std::optional<Objection> find_objection(const Cluster_View& view, const Advice& advice,
                                        const Evidence& evidence);

// find_contradiction() for that advice. The servers cannot show that a promotion is void, or that a
// node yields to another, and a majority of them may name that node. It may be stopped all the
// same, because its own daemon says that it is not Primary, so no client loses its server.
std::string find_contradiction(const Cluster_View& view, const Advice& advice,
                               const Evidence& evidence);

// Whether a standby has commits that a history which leaves its own at `fork` lacks. If its replay
// lags, following that history would silently drop what it has only received. If replay stands at
// the fork, the rest is either a part of a record, which is no commit, or is replayed next, and
// then the standby never streams.
bool has_wal_past_fork(Lsn replayed, Lsn wal_end, Lsn fork);

// Whether this node's WAL may go to the archive. Only the primary of a timeline that the other node
// has left is sure to have no segment with the name of another one, but other contents.
bool may_archive(const Cluster_View& view, const Advice& advice, const Evidence& evidence);

// False for a standby that is on the timeline of `other` already, or has just been rewound.
bool needs_rewind(const Evidence& evidence, const std::string& other);

}  // namespace primgr
