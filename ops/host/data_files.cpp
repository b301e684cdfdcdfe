#include "ops/host/data_files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <map>
#include <utility>

#include "base/file.hpp"
#include "base/text.hpp"
#include "ops/host/process.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

constexpr const char* old_data_prefix = "primgr-old-";

void create_empty_file(const fs::path& path) {
  const Descriptor fd(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!fd) throw fs::filesystem_error("cannot create", path, {errno, std::generic_category()});
  flush_file_system(path.parent_path());
}

fs::path nearest_existing(fs::path path) {
  std::error_code error;
  while (!fs::exists(path, error) && path.has_relative_path()) path = path.parent_path();
  return path;
}

dev_t device_of(const fs::path& path) {
  struct stat status {};
  stat(nearest_existing(path).c_str(), &status);
  return status.st_dev;
}

bool is_within(const fs::path& path, const fs::path& directory) {
  const fs::path relative =
      fs::weakly_canonical(path).lexically_relative(fs::weakly_canonical(directory));
  return !relative.empty() && *relative.begin() != "..";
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

// The entries that are the server's. A tablespace directory may be shared with the servers of other
// major versions, so only the subdirectory that the new copy has too is this server's.
std::vector<fs::path> old_entries_of(const Data_Area& area) {
  std::vector<fs::path> entries = contents_of(area.directory);
  if (area.kind == Data_Area::Kind::data) std::erase_if(entries, belongs_to_node);
  if (area.kind != Data_Area::Kind::tablespace) return entries;
  std::erase_if(entries, [&](const fs::path& entry) {
    return !entry.filename().string().starts_with(area.version_prefix);
  });
  return entries;
}

// `global` has the control file, so it leaves first and arrives last.
void move_entries(std::vector<fs::path> entries, const fs::path& directory, bool control_first) {
  std::stable_partition(entries.begin(), entries.end(), [&](const fs::path& entry) {
    return (entry.filename() == "global") == control_first;
  });
  for (const fs::path& entry : entries) fs::rename(entry, directory / entry.filename());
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
  constexpr std::string_view of_postgres[] = {
      "PG_VERSION",     "base",           "global",          "current_logfiles",
      "postmaster.pid", "standby.signal", "recovery.signal", "core"};
  const std::string name = entry.filename();
  if (std::ranges::count(of_postgres, name) > 0) return false;
  if (name.starts_with("backup_") || name.starts_with("tablespace_map")) return false;
  if (name.starts_with("pg_") && name != "pg_log" && fs::is_directory(entry)) return false;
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

// A bind mount has the device of what it shows, and yet no file can be moved out of it. rename(2)
// compares the mounts before it looks for the file.
bool are_on_one_file_system(const fs::path& path, const fs::path& other) {
  constexpr const char* missing = "primgr-no-such-file";
  const bool are_two_mounts =
      std::rename((path / missing).c_str(), (other / missing).c_str()) != 0 && errno == EXDEV;
  return device_of(path) == device_of(other) && !are_two_mounts;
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
      return name + " lies within " + other.directory.string() + ", which primgr cannot replace";
    }
  }
  return {};
}

std::string find_lack_of_space(const Data_Areas& areas, bool keep_old) {
  struct Balance {
    fs::path directory;
    std::uintmax_t needed = 0, available = 0;
  };
  std::map<dev_t, Balance> file_systems;
  for (const Data_Area& area : areas) {
    const auto [entry, is_new] = file_systems.try_emplace(device_of(area.directory));
    Balance& balance = entry->second;
    if (is_new)
      balance = {area.directory, 0, fs::space(nearest_existing(area.directory)).available};
    balance.needed += area.needed;
    balance.available += size_of_tree(area.staging());
    if (keep_old) continue;
    for (const fs::path& old : old_entries_of(area)) {
      if (fs::is_symlink(old)) continue;
      balance.available += fs::is_directory(old) ? size_of_tree(old) : fs::file_size(old);
    }
  }
  for (const auto& [device, balance] : file_systems) {
    if (balance.needed <= balance.available) continue;
    return "the file system of " + balance.directory.string() + " has room for " +
           describe_size(static_cast<double>(balance.available)) + ", and " +
           describe_size(static_cast<double>(balance.needed)) + " are needed";
  }
  return {};
}

bool has_old_data(const Data_Area& area) {
  return !old_entries_of(area).empty();
}

fs::path place_of_old_data(const Data_Area& area, const std::string& stamp) {
  const fs::path real = fs::weakly_canonical(area.directory);
  if (is_writable(real.parent_path()) && are_on_one_file_system(real.parent_path(), real)) {
    return real.string() + "." + old_data_prefix + stamp;
  }
  return real / (old_data_prefix + stamp);
}

Area_Survey survey_areas(const User& owner, const Data_Areas& areas, const std::string& stamp) {
  const auto look = [&] {
    Strings found = {find_unusable_area(areas), "", ""};
    if (!found[0].empty()) return found;
    found[1] = find_lack_of_space(areas, true);
    if (!found[1].empty()) found[2] = find_lack_of_space(areas, false);
    for (const Data_Area& area : areas) {
      if (has_old_data(area)) found.push_back(place_of_old_data(area, stamp));
    }
    return found;
  };
  const Strings found = call_as(owner, look, tree_limit);
  return {found.at(0), found.at(1), found.at(2), {found.begin() + 3, found.end()}};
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
      // A later run finds the other areas by these links.
      if (entry.filename() != "pg_tblspc" && !fs::is_symlink(entry)) fs::remove_all(entry);
    }
  }
}

void install_copy(const Data_Areas& areas, const std::string& stamp) {
  const Data_Area& data = areas.front();
  const fs::path old_data = place_of_old_data(data, stamp);
  for (const Data_Area& area : areas) {
    const fs::path old = place_of_old_data(area, stamp);
    if (const std::vector<fs::path> entries = old_entries_of(area); !entries.empty()) {
      create_private_directory(old);
      move_entries(entries, old, true);
    }
    if (&area == &data) continue;
    // A server that is started on the old data must not reach the new ones.
    redirect_link(link_to(area, old_data), old);
    redirect_link(link_to(area, data.staging()), area.directory);
    move_entries(contents_of(area.staging()), area.directory, false);
  }
  for (const fs::path& own : contents_of(data.directory)) {
    fs::remove_all(data.staging() / own.filename());
    // The old data need the configuration, if they are to be looked at.
    std::error_code not_essential;
    if (own.extension() == ".conf") fs::copy(own, old_data / own.filename(), not_essential);
  }
  move_entries(contents_of(data.staging()), data.directory, false);
  // PostgreSQL refuses a data directory that others can read, as a new mount point may be.
  fs::permissions(data.directory, fs::status(data.staging()).permissions());
  remove_staging(areas);
  for (const Data_Area& area : areas) flush_file_system(area.directory);
}

std::vector<std::string> find_unarchived(const fs::path& data_directory) {
  // The names get into archive_command, and pg_rewind copies this directory from another host. So
  // only those count that PostgreSQL's archiver accepts.
  const auto is_wal_name = [](const std::string& name) {
    return name.size() >= 16 && name.size() <= 40 &&
           name.find_first_not_of("0123456789ABCDEF.history.backup.partial") == name.npos;
  };
  std::vector<std::string> names;
  std::error_code error;
  const fs::path wal = data_directory / "pg_wal";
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
