// The files of a server while its data are rewound or replaced.

#include "ops/host/server_files/data_files.hpp"

#include <doctest/doctest.h>
#include <sched.h>
#include <sys/mount.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/server_files/kept_files.hpp"
#include "ops/host/server_files/rewind_files.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

namespace {

namespace fs = std::filesystem;
using primgr::read_file;
using primgr::ops::Data_Area;
using primgr::ops::Rewind_Stage;

void put(const fs::path& path, const std::string& text) {
  fs::create_directories(path.parent_path());
  std::ofstream(path) << text;
}

std::string list(const fs::path& directory) {
  std::set<std::string> names;
  for (const fs::path& entry : fs::directory_iterator(directory)) names.insert(entry.filename());
  return primgr::joined(std::vector(names.begin(), names.end()), " ");
}

// Runs `work` in a process of its own, in which an empty file system is mounted on the directory.
std::string with_mount(const fs::path& directory, const std::string& size,
                       const std::function<std::string()>& work) {
  fs::create_directories(directory);
  const auto mount_and_work = [&] {
    if (unshare(CLONE_NEWNS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
        mount("test", directory.c_str(), "tmpfs", 0, ("size=" + size).c_str()) != 0) {
      throw std::runtime_error("cannot mount");
    }
    return primgr::ops::Strings{work()};
  };
  return primgr::ops::call_as({}, mount_and_work, std::chrono::minutes(2)).at(0);
}

bool can_mount(const std::string& test) {
  const bool can = shell("unshare --mount true").status == 0;
  if (!can) skipped.push_back(test + ": needs a mount namespace");
  return can;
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
  // Chooses the places as a clone does, and installs the copy.
  void install_copy(const std::string& stamp = "1") {
    const auto survey = primgr::ops::survey_files(areas, {true, stamp});
    for (std::size_t i = 0; i < areas.size(); ++i) areas[i].old_place = survey.old_places[i];
    primgr::ops::install_copy(areas);
  }
  // A file of 64 bytes, whose header has that position, timeline 1 and the system identifier 7. An
  // existing file is overwritten in place, as PostgreSQL does it.
  void put_segment(const std::string& name, primgr::Lsn address) const {
    std::string bytes(64, 'w');
    const std::uint32_t timeline = 1, size = 64;
    const std::uint64_t system_identifier = 7;
    std::memcpy(&bytes[4], &timeline, sizeof timeline);
    std::memcpy(&bytes[8], &address, sizeof address);
    std::memcpy(&bytes[24], &system_identifier, sizeof system_identifier);
    std::memcpy(&bytes[32], &size, sizeof size);
    put(wal / name, bytes);
  }
  primgr::ops::Host host() const {
    primgr::ops::Host host;
    host.postgres.owner = primgr::ops::user_with_id(geteuid());
    host.postgres.data_directory = data;
    host.postgres.data.control = {.system_identifier = "7"};
    return host;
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
  install_copy();

  CHECK(contents(data) == "new new new");
  CHECK(contents(root / "volume.primgr-old-1") == "old old old");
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
  install_copy();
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
  const auto survey = [&] { return primgr::ops::survey_files(areas, {true, "1"}); };
  const std::uintmax_t available = fs::space(root).available;
  areas[0].needed = available / 10 * 6;
  CHECK(survey().lack_beside.empty());
  areas[2].needed = available / 10 * 6;
  CHECK(survey().lack_beside.starts_with("the file system of " + data.string()));

  // A sparse file counts with its length.
  fs::resize_file(data / "base/1", available / 2);
  CHECK_FALSE(survey().lack_beside.empty());
  CHECK(survey().lack_in_place.empty());
}

TEST_CASE_FIXTURE(Server_Files,
                  "WAL takes room only if it has to be copied, or outlives the old data") {
  fs::resize_file(wal / "segment", fs::space(root).available * 2);
  primgr::ops::Keep_Request request{.wal = {{"primgr-diverged-1", {"segment"}}}};
  const auto survey = [&] { return primgr::ops::survey_files(areas, request); };
  // A repair continues where an earlier one has begun.
  fs::create_directory(root / "primgr-diverged-1");
  CHECK(survey().wal_places.at("primgr-diverged-1") == root / "primgr-diverged-1");
  CHECK(survey().lack_beside != "");
  request.moved = {"segment"};
  CHECK(survey().lack_beside == "");

  request = {true, "1", request.wal, request.moved};
  areas[0].needed = fs::space(root).available / 10 * 15;
  CHECK(survey().lack_in_place != "");
  request.wal.clear();
  CHECK(survey().lack_in_place == "");
}

TEST_CASE_FIXTURE(Server_Files, "kept WAL is unchanged when the server recycles its segments") {
  const fs::path kept = root / "primgr-diverged-1";
  put(wal / "other", "old");
  primgr::ops::keep_wal(wal, {"segment", "other"}, kept);
  primgr::ops::keep_wal(wal, {"segment", "other"}, kept, {"other"});
  CHECK_FALSE(fs::exists(wal / "other"));
  fs::rename(wal / "segment", wal / "recycled");
  put(wal / "recycled", "overwritten");
  CHECK(read_file(kept / "segment") == "old");
  CHECK(read_file(kept / "other") == "old");

  put(data / "primgr-old-1/base", "of version 2.4.0");
  std::vector<std::string> inventory;
  for (const auto& [path, size, is_shared, damaged] : primgr::ops::find_kept_directories(areas)) {
    if (path.starts_with(root.string()))
      inventory.push_back(fs::relative(path, root).string() + " " + std::to_string(size));
  }
  CHECK(primgr::joined(inventory) == "primgr-diverged-1 6, volume/primgr-old-1 16");
}

TEST_CASE_FIXTURE(Server_Files, "WAL that 2.5.0 has linked is copied, and its damage is found") {
  const fs::path kept = root / "primgr-unarchived-7";
  const std::string first = "000000010000000000000001", second = "000000010000000000000002";
  fs::create_directory(kept);
  put_segment(first, 64);
  put_segment(second, 128);
  for (const std::string& name : {first, second}) fs::create_hard_link(wal / name, kept / name);
  const auto inspect = [&] {
    const auto found = primgr::ops::find_kept_directories(areas);
    const auto own = std::ranges::find(found, kept.string(), &primgr::ops::Kept_Directory::path);
    REQUIRE(own != found.end());
    return *own;
  };
  put_segment(first, 640);
  CHECK(inspect().is_shared);
  primgr::ops::unshare_kept_wal(kept);
  put_segment(second, 704);
  CHECK_FALSE(inspect().is_shared);
  CHECK(inspect().damaged == std::vector{first});
}

TEST_CASE_FIXTURE(Server_Files, "a segment's header must agree with its name, size and cluster") {
  using primgr::ops::is_damaged_segment;
  const std::string name = "000000020000000000000001.partial";
  put_segment(name, 64);
  CHECK_FALSE(is_damaged_segment(wal / name, "7"));
  CHECK(is_damaged_segment(wal / name, "8"));
  for (const std::uintmax_t size : {63U, 0U}) {
    fs::resize_file(wal / name, size);
    CHECK(is_damaged_segment(wal / name));
  }
  put(wal / "00000002.history", "1\t0/40\tno recovery target specified\n");
  CHECK_FALSE(is_damaged_segment(wal / "00000002.history", "7"));
}

TEST_CASE_FIXTURE(Server_Files, "a clone that is repeated keeps the old data once, and whole") {
  put(data / "postmaster.opts", "postgres");
  for (const char* stamp : {"1", "2"}) {
    stage_copy();
    put(areas[0].staging() / "backup_label", "of the copy");
    install_copy(stamp);
  }
  CHECK(contents(data) == "new new new");
  CHECK(contents(areas[0].old_place) == "old old old");
  CHECK_FALSE(fs::exists(areas[0].old_place / "backup_label"));
}

TEST_CASE_FIXTURE(Server_Files,
                  "an interrupted clone leaves the links to the WAL and tablespaces") {
  put(data / "postmaster.opts", "postgres");
  fs::create_directory_symlink(root / "dropped", data / "pg_tblspc/8");
  stage_copy();
  const auto survey = primgr::ops::survey_files(areas, {true, "1"});
  for (std::size_t i = 0; i < areas.size(); ++i) areas[i].old_place = survey.old_places[i];
  // The installation fails when it has moved the old data.
  const fs::path obstacle = areas[0].old_place / "primgr-complete";
  fs::create_directories(obstacle);
  CHECK_THROWS(primgr::ops::install_copy(areas));
  REQUIRE_FALSE(fs::exists(data / "base"));
  CHECK(fs::is_symlink(data / "pg_wal"));
  CHECK(fs::is_symlink(data / "pg_tblspc/7"));

  fs::remove(obstacle);
  stage_copy();
  fs::create_directory_symlink(root / "added", areas[0].staging() / "pg_tblspc/9");
  primgr::ops::install_copy(areas);
  CHECK(contents(data) == "new new new");
  CHECK(contents(areas[0].old_place) == "old old old");
  CHECK_FALSE(fs::is_symlink(data / "pg_tblspc/8"));
  CHECK(fs::is_symlink(data / "pg_tblspc/9"));
}

TEST_CASE_FIXTURE(Server_Files, "a clone separates the old data from the new in unusual layouts") {
  std::string old = "old old old";
  SUBCASE("the WAL moves out of the data directory") {
    fs::remove(data / "pg_wal");
    fs::rename(wal, data / "pg_wal");
  }
  SUBCASE("pg_tblspc is a link") {
    fs::rename(data / "pg_tblspc", root / "links");
    fs::create_directory_symlink(root / "links", data / "pg_tblspc");
  }
  SUBCASE("a tablespace gets another location") {
    fs::rename(space, root / "former");
    fs::remove(data / "pg_tblspc/7");
    fs::create_directory_symlink(root / "former", data / "pg_tblspc/7");
    old.clear();  // the old data lose their link to it
  }
  stage_copy();
  install_copy();
  CHECK(contents(data) == "new new new");
  if (!old.empty()) CHECK(contents(areas[0].old_place) == old);
}

TEST_CASE_FIXTURE(Server_Files, "nothing is kept in a home that is the data directory") {
  const std::string home = getenv("HOME") != nullptr ? getenv("HOME") : "";
  setenv("HOME", data.c_str(), 1);
  const auto survey = primgr::ops::survey_files(areas, {.wal = {{"primgr-diverged-1", {}}}});
  setenv("HOME", home.c_str(), 1);
  CHECK(survey.wal_places.at("primgr-diverged-1") == root / "primgr-diverged-1");
}

TEST_CASE_FIXTURE(Server_Files, "only PostgreSQL's own entries belong to the cluster") {
  for (const char* name : {"pg_logs", "backup_dumps", "tablespace_maps", "pg_xact"})
    put(data / name / "1", "");
  for (const char* name : {"pg_logs", "backup_dumps", "tablespace_maps"})
    CHECK(primgr::ops::belongs_to_node(data / name));
  CHECK_FALSE(primgr::ops::belongs_to_node(data / "pg_xact"));
}

TEST_CASE_FIXTURE(Server_Files, "WAL after a fork is removed, and its kept copy is not changed") {
  using primgr::ops::read_wal_segments;
  const std::string first = "000000010000000000000001", second = "000000010000000000000002";
  put_segment(first, 64);
  put_segment(second, 128);
  put_segment("000000010000000000000003", 0);   // preallocated
  put_segment("000000010000000000000004", 64);  // recycled
  REQUIRE(read_wal_segments(wal).size() == 2);
  CHECK(primgr::ops::have_wal(read_wal_segments(wal), 100, 192));
  CHECK_FALSE(primgr::ops::have_wal(read_wal_segments(wal), 63, 100));

  const auto last_byte = [](const fs::path& file) { return std::ifstream(file).seekg(63).get(); };
  primgr::ops::keep_wal(wal, {first, second}, root / "kept");
  primgr::ops::remove_wal_after(wal, 1, 100);
  CHECK(read_wal_segments(wal).size() == 1);
  CHECK(last_byte(wal / first) == 0);
  CHECK(last_byte(root / "kept" / first) == 'w');
}

TEST_CASE_FIXTURE(Server_Files, "WAL that recovery needs returns after pg_rewind has deleted it") {
  const primgr::ops::Rewind_Files files(data);
  files.set_own_files_aside("1");
  primgr::ops::keep_wal(wal, {"segment"}, files.wal_directory());
  fs::remove(wal / "segment");
  files.put_own_files_back();
  CHECK(read_file(wal / "segment") == "old");
}

TEST_CASE_FIXTURE(Server_Files, "after a rewind, no complete WAL file is left to the archiver") {
  const primgr::ops::Rewind_Files files(data);
  const std::string own = "000000010000000000000001", diverged = "000000010000000000000002";
  put(files.wal_directory() / own, "");
  put_segment(diverged, 128);
  put_segment("000000020000000000000002", 128);
  put(wal / "00000002.history", "");
  put(wal / "archive_status/00000002.history.ready", "");
  files.mark_wal_as_archived();
  CHECK(list(wal / "archive_status") == own + ".done " + diverged + ".done 00000002.history.done");
}

TEST_CASE_FIXTURE(Server_Files, "the segment that pg_rewind keeps is not taken for the last one") {
  using primgr::ops::read_wal_segments;
  const std::string complete = "000000010000000000000001", current = "000000010000000000000002",
                    kept = "000000020000000000000001";
  put_segment(complete, 64);
  put_segment(current, 128);
  put_segment(kept, 64);
  CHECK(read_wal_segments(wal).back().name == current);
  fs::create_directories(wal / "archive_status");
  primgr::ops::Rewind_Files(data).mark_wal_as_archived();
  CHECK(list(wal / "archive_status") == complete + ".done");

  SUBCASE("with its history file, it is the last one") {
    put(wal / "00000002.history", "");
    CHECK(read_wal_segments(wal).back().name == kept);
  }
  SUBCASE("it is removed with its timeline") {
    primgr::ops::remove_wal_after(wal, 2, 0);
    CHECK_FALSE(fs::exists(wal / kept));
  }
}

TEST_CASE_FIXTURE(Server_Files, "before old data are deleted, their WAL is kept without a copy") {
  const std::string prefix = "00000002000000000000000", history = "00000002.history";
  for (const unsigned number : {1U, 2U, 3U})
    put_segment(prefix + std::to_string(number), primgr::Lsn{64} * number);
  put(wal / history, "");
  for (const std::string& name : {history, prefix + "2"})
    put(wal / "archive_status" / (name + ".ready"), "");
  perform(host(), primgr::ops::Move_Kept_Wal{{2, 200}, root / "diverged", root / "unarchived"});
  CHECK(list(root / "diverged") == history + " " + prefix + "3");
  CHECK(list(root / "unarchived") == history + " " + prefix + "2");
  CHECK(list(wal) == "archive_status segment");
}

TEST_CASE_FIXTURE(Server_Files, "a copy of WAL does not count on the space of the old data") {
  fs::resize_file(wal / "segment", fs::space(root).available * 2);
  fs::resize_file(data / "base/1", fs::space(root).available * 2);
  fs::create_directory(root / "primgr-diverged-1");
  primgr::ops::Keep_Request request{true, "1", {{"primgr-diverged-1", {"segment"}}}};
  CHECK(primgr::ops::survey_files(areas, request).lack_in_place != "");
  request.moved = {"segment"};
  areas[0].needed = fs::space(root).available * 2;
  CHECK(primgr::ops::survey_files(areas, request).lack_in_place == "");
}

TEST_CASE_FIXTURE(Server_Files, "WAL is kept on another disk if its own has no room") {
  if (!can_mount("a full WAL disk")) return;
  const std::string name = "primgr-unarchived-7";
  const fs::path disk = root / "disk", own_wal = disk / "wal";
  fs::path home = root / "home";
  fs::remove(data / "pg_wal");
  fs::create_directory_symlink(own_wal, data / "pg_wal");
  areas[1].directory = own_wal;
  areas[1].needed = 3 << 20;
  const auto find_place = [&] {
    fs::create_directory(disk / name);  // from an earlier repair, and emptied since
    fs::create_directory(home);
    setenv("HOME", home.c_str(), 1);
    put(own_wal / "segment", std::string(3 << 20, 'w'));
    const auto survey =
        primgr::ops::survey_files(areas, {true, "1", {{name, {"segment"}}}, {"segment"}});
    return survey.lack_in_place + survey.wal_places.at(name);
  };
  CHECK(with_mount(disk, "64m", find_place) == (disk / name).string());
  CHECK(with_mount(disk, "4m", find_place) == (home / name).string());
  home = disk / "home";
  CHECK(with_mount(disk, "4m", find_place) == (root / name).string());
  // A repeated repair continues there, although the WAL disk has room by then.
  put(root / name / "earlier", "");
  CHECK(with_mount(disk, "64m", find_place) == (root / name).string());
}

TEST_CASE_FIXTURE(Server_Files,
                  "kept WAL is archived from a full disk, and its directory is removed") {
  if (!can_mount("a full disk")) return;
  const std::string name = "000000010000000000000001";
  const fs::path disk = root / "disk", kept = disk / "primgr-unarchived-7";
  put_segment(name, 64);
  const auto archive = [&] {
    put(kept / primgr::ops::incomplete_name, "");
    fs::copy_file(wal / name, kept / name);
    fs::create_directory(disk / "pg_wal");
    primgr::ops::Host full = host();
    full.postgres.data_directory = disk;
    perform(full, primgr::ops::Archive_Kept_Wal{"cp %p " + root.string(), kept});
    return list(disk) + " " + list(disk / "pg_wal");
  };
  CHECK(with_mount(disk, "1", archive) == "pg_wal ");
  CHECK(fs::exists(root / name));
}

TEST_CASE_FIXTURE(Server_Files,
                  "a clone keeps a pg_wal that is a mount point, and refuses others") {
  if (!can_mount("mount points")) return;
  const auto obstacle = [&] { return primgr::ops::survey_files(areas, {true, "1"}).unusable; };
  CHECK(with_mount(data / "base/pgsql_tmp", "1m", obstacle).find("pgsql_tmp is a mount point") !=
        std::string::npos);
  CHECK(with_mount(data / "log", "1m", obstacle) == "");
  const auto rewind = [&] { return primgr::ops::Rewind_Files(data).find_obstacle({}, 15); };
  CHECK(with_mount(data / "log", "1m", rewind).ends_with("cannot be set aside"));

  fs::remove(data / "pg_wal");
  areas[1].directory = data / "pg_wal";
  fs::create_directory(root / "primgr-old-1-wal");  // instead of the home directory
  const auto clone = [&] {
    put(data / "pg_wal/segment", "old");
    if (!obstacle().empty()) return obstacle();
    stage_copy();
    install_copy();
    return contents(data) + ", " + contents(areas[0].old_place);
  };
  CHECK(with_mount(data / "pg_wal", "1m", clone) == "new new new, old old old");
}

TEST_CASE("the timeline in the name of a segment is a positive number") {
  CHECK(primgr::ops::segment_named("000000010000000000000001", 64));
  CHECK_FALSE(primgr::ops::segment_named("-00000010000000000000001", 64));
}

TEST_CASE("a program may run for as long as it works, and no longer") {
  const auto run = [](const char* script) {
    return primgr::ops::run_while_working(primgr::ops::user_with_id(geteuid()),
                                          {"sh", "-c", script}, {}, std::chrono::seconds(2));
  };
  CHECK(run("for i in $(seq 15); do echo; sleep 0.2; done").error == "");
  CHECK(run("sleep 600").error == "it made no progress for 2.0 s");
}

TEST_CASE_FIXTURE(Server_Files, "only the names of WAL files are passed to archive_command") {
  const std::vector<std::string> valid = {"000000010000000000000003", "00000002.history"};
  for (const std::string& name : {valid[0], valid[1], std::string("0000000100000000$(id)")}) {
    put(wal / name, "");
    put(wal / "archive_status" / (name + ".ready"), "");
  }
  CHECK(primgr::ops::find_unarchived(wal) == valid);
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
  CHECK(crashed.has_checksums);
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
