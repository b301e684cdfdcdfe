// Whether a promotion would lose more than is allowed, by default or by --max-loss. Pure functions,
// which prove/loss.cpp model-checks.
//
// These limits end at the primary's last known position. The commits after that position are lost
// too, and so are those of an old primary that returns after the approval (longest_loss() in
// node/rules/overtaking.hpp). doc/guarantees.md#data-loss-and-downtime adds them up for each event,
// so its table must change with any of these bounds.

#pragma once

#include <string>

#include "cluster/failover/wal_account.hpp"
#include "config/loss_limit.hpp"

namespace primgr {

// Why the candidate must not be promoted, as a clause; empty: it may be.
//
// It must not be too stale for the time of the limit (is_too_stale()). That rule needs a known
// lack, so without a size, an unknown loss approves.
//
// With a size as the limit, the candidate may lack that much of the WAL that the primary is last
// known to have had. That position must be current, so that only seconds of WAL are not counted.
//
// With 0, no other standbys may hold acknowledged commits (find_holders()), neither by the
// candidate's setting nor by the one that the primary last reported. The candidate must also have
// the WAL from before the primary began to wait. If no node has the primary's report, as after a
// restart of all of them, the candidate's setting decides alone.
//
// The primary may still come back between this approval and the promotion. Commit_Quorum covers
// that: the candidate then gets no quorum.
std::string find_veto(const Loss_Limit& limit, const Wal_Account& account,
                      const Standby_Wal& candidate);

// Why it is not proven that the candidate has every acknowledged commit, as a clause; empty: it is.
// An approval under the limit 0 is not enough, because it covers only commits that have waited.
std::string find_gap_in_proof(const Wal_Account& account, const Standby_Wal& candidate);

// "synchronous_commit is turned down for the database shop".
std::string describe_opt_out(const std::string& opted_out);

}  // namespace primgr
