// Gets standbys past a WAL record of which the old primary has sent or archived only the beginning,
// up to the end of a segment. The new primary's timeline branches off before that record.
//
// Such a standby waits for the next segment, and gives the record up only when it finds other WAL
// there. So the new primary must write that far, but it gets no clients until the standby follows
// it and votes. A switch to a new WAL segment ends this deadlock, and changes no data.
//
// The standby then returns to the point of the promotion. PostgreSQL assumes that it has received
// all of the new timeline before the segment that it had asked for, and panics if a file is missing
// (WaitForWALToBecomeAvailable). So those segments must be in the archive or in pg_wal by then.

#pragma once

#include "ops/host/host.hpp"

namespace primgr::ops {

// For a server that has just been promoted within a complete segment of the old timeline, and has a
// restore_command: switches the WAL, and waits until the segment is archived. Otherwise it does
// nothing. Standbys report no position for WAL from the archive, so repmgr lets them follow, and
// Skip_Partial_Record is never planned. Needs only inspect_configuration(). Throws
// std::runtime_error.
void switch_wal_after_promotion(const Host& host);

}  // namespace primgr::ops
