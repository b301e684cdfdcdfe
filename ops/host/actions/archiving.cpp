// The operations that send the WAL of an old primary to the archive.
//
// archive_command is the operator's program. pgBackRest and WAL-G also archive every other file
// that is marked as ready in the archive_status beside their argument, possibly in the background.
// So before the command runs, only files that belong in the archive have that mark.

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

fs::path status_file(const fs::path& directory, const std::string& name, const char* status) {
  return directory / "archive_status" / (name + "." + status);
}

// `directory` is relative to the data directory.
Program_Result archive_file(const Host& host, const std::string& command, const fs::path& directory,
                            const std::string& name) {
  const Postgres& postgres = host.postgres;
  return run_program(postgres.owner, server_command(postgres, command, directory / name, name),
                     postgres.environment, 2min);
}

const std::string& system_identifier_of(const Host& host) {
  const std::optional<Control_Data>& control = host.postgres.data.control;
  if (!control) throw Plan_Error("The data directory has no valid control file.");
  return control->system_identifier;
}

// The functions from here on are called as the server's owner.

// PostgreSQL does not flush a segment's mark to disk, so a power failure can remove it. The server
// marks such a segment again only when it wants to recycle it, which after a rejoin it never does.
// Only the segments of the fork's timeline are sure to have been this node's to archive. The last
// one may be incomplete although it ends before the fork, as on a host restored from a snapshot.
void restore_lost_marks(const fs::path& wal, const Timeline_End& fork) {
  Wal_Segments complete = read_wal_segments(wal);
  if (!complete.empty()) complete.pop_back();
  for (const Wal_Segment& segment : complete) {
    if (segment.timeline != fork.timeline || is_diverged(segment, fork)) continue;
    const fs::path ready = status_file(wal, segment.name, "ready");
    if (fs::exists(status_file(wal, segment.name, "done")) || std::ofstream(ready)) continue;
    throw fs::filesystem_error("cannot create", ready, {errno, std::generic_category()});
  }
}

// Takes the mark from the files of pg_wal that are diverged or damaged. Returns the damaged ones.
Strings unmark_wrong_files(const Host& host, const Timeline_End& fork) {
  const fs::path wal = host.postgres.data_directory + "/pg_wal";
  const Strings marked = find_unarchived(wal);
  const Strings wanted = without_diverged(marked, read_wal_segments(wal), fork);
  Strings damaged;
  for (const std::string& name : marked) {
    if (is_damaged_segment(wal / name, system_identifier_of(host))) {
      damaged.push_back(name);
    } else if (std::ranges::contains(wanted, name)) {
      continue;
    }
    fs::remove(status_file(wal, name, "ready"));
  }
  return damaged;
}

Strings list_kept_files(const fs::path& directory) {
  Strings names;
  for (const fs::path& file : contents_of(directory)) {
    if (is_wal_name(file.filename())) names.push_back(file.filename());
  }
  std::ranges::sort(names);
  return names;
}

// Makes a kept file the only one in `staging`, marked as ready. Returns false, and renames the
// file, if it is damaged. That is checked last, because 2.5.0 has left files that the server may be
// overwriting just now, beginning with their header.
//
// Any other file is linked, since the kept WAL may fill the disk. The server ignores `staging`.
bool stage_kept_file(const Host& host, const fs::path& file, const fs::path& staging) {
  const fs::path staged = staging / file.filename();
  fs::remove_all(staging);
  fs::create_directories(staging / "archive_status");
  std::error_code error;
  if (fs::hard_link_count(file) == 1) fs::create_hard_link(file, staged, error);
  if (!fs::exists(staged) && !fs::copy_file(file, staged, error)) {
    fs::remove_all(staging);
    throw fs::filesystem_error("cannot copy", file, staged, error);
  }
  if (is_damaged_segment(file, system_identifier_of(host))) {
    fs::rename(file, file.string() + ".damaged");
    return false;
  }
  std::ofstream(status_file(staging, file.filename(), "ready")).close();
  return true;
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
  if (const std::string mode = read_server_setting(host, "archive_mode");
      mode == "on" || mode == "always") {
    const auto restore = [&] { restore_lost_marks(wal, archive.fork); };
    do_as(owner, restore, tree_limit);
  }
  const auto unmark = [&] { return unmark_wrong_files(host, archive.fork); };
  record_gap(call_as(owner, unmark, tree_limit), "");
  Strings left = call_as(owner, [&] { return find_unarchived(wal); });
  for (; !left.empty() && !archive.command.empty(); left.erase(left.begin())) {
    const fs::path done = status_file(wal, left.front(), "done");
    // The command may have marked it as done together with an earlier file.
    if (host.file(owner, done).exists) continue;
    if (!archive_file(host, archive.command, "pg_wal", left.front()).succeeded()) break;
    do_as(owner, [&] {
      if (!fs::exists(done)) fs::rename(status_file(wal, left.front(), "ready"), done);
    });
  }
  // The record comes first, because a repeated repair no longer finds the files that were moved.
  record_gap(left, archive.keep);
  if (left.empty() || archive.keep.empty() || !archive.keeps) return;
  const auto keep = [&] { keep_wal(wal, left, archive.keep, archive.moved); };
  do_as(owner, keep, tree_limit);
}

void perform(const Host& host, const Archive_Kept_Wal& archive) {
  const User& owner = host.postgres.owner;
  const fs::path directory = archive.directory;
  // pgBackRest reads an archive_status only within the data directory.
  const fs::path relative = "pg_wal/primgr-archiving",
                 staging = host.postgres.data_directory / relative;
  const auto set_gap = [&](const std::optional<Archive_Gap>& gap) {
    change_repair_record(host, [&](Repair_Record& record) { record.archive_gap = gap; });
  };
  std::string damaged;
  for (const std::string& name : call_as(owner, [&] { return list_kept_files(directory); })) {
    const fs::path file = directory / name;
    const auto stage = [&] {
      return stage_kept_file(host, file, staging) ? Strings{name} : Strings();
    };
    const bool is_intact = !call_as(owner, stage, tree_limit).empty();
    const Program_Result result =
        is_intact ? archive_file(host, archive.command, relative, name) : Program_Result();
    do_as(owner, [&] {
      fs::remove_all(staging);
      if (result.succeeded()) fs::remove(file);
    });
    if (!is_intact && damaged.empty()) {
      damaged = name;
      set_gap(Archive_Gap{name, ""});
    }
    if (result.succeeded()) continue;
    fail_with_log("archive_command fails for " + file.string() + " (" + result.error +
                      "). If the archive has that file already, or a new base backup makes it "
                      "needless, delete it.",
                  last_lines(result.output));
  }
  do_as(owner, [&] {
    if (directory.empty()) return;
    fs::remove_all(directory / incomplete_name);
    std::error_code has_other_files;
    fs::remove(directory, has_other_files);
  });
  if (damaged.empty()) return set_gap(std::nullopt);
  throw Plan_Error("The kept WAL in " + archive.directory + " is damaged, so " + damaged +
                   " was not archived. Take a new base backup.");
}

}  // namespace primgr::ops
