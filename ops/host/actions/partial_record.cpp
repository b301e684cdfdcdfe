#include "ops/host/actions/partial_record.hpp"

#include <fcntl.h>
#include <libpq-fe.h>
#include <unistd.h>

#include <fstream>
#include <memory>
#include <thread>
#include <utility>

#include "base/file.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/server_files/data_files.hpp"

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
  const fs::path copy = directory / incomplete_name;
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
    if (run_query({local_login(host), "SHOW archive_mode"}) != Rows{{"always"}})
      file = std::ofstream(directory / "archive_status" / (segment.name + ".done"));
  }
  fs::remove(copy);
  if (!is_written)
    throw std::runtime_error("cannot write " + copy.string() + ". Is the disk full?");
}

// Whether that server was promoted within a complete segment of an earlier timeline. Only a
// complete segment has a status file.
bool has_fork_in_complete_segment(const Login& primary) {
  return !run_query({primary, R"(
SELECT name FROM pg_walfile_name(pg_last_wal_replay_lsn()) AS own, pg_ls_archive_statusdir()
WHERE left(name, 8) < left(own, 8)
  AND substr(name, 9) IN (substr(own, 9) || '.done', substr(own, 9) || '.ready'))"})
              .empty();
}

}  // namespace

std::optional<Skip_Partial_Record> plan_partial_record(const Host& host, const Login& primary,
                                                       Timeline_End fork, Lsn received) {
  Wal_Segments wal = host.own_wal();
  // An interrupted run may have copied some segments of the new timeline.
  std::erase_if(wal, [&](const Wal_Segment& segment) { return segment.timeline > fork.timeline; });
  if (wal.empty()) return std::nullopt;
  const Wal_Segment& last = wal.back();
  const std::string status = host.postgres.data_directory + "/pg_wal/archive_status/" + last.name;
  const bool is_complete = received >= last.end ||
                           host.file(host.postgres.owner, status + ".done").exists ||
                           host.file(host.postgres.owner, status + ".ready").exists;
  const Lsn size = last.end - last.begin, end = is_complete ? last.end : last.begin;
  if (end <= fork.position) return std::nullopt;
  return Skip_Partial_Record{primary, fork.position, end, size};
}

bool may_restore_partial_record(const Host& host, int node_id) {
  const Rows rows = run_query({login_by(host, host.repmgr.conf.conninfo),
                               "SELECT conninfo FROM repmgr.nodes WHERE node_id = $1 AND "
                               "current_setting('restore_command') <> ''",
                               {std::to_string(node_id)}});
  return !rows.empty() && has_fork_in_complete_segment(login_by(host, rows.front().at(0)));
}

void await_replay(const Login& standby, Lsn fork) {
  // Longer than a slow restore_command takes, or a WAL receiver to give up a lost host.
  constexpr Time longest_standstill = 8s;
  const Query query{standby, "SELECT pg_last_wal_replay_lsn(), " + std::string(waits_to_retry_sql)};
  Lsn replayed = 0;
  bool is_done = false;
  // The standby's last look at the archive may be seconds old. A reload begins the next one.
  constexpr int attempts = 4;
  int attempts_left = attempts;
  const auto advances = [&] {
    const Strings row = run_query(query).at(0);
    const Lsn before = std::exchange(replayed, parse_lsn(row.at(0)).value_or(0));
    if (replayed > before) attempts_left = attempts;
    const bool waits = replayed < fork && replayed == before && row.at(1) == "t";
    is_done = replayed >= fork || (waits && attempts_left-- == 0);
    if (waits && !is_done) {
      run_queries({{standby, "SELECT pg_reload_conf(), pg_sleep(0.2)"}});
    }
    return is_done || replayed > before;
  };
  while (holds_within(longest_standstill, advances) && !is_done) std::this_thread::sleep_for(50ms);
}

// One segment at a time, because the standby may turn back as soon as the next one has a record.
void perform(const Host& host, const Skip_Partial_Record& skip) {
  const Lsn size = skip.segment_size;
  for (Lsn begin = skip.fork - skip.fork % size; begin < skip.end; begin += size) {
    const auto segment = segment_named(complete_segment(skip.upstream, begin + size), size);
    if (!segment || segment->begin != begin)
      throw std::runtime_error("the primary has no WAL segment at " + print_lsn(begin));
    do_as(
        host.postgres.owner, [&] { copy_segment(host, skip.upstream, *segment); }, 5min);
    write_wal_record(skip.upstream);
  }
}

}  // namespace primgr::ops
