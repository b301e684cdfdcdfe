// Gets a standby past a WAL record of which the old primary has sent or archived only the
// beginning, up to the end of a segment. The new primary's timeline branches off before that
// record.
//
// Such a standby waits for the next segment, and gives the record up only when it finds other WAL
// there. So the new primary must write that far, but it gets no clients until the standby follows
// it and votes. A switch to a new WAL segment ends this deadlock, and changes no data.
//
// The standby then returns to the fork. PostgreSQL assumes that it has received all of the new
// timeline before the segment that it had asked for, and panics if a file is missing
// (WaitForWALToBecomeAvailable). So those segments are copied to its pg_wal first.

#pragma once

#include <optional>

#include "cluster/guards/evidence.hpp"
#include "ops/host/actions/action.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// None: the standby's WAL ends within the segment of the fork, where PostgreSQL gives the record up
// by itself. REQUIRES: its replay stands at the fork, so that it has no commit after it.
std::optional<Skip_Partial_Record> plan_partial_record(const Host& host, const Login& primary,
                                                       Timeline_End fork, Lsn received);

// Whether this standby may get such a record from the archive, when it is to follow that node. That
// WAL does not count as received, so `repmgr standby follow` would report success. Needs only
// inspect_configuration(). Throws std::runtime_error.
bool may_restore_partial_record(const Host& host, int node_id);

// Returns when replay has reached the fork, or has run out of WAL before it.
void await_replay(const Login& standby, Lsn fork);

// A condition in SQL: the standby has tried all sources of WAL, and waits for its next attempt.
constexpr const char* waits_to_retry_sql =
    "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryRetrieveRetryInterval')";

}  // namespace primgr::ops
