// The commits that a rewind or a clone discards: they are counted, their WAL is kept, and the loss
// is recorded for --history.

#pragma once

#include <functional>
#include <optional>
#include <string>

#include "cluster/reports/repair_record.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// These do no I/O except through Host. `segments`: those of Host::own_wal().

// The files of the tables of the extension repmgr, with their indexes and TOAST tables, as
// pg_waldump names them: "1663/16385/16390". Empty: that server does not tell.
Strings find_repmgr_files(const Host& host, const Login& login);

// Counts the commits and prepared transactions after `fork` with pg_waldump. A commit is repmgr's
// only if the WAL proves that its transaction has changed nothing but `repmgr_files`.
Diverged_Commits count_diverged_commits(const Host& host, const Wal_Segments& segments,
                                        const Control_Data& control, const Timeline_End& fork,
                                        const Strings& repmgr_files);

// Where recovery starts after a rewind: at the redo point of the last checkpoint before the fork.
// None: this server no longer has that checkpoint's record on that timeline.
std::optional<Lsn> find_common_redo_point(const Host& host, const Wal_Segments& segments,
                                          const Control_Data& control, const Timeline_End& fork);

// Whether this server's last record before `end` begins at `record`. None: that WAL cannot be read.
std::optional<bool> is_last_record(const Host& host, const Wal_Segments& segments, Lsn record,
                                   const Timeline_End& end);

// The full ID that the next transaction was to get at the checkpoint in that position. None: its
// record is not in pg_wal.
std::optional<std::uint64_t> find_next_transaction(const Host& host, Lsn checkpoint);

// Root's record for this host's cluster.
Repair_Record read_repair_record(const Host& host);

// Does nothing unless this process is root. Throws std::runtime_error.
void change_repair_record(const Host& host, const std::function<void(Repair_Record&)>& change);

// Whether a segment has WAL of this server's history after the fork.
bool is_diverged(const Wal_Segment& segment, const Timeline_End& fork);
// The names that are not those of such segments.
Strings without_diverged(Strings names, const Wal_Segments& segments, const Timeline_End& fork);
// Whether some of that WAL has been recycled.
bool is_partly_recycled(const Wal_Segments& segments, const Timeline_End& fork);

}  // namespace primgr::ops
