#include "ops/host/server_files/kept_files.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <tuple>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/server_files/rewind_files.hpp"
#include "ops/host/server_files/wal_segments.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

// ---- places

fs::path parent_of(const fs::path& directory) {
  return fs::weakly_canonical(directory).parent_path();
}

bool is_usable(const fs::path& directory, const Data_Areas& areas) {
  return is_writable(directory) && std::ranges::none_of(areas, [&](const Data_Area& area) {
           return is_within(directory, area.directory);
         });
}

bool needs_spare_home(const Data_Areas& areas) {
  return home_outside(areas) == spare_home(geteuid()) &&
         !is_usable(parent_of(areas.front().directory), areas);
}

// The place where an earlier run has left files, else one on the file system of `near`.
fs::path choose_place(std::vector<fs::path> places, const fs::path& near, const Data_Areas& areas) {
  std::erase_if(places, [&](const fs::path& place) {
    const fs::path parent = place.parent_path();
    return !is_usable(parent, areas) &&
           !(parent == spare_home(geteuid()) && needs_spare_home(areas));
  });
  return std::ranges::max(places, {}, [&](const fs::path& place) {
    const bool exists = fs::exists(place), has_files = exists && !fs::is_empty(place);
    return std::tuple(has_files, are_on_one_file_system(place, near), exists);
  });
}

// Each start of the server rewrites postmaster.opts, and a clone leaves that file where it is.
std::string name_old_data(const fs::path& data_directory, const std::string& stamp) {
  struct stat status {};
  if (stat((data_directory / "postmaster.opts").c_str(), &status) != 0)
    return old_data_prefix + stamp;
  std::tm started{};
  char text[32] = {};
  std::strftime(text, sizeof text, "%Y%m%dT%H%M%S", gmtime_r(&status.st_mtime, &started));
  return old_data_prefix + std::string(text);
}

fs::path place_old_data(const Data_Area& area, const std::string& name, const Data_Areas& areas) {
  const std::string suffix = area.kind == Data_Area::Kind::data  ? ""
                             : area.kind == Data_Area::Kind::wal ? "-wal"
                                                                 : "-" + area.oid;
  return choose_place(
      {fs::weakly_canonical(area.directory).string() + "." + name,
       home_outside(areas) / (name + suffix), parent_of(areas.front().directory) / (name + suffix)},
      area.directory, areas);
}

fs::path place_wal(const std::string& name, const fs::path& near, const Data_Areas& areas) {
  const fs::path& data = areas.front().directory;
  if (name.empty()) return Rewind_Files(data).wal_directory();
  return choose_place(
      {home_outside(areas) / name, parent_of(data / "pg_wal") / name, parent_of(data) / name}, near,
      areas);
}

// ---- room

// The space that is needed on each file system.
class Room {
 public:
  void take(const fs::path& directory, std::uintmax_t bytes) { of(directory).needed += bytes; }
  void free(const fs::path& directory, std::uintmax_t bytes) { of(directory).available += bytes; }
  // For a copy, which must not fill a disk that has other work to do.
  void take_with_reserve(const fs::path& directory, std::uintmax_t bytes) {
    constexpr std::uintmax_t reserve = 32 << 20;
    Balance& balance = of(directory);
    balance.needed = std::max(balance.needed, reserve) + bytes;
  }

  // Empty: all fits.
  std::string find_lack() const {
    for (const auto& [device, balance] : balances_) {
      if (balance.needed <= balance.available) continue;
      return formatted("the file system of {} has room for {}, and {} are needed",
                       balance.directory.string(),
                       describe_size(static_cast<double>(balance.available)),
                       describe_size(static_cast<double>(balance.needed)));
    }
    return {};
  }

 private:
  struct Balance {
    fs::path directory;
    std::uintmax_t needed = 0, available = 0;
  };

  Balance& of(const fs::path& directory) {
    const fs::path existing = nearest_existing(directory);
    struct stat status {};
    stat(existing.c_str(), &status);
    const auto [entry, is_new] = balances_.try_emplace(status.st_dev);
    if (is_new) entry->second = {directory, 0, fs::space(existing).available};
    return entry->second;
  }

  std::map<dev_t, Balance> balances_;
};

std::uintmax_t size_of_old_data(const Data_Area& area) {
  std::uintmax_t size = 0;
  for (const fs::path& old : old_entries_of(area)) {
    if (!fs::is_symlink(old))
      size += fs::is_directory(old) ? size_of_tree(old) : fs::file_size(old);
  }
  return size;
}

std::string find_lack_of_space(const Data_Areas& areas, const Keep_Request& request,
                               const Area_Survey& survey, bool deletes_old) {
  // The WAL is kept before the old data are deleted, so it cannot count on their space.
  Room room, before_deletion;
  for (const Data_Area& area : areas) {
    room.take(area.directory, area.needed);
    room.free(area.directory, size_of_tree(area.staging()));
  }
  for (std::size_t i = 0; i < areas.size(); ++i) {
    const std::string& place = survey.old_places[i];
    if (deletes_old) {
      room.free(areas[i].directory, size_of_old_data(areas[i]));
    } else if (!place.empty() && !are_on_one_file_system(place, areas[i].directory)) {
      room.take_with_reserve(place, size_of_old_data(areas[i]));
    }
  }
  const fs::path wal = areas.front().directory / "pg_wal";
  for (const auto& [directory, names] : request.wal) {
    const fs::path place = survey.wal_places.at(directory);
    const bool can_rename = are_on_one_file_system(place, wal);
    constexpr std::uintmax_t small_files = 1 << 20;
    if (!names.empty()) before_deletion.take(place, small_files);
    for (const std::string& name : names) {
      std::error_code is_gone;
      const std::uintmax_t size = fs::file_size(wal / name, is_gone);
      const bool is_renamed = can_rename && request.moved.contains(name);
      // A file that has left the old data is not freed with them.
      const bool takes_room = is_renamed ? deletes_old : !fs::exists(place / name);
      if (is_gone || !takes_room) continue;
      room.take_with_reserve(place, size);
      if (!is_renamed) before_deletion.take_with_reserve(place, size);
    }
  }
  const std::string lack = room.find_lack();
  return lack.empty() ? before_deletion.find_lack() : lack;
}

// Completes a survey for WAL that is kept on the file system of `near`, where there is a choice.
Area_Survey with_wal_near(const fs::path& near, const Data_Areas& areas,
                          const Keep_Request& request, Area_Survey survey) {
  for (const auto& [directory, names] : request.wal)
    survey.wal_places[directory] = place_wal(directory, near, areas);
  survey.lack_beside = find_lack_of_space(areas, request, survey, false);
  if (request.moves_old_data && !survey.lack_beside.empty())
    survey.lack_in_place = find_lack_of_space(areas, request, survey, true);
  return survey;
}

// ---- kept WAL

void replace_with_copy(const fs::path& source, const fs::path& target) {
  const fs::path incomplete = target.parent_path() / incomplete_name;
  fs::remove(incomplete);
  fs::copy_file(source, incomplete);
  // The target may be the only intact file of that name.
  if (fs::exists(target)) flush_file_system(target.parent_path());
  fs::rename(incomplete, target);
}

std::vector<fs::path> find_shared_files(const fs::path& directory) {
  std::vector<fs::path> files = contents_of(directory);
  std::erase_if(files, [](const fs::path& file) {
    return !fs::is_regular_file(file) || fs::hard_link_count(file) == 1;
  });
  return files;
}

Kept_Directory inspect_kept(const fs::path& directory) {
  Kept_Directory kept{directory, size_of_tree(directory)};
  const std::string name = directory.filename();
  const bool has_wal = name.starts_with(diverged_prefix) || name.starts_with(unarchived_prefix);
  if (!has_wal || !is_writable(directory)) return kept;
  kept.is_shared = !find_shared_files(directory).empty();
  for (const fs::path& file : contents_of(directory)) {
    if (is_damaged_segment(file)) kept.damaged.push_back(file.filename());
  }
  std::ranges::sort(kept.damaged);
  return kept;
}

}  // namespace

std::string describe_kept(const std::string& name) {
  if (name.starts_with(diverged_prefix)) return "the WAL of discarded commits";
  if (name.starts_with(unarchived_prefix)) return "WAL that could not be archived";
  if (name.contains(old_data_prefix)) return "the data from before a clone";
  const bool is_work_directory = name.contains("primgr-repair") && name.contains("-old-");
  return is_work_directory ? "files from a rewind that did not finish" : "";
}

fs::path spare_home(uid_t owner) {
  return "/var/lib/primgr-kept-" + std::to_string(owner);
}

fs::path home_outside(const Data_Areas& areas) {
  const char* const home = getenv("HOME");
  return home && is_usable(home, areas) ? home : spare_home(geteuid());
}

void keep_wal(const fs::path& wal, const std::vector<std::string>& names, const fs::path& directory,
              const std::set<std::string>& moved) {
  create_private_directory(directory);
  for (const std::string& name : names) {
    if (moved.contains(name)) {
      move_entry(wal / name, directory);
    } else {
      replace_with_copy(wal / name, directory / name);
    }
  }
  flush_file_system(directory);
}

// If the server begins to overwrite a file meanwhile, the copy may have a part of the new WAL
// behind the old header. The server writes the header first, so the original shows that.
void unshare_kept_wal(const fs::path& directory) {
  const std::vector<fs::path> files = find_shared_files(directory);
  if (files.empty()) return;
  Room room;
  for (const fs::path& file : files) room.take_with_reserve(directory, fs::file_size(file));
  if (const std::string lack = room.find_lack(); !lack.empty()) {
    throw std::runtime_error(lack + ". Free that space, or move " + directory.string() +
                             " to another file system");
  }
  const fs::path copy = directory / incomplete_name;
  for (const fs::path& file : files) {
    fs::remove(copy);
    fs::copy_file(file, copy);
    if (is_damaged_segment(file)) fs::copy_file(file, copy, fs::copy_options::overwrite_existing);
    flush_file_system(directory);
    fs::rename(copy, file);
  }
  flush_file_system(directory);
}

Area_Survey survey_files(const Data_Areas& areas, const Keep_Request& request) {
  Area_Survey survey{find_unusable_area(areas)};
  if (survey.unusable.empty() && request.moves_old_data)
    survey.unusable = find_mount_in_old_data(areas);
  if (!survey.unusable.empty()) return survey;
  survey.needs_spare_home = needs_spare_home(areas) && !fs::exists(spare_home(geteuid()));
  const std::string name = name_old_data(areas.front().directory, request.stamp);
  for (const Data_Area& area : areas) {
    const fs::path place = request.moves_old_data ? place_old_data(area, name, areas) : "";
    survey.old_places.push_back(fs::exists(place) || !old_entries_of(area).empty() ? place : "");
  }
  // On its own file system, the WAL can be moved without a copy. But WAL that could not be archived
  // may have filled that very disk.
  const fs::path data = areas.front().directory;
  std::vector<Area_Survey> cramped;
  for (const fs::path& near : {data / "pg_wal", home_outside(areas), parent_of(data)}) {
    Area_Survey choice = with_wal_near(near, areas, request, survey);
    if (choice.lack_beside.empty()) return choice;
    cramped.push_back(std::move(choice));
  }
  const auto in_place = std::ranges::find(cramped, std::string(), &Area_Survey::lack_in_place);
  return in_place == cramped.end() ? cramped.front() : *in_place;
}

std::vector<Kept_Directory> find_kept_directories(const Data_Areas& areas) {
  std::set<fs::path> parents = {fs::weakly_canonical(home_outside(areas))};
  for (const Data_Area& area : areas)
    parents.insert({fs::weakly_canonical(area.directory), parent_of(area.directory)});
  std::vector<Kept_Directory> found;
  for (const fs::path& parent : parents) {
    std::error_code unreadable;
    for (const auto& entry : fs::directory_iterator(parent, unreadable)) {
      if (describe_kept(entry.path().filename()).empty() || !entry.is_directory()) continue;
      found.push_back(inspect_kept(entry));
    }
  }
  std::ranges::sort(found, {}, &Kept_Directory::path);
  return found;
}

Area_Survey survey_areas(const User& owner, const Data_Areas& areas, const Keep_Request& request) {
  const auto look = [&] {
    const Area_Survey survey = survey_files(areas, request);
    Strings found = {survey.unusable, survey.lack_beside, survey.lack_in_place,
                     survey.needs_spare_home ? "yes" : ""};
    found.append_range(survey.old_places);
    for (const auto& [name, place] : survey.wal_places) found.push_back(place);
    return found;
  };
  const Strings found = call_as(owner, look, tree_limit);
  Area_Survey survey{found.at(0), found.at(1), found.at(2)};
  if (!survey.unusable.empty()) return survey;
  survey.needs_spare_home = !found.at(3).empty();
  std::size_t next = 4;
  while (survey.old_places.size() < areas.size()) survey.old_places.push_back(found.at(next++));
  for (const auto& [name, files] : request.wal) survey.wal_places[name] = found.at(next++);
  return survey;
}

std::vector<Kept_Directory> list_kept_directories(const User& owner, const Data_Areas& areas) {
  const auto list = [&] {
    Strings found;
    for (const auto& [path, size, is_shared, damaged] : find_kept_directories(areas)) {
      found.insert(found.end(),
                   {path, std::to_string(size), is_shared ? "yes" : "", joined(damaged, " ")});
    }
    return found;
  };
  const Strings found = call_as(owner, list, 1min);
  std::vector<Kept_Directory> directories;
  for (std::size_t i = 0; i + 3 < found.size(); i += 4) {
    directories.push_back({found[i], whole_number<std::uintmax_t>(found[i + 1]).value_or(0),
                           !found[i + 2].empty(),
                           found[i + 3].empty() ? Strings() : split(found[i + 3], ' ')});
  }
  return directories;
}

}  // namespace primgr::ops
