// Whether a node's WAL before a fork is the WAL of the node that it is to follow. Pure functions.
//
// PostgreSQL and pg_rewind take that for granted if the timeline histories agree. But a machine
// that is restored from a snapshot boots as a primary on its old timeline, and writes other records
// at positions that the cluster has used already. One of them may even end at the fork, because
// with archive_mode every shutdown ends at the same offset of a new segment. Such a node streams
// without an error, and lacks every commit since the snapshot.
//
// So the last segment before the fork is compared, from its beginning up to the fork. Each record
// has the position of the one before it, and most have a transaction ID or a time, so two servers
// that have parted earlier do not write the same bytes there. A few bytes would not do: after a
// switch of the segment, they are zeros on both.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/guards/evidence.hpp"

namespace primgr {

// The position up to which this node must have the other node's WAL. A standby may lag, and gets
// the rest by streaming. A server that has written WAL of its own must have all before the fork.
// REQUIRES: evidence.control.
Lsn end_of_common_wal(const Evidence& evidence, const Timeline_End& fork);

// The timelines of that server's history whose file of a segment has the WAL up to `position`, the
// newest first. There are several, because a promotion copies the beginning of its segment.
// REQUIRES: server.ancestors, and 0 < position <= segment_end. There is then at least one.
std::vector<int> timelines_with_wal(const Server_Evidence& server, Lsn position, Lsn segment_end);

// How many bytes are compared of the segment that has the WAL from `begin` to `end`. `last_record`:
// where its last record begins, if known. That may be a switch of the segment, which a standby
// replays before the zeros after it have arrived. The rest of its file then has old contents, so
// the comparison ends with the header of that record, which has its checksum.
Lsn length_to_compare(Lsn begin, Lsn end, std::optional<Lsn> last_record);

// What was read of the WAL before end_of_common_wal().
struct Wal_Comparison {
  bool is_short = false;  // this node's WAL ends in an earlier segment
  // A digest of each copy that was found. A copy that was still being received matches no other.
  std::vector<std::string> own = {}, theirs = {};
  // `theirs` is of a file in the archive that this node may have written, because its own segment
  // has that name. Equal digests then prove nothing.
  bool may_be_own_copy = false;
  // Whether the other node's next record names this node's last one as its predecessor. It is read
  // only if that record begins a segment, and the digests prove nothing.
  std::optional<bool> is_linked = {};

  bool has_equal_digests() const;
  bool is_same() const;
  bool is_different() const;  // if neither holds, nothing is known
};

// Whether a node may be rewound, as far as its WAL before the fork is concerned.
//
// A server that has written WAL needs the proof. That costs no rewind that could succeed: pg_rewind
// reads this node's segment of the fork, and recovery that of the other node. Only a fork at the
// end of a segment lets both work after the other node has recycled the WAL before it. The link
// between the two records at the fork is then all that is left to compare, because a restored node
// can have overwritten the archive's copy. The link is only a position, so the plan calls the WAL
// unchecked, and a pg_rewind that changes nothing is not trusted.
bool allows_rewind(const Wal_Comparison& wal, const Control_Data& control);

}  // namespace primgr
