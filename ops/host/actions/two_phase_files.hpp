// The state files of prepared transactions in a data directory that was rewound or cloned.
//
// Recovery starts at an earlier checkpoint than the one that has written some of these files. The
// server must remove those, because it replays their PREPARE anyway. PostgreSQL 17 computes a wrong
// file name for that, and then skips the PREPARE because the file is still there. The standby lacks
// the transaction until its next restart, and a promotion before then loses it.

#pragma once

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Removes the files of transactions that began after the checkpoint of backup_label. Does nothing
// without that file, or before version 17. The server must be stopped. Returns false if there are
// such files and that checkpoint cannot be read. Throws std::runtime_error.
bool remove_future_two_phase_files(const Host& host);

}  // namespace primgr::ops
