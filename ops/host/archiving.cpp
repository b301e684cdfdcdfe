// The operations that send the WAL of an old primary to the archive.

#include <algorithm>
#include <filesystem>

#include "ops/host/diverged_wal.hpp"
#include "ops/host/perform.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/host/server.hpp"
#include "ops/host/shell_words.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

// Runs archive_command as PostgreSQL does. `path` may be relative to the data directory.
Program_Result archive_file(const Host& host, const std::string& command, const fs::path& path) {
  std::string filled;
  for (std::size_t i = 0; i < command.size(); ++i) {
    const std::string_view pair = std::string_view(command).substr(i, 2);
    const bool is_placeholder = pair == "%p" || pair == "%f" || pair == "%%";
    filled += pair == "%p"   ? quote_word(path)
              : pair == "%f" ? path.filename().string()
                             : std::string(1, command[i]);
    if (is_placeholder) ++i;
  }
  return run_program(host.postgres.owner,
                     {"env", "-C", host.postgres.data_directory, "sh", "-c", filled}, {}, 1min);
}

// Returns the names of the damaged segments, the oldest first. Call it as the server's owner.
Strings set_damaged_aside(const Host& host, const fs::path& directory) {
  unshare_kept_wal(directory);
  const std::string& system_identifier = host.postgres.data.control.value().system_identifier;
  Strings names;
  for (const fs::path& file : contents_of(directory)) {
    if (!is_damaged_segment(file, system_identifier)) continue;
    names.push_back(file.filename());
    fs::rename(file, file.string() + ".damaged");
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace

void perform(const Host& host, const Archive_Wal& archive) {
  const User& owner = host.postgres.owner;
  const std::string& data = host.postgres.data_directory;
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL has been started meanwhile.");
  Strings left = without_diverged(call_as(owner, [&] { return find_unarchived(data); }),
                                  host.own_wal(), archive.fork);
  while (!left.empty() && !archive.command.empty() &&
         archive_file(host, archive.command, "pg_wal/" + left.front()).succeeded()) {
    const std::string status = data + "/pg_wal/archive_status/" + left.front();
    do_as(owner, [&] { fs::rename(status + ".ready", status + ".done"); });
    left.erase(left.begin());
  }
  if (left.empty()) return;
  // The record comes first, because a repeated repair no longer finds the files that were moved.
  change_repair_record(host, [&](Repair_Record& record) {
    if (!record.archive_gap) record.archive_gap = {left.front(), archive.keep};
    if (archive.keep.empty()) record.archive_gap->kept_in.clear();
  });
  if (archive.keep.empty()) return;
  do_as(
      owner, [&] { keep_wal(data + "/pg_wal", left, archive.keep, archive.moved); }, tree_limit);
}

void perform(const Host& host, const Archive_Kept_Wal& archive) {
  const User& owner = host.postgres.owner;
  const Strings damaged = call_as(
      owner, [&] { return set_damaged_aside(host, archive.directory); }, tree_limit);
  if (!damaged.empty()) {
    change_repair_record(host, [&](Repair_Record& record) {
      record.archive_gap = {damaged.front(), ""};
    });
  }
  const auto list = [&] {
    Strings names;
    for (const fs::path& file : contents_of(archive.directory)) {
      if (is_wal_name(file.filename())) names.push_back(file.filename());
    }
    std::ranges::sort(names);
    return names;
  };
  for (const std::string& name : call_as(owner, list)) {
    const fs::path file = fs::path(archive.directory) / name;
    const Program_Result result = archive_file(host, archive.command, file);
    if (!result.succeeded()) {
      fail_with_log("archive_command fails for " + file.string() + " (" + result.error +
                        "). If the archive has that file already, or a new base backup makes it "
                        "needless, delete it.",
                    last_lines(result.output));
    }
    do_as(owner, [&] { fs::remove(file); });
  }
  if (!damaged.empty()) {
    throw Plan_Error("The kept WAL in " + archive.directory + " is damaged, so " + damaged.front() +
                     " was not archived. Take a new base backup.");
  }
  do_as(owner, [&] {
    std::error_code has_other_files;
    fs::remove(archive.directory, has_other_files);
  });
  change_repair_record(host, [](Repair_Record& record) { record.archive_gap.reset(); });
}

}  // namespace primgr::ops
