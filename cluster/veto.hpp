// Whether a promotion would lose more than --max-loss allows. Pure functions, which prove/loss.cpp
// model-checks.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/synchronous.hpp"

namespace primgr {

// What a running standby says of its WAL.
struct Standby_Wal {
  std::string name = {};
  // PostgreSQL has no received position until it has replayed all WAL that was on its disk when it
  // started. The position then begins again at the start of a segment.
  std::optional<Lsn> received = {};
  Lsn replayed = 0;
  std::string primary = {};    // according to its repmgr.nodes
  bool hears_primary = false;  // WAL or a message has come from there just now

  // Where its WAL ends, at the least.
  Lsn end() const { return std::max(received.value_or(0), replayed); }
};

// What is known when a standby is to replace its primary.
struct Election {
  Standby_Wal candidate = {};
  std::vector<Standby_Wal> others = {};  // those that answer
  Synchronous synchronous = {};          // the candidate's setting, which is that of all nodes
  std::optional<Primary_Position> primary_position = {};  // the last one that any node knows
};

// How much WAL the candidate is known to lack. None: no node knows how far the primary had come.
std::optional<Lsn> find_lacking_wal(const Election& election);
// The same as a clause, with the age of the primary's position.
std::string describe_lacking_wal(const Election& election);

// Why the candidate must not be promoted, as a clause; empty: it may be.
//
// With a size as the limit, the candidate may lack that much of the WAL that the primary is last
// known to have had. What the primary wrote after that cannot be known.
//
// With 0, each acknowledged commit is on k of the S standbys that synchronous_standby_names lists.
// The candidate has all of these commits if
// 1. S - k + 1 of those standbys answer, because one of them is then among the k. A standby counts
//    only if it knows where its WAL ends, and names the same primary, so that positions compare;
// 2. no standby that answers has more WAL than the candidate; and
// 3. none of them still hears from the primary, which could acknowledge another commit with it.
// The primary may still come back between this approval and the promotion. Commit_Quorum covers
// that: the candidate then gets no quorum.
std::string find_veto(Lsn limit, const Election& election);

}  // namespace primgr
