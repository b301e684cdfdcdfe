#include "ops/host/server_files/data_files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <fstream>
#include <utility>

#include "base/file.hpp"
#include "base/text.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

void create_empty_file(const fs::path& path) {
  const Descriptor fd(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!fd) throw fs::filesystem_error("cannot create", path, {errno, std::generic_category()});
  flush_file_system(path.parent_path());
}

dev_t device_of(const fs::path& path) {
  struct stat status {};
  stat(nearest_existing(path).c_str(), &status);
  return status.st_dev;
}

// The ID of the mount, as in proc(5). Empty: older kernels hide it from a process that has changed
// its user.
std::string mount_of(const fs::path& path) {
  const Descriptor place(open(nearest_existing(path).c_str(), O_PATH | O_CLOEXEC));
  std::ifstream facts("/proc/self/fdinfo/" + std::to_string(place.get()));
  for (std::string line; std::getline(facts, line);) {
    if (line.starts_with("mnt_id:")) return line;
  }
  return {};
}

// rename(2) compares the mounts before it looks for the file. It is the last resort, because it
// waits while the file system is frozen.
bool are_on_one_mount(const fs::path& path, const fs::path& other) {
  const std::string mount = mount_of(path), other_mount = mount_of(other);
  if (!mount.empty() && !other_mount.empty()) return mount == other_mount;
  constexpr const char* missing = "primgr-no-such-file";
  return std::rename((nearest_existing(path) / missing).c_str(),
                     (nearest_existing(other) / missing).c_str()) == 0 ||
         errno != EXDEV;
}

// The link by which a data directory reaches the area.
fs::path link_to(const Data_Area& area, const fs::path& data_directory) {
  return area.kind == Data_Area::Kind::wal ? data_directory / "pg_wal"
                                           : data_directory / "pg_tblspc" / area.oid;
}

void redirect_link(const fs::path& link, const fs::path& target) {
  if (!fs::is_symlink(link)) return;
  fs::remove(link);
  fs::create_directory_symlink(target, link);
}

// A later run finds the other areas by these entries, so they never leave the data directory.
bool leads_to_areas(const fs::path& entry) {
  return entry.filename() == (fs::is_symlink(entry) ? "pg_wal" : "pg_tblspc");
}

bool is_mounted_wal(const fs::path& entry) {
  return entry.filename() == "pg_wal" && is_mount_point(entry);
}

// The directory itself, or one within it. Empty: there is none.
fs::path find_mount_point(const fs::path& directory) {
  if (is_mount_point(directory)) return directory;
  std::error_code unreadable;
  if (!fs::is_directory(fs::symlink_status(directory, unreadable))) return {};
  for (const auto& entry : fs::directory_iterator(directory, unreadable)) {
    if (!entry.is_directory(unreadable)) continue;
    if (fs::path found = find_mount_point(entry); !found.empty()) return found;
  }
  return {};
}

// Gives `links` the entries of `wanted`. A link that both have stays as it is.
void update_links(const fs::path& links, const fs::path& wanted) {
  for (const fs::path& link : contents_of(links)) {
    const fs::path other = wanted / link.filename();
    const bool is_right = fs::is_symlink(link) && fs::is_symlink(other) &&
                          fs::read_symlink(link) == fs::read_symlink(other);
    if (!is_right) fs::remove_all(link);
  }
  fs::create_directory(links, wanted);
  for (const fs::path& link : contents_of(wanted)) {
    if (!fs::is_symlink(links / link.filename())) move_entry(link, links);
  }
}

// `global` has the control file, so it leaves first and arrives last.
void move_entries(std::vector<fs::path> entries, const fs::path& directory, bool control_first) {
  std::stable_partition(entries.begin(), entries.end(), [&](const fs::path& entry) {
    return (entry.filename() == "global") == control_first;
  });
  for (const fs::path& entry : entries) move_entry(entry, directory);
}

}  // namespace

std::vector<fs::path> contents_of(const fs::path& directory) {
  std::vector<fs::path> entries;
  if (!fs::exists(directory)) return entries;
  for (const auto& entry : fs::directory_iterator(directory)) {
    const std::string name = entry.path().filename();
    if (name != "lost+found" && !name.starts_with("primgr-")) entries.push_back(entry.path());
  }
  return entries;
}

bool belongs_to_node(const fs::path& entry) {
  // pg_tde is the directory of an extension, with the keys of encrypted tables.
  constexpr std::string_view of_cluster[] = {"PG_VERSION",
                                             "backup_label",
                                             "backup_label.old",
                                             "backup_manifest",
                                             "base",
                                             "core",
                                             "current_logfiles",
                                             "global",
                                             "pg_commit_ts",
                                             "pg_dynshmem",
                                             "pg_logical",
                                             "pg_multixact",
                                             "pg_notify",
                                             "pg_replslot",
                                             "pg_serial",
                                             "pg_snapshots",
                                             "pg_stat",
                                             "pg_stat_tmp",
                                             "pg_subtrans",
                                             "pg_tblspc",
                                             "pg_tde",
                                             "pg_twophase",
                                             "pg_wal",
                                             "pg_xact",
                                             "postmaster.pid",
                                             "recovery.signal",
                                             "standby.signal",
                                             "tablespace_map",
                                             "tablespace_map.old"};
  if (std::ranges::contains(of_cluster, entry.filename().string())) return false;
  const fs::file_status status = fs::symlink_status(entry);
  return fs::is_regular_file(status) || fs::is_directory(status) || fs::is_symlink(status);
}

void flush_file_system(const fs::path& directory) {
  const Descriptor fd(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (fd && syncfs(fd.get()) == 0) return;
  throw fs::filesystem_error("cannot flush", directory, {errno, std::generic_category()});
}

void create_private_directory(const fs::path& directory) {
  fs::create_directories(directory);
  fs::permissions(directory, fs::perms::owner_all);
}

bool is_writable(const fs::path& directory) {
  return access(directory.c_str(), W_OK | X_OK) == 0;
}

bool is_within(const fs::path& path, const fs::path& directory) {
  const fs::path relative =
      fs::weakly_canonical(path).lexically_relative(fs::weakly_canonical(directory));
  return !relative.empty() && *relative.begin() != "..";
}

fs::path nearest_existing(fs::path path) {
  std::error_code error;
  while (!fs::exists(path, error) && path.has_relative_path()) path = path.parent_path();
  return path;
}

void move_entry(const fs::path& entry, const fs::path& directory) {
  const fs::path target = directory / entry.filename(), incomplete = directory / incomplete_name;
  fs::remove_all(target);
  std::error_code on_another_file_system;
  fs::rename(entry, target, on_another_file_system);
  if (!on_another_file_system) return;
  fs::remove_all(incomplete);
  fs::copy(entry, incomplete, fs::copy_options::recursive | fs::copy_options::copy_symlinks);
  flush_file_system(directory);
  fs::rename(incomplete, target);
  flush_file_system(directory);
  const fs::path removed = entry.parent_path() / incomplete_name;
  fs::remove_all(removed);
  fs::rename(entry, removed);
  fs::remove_all(removed);
}

// A bind mount has the device of what it shows, and yet no file can be moved out of it.
bool are_on_one_file_system(const fs::path& path, const fs::path& other) {
  return device_of(path) == device_of(other) && are_on_one_mount(path, other);
}

bool is_mount_point(const fs::path& entry) {
  std::error_code unreadable;
  return fs::is_directory(fs::symlink_status(entry, unreadable)) &&
         !are_on_one_file_system(entry, entry.parent_path());
}

Data_Area& wal_area_of(Data_Areas& areas) {
  const auto wal = std::ranges::find(areas, Data_Area::Kind::wal, &Data_Area::kind);
  return wal == areas.end() ? areas.front() : *wal;
}

std::uintmax_t size_of_tree(const fs::path& directory) {
  std::uintmax_t size = 0;
  std::error_code error;
  for (fs::recursive_directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    struct stat status {};
    if (lstat(entry->path().c_str(), &status) == 0) {
      size += static_cast<std::uintmax_t>(status.st_size);
    }
  }
  return size;
}

std::string find_unusable_area(const Data_Areas& areas) {
  for (const Data_Area& area : areas) {
    const std::string name = area.directory;
    if (!area.directory.is_absolute()) return name + " is not an absolute path";
    if (fs::is_symlink(area.directory) && !fs::exists(area.directory)) {
      return name + " is a link to a directory that does not exist. Check that its disk is mounted";
    }
    if (!is_writable(nearest_existing(area.directory))) {
      return "the directory " + name +
             " is missing or not writable. Create it for the server's owner";
    }
    for (const Data_Area& other : areas) {
      if (&other == &area || !is_within(area.directory, other.directory)) continue;
      if (is_mounted_wal(area.directory) && area.directory == other.directory / "pg_wal") continue;
      return name + " lies within " + other.directory.string() + ", which primgr cannot replace";
    }
  }
  return {};
}

std::string find_mount_in_old_data(const Data_Areas& areas) {
  for (const Data_Area& area : areas) {
    for (const fs::path& entry : old_entries_of(area)) {
      const fs::path mount = find_mount_point(entry);
      if (!mount.empty()) return mount.string() + " is a mount point. Unmount it for the clone";
    }
  }
  return {};
}

// A tablespace directory may be shared with the servers of other major versions, so only the
// subdirectory that the new copy has too is this server's.
std::vector<fs::path> old_entries_of(const Data_Area& area) {
  std::vector<fs::path> entries = contents_of(area.directory);
  if (area.kind == Data_Area::Kind::data) {
    std::erase_if(entries, belongs_to_node);
    std::erase_if(entries, is_mounted_wal);
  }
  if (area.kind != Data_Area::Kind::tablespace) return entries;
  std::erase_if(entries, [&](const fs::path& entry) {
    return !entry.filename().string().starts_with(area.version_prefix);
  });
  return entries;
}

void prepare_staging(const Data_Areas& areas) {
  for (const Data_Area& area : areas) {
    if (!fs::exists(area.directory)) create_private_directory(area.directory);
  }
  remove_staging(areas);
}

void remove_staging(const Data_Areas& areas) {
  for (const Data_Area& area : areas) fs::remove_all(area.staging());
}

void delete_old_data(const Data_Areas& areas) {
  fs::remove(areas.front().directory / "global/pg_control");
  for (const Data_Area& area : areas) {
    for (const fs::path& entry : old_entries_of(area)) {
      if (!leads_to_areas(entry) && !fs::is_symlink(entry)) fs::remove_all(entry);
    }
  }
}

void install_copy(const Data_Areas& areas) {
  const Data_Area& data = areas.front();
  const fs::path& old_data = data.old_place;
  constexpr const char* mark = "primgr-complete";
  const bool were_moved =
      !old_data.empty() && fs::exists(old_data / mark) && fs::exists(old_data / "global");
  if (were_moved) fs::remove(data.directory / "global/pg_control");
  for (const Data_Area& area : areas) {
    std::vector<fs::path> entries, links;
    for (const fs::path& entry : old_entries_of(area))
      (leads_to_areas(entry) ? links : entries).push_back(entry);
    if (were_moved || area.old_place.empty()) {
      for (const fs::path& entry : entries) fs::remove_all(entry);
    } else if (!entries.empty() || !links.empty()) {
      create_private_directory(area.old_place);
      for (const fs::path& link : links) {
        const fs::path copy = area.old_place / link.filename();
        fs::remove_all(copy);
        fs::copy(link, copy, fs::copy_options::recursive | fs::copy_options::copy_symlinks);
      }
      move_entries(entries, area.old_place, true);
    }
  }
  if (fs::exists(old_data)) create_empty_file(old_data / mark);
  for (const Data_Area& area : areas) {
    if (&area == &data) continue;
    // A server that is started on the old data must not reach the new ones.
    if (!old_data.empty() && area.old_place.empty()) {
      if (fs::is_symlink(link_to(area, old_data))) fs::remove(link_to(area, old_data));
    } else if (!old_data.empty()) {
      const fs::path link = link_to(area, old_data);
      redirect_link(link, area.old_place);
      if (is_mounted_wal(area.directory) && !fs::exists(link))
        fs::create_directory_symlink(area.old_place, link);
    }
    redirect_link(link_to(area, data.staging()), area.directory);
    move_entries(contents_of(area.staging()), area.directory, false);
  }
  update_links(data.directory / "pg_tblspc", data.staging() / "pg_tblspc");
  for (const fs::path& own : contents_of(data.directory)) {
    fs::remove_all(data.staging() / own.filename());
    // The old data need the configuration, if they are to be looked at.
    std::error_code not_essential;
    if (own.extension() == ".conf" && !old_data.empty())
      fs::copy(own, old_data / own.filename(), not_essential);
  }
  move_entries(contents_of(data.staging()), data.directory, false);
  // PostgreSQL refuses a data directory that others can read, as a new mount point may be.
  fs::permissions(data.directory, fs::status(data.staging()).permissions());
  remove_staging(areas);
  for (const Data_Area& area : areas) flush_file_system(area.directory);
}

bool is_wal_name(const std::string& name) {
  return name.size() >= 16 && name.size() <= 40 &&
         name.find_first_not_of("0123456789ABCDEF.history.backup.partial") == name.npos;
}

std::vector<std::string> find_unarchived(const fs::path& wal) {
  std::vector<std::string> names;
  std::error_code error;
  for (const auto& status : fs::directory_iterator(wal / "archive_status", error)) {
    const fs::path name = status.path().stem();
    if (status.path().extension() == ".ready" && is_wal_name(name) && fs::exists(wal / name))
      names.push_back(name);
  }
  std::ranges::sort(names);
  return names;
}

void write_standby_signal(const fs::path& data_directory) {
  create_empty_file(data_directory / "standby.signal");
}

}  // namespace primgr::ops
