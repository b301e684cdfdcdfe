// What keeps a rewind from harming the node, and lets it be repeated after an interruption. Call
// all of this as the server's owner. Everything throws std::filesystem::filesystem_error.

#pragma once

#include <cstddef>
#include <filesystem>
#include <string>
#include <vector>

namespace primgr::ops {

enum class Rewind_Stage {
  none,
  files_aside,  // the data are consistent, before or after pg_rewind, but the node's files are away
  rewinding,    // pg_rewind has begun to change the data, and has not finished
};

// pg_rewind replaces or deletes every file that is not a relation, standby.signal too, and fails on
// one that is read-only or a link. So the node's own files wait in a work directory: beside the
// data directory if that is possible, else in home_outside().
//
// The stage is recorded in PG_VERSION, the one file that pg_rewind neither reads nor changes. No
// server starts with such a file, also not after a power loss. And the record ends with the data:
// if they are rebuilt by other means, the work directory no longer counts.
class Rewind_Files {
 public:
  explicit Rewind_Files(std::filesystem::path data_directory);

  Rewind_Stage stage() const;
  void set_stage(Rewind_Stage stage) const;

  // Puts the files back. A work directory that no longer counts may still have logs, so it is
  // renamed, with `stamp` in its name.
  void close_work_directory(const std::string& stamp) const;
  void set_own_files_aside(const std::string& stamp) const;
  // For WAL that pg_rewind would delete, although recovery needs it. It returns with the files.
  std::filesystem::path wal_directory() const { return work_ / "wal"; }
  // Replaces those of the other node. Does nothing unless they are aside.
  void put_own_files_back() const;

  // pg_rewind replaces archive_status with the source's. After a promotion, this server would
  // archive each file that is marked as ready there, or not at all: a second time, which
  // archive_command may refuse for ever, or with its discarded commits. So this marks the WAL as
  // the WAL receiver does, except for the segment that is not complete yet.
  void mark_wal_as_archived() const;

  // What pg_rewind would fail on or destroy, as a clause; empty: nothing. `other_areas`: the WAL
  // directory and the tablespaces. `version`: the major version.
  std::string find_obstacle(const std::vector<std::string>& other_areas, int version) const;

  // Changes with the name, size or modification time of any file that pg_rewind may write.
  std::size_t fingerprint() const;

 private:
  bool are_files_aside() const;

  std::filesystem::path data_, work_;
};

// The major version in a PG_VERSION, with or without a stage. 0: there is none.
int parse_pg_version(const std::string& text);

}  // namespace primgr::ops
