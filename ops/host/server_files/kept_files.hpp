// All that a repair keeps for the operator: old data, the WAL of discarded commits, and WAL that
// could not be archived.
//
// - It lies outside the server's directories, where no rewind deletes it and no backup copies it:
//   in the owner's home, or beside those directories, and on their file system if possible.
// - Its name follows from what is kept, so a repeated repair continues in the same place.
// - It is moved or copied, and never linked: PostgreSQL recycles the files in pg_wal, and
//   overwrites them in place. The room is checked first.
//
// Call all of this as the server's owner, unless a function says otherwise. Everything throws
// std::filesystem::filesystem_error.

#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "ops/host/server_files/data_files.hpp"

namespace primgr::ops {

// How the names of the directories begin.
constexpr const char *old_data_prefix = "primgr-old-", *diverged_prefix = "primgr-diverged-",
                     *unarchived_prefix = "primgr-unarchived-";

// What that directory keeps, in words. Empty: its name is not that of kept files.
std::string describe_kept(const std::string& name);

// The directory that takes the place of a home in which nothing can be kept. Root creates it.
std::filesystem::path spare_home(uid_t owner);
// The owner's home, or else spare_home().
std::filesystem::path home_outside(const Data_Areas& areas);

// Copies files of pg_wal into a directory, durably, but moves those that are also in `moved`. Files
// that are there are replaced.
void keep_wal(const std::filesystem::path& wal, const std::vector<std::string>& names,
              const std::filesystem::path& directory, const std::set<std::string>& moved = {});

// Replaces the hard links that version 2.5.0 has left in a directory of kept WAL with copies.
// Throws std::runtime_error if there is no room for them.
void unshare_kept_wal(const std::filesystem::path& directory);

// What a rewind or a clone has to find room for, besides Data_Area::needed.
struct Keep_Request {
  bool moves_old_data = false;
  std::string stamp = {};  // names the old data, if they do not tell when they were last started
  // The files of pg_wal, by the name of their directory. The empty name is that of a rewind's work
  // directory.
  std::map<std::string, std::vector<std::string>> wal = {};
  std::set<std::string> moved = {};  // of these files, the ones that need not stay in pg_wal
};

// If the areas are unusable, the rest is empty.
struct Area_Survey {
  std::string unusable = {};                         // as find_unusable_area()
  std::string lack_beside = {}, lack_in_place = {};  // of space, with and without the old contents
  std::vector<std::string> old_places = {};          // of each area; empty: it has no old contents
  std::map<std::string, std::string> wal_places = {};  // by the names in Keep_Request::wal
  bool needs_spare_home = false;                       // which does not exist yet
};

Area_Survey survey_files(const Data_Areas& areas, const Keep_Request& request);

struct Kept_Directory {
  std::string path = {};
  std::uintmax_t size = 0;
  // Of kept WAL:
  bool is_shared = false;                 // see unshare_kept_wal()
  std::vector<std::string> damaged = {};  // see is_damaged_segment()
};

// Also those that version 2.4.0 has left within the areas.
std::vector<Kept_Directory> find_kept_directories(const Data_Areas& areas);

// The two functions above, after changing to the owner. These throw std::runtime_error.
Area_Survey survey_areas(const User& owner, const Data_Areas& areas, const Keep_Request& request);
std::vector<Kept_Directory> list_kept_directories(const User& owner, const Data_Areas& areas);

}  // namespace primgr::ops
