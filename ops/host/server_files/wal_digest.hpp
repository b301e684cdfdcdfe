// What is read from the file of a WAL segment in order to compare it with another server's WAL.

#pragma once

#include <optional>
#include <string>

#include "base/text.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

// A segment can have 1 GB, which a server would read into memory at once. So a digest is the list
// of the SHA-256 sums of pieces with this size.
constexpr Lsn digest_piece = 16 << 20;
constexpr Time digest_limit = 1min;

// Where a segment that begins with a record has the field xl_prev of that record: after the long
// page header, and the record's length and transaction ID.
constexpr int first_link_offset = 48;

struct Segment_Digest {
  Strings sums = {};  // in hexadecimal; those of the pieces that cannot be read are missing
  std::optional<Lsn> first_link = {};  // none: it cannot be read
};

// Reads the file as `owner`. The sums are of its first `length` bytes.
Segment_Digest read_segment_digest(const User& owner, const std::string& path, Lsn length);

}  // namespace primgr::ops
