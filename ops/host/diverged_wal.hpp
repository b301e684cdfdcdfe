// The commits that a rewind or a clone discards: they are counted, their WAL is kept, and the loss
// is recorded for --history.

#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "cluster/node_status.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// Counts the commits after `fork` with pg_waldump. It does no I/O except through Host.
Diverged_Commits count_diverged_commits(const Host& host, const Control_Data& control,
                                        const Timeline_End& fork);

// Copies the WAL segments from `position` on, and the timeline histories. Files that `to` has
// already are replaced. Call it as the server's owner. Throws std::filesystem::filesystem_error.
void copy_wal_since(const std::filesystem::path& wal, Lsn position,
                    const std::filesystem::path& to);

// The file in which root records the losses of one cluster on this host, and which the daemon
// reads.
std::string discarded_commits_path(const std::string& node_name, int port);
// The oldest first. A file that cannot be read has none.
std::vector<Discarded_Commits> read_discarded_commits(const std::string& path);
// Replaces an earlier record of the same fork. Throws std::runtime_error.
void record_discarded_commits(const std::string& path, Discarded_Commits discarded);

}  // namespace primgr::ops
