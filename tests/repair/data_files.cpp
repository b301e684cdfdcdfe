// The files of a server while its data are rewound or replaced.

#include "ops/host/data_files.hpp"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "ops/host/rewind_files.hpp"
#include "ops/host/server.hpp"
#include "tests/state_folder.hpp"

namespace {

namespace fs = std::filesystem;
using primgr::read_file;
using primgr::ops::Data_Area;
using primgr::ops::Rewind_Stage;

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
    put(directory / "PG_VERSION", "15\n");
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
};

}  // namespace

TEST_SUITE_BEGIN("repair");

TEST_CASE_FIXTURE(Server_Files, "a copy takes the place of the old data, which are kept whole") {
  stage_copy();
  CHECK(contents(data) == "old old old");
  primgr::ops::install_copy(areas, "1");

  CHECK(contents(data) == "new new new");
  CHECK(contents(primgr::ops::place_of_old_data(areas[0], "1")) == "old old old");
  CHECK(fs::read_symlink(data) == root / "volume");
  CHECK(fs::read_symlink(data / "pg_wal") == wal);
  CHECK(fs::read_symlink(data / "pg_tblspc/7") == space);
  CHECK(read_file(data / "server.key") == "own key");
  CHECK(read_file(data / "postgresql.conf") == "old");
  CHECK(read_file(data / "log/today") == "old");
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
  primgr::ops::delete_old_data(areas);
  CHECK_FALSE(fs::exists(data / "global"));
  CHECK_FALSE(fs::exists(wal / "segment"));
  CHECK_FALSE(fs::exists(space / "PG_15_1"));
  CHECK(fs::read_symlink(data / "pg_tblspc/7") == space);
  CHECK(read_file(space / "PG_14_1/1") == "another server");

  stage_copy();
  primgr::ops::install_copy(areas, "1");
  CHECK(contents(data) == "new new new");
  CHECK(read_file(data / "server.key") == "own key");
}

TEST_CASE_FIXTURE(Server_Files, "a node's own files and logs survive a rewind, and a second run") {
  const primgr::ops::Rewind_Files files(data);
  fs::permissions(data / "server.key", fs::perms::owner_read);
  fs::create_symlink("/etc/ssl/server.crt", data / "server.crt");
  files.set_own_files_aside("1");
  CHECK(fs::status(data / "server.key").permissions() ==
        (fs::perms::owner_read | fs::perms::owner_write));
  CHECK_FALSE(fs::exists(data / "log"));
  for (const char* name : {"server.key", "server.crt", "postgresql.conf", "log/today", "base/1"}) {
    put(data / name, "of the other node");
  }
  files.set_own_files_aside("2");
  files.put_own_files_back();
  CHECK(read_file(data / "server.key") == "own key");
  CHECK(fs::status(data / "server.key").permissions() == fs::perms::owner_read);
  CHECK(fs::is_symlink(data / "server.crt"));
  CHECK(read_file(data / "postgresql.conf") == "old");
  CHECK(read_file(data / "log/today") == "old");
  CHECK(read_file(data / "base/1") == "of the other node");
}

TEST_CASE_FIXTURE(Server_Files,
                  "the stage of a rewind is in the data directory, and ends with it") {
  const primgr::ops::Rewind_Files files(data);
  files.set_own_files_aside("1");
  files.set_stage(Rewind_Stage::rewinding);
  CHECK(files.stage() == Rewind_Stage::rewinding);
  CHECK(std::isdigit(read_file(data / "PG_VERSION").front()) == 0);
  CHECK(primgr::ops::parse_pg_version(read_file(data / "PG_VERSION")) == 15);

  // The operator clones with repmgr.
  put(data / "PG_VERSION", "15\n");
  put(data / "postgresql.conf", "rebuilt");
  CHECK(files.stage() == Rewind_Stage::none);
  files.close_work_directory("2");
  CHECK(read_file(data / "postgresql.conf") == "rebuilt");
  CHECK(read_file(root / "volume.primgr-repair-old-2/files/log/today") == "old");
}

TEST_CASE_FIXTURE(Server_Files, "a rewind that version 2.3.0 has left unfinished is recognized") {
  const primgr::ops::Rewind_Files files(data);
  put(root / "volume.primgr-repair/files/server.key", "saved key");
  put(root / "volume.primgr-repair/log/today", "saved log");
  put(root / "volume.primgr-repair/rewinding", "");
  CHECK(files.stage() == Rewind_Stage::rewinding);
  files.put_own_files_back();
  CHECK(files.stage() == Rewind_Stage::rewinding);
  CHECK(read_file(data / "server.key") == "saved key");
  CHECK(read_file(data / "log/today") == "saved log");
}

TEST_CASE_FIXTURE(Server_Files,
                  "what pg_rewind would delete is found, and so is what it has changed") {
  const primgr::ops::Rewind_Files files(data);
  CHECK(files.find_obstacle({"pg_wal"}, 15).empty());
  CHECK(files.find_obstacle({space}, 15) == "it would delete " + (space / "PG_14_1").string());
  const std::size_t before = files.fingerprint();
  put(wal / "RECOVERYXLOG", "from the archive");
  CHECK(files.fingerprint() == before);
  put(space / "PG_15_1/1", "rewound");
  CHECK(files.fingerprint() != before);
  put(data / "primgr-old-1/base/1", "kept");
  CHECK(files.find_obstacle({}, 15).ends_with("primgr-old-1"));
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

TEST_CASE_FIXTURE(Server_Files, "only the names of WAL files are passed to archive_command") {
  const std::vector<std::string> valid = {"000000010000000000000003", "00000002.history"};
  for (const std::string& name : {valid[0], valid[1], std::string("0000000100000000$(id)")}) {
    put(wal / name, "");
    put(wal / "archive_status" / (name + ".ready"), "");
  }
  CHECK(primgr::ops::find_unarchived(data) == valid);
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
  CHECK_FALSE(parse_control_data("WARNING: Calculated CRC checksum does not match\n" + identifier)
                  .has_value());
  CHECK_FALSE(parse_control_data("pg_controldata: error: could not open file").has_value());
}

TEST_SUITE_END();
