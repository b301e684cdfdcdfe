#include "ops/host/diverged_wal.hpp"

#include <cstdio>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cluster/fields.hpp"
#include "ops/host/perform.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/host/server.hpp"

namespace primgr::ops {

namespace {

// Runs its arguments, and reduces their output, which can have millions of lines, to
// "COUNT,FIRST,LAST,POSITION": the times of the first and the last commit, and where the last one
// is. pg_waldump exits with 1 at the end of the WAL.
constexpr const char* commit_counter = R"sh({ "$@" 2>/dev/null; echo "status $?"; } | awk '
  /desc: COMMIT/ && match($0, /[0-9]+-[0-9]+-[0-9]+ [0-9]+:[0-9]+:[0-9]+/) {
    last = substr($0, RSTART, RLENGTH); if (count++ == 0) first = last
    match($0, /lsn: [^,]+/); position = substr($0, RSTART + 5, RLENGTH - 5) }
  /^status [01]$/ { print count + 0 "," first "," last "," position }')sh";

double seconds_since_epoch() {
  return in_seconds(std::chrono::system_clock::now().time_since_epoch());
}

}  // namespace

Diverged_Commits count_diverged_commits(const Host& host, const Control_Data& control,
                                        const Timeline_End& fork) {
  const Postgres& postgres = host.postgres;
  const auto program = postgres.programs.find("pg_waldump");
  const Wal_Segments segments = host.own_wal();
  // pg_waldump reads only one timeline.
  if (program == postgres.programs.end() || segments.empty() ||
      segments.back().timeline != fork.timeline) {
    return {};
  }
  const auto dump_wal = [&](Strings command, const Strings& range) {
    command.insert(command.end(), {program->second, "-p", postgres.data_directory + "/pg_wal", "-t",
                                   std::to_string(fork.timeline)});
    command.insert(command.end(), range.begin(), range.end());
    return host.run(postgres.owner, command, {{"LC_ALL", "C"}, {"TZ", "UTC"}}, 1h);
  };
  const Program_Result counted = dump_wal({"sh", "-c", commit_counter, "-"},
                                          {"-s", print_lsn(fork.position), "-r", "Transaction"});
  const Strings values = split(one_line(counted.output), ',');
  if (!counted.succeeded() || values.size() != 4) return {};
  // A missing segment ends the dump as the end of the WAL does. PostgreSQL removes no WAL after the
  // last checkpoint, so the count is complete if the WAL can be read on from its last commit to
  // that.
  const Lsn read_to = parse_lsn(values[3]).value_or(fork.position);
  const Diverged_Commits commits{whole_number<std::uint64_t>(values[0]), printable(values[1]),
                                 printable(values[2])};
  if (control.checkpoint <= read_to) return commits;
  char checkpoint[32];
  std::snprintf(checkpoint, sizeof checkpoint, "lsn: %X/%08X,",
                static_cast<unsigned>(control.checkpoint >> 32),
                static_cast<unsigned>(control.checkpoint));
  const Program_Result reached =
      dump_wal({"sh", "-c", R"("$@" 2>/dev/null | grep -qF "$0")", checkpoint},
               {"-s", print_lsn(read_to), "-r", "XLOG"});
  return reached.succeeded() ? commits : Diverged_Commits();
}

void copy_wal_since(const std::filesystem::path& wal, Lsn position,
                    const std::filesystem::path& to) {
  namespace fs = std::filesystem;
  create_private_directory(to);
  Strings names;
  for (const Wal_Segment& segment : read_wal_segments(wal)) {
    if (segment.end > position) names.push_back(segment.name);
  }
  for (const fs::path& file : contents_of(wal)) {
    if (file.extension() == ".history") names.push_back(file.filename());
  }
  for (const std::string& name : names) {
    fs::copy_file(wal / name, to / "incomplete", fs::copy_options::overwrite_existing);
    fs::rename(to / "incomplete", to / name);
  }
  flush_file_system(to);
}

std::string discarded_commits_path(const std::string& node_name, int port) {
  return "/var/lib/primgr-repair/" + std::to_string(port) + "-" + url_encoded(node_name);
}

std::vector<Discarded_Commits> read_discarded_commits(const std::string& path) try {
  const Json file = parse_json(read_file(path));
  std::vector<Discarded_Commits> all;
  for (const Json& entry : list_at(file, "discarded")) {
    Discarded_Commits& discarded = all.emplace_back();
    Fields read(entry);
    fields(read, discarded);
    discarded.ago += from_seconds(seconds_since_epoch() - number_at(file, "written").value_or(0));
  }
  return all;
} catch (const Input_Error&) {
  return {};
}

void record_discarded_commits(const std::string& path, Discarded_Commits discarded) {
  namespace fs = std::filesystem;
  constexpr std::size_t most_records = 10;
  std::vector<Discarded_Commits> all = read_discarded_commits(path);
  std::erase_if(all, [&](const Discarded_Commits& earlier) {
    return earlier.timeline == discarded.timeline && earlier.position == discarded.position;
  });
  if (all.size() >= most_records) all.erase(all.begin());
  discarded.time = print_time();
  all.push_back(std::move(discarded));
  Json file;
  Fields(file).shown("written", seconds_since_epoch())("discarded", all);
  // The daemon must be able to read it, whatever the umask is.
  const fs::path directory = fs::path(path).parent_path();
  if (fs::create_directory(directory)) fs::permissions(directory, fs::perms{0755});
  replace_file(user_with_id(geteuid()), path,
               [&](const std::string& /*text*/) { return dump(file) + "\n"; });
}

void perform(const Host& host, const Record_Diverged_Wal& record) {
  Diverged_Commits commits = record.counted;
  if (const auto control = commits.count ? std::nullopt : read_control_data(host))
    commits = count_diverged_commits(host, *control, record.fork);
  if (commits.count == 0U) return;
  if (record.copies) {
    const auto copy = [&] {
      copy_wal_since(host.postgres.data_directory + "/pg_wal", record.fork.position,
                     record.kept_in);
      return Strings();
    };
    const std::string error = call_all({{host.postgres.owner, copy}}, tree_limit).front().error;
    if (!error.empty())
      fall_back_to(Repair::clone, "The diverged WAL cannot be kept: " + error + ".");
  }
  if (!host.is_root) return;
  record_discarded_commits(discarded_commits_path(host.name(), host.agent.config.listen.port),
                           {commits, record.fork.timeline, record.fork.position, record.kept_in});
}

}  // namespace primgr::ops
