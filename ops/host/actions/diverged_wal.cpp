#include "ops/host/actions/diverged_wal.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// Each of these runs its arguments, and reduces their output, which can have millions of lines.
// pg_waldump exits with 1 at the end of the WAL.

// Prints the IDs of the last committed transactions that changed only certain files. $0 has the
// position of the fork, with 16 digits, and then those files.
// - A transaction may have changed others before the dump begins, unless its ID is no older than
//   the next ID in a record of the dump.
// - Setting hint bits and pruning change no data, and any reader may do both.
// - A commit record with details is that of DDL or of subtransactions, which have other IDs.
// - A file created after the fork may have the number of another one that the primary has created.
constexpr const char* repmgr_commit_finder = R"sh("$@" 2>/dev/null | awk -v files="$0" '
  function number_after(label) {
    return match($0, label " *[0-9]+") ? last_number(substr($0, RSTART, RLENGTH)) : "" }
  function last_number(text) { sub(/.*[^0-9]/, "", text); return text }
  function position() { match($0, /lsn: [^,]+/)
    return substr("0000000", 1, 22 - RLENGTH) substr($0, RSTART + 5, RLENGTH - 5) }
  BEGIN { split(files, list, " "); fork = list[1]; for (i in list) own[list[i]] = 1 }
  oldest == "" && /^rmgr: Standby.*desc: RUNNING_XACTS/ { oldest = number_after("nextXid") }
  oldest == "" && /^rmgr: XLOG.*desc: CHECKPOINT_SHUTDOWN/ { oldest = number_after("; xid [0-9]+:") }
  /^rmgr: Storage.*desc: CREATE/ && position() >= fork { created[last_number($0)] = 1 }
  oldest == "" || /^rmgr: (XLOG.*desc: FPI_FOR_HINT|Heap2.*desc: PRUNE)/ { next }
  { xid = number_after("tx:") }
  /^rmgr: Transaction.*desc: COMMIT [^;]*(; apply_feedback)?$/ {
    if (is_own[xid] && (xid - oldest + 2^32) % 2^32 < 2^31) print xid
    delete is_own[xid]; next }
  { blocks = split($0, part, /blkref #[0-9]+: rel /) - 1
    if (!(xid in is_own)) is_own[xid] = 1
    if (blocks < 1) is_own[xid] = 0
    for (i = 2; i <= blocks + 1; i++) {
      sub(/ .*/, "", part[i])
      if (!(part[i] in own) || last_number(part[i]) in created) is_own[xid] = 0 } }
  ' | tail -n 5000)sh";

// Prints "COMMITS,PREPARED,FIRST,LAST,POSITION,LISTED": the times of the first and the last of
// these records, and where the last one is. A prepared transaction counts until the same WAL ends
// it. The rollback of an earlier one counts too, because the primary still has that transaction.
// The commits whose IDs $0 lists count only as LISTED.
constexpr const char* commit_counter =
    R"sh({ "$@" 2>/dev/null; echo "status $?"; } | awk -v ids="$0" '
  BEGIN { split(ids, list, " "); for (i in list) is_listed[list[i]] = 1 }
  /^rmgr: Transaction/ { split(substr($0, index($0, "desc: ") + 6), word, /[ :]/); kind = word[1] }
  /^rmgr: Transaction/ && kind == "COMMIT" && match($0, /[0-9]+, lsn/) &&
    substr($0, RSTART, RLENGTH - 5) in is_listed { listed++; next }
  /^rmgr: Transaction/ && kind ~ /^(COMMIT|COMMIT_PREPARED|PREPARE|ABORT_PREPARED)$/ {
    if (kind == "PREPARE") { match($0, /[0-9]+, lsn/); open[substr($0, RSTART, RLENGTH - 5)] = 1 }
    else if (kind != "COMMIT" && word[2] in open) delete open[word[2]]
    else if (kind == "ABORT_PREPARED") open[word[2]] = 1
    if (kind ~ /^COMMIT/) count++
    if (match($0, /[0-9]+-[0-9]+-[0-9]+ [0-9]+:[0-9]+:[0-9]+/)) last = substr($0, RSTART, RLENGTH)
    if (first == "") first = last
    match($0, /lsn: [^,]+/); position = substr($0, RSTART + 5, RLENGTH - 5) }
  /^status [01]$/ { for (xid in open) prepared++
    print count + 0 "," prepared + 0 "," first "," last "," position "," listed + 0 }')sh";

// Succeeds if the output has the text $0.
constexpr const char* record_finder = R"sh("$@" 2>/dev/null | grep -qF "$0")sh";

// Succeeds if the last record has the text $0.
constexpr const char* last_record_finder = R"sh("$@" 2>/dev/null | tail -n 1 | grep -qF "$0")sh";

// Prints the redo point of the last checkpoint.
constexpr const char* redo_finder = R"sh("$@" 2>/dev/null |
  sed -n 's/^rmgr: XLOG.* desc: CHECKPOINT_[A-Z]* redo \([^;]*\);.*/\1/p' | tail -n 1)sh";

// Prints "EPOCH:XID" of the first record, if that is a checkpoint.
constexpr const char* xid_finder = R"sh("$@" 2>/dev/null |
  sed -n '1s/^rmgr: XLOG.* desc: CHECKPOINT_.*; xid \([0-9]*:[0-9]*\);.*/\1/p')sh";

constexpr const char* repmgr_files_sql = R"(
WITH tables AS (
  SELECT unnest(ARRAY[c.oid, reltoastrelid]) AS oid FROM pg_class AS c
  JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'
  JOIN pg_extension AS e ON e.oid = refobjid AND extname = 'repmgr' WHERE relkind = 'r')
SELECT concat_ws('/', coalesce(nullif(reltablespace, 0), dattablespace), d.oid, relfilenode)
FROM pg_class AS c, pg_database AS d WHERE datname = current_database() AND c.oid IN (
  TABLE tables UNION SELECT indexrelid FROM pg_index WHERE indrelid IN (TABLE tables)))";

// The WAL of one timeline, up to the end of the file that has `to`; with `is_exact`, up to `to`.
struct Wal_Range {
  int timeline = 0;
  Lsn from = 0, to = 0;
  bool is_exact = false;
};

// Without the names of files, pg_waldump takes the size of a segment from an arbitrary one, and
// fails if that is preallocated. None: the program or one of the two files is missing. Without a
// resource manager, it dumps all records.
std::optional<Program_Result> dump_wal(const Host& host, const Wal_Segments& segments,
                                       const Wal_Range& range, const char* resource_manager,
                                       const char* filter, const std::string& pattern = "-",
                                       Time limit = 1h) {
  const auto containing = [&](Lsn position) {
    return std::ranges::find_if(segments, [&](const Wal_Segment& segment) {
      return segment.timeline == range.timeline && segment.begin <= position &&
             position < segment.end;
    });
  };
  const Postgres& postgres = host.postgres;
  const auto program = postgres.programs.find("pg_waldump");
  const auto first = containing(range.from), last = containing(range.to - 1);
  if (program == postgres.programs.end() || first == segments.end() || last == segments.end())
    return std::nullopt;
  Strings command = {"sh",
                     "-c",
                     filter,
                     pattern,
                     program->second,
                     "-p",
                     postgres.data_directory + "/pg_wal",
                     "-s",
                     print_lsn(range.from)};
  if (resource_manager) command.insert(command.end(), {"-r", resource_manager});
  if (range.is_exact) command.insert(command.end(), {"-e", print_lsn(range.to)});
  command.insert(command.end(), {first->name, last->name});
  return host.run(postgres.owner, command, {{"LC_ALL", "C"}, {"TZ", "UTC"}}, limit);
}

// The IDs, with spaces between them. This dump has every record, so it gives up on much WAL, which
// then counts as lost.
std::string find_repmgr_commits(const Host& host, const Wal_Segments& segments,
                                const Timeline_End& fork, const Strings& repmgr_files) {
  constexpr Time limit = 15s;
  // The segment before that of the fork probably tells which transactions were running.
  const auto first = std::ranges::find_if(segments, [&](const Wal_Segment& segment) {
    const Lsn size = segment.end - segment.begin;
    return segment.timeline == fork.timeline && segment.end + size > fork.position;
  });
  if (repmgr_files.empty() || first == segments.end()) return {};
  const std::string pattern = formatted("{:08X}/{:08X} {}", fork.position >> 32,
                                        fork.position & 0xffffffff, joined(repmgr_files, " "));
  const auto found = dump_wal(host, segments, {fork.timeline, first->begin, segments.back().end},
                              nullptr, repmgr_commit_finder, pattern, limit);
  return found && found->succeeded() ? joined(split(found->output, '\n'), " ") : "";
}

// As pg_waldump prints the position of a record.
std::string position_field(Lsn position) {
  return formatted("lsn: {:X}/{:08X},", position >> 32, position & 0xffffffff);
}

std::string record_path_of(const Host& host) {
  return repair_record_path(host.name(), host.agent.config.listen.port);
}

Time since_epoch() {
  return std::chrono::system_clock::now().time_since_epoch();
}

}  // namespace

bool is_diverged(const Wal_Segment& segment, const Timeline_End& fork) {
  return segment.timeline >= fork.timeline && segment.end > fork.position;
}

Strings without_diverged(Strings names, const Wal_Segments& segments, const Timeline_End& fork) {
  for (const Wal_Segment& segment : segments) {
    if (is_diverged(segment, fork)) std::erase(names, segment.name);
  }
  return names;
}

bool is_partly_recycled(const Wal_Segments& segments, const Timeline_End& fork) {
  return !segments.empty() && !have_wal(segments, fork.position, segments.back().end);
}

Strings find_repmgr_files(const Host& host, const Login& login) {
  Strings files;
  for (const Strings& row : host.try_query({login, repmgr_files_sql}).rows) {
    if (row.size() == 1 && is_word(row[0], "/")) files.push_back(row[0]);
  }
  return files;
}

Diverged_Commits count_diverged_commits(const Host& host, const Wal_Segments& segments,
                                        const Control_Data& control, const Timeline_End& fork,
                                        const Strings& repmgr_files) {
  // pg_waldump reads only one timeline.
  if (segments.empty() || segments.back().timeline != fork.timeline) return {};
  const Lsn end = segments.back().end;
  if (end <= fork.position) return {0};
  if (is_partly_recycled(segments, fork)) return {};
  const auto counted =
      dump_wal(host, segments, {fork.timeline, fork.position, end}, "Transaction", commit_counter,
               find_repmgr_commits(host, segments, fork, repmgr_files));
  const Strings values = split(counted ? one_line(counted->output) : "", ',');
  if (values.size() != 6 || !counted->succeeded()) return {};
  const Diverged_Commits commits{whole_number<std::uint64_t>(values[0]), printable(values[2]),
                                 printable(values[3]),
                                 whole_number<std::uint64_t>(values[1]).value_or(0),
                                 whole_number<std::uint64_t>(values[5]).value_or(0)};
  // A damaged record ends the dump as the end of the WAL does. Recovery would stop there too,
  // unless it starts from a later checkpoint.
  const Lsn read_to = parse_lsn(values[4]).value_or(fork.position);
  if (control.checkpoint <= read_to) return commits;
  const auto reached = dump_wal(host, segments, {fork.timeline, read_to, end}, "XLOG",
                                record_finder, position_field(control.checkpoint));
  return reached && reached->succeeded() ? commits : Diverged_Commits();
}

std::optional<Lsn> find_common_redo_point(const Host& host, const Wal_Segments& segments,
                                          const Control_Data& control, const Timeline_End& fork) {
  if (control.checkpoint < fork.position) return control.redo;
  const auto oldest = std::ranges::find_if(segments, [&](const Wal_Segment& segment) {
    return segment.timeline == fork.timeline && segment.begin < fork.position &&
           have_wal(segments, segment.begin, fork.position);
  });
  if (oldest == segments.end()) return std::nullopt;
  const auto found = dump_wal(host, segments, {fork.timeline, oldest->begin, fork.position, true},
                              "XLOG", redo_finder);
  return found ? parse_lsn(one_line(found->output)) : std::nullopt;
}

std::optional<bool> is_last_record(const Host& host, const Wal_Segments& segments, Lsn record,
                                   const Timeline_End& end) {
  const auto found = dump_wal(host, segments, {end.timeline, record, end.position, true}, nullptr,
                              last_record_finder, position_field(record));
  if (!found || found->has_timed_out) return std::nullopt;
  return found->succeeded();
}

std::optional<std::uint64_t> find_next_transaction(const Host& host, Lsn checkpoint) {
  constexpr Lsn longest_record = 512;  // it may continue in the next segment
  const Wal_Segments segments = host.own_wal();
  for (const Wal_Segment& segment : segments) {
    if (checkpoint < segment.begin || checkpoint >= segment.end) continue;
    for (const Lsn end : {checkpoint + longest_record, segment.end}) {
      const auto found =
          dump_wal(host, segments, {segment.timeline, checkpoint, end}, "XLOG", xid_finder);
      Strings parts = split(found ? one_line(found->output) : "", ':');
      parts.resize(2);
      const auto epoch = whole_number<std::uint64_t>(parts[0]);
      const auto xid = whole_number<std::uint64_t>(parts[1]);
      if (epoch && xid) return *epoch << 32 | *xid;
    }
  }
  return std::nullopt;
}

Repair_Record read_repair_record(const Host& host) {
  return parse_repair_record(host.file({}, record_path_of(host)).text.value_or(""), since_epoch());
}

void change_repair_record(const Host& host, const std::function<void(Repair_Record&)>& change) {
  namespace fs = std::filesystem;
  if (!host.is_root) return;
  Repair_Record record = read_repair_record(host);
  change(record);
  // The daemon must be able to read it, whatever the umask is.
  const std::string path = record_path_of(host);
  const fs::path directory = fs::path(path).parent_path();
  if (fs::create_directory(directory)) fs::permissions(directory, fs::perms{0755});
  replace_file({}, path,
               [&](const std::string&) { return print_repair_record(record, since_epoch()); });
}

void perform(const Host& host, const Record_Diverged_Wal& record) {
  const Timeline_End& fork = record.fork;
  const Wal_Segments segments = host.own_wal();
  Diverged_Commits commits = record.counted;
  if (const auto control = commits.count ? std::nullopt : read_control_data(host))
    commits = count_diverged_commits(host, segments, *control, fork, record.repmgr_files);
  if (!commits.deserve_keeping()) return;
  if (record.copies) {
    const auto keep = [&] {
      const std::string wal = host.postgres.data_directory + "/pg_wal";
      Strings names;
      for (const Wal_Segment& segment : segments) {
        if (is_diverged(segment, fork)) names.push_back(segment.name);
      }
      for (const std::filesystem::path& file : contents_of(wal)) {
        if (file.extension() == ".history") names.push_back(file.filename());
      }
      keep_wal(wal, names, record.kept_in);
      return Strings();
    };
    const std::string error = call_all({{host.postgres.owner, keep}}, tree_limit).front().error;
    if (!error.empty())
      fall_back_to(Repair::clone, "The diverged WAL cannot be kept: " + error + ".");
  }
  if (commits.are_none()) return;
  change_repair_record(host, [&](Repair_Record& repairs) {
    constexpr std::size_t most_records = 10;
    std::vector<Discarded_Commits>& all = repairs.discarded;
    std::erase_if(all, [&](const Discarded_Commits& earlier) {
      return earlier.timeline == fork.timeline && earlier.position == fork.position;
    });
    if (all.size() >= most_records) all.erase(all.begin());
    all.push_back({commits,
                   fork.timeline,
                   fork.position,
                   record.kept_in,
                   print_time(),
                   {},
                   is_partly_recycled(segments, fork)});
  });
}

}  // namespace primgr::ops
