// The WAL that a server has on its disk. The control file does not tell: it follows the WAL only at
// checkpoints, and knows nothing of what a standby has received and not replayed.

#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "base/text.hpp"
#include "ops/host/system/user.hpp"

namespace primgr::ops {

struct Wal_Segment {
  std::string name = {};  // of its file, which may end with ".partial"
  int timeline = 0;
  Lsn begin = 0, end = 0;
};

// By timeline, and then by position.
using Wal_Segments = std::vector<Wal_Segment>;

// The segments in that directory that contain WAL. Those that were preallocated, or recycled for
// later use, are left out. So are those that pg_rewind has kept of an abandoned timeline, by the
// rule of wal_timeline_sql(). Call it as the server's owner. Throws
// std::filesystem::filesystem_error.
Wal_Segments read_wal_segments(const std::filesystem::path& directory);

// Whether a file has the name of a segment, but not that segment's header or size. With a
// `system_identifier`, the header must also be of that cluster. Call it as the file's owner.
bool is_damaged_segment(const std::filesystem::path& file,
                        const std::string& system_identifier = {});

// Whether the segments have all WAL from one position to the other, on whichever timeline. A
// .partial file does not count, because neither recovery nor pg_rewind reads it. A checkpoint
// leaves it when it recycles the segment with the same number.
bool have_wal(const Wal_Segments& segments, Lsn from, Lsn to);

// None: that is not the name of a segment. `size`: that of each segment.
std::optional<Wal_Segment> segment_named(const std::string& name, Lsn size);

// Removes the WAL after a position from that timeline and the later ones. Call it as the owner of a
// stopped server. Throws std::filesystem::filesystem_error.
void remove_wal_after(const std::filesystem::path& directory, int timeline, Lsn position);

// read_wal_segments(), after changing to the owner. Throws std::runtime_error.
Wal_Segments list_wal_segments(const User& owner, const std::string& directory);

}  // namespace primgr::ops
