// The files of a server while its data are rewound or replaced. Call all of this as the server's
// owner, never as root. Everything throws std::filesystem::filesystem_error.

#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "ops/host/system/user.hpp"

namespace primgr::ops {

// The name of a file or directory until all of it is written or removed.
constexpr const char* incomplete_name = "primgr-incomplete";

// The entries of a directory, but for those of the file system and of primgr itself.
std::vector<std::filesystem::path> contents_of(const std::filesystem::path& directory);

// Whether an entry of the data directory belongs to this node and not to the cluster: its
// configuration, certificates, logs, and whatever else PostgreSQL did not create.
bool belongs_to_node(const std::filesystem::path& entry);

void flush_file_system(const std::filesystem::path& directory);
void create_private_directory(const std::filesystem::path& directory);
bool is_writable(const std::filesystem::path& directory);
bool is_within(const std::filesystem::path& path, const std::filesystem::path& directory);
// Whether a file can be renamed from one directory to the other. Neither need exist yet.
bool are_on_one_file_system(const std::filesystem::path& path, const std::filesystem::path& other);
bool is_mount_point(const std::filesystem::path& entry);
// The path itself, or else the first of its parents that exists.
std::filesystem::path nearest_existing(std::filesystem::path path);

// Renames an entry, which keeps its owner and mode, or copies it to another file system. After an
// interruption, one of the two places has the whole entry, and that is `directory` if both have it.
void move_entry(const std::filesystem::path& entry, const std::filesystem::path& directory);

// A directory that holds a part of the server's data. It stays where it is, so that links to it and
// mounts on it remain valid; only its contents are exchanged.
struct Data_Area {
  enum class Kind { data, wal, tablespace } kind;
  std::filesystem::path directory;
  std::string oid = {};                  // of a tablespace
  std::string source = {};               // the location of that tablespace on the primary
  std::string version_prefix = {};       // "PG_15_": how its subdirectory for this server begins
  std::uintmax_t needed = 0;             // the size of its new contents, in bytes
  std::filesystem::path old_place = {};  // where a clone moves the old contents; empty: nowhere

  // Where pg_basebackup puts the new contents.
  std::filesystem::path staging() const { return directory / "primgr-new"; }
};

// The data directory comes first.
using Data_Areas = std::vector<Data_Area>;

// The area that has pg_wal.
Data_Area& wal_area_of(Data_Areas& areas);

// The size of the files in a directory, without following links. 0 if it does not exist.
std::uintmax_t size_of_tree(const std::filesystem::path& directory);

// Why the areas cannot take a copy, apart from space; empty: they can.
std::string find_unusable_area(const Data_Areas& areas);

// The same for a mount point among the old entries, which a clone can neither move nor delete.
std::string find_mount_in_old_data(const Data_Areas& areas);

// The entries that are the server's, and that a clone replaces. A pg_wal that is a mount point is
// an area of its own.
std::vector<std::filesystem::path> old_entries_of(const Data_Area& area);

// The time limit for walking, deleting or flushing a whole database.
constexpr std::chrono::hours tree_limit(6);

// Creates the areas, and removes what an interrupted copy has left in them.
void prepare_staging(const Data_Areas& areas);
void remove_staging(const Data_Areas& areas);
// The entries that belong to the node stay, here and in install_copy().
void delete_old_data(const Data_Areas& areas);

// Moves the old contents aside, and the staged ones into their place. At every moment the data
// directory has either a complete cluster or no control file, so that no server starts on a
// mixture. If an earlier run has moved the old contents already, what is left of its copy is
// deleted.
void install_copy(const Data_Areas& areas);

// Whether PostgreSQL's archiver accepts that name. Only such names get into archive_command,
// because pg_rewind copies pg_wal from another host.
bool is_wal_name(const std::string& name);

// The names of the files in a directory of WAL that wait for the archiver, the oldest first.
std::vector<std::string> find_unarchived(const std::filesystem::path& wal);

// Makes the server start as a standby.
void write_standby_signal(const std::filesystem::path& data_directory);

}  // namespace primgr::ops
