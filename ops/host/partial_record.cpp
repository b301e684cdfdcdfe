#include "ops/host/partial_record.hpp"

#include <fcntl.h>
#include <libpq-fe.h>
#include <unistd.h>

#include <fstream>
#include <memory>

#include "base/file.hpp"
#include "ops/host/logins.hpp"
#include "ops/host/perform.hpp"

namespace primgr::ops {

namespace {

// The commit must not wait for the standby that needs this record.
void write_wal_record(const Login& primary) {
  run_query({primary, "SET synchronous_commit = local; SELECT txid_current()"});
}

// Completes the segment that ends at this position, and returns its name.
std::string complete_segment(const Login& primary, Lsn end) {
  const Rows rows =
      run_query({primary,
                 "SELECT name, CASE WHEN name = pg_walfile_name(pg_current_wal_insert_lsn())"
                 " THEN pg_switch_wal() END FROM pg_walfile_name($1::pg_lsn) AS name",
                 {print_lsn(end - 1)}});
  const std::string& name = rows.at(0).at(0);
  // The repair of another standby may be switching the WAL just now.
  const Query is_flushed{
      primary, "SELECT pg_current_wal_flush_lsn() >= $1::pg_lsn", {print_lsn(end)}};
  if (holds_within(30s, [&] { return run_query(is_flushed) == Rows{{"t"}}; })) return name;
  throw std::runtime_error("the primary does not flush its WAL up to " + print_lsn(end));
}

// Shorter than `size` if the server no longer has that segment.
std::string fetch_wal(const Login& primary, const std::string& name, Lsn offset, Lsn size) {
  const Rows rows =
      run_query({primary,
                 "SELECT '\\x' || encode(pg_read_binary_file($1, $2, $3, true), 'hex')",
                 {"pg_wal/" + name, std::to_string(offset), std::to_string(size)}});
  std::size_t length = 0;
  const std::unique_ptr<unsigned char, decltype(&PQfreemem)> bytes(
      PQunescapeBytea(reinterpret_cast<const unsigned char*>(rows.at(0).at(0).c_str()), &length),
      PQfreemem);
  return {bytes.get(), bytes.get() + length};
}

// Call it as the server's owner. A segment that the primary has recycled is left out: the archive
// may have it, and otherwise the wait for streaming reports that.
void copy_segment(const Host& host, const Login& primary, const Wal_Segment& segment) {
  namespace fs = std::filesystem;
  const fs::path directory = host.postgres.data_directory + "/pg_wal";
  const fs::path copy = directory / "primgr-incomplete";
  const Lsn size = segment.end - segment.begin, part = std::min<Lsn>(size, 4 << 20);
  std::ofstream file(copy, std::ios::binary);
  for (Lsn offset = 0; file && offset < size; offset += part)
    file << fetch_wal(primary, segment.name, offset, part);
  const bool is_written =
      file.flush() && fsync(Descriptor(open(copy.c_str(), O_RDONLY | O_CLOEXEC)).get()) == 0;
  if (is_written && fs::file_size(copy) == size) {
    fs::permissions(copy, fs::status(directory).permissions() & fs::perms(0640));
    fs::rename(copy, directory / segment.name);
    // As the WAL receiver does, so that the segment is not archived again after a promotion.
    const auto& database = host.postgres.database;
    if (database && database->setting("archive_mode") != "always")
      file = std::ofstream(directory / "archive_status" / (segment.name + ".done"));
  }
  fs::remove(copy);
  if (!is_written)
    throw std::runtime_error("cannot write " + copy.string() + ". Is the disk full?");
}

}  // namespace

void switch_wal_after_promotion(const Host& host) {
  const Login login = local_login(host);
  const std::string reads_archive =
      "SELECT NOT pg_is_in_recovery() AND current_setting('restore_command') <> ''";
  if (run_query({login, reads_archive}) != Rows{{"t"}}) return;
  // Only a complete segment has a status file.
  const Rows switched = run_query({login, R"(
SELECT present, pg_switch_wal() FROM pg_walfile_name(pg_current_wal_insert_lsn()) AS present
WHERE EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE left(name, 8) < left(present, 8)
  AND substr(name, 9) IN (substr(present, 9) || '.done', substr(present, 9) || '.ready')))"});
  if (switched.empty()) return;
  // repmgr's record of the promotion follows, and is the WAL that the standbys find next.
  const std::string& name = switched.front().at(0);
  const Query waiting{
      login, "SELECT 1 FROM pg_ls_archive_statusdir() WHERE name = $1", {name + ".ready"}};
  if (holds_within(15s, [&] { return run_query(waiting).empty(); })) return;
  throw std::runtime_error(name +
                           " has not been archived, so a standby that needs it may stop. See "
                           "archive_command, and primgr --status");
}

// One segment at a time, because the standby may turn back as soon as the next one has a record.
void perform(const Host& host, const Skip_Partial_Record& skip) {
  const Lsn size = skip.segment_size;
  for (Lsn begin = skip.fork - skip.fork % size; begin <= skip.end; begin += size) {
    const auto segment = segment_named(complete_segment(skip.upstream, begin + size), size);
    if (!segment || segment->begin != begin)
      throw std::runtime_error("the primary has no WAL segment at " + print_lsn(begin));
    do_as(
        host.postgres.owner, [&] { copy_segment(host, skip.upstream, *segment); }, 5min);
    write_wal_record(skip.upstream);
  }
}

}  // namespace primgr::ops
