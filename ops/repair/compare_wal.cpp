#include "ops/repair/compare_wal.hpp"

#include <unistd.h>

#include <algorithm>
#include <bit>
#include <ranges>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// The first `length` bytes of the segment that begins at `begin`.
struct Segment_Part {
  Lsn begin = 0, size = 0, length = 0;

  std::string name_on(int timeline) const {
    return formatted("{:08X}{:08X}{:08X}", static_cast<unsigned>(timeline), begin >> 32,
                     (begin & 0xFFFFFFFF) / size);
  }
};

// Adds nothing unless there is a sum of each piece.
void add_digest(const Segment_Part& part, const Strings& sums, Strings& digests) {
  if (sums.size() == (part.length - 1) / digest_piece + 1) digests.push_back(joined(sums));
}

void add_digest_on_server(const Host& host, const Login& login, const Segment_Part& part,
                          const std::string& name, Strings& digests) {
  const Query query{login,
                    "SELECT encode(sha256(pg_read_binary_file($1, start, least($3, $2 - start),"
                    " true)), 'hex') FROM generate_series(0, $2::bigint - 1, $3::bigint) AS start"
                    " ORDER BY start",
                    {"pg_wal/" + name, std::to_string(part.length), std::to_string(digest_piece)}};
  Strings sums;
  for (const Strings& row : host.try_query(query, digest_limit).rows) {
    if (!row.at(0).empty()) sums.push_back(row.at(0));  // NULL: the file is missing
  }
  add_digest(part, sums, digests);
}

// That of a temporary copy of the archive's segment. Empty: the archive does not have it.
Segment_Digest read_archived_digest(const Host& host, const std::string& restore_command,
                                    const std::string& name, Lsn length) {
  if (restore_command.empty()) return {};
  const Postgres& postgres = host.postgres;
  const std::string copy = "pg_wal/primgr-segment-" + std::to_string(getpid());
  const std::string path = postgres.data_directory + "/" + copy;
  const Strings fetch = server_command(postgres, restore_command, copy, name);
  Segment_Digest digest;
  if (host.run(postgres.owner, fetch, postgres.environment, digest_limit).succeeded())
    digest = host.digest(postgres.owner, path, length);
  host.run(postgres.owner, {"rm", "-f", path}, {}, inspection_limit);
  return digest;
}

// The field xl_prev of the record with which that segment begins. None: it cannot be read.
std::optional<Lsn> read_first_link(const Host& host, const Login& login, const std::string& name) {
  const Query query{login,
                    "SELECT encode(pg_read_binary_file($1, " + std::to_string(first_link_offset) +
                        ", 8, true), 'hex')",
                    {"pg_wal/" + name}};
  const Rows rows = host.try_query(query).rows;
  const auto bytes = rows.empty() ? std::nullopt : whole_number<Lsn>(rows[0].at(0), 16);
  // Physical replication needs the same byte order on both hosts.
  if (!bytes || std::endian::native == std::endian::big) return bytes;
  return std::byteswap(*bytes);
}

}  // namespace

Wal_Comparison compare_wal(const Repair_Context& context, const Wal_Segments& segments,
                           const Timeline_End& fork, const std::string& restore_command) {
  const Host& host = context.host;
  const Evidence& evidence = context.evidence;
  const Lsn end = end_of_common_wal(evidence, fork);
  if (end == 0) return {};
  // The archive must not stand in for a segment that this node has never had.
  if (std::ranges::all_of(segments, [&](const Wal_Segment& own) { return own.end < end; }))
    return {.is_short = true};
  const Lsn size = segments.back().end - segments.back().begin, length = (end - 1) % size + 1;
  const Server_Evidence& source = *evidence.find(context.advice.other->row.name);
  const Login login = login_to(context, *context.advice.other);
  const bool ends_segment = length == size;
  const std::string next_segment =
      Segment_Part{end, size}.name_on(timelines_with_wal(source, end + 1, end + size).front());
  std::optional<Lsn> link;
  if (ends_segment) link = read_first_link(host, login, next_segment);
  const Segment_Part part{end - length, size, length_to_compare(end - length, end, link)};
  const auto names_on = [&](const Server_Evidence& server) {
    Strings names;
    for (const int timeline : timelines_with_wal(server, end, part.begin + size))
      names.insert(names.end(), {part.name_on(timeline), part.name_on(timeline) + ".partial"});
    return names;
  };
  const auto complete_from_archive = [&](const Strings& names, Strings& digests) {
    if (!digests.empty()) return;
    add_digest(part, read_archived_digest(host, restore_command, names.front(), part.length).sums,
               digests);
  };

  Wal_Comparison wal;
  const Strings own = names_on(evidence.self);
  for (const Wal_Segment& segment : segments) {
    if (!std::ranges::contains(own, segment.name)) continue;
    const std::string path = host.postgres.data_directory + "/pg_wal/" + segment.name;
    add_digest(part, host.digest(host.postgres.owner, path, part.length).sums, wal.own);
  }
  complete_from_archive(own, wal.own);

  const Strings theirs = names_on(source);
  for (const std::string& name : theirs) {
    if (!wal.is_same()) add_digest_on_server(host, login, part, name, wal.theirs);
  }
  wal.may_be_own_copy = wal.theirs.empty() && std::ranges::contains(own, theirs.front());
  complete_from_archive(theirs, wal.theirs);

  if (!ends_segment || wal.is_same() || wal.is_different()) return wal;
  if (!link) link = read_archived_digest(host, restore_command, next_segment, 0).first_link;
  if (!link) return wal;
  const int own_timeline = timelines_with_wal(evidence.self, end, end).front();
  wal.is_linked = is_last_record(host, segments, *link, {own_timeline, end});
  return wal;
}

std::optional<Timeline_End> find_last_common_segment(const Repair_Context& context,
                                                     const Wal_Segments& segments,
                                                     const Timeline_End& fork,
                                                     const std::string& restore_command) {
  const Lsn end = end_of_common_wal(context.evidence, fork);
  for (const Wal_Segment& segment : std::views::reverse(segments)) {
    if (segment.timeline != fork.timeline || segment.begin >= end) continue;
    const Timeline_End border{fork.timeline, segment.begin};
    const Wal_Comparison wal = compare_wal(context, segments, border, restore_command);
    if (!wal.is_different()) return wal.is_same() ? std::optional(border) : std::nullopt;
  }
  return std::nullopt;
}

std::string describe_other_wal(const Repair_Context& context) {
  return context.advice.fill(
      "the WAL of {node} before the fork is not that of {other}, as after a restore from a "
      "snapshot");
}

Unchecked describe_uncompared_wal(const Repair_Context& context) {
  return {context.advice.fill(
      "whether the WAL of {node} before the fork is that of {other}, because it cannot be read on "
      "both")};
}

}  // namespace primgr::ops
