// The operations that send the WAL of an old primary to the archive.
//
// archive_command is the operator's program. pgBackRest and WAL-G also archive every other file
// that is marked as ready in the archive_status beside their argument, possibly in the background.
// So before the command runs, only files that belong in the archive have that mark.

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "ops/host/diverged_wal.hpp"
#include "ops/host/perform.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/host/server.hpp"
#include "ops/host/server_environment.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

fs::path status_file(const fs::path& directory, const std::string& name, const char* status) {
  return directory / "archive_status" / (name + "." + status);
}

// `directory` may be relative to the data directory. Returns the failure that has ended the work,
// and leaves the files from that one on in `names`.
Program_Result archive_files(const Host& host, const std::string& command,
                             const fs::path& directory, Strings& names) {
  const Postgres& postgres = host.postgres;
  const fs::path absolute = postgres.data_directory / directory;
  for (; !names.empty(); names.erase(names.begin())) {
    const std::string& name = names.front();
    const fs::path ready = status_file(absolute, name, "ready"),
                   done = status_file(absolute, name, "done");
    // The command may have marked it as done together with an earlier file.
    if (host.file(postgres.owner, done).exists) continue;
    Program_Result result =
        run_program(postgres.owner, server_command(postgres, command, directory / name, name),
                    postgres.environment, 2min);
    if (!result.succeeded()) return result;
    do_as(postgres.owner, [&] {
      if (!fs::exists(done)) fs::rename(ready, done);
    });
  }
  return {};
}

const std::string& system_identifier_of(const Host& host) {
  const std::optional<Control_Data>& control = host.postgres.data.control;
  if (!control) throw Plan_Error("The data directory has no valid control file.");
  return control->system_identifier;
}

// The functions from here on are called as the server's owner.

// Takes the mark from the files of pg_wal that are diverged or damaged. Returns the damaged ones.
Strings unmark_wrong_files(const Host& host, const Timeline_End& fork) {
  const fs::path wal = host.postgres.data_directory + "/pg_wal";
  const Strings marked = find_unarchived(wal);
  const Strings wanted = without_diverged(marked, read_wal_segments(wal), fork);
  Strings damaged;
  for (const std::string& name : marked) {
    if (is_damaged_segment(wal / name, system_identifier_of(host))) {
      damaged.push_back(name);
    } else if (std::ranges::count(wanted, name) > 0) {
      continue;
    }
    fs::remove(status_file(wal, name, "ready"));
  }
  return damaged;
}

// Marks the intact files of kept WAL as ready, and renames the damaged ones, which it returns.
Strings mark_kept_files(const Host& host, const fs::path& directory) {
  unshare_kept_wal(directory);
  fs::create_directory(directory / "archive_status");
  Strings damaged;
  for (const fs::path& file : contents_of(directory)) {
    const std::string name = file.filename();
    if (is_damaged_segment(file, system_identifier_of(host))) {
      damaged.push_back(name);
      fs::rename(file, file.string() + ".damaged");
    } else if (is_wal_name(name) && !fs::exists(status_file(directory, name, "done"))) {
      std::ofstream ready(status_file(directory, name, "ready"));
      if (!ready) throw std::runtime_error("cannot write in " + directory.string());
    }
  }
  std::ranges::sort(damaged);
  return damaged;
}

// Also removes the directory, unless other files remain.
void remove_archived_files(const fs::path& directory) {
  for (const fs::path& file : contents_of(directory)) {
    if (fs::exists(status_file(directory, file.filename(), "done"))) fs::remove(file);
  }
  fs::remove_all(directory / "archive_status");
  std::error_code has_other_files;
  fs::remove(directory, has_other_files);
}

}  // namespace

void perform(const Host& host, const Archive_Wal& archive) {
  const User& owner = host.postgres.owner;
  const fs::path wal = host.postgres.data_directory + "/pg_wal";
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL has been started meanwhile.");
  const auto record_gap = [&](const Strings& names, const std::string& kept_in) {
    if (names.empty()) return;
    change_repair_record(host, [&](Repair_Record& record) {
      if (!record.archive_gap) record.archive_gap = {names.front(), kept_in};
      if (kept_in.empty()) record.archive_gap->kept_in.clear();
    });
  };
  const auto unmark = [&] { return unmark_wrong_files(host, archive.fork); };
  record_gap(call_as(owner, unmark, tree_limit), "");
  Strings left = call_as(owner, [&] { return find_unarchived(wal); });
  if (!archive.command.empty()) archive_files(host, archive.command, "pg_wal", left);
  // The record comes first, because a repeated repair no longer finds the files that were moved.
  record_gap(left, archive.keep);
  if (left.empty() || archive.keep.empty()) return;
  const auto keep = [&] { keep_wal(wal, left, archive.keep, archive.moved); };
  do_as(owner, keep, tree_limit);
}

void perform(const Host& host, const Archive_Kept_Wal& archive) {
  const User& owner = host.postgres.owner;
  const std::string& directory = archive.directory;
  const auto set_gap = [&](const std::optional<Archive_Gap>& gap) {
    change_repair_record(host, [&](Repair_Record& record) { record.archive_gap = gap; });
  };
  if (directory.empty()) return set_gap(std::nullopt);
  const auto mark = [&] { return mark_kept_files(host, directory); };
  const Strings damaged = call_as(owner, mark, tree_limit);
  if (!damaged.empty()) set_gap(Archive_Gap{damaged.front(), ""});
  Strings left = call_as(owner, [&] { return find_unarchived(directory); });
  const Program_Result result = archive_files(host, archive.command, directory, left);
  if (!result.succeeded()) {
    fail_with_log("archive_command fails for " + directory + "/" + left.front() + " (" +
                      result.error +
                      "). If the archive has that file already, or a new base backup makes it "
                      "needless, delete it.",
                  last_lines(result.output));
  }
  const auto remove = [&] { remove_archived_files(directory); };
  do_as(owner, remove, tree_limit);
  if (damaged.empty()) return set_gap(std::nullopt);
  throw Plan_Error("The kept WAL in " + directory + " is damaged, so " + damaged.front() +
                   " was not archived. Take a new base backup.");
}

}  // namespace primgr::ops
