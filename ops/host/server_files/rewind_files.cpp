#include "ops/host/server_files/rewind_files.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <utility>

#include "base/text.hpp"
#include "ops/host/server_files/kept_files.hpp"
#include "ops/host/server_files/wal_segments.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

// PostgreSQL expects a number first, and names the file in its error.
constexpr std::string_view aside_mark = "Run primgr --repair, which has set files aside: ";
constexpr std::string_view rewinding_mark =
    "Run primgr --repair, because pg_rewind did not finish: ";

std::string first_line_of(const fs::path& file) {
  std::string line;
  std::getline(std::ifstream(file), line);
  return line;
}

// pg_rewind and restore_command may need a certificate or a script in the data directory. These
// copies are plain and writable, so pg_rewind can replace them.
void copy_small_files(const fs::path& entry, const fs::path& directory) {
  constexpr std::uintmax_t largest = 1 << 20;
  const fs::path copy = directory / entry.filename();
  std::error_code unreadable;
  if (fs::is_directory(fs::symlink_status(entry)) && !entry.filename().string().ends_with("log")) {
    create_private_directory(copy);
    for (const auto& inner : fs::directory_iterator(entry, unreadable))
      copy_small_files(inner, copy);
  } else if (fs::file_size(entry, unreadable) <= largest &&
             fs::copy_file(entry, copy, unreadable)) {
    fs::permissions(copy, fs::status(entry).permissions() & fs::perms::owner_all);
    fs::permissions(copy, fs::perms::owner_write, fs::perm_options::add);
  }
}

bool is_own_and_readable(const fs::path& entry) {
  struct stat status {};
  return lstat(entry.c_str(), &status) == 0 && status.st_uid == geteuid() &&
         (S_ISLNK(status.st_mode) || access(entry.c_str(), R_OK) == 0);
}

}  // namespace

Rewind_Files::Rewind_Files(fs::path data_directory) : data_(std::move(data_directory)) {
  const fs::path real = fs::weakly_canonical(data_);
  if (is_writable(real.parent_path())) {
    work_ = real.string() + ".primgr-repair";
  } else {
    work_ = home_outside({{Data_Area::Kind::data, data_}}) /
            ("primgr-repair" + joined(split(real.string(), '/'), "-"));
  }
}

Rewind_Stage Rewind_Files::stage() const {
  const std::string line = first_line_of(data_ / "PG_VERSION");
  if (line.starts_with(aside_mark)) return Rewind_Stage::files_aside;
  if (line.starts_with(rewinding_mark)) return Rewind_Stage::rewinding;
  // Version 2.3.0 recorded the stage in the work directory.
  std::error_code missing;
  const auto begun = fs::last_write_time(work_ / "rewinding", missing);
  const bool is_current =
      !missing && begun >= fs::last_write_time(data_ / "global/pg_control", missing);
  return is_current && !missing ? Rewind_Stage::rewinding : Rewind_Stage::none;
}

void Rewind_Files::set_stage(Rewind_Stage stage) const {
  const fs::path file = data_ / "PG_VERSION", next = data_ / "primgr-version";
  const std::string_view mark = stage == Rewind_Stage::none          ? ""
                                : stage == Rewind_Stage::files_aside ? aside_mark
                                                                     : rewinding_mark;
  std::ofstream written(next);
  written << mark << parse_pg_version(first_line_of(file)) << '\n';
  if (!written.flush())
    throw fs::filesystem_error("cannot write", next, {errno, std::generic_category()});
  fs::permissions(next, fs::status(file).permissions());
  flush_file_system(data_);
  fs::rename(next, file);
  flush_file_system(data_);
}

// A clone of version 2.3.0 has also saved them there, before it deleted the control file.
bool Rewind_Files::are_files_aside() const {
  return stage() != Rewind_Stage::none || !fs::exists(data_ / "global/pg_control");
}

void Rewind_Files::close_work_directory(const std::string& stamp) const {
  put_own_files_back();
  if (fs::exists(work_)) fs::rename(work_, work_.string() + "-old-" + stamp);
}

void Rewind_Files::set_own_files_aside(const std::string& stamp) const {
  close_work_directory(stamp);
  create_private_directory(work_);
  create_private_directory(work_ / "files");
  set_stage(Rewind_Stage::files_aside);
  for (const fs::path& entry : contents_of(data_)) {
    if (belongs_to_node(entry)) move_entry(entry, work_ / "files");
  }
  flush_file_system(work_);
  for (const fs::path& entry : contents_of(work_ / "files")) copy_small_files(entry, data_);
}

void Rewind_Files::put_own_files_back() const {
  if (!are_files_aside() || !fs::exists(work_)) return;
  for (const fs::path& entry : contents_of(work_ / "files")) move_entry(entry, data_);
  for (const fs::path& segment : contents_of(wal_directory())) {
    const bool is_needed =
        fs::exists(data_ / "pg_wal") && !fs::exists(data_ / "pg_wal" / segment.filename());
    if (is_needed) move_entry(segment, data_ / "pg_wal");
  }
  for (const char* logs : {"log", "pg_log"}) {  // of version 2.3.0
    if (fs::exists(fs::symlink_status(work_ / logs))) move_entry(work_ / logs, data_);
  }
  // The record of version 2.3.0 ends with the work directory.
  if (stage() == Rewind_Stage::rewinding) set_stage(Rewind_Stage::rewinding);
  flush_file_system(data_);
  fs::remove_all(work_);
}

void Rewind_Files::mark_wal_as_archived() const {
  const fs::path wal = data_ / "pg_wal", marks = wal / "archive_status";
  Wal_Segments complete = read_wal_segments(wal);
  if (!complete.empty()) complete.pop_back();
  std::vector<std::string> names = find_unarchived(wal);
  for (const Wal_Segment& segment : complete) names.push_back(segment.name);
  for (const fs::path& segment : contents_of(wal_directory())) names.push_back(segment.filename());
  for (const std::string& name : names) {
    const fs::path done = marks / (name + ".done");
    if (!std::ofstream(done))
      throw fs::filesystem_error("cannot create", done, {errno, std::generic_category()});
    fs::remove(marks / (name + ".ready"));
  }
  flush_file_system(wal);
}

std::string Rewind_Files::find_obstacle(const std::vector<std::string>& other_areas,
                                        int version) const {
  std::vector<fs::path> areas = {data_};
  for (const std::string& area : other_areas) areas.push_back(data_ / area);
  const bool can_rename = are_on_one_file_system(data_, work_);
  for (const fs::path& area : areas) {
    std::error_code error;
    for (const auto& entry : fs::directory_iterator(area, error)) {
      const std::string name = entry.path().filename(), path = entry.path();
      const bool is_directory = fs::is_directory(entry.symlink_status());
      const bool is_of_other_version = is_directory && name.starts_with("PG_") &&
                                       !name.starts_with("PG_" + std::to_string(version) + "_");
      if (!describe_kept(name).empty() || is_of_other_version) return "it would delete " + path;
      if (is_directory && !is_writable(entry)) return "the server's owner may not write to " + path;
      if (area != data_ || !belongs_to_node(entry)) continue;
      if (is_mount_point(entry)) return path + " is a mount point, and cannot be set aside";
      if (!can_rename && !is_own_and_readable(entry)) return path + " would get another owner";
    }
  }
  return {};
}

std::size_t Rewind_Files::fingerprint() const {
  std::size_t sum = 0;
  for (const auto& entry :
       fs::recursive_directory_iterator(data_, fs::directory_options::follow_directory_symlink)) {
    if (entry.path().filename() == "RECOVERYXLOG") continue;  // fetched by restore_command
    std::string state = entry.path();
    if (entry.is_regular_file()) {
      state += " " + std::to_string(entry.file_size()) + " " +
               std::to_string(entry.last_write_time().time_since_epoch().count());
    }
    sum += std::hash<std::string>()(state);
  }
  return sum;
}

int parse_pg_version(const std::string& text) {
  return std::max(
      whole_number(split(std::string(trimmed(split(text, '\n').front())), ' ').back()).value_or(0),
      0);
}

}  // namespace primgr::ops
