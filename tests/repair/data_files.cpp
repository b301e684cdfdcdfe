// The files of a server while its data are rewound or replaced.

#include "ops/host/data_files.hpp"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "ops/host/server.hpp"
#include "tests/state_folder.hpp"

namespace {

namespace fs = std::filesystem;
using primgr::read_file;
using primgr::ops::Data_Area;

void put(const fs::path& path, const std::string& text) {
  fs::create_directories(path.parent_path());
  std::ofstream(path) << text;
}

// A server whose data directory is a link to a volume, with its WAL and a tablespace elsewhere.
struct Server_Files {
  Server_Files() {
    fs::create_directory(root / "volume");
    fs::create_directory_symlink(root / "volume", data);
    fill(data, wal, space, "old");
    put(data / "server.key", "own key");
    put(space / "PG_14_1/1", "another server");
  }

  static void fill(const fs::path& directory, const fs::path& wal, const fs::path& space,
                   const std::string& text) {
    for (const char* name : {"global/pg_control", "base/1", "postgresql.conf", "log/today"}) {
      put(directory / name, text);
    }
    put(wal / "segment", text);
    put(space / "PG_15_1/1", text);
    fs::create_directories(directory / "pg_tblspc");
    fs::create_directory_symlink(wal, directory / "pg_wal");
    fs::create_directory_symlink(space, directory / "pg_tblspc/7");
  }
  // What pg_basebackup does.
  void stage_copy() const {
    primgr::ops::prepare_staging(areas);
    fill(areas[0].staging(), areas[1].staging(), areas[2].staging(), "new");
  }
  // The contents that a server would find in that data directory, in each of the three areas.
  static std::string contents(const fs::path& directory) {
    return read_file(directory / "base/1") + " " + read_file(directory / "pg_wal/segment") + " " +
           read_file(directory / "pg_tblspc/7/PG_15_1/1");
  }

  const State_Folder folder;
  const fs::path root = folder.folder;
  const fs::path data = root / "data", wal = root / "wal", space = root / "space";
  primgr::ops::Data_Areas areas = {{Data_Area::Kind::data, data},
                                   {Data_Area::Kind::wal, wal},
                                   {Data_Area::Kind::tablespace, space, "7", "/space", "PG_15_"}};
  const primgr::ops::Work_Directory work{data};
};

}  // namespace

TEST_SUITE_BEGIN("repair");

TEST_CASE_FIXTURE(Server_Files, "a copy takes the place of the old data, which are kept whole") {
  stage_copy();
  CHECK(contents(data) == "old old old");
  work.save_own_files();
  work.restore_own_files(areas[0].staging());
  primgr::ops::install_copy(areas, "1");

  CHECK(contents(data) == "new new new");
  CHECK(contents(primgr::ops::place_of_old_data(areas[0], "1")) == "old old old");
  CHECK(fs::read_symlink(data) == root / "volume");
  CHECK(fs::read_symlink(data / "pg_wal") == wal);
  CHECK(fs::read_symlink(data / "pg_tblspc/7") == space);
  CHECK(read_file(data / "server.key") == "own key");
  CHECK(read_file(data / "postgresql.conf") == "old");
  CHECK(read_file(space / "PG_14_1/1") == "another server");
  for (const Data_Area& area : areas) CHECK_FALSE(fs::exists(area.staging()));
}

TEST_CASE_FIXTURE(Server_Files,
                  "the remains of an interrupted copy are removed, and nothing else") {
  stage_copy();
  primgr::ops::prepare_staging(areas);
  for (const Data_Area& area : areas) CHECK_FALSE(fs::exists(area.staging()));
  CHECK(contents(data) == "old old old");
}

TEST_CASE_FIXTURE(Server_Files, "deleting the old data keeps the links and other servers' files") {
  work.save_own_files();
  primgr::ops::delete_old_data(areas);
  CHECK_FALSE(fs::exists(data / "global"));
  CHECK_FALSE(fs::exists(wal / "segment"));
  CHECK_FALSE(fs::exists(space / "PG_15_1"));
  CHECK(fs::read_symlink(data / "pg_tblspc/7") == space);
  CHECK(read_file(space / "PG_14_1/1") == "another server");

  stage_copy();
  work.save_own_files();
  work.restore_own_files(areas[0].staging());
  primgr::ops::install_copy(areas, "1");
  CHECK(contents(data) == "new new new");
  CHECK(read_file(data / "server.key") == "own key");
}

TEST_CASE_FIXTURE(Server_Files, "a node's own files and logs survive a rewind, and a second run") {
  work.save_own_files();
  work.begin_rewind();
  CHECK(work.has_interrupted_rewind());
  for (const char* name : {"server.key", "postgresql.conf", "log/today", "base/1"}) {
    put(data / name, "of the other node");
  }
  work.save_own_files();
  work.end_rewind();
  work.restore_own_files(data);
  CHECK_FALSE(work.has_interrupted_rewind());
  CHECK(read_file(data / "server.key") == "own key");
  CHECK(read_file(data / "postgresql.conf") == "old");
  CHECK(read_file(data / "log/today") == "old");
  CHECK(read_file(data / "base/1") == "of the other node");
}

TEST_CASE_FIXTURE(Server_Files, "a directory that cannot take the copy is named") {
  using primgr::ops::find_unusable_area;
  CHECK(find_unusable_area(areas).empty());
  SUBCASE("a disk that is not mounted") {
    fs::rename(root / "volume", root / "elsewhere");
    CHECK(find_unusable_area(areas).starts_with(data.string() + " is a link to a directory that"));
  }
  SUBCASE("a tablespace inside the data directory") {
    areas[2].directory = data / "base";
    CHECK(find_unusable_area(areas).starts_with((data / "base").string() + " lies within"));
  }
  SUBCASE("a relative path") {
    areas[1].directory = "wal";
    CHECK(find_unusable_area(areas) == "wal is not an absolute path");
  }
}

TEST_CASE_FIXTURE(Server_Files, "areas on one file system share its free space") {
  using primgr::ops::find_lack_of_space;
  const std::uintmax_t available = fs::space(root).available;
  areas[0].needed = available / 10 * 6;
  CHECK(find_lack_of_space(areas, true).empty());
  areas[2].needed = available / 10 * 6;
  CHECK(find_lack_of_space(areas, true).starts_with("the file system of " + data.string()));

  // A sparse file counts with its length.
  fs::resize_file(data / "base/1", available / 2);
  CHECK_FALSE(find_lack_of_space(areas, true).empty());
  CHECK(find_lack_of_space(areas, false).empty());
}

TEST_CASE("the control file tells whether a server can be rewound") {
  using primgr::Control_Data;
  using primgr::ops::parse_control_data;
  const std::string identifier = "Database system identifier:           7123\n";
  const Control_Data crashed =
      parse_control_data(identifier +
                         "Database cluster state:               in production\n"
                         "Latest checkpoint's TimeLineID:       1\n"
                         "Min recovery ending loc's timeline:   2\n"
                         "wal_log_hints setting:                off\n"
                         "Data page checksum version:           1\n")
          .value_or(Control_Data{});
  CHECK(crashed.system_identifier == "7123");
  CHECK(crashed.shutdown == Control_Data::Shutdown::unclean);
  CHECK(crashed.timeline == 2);
  CHECK(crashed.can_be_rewound);
  CHECK_FALSE(crashed.was_in_recovery);

  const Control_Data standby =
      parse_control_data(identifier + "Database cluster state: shut down in recovery\n")
          .value_or(Control_Data{});
  CHECK(standby.shutdown == Control_Data::Shutdown::clean);
  CHECK(standby.was_in_recovery);
  CHECK_FALSE(standby.can_be_rewound);
  CHECK_FALSE(parse_control_data("pg_controldata: error: could not open file").has_value());
}

TEST_SUITE_END();
