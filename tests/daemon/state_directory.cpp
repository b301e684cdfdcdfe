#include "daemon/state/state_directory.hpp"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("state_directory");

namespace {

struct Logged {
  std::mutex mutex;
  std::string text;
  Logger logger() {
    return [this](Log_Level, const std::string& line) {
      const std::lock_guard lock(mutex);
      text += line + "\n";
    };
  }
  bool has(const std::string& what) {
    const std::lock_guard lock(mutex);
    return text.find(what) != std::string::npos;
  }
};

bool holds(const std::string& path, const std::string& contents) {
  return eventually(10,
                    [&] { return access(path.c_str(), R_OK) == 0 && read_file(path) == contents; });
}

std::optional<std::string> take(State_Directory& directory) {
  return directory.read(lost_note_file).contents;
}

// As commands do it: whoever reads the file reads all of it.
void write_file(const std::string& path, const std::string& contents) {
  REQUIRE(State_Directory::write(path, contents, 0600) == "");
}

}  // namespace

TEST_CASE("what is saved is there for the next process, whole and private") {
  const State_Folder state;
  Logged log;
  {
    State_Directory directory(state.folder, log.logger());
    CHECK_FALSE(directory.read(voters_file, 10s).contents);
    for (const char* contents : {"1", "2", "3"}) directory.save(voters_file, contents);
    directory.save("other", "x");
  }
  CHECK(holds(state.path("voters"), "3"));
  CHECK(holds(state.path("other"), "x"));
  struct stat status {};
  REQUIRE(stat(state.path("voters").c_str(), &status) == 0);
  CHECK((status.st_mode & 07777) == 0600);
  State_Directory again(state.folder, log.logger());
  CHECK(again.read(voters_file, 10s).contents == "3");
  CHECK(log.text == "");
}

TEST_CASE("what a process that was killed has left does no harm, nor does a link in its place") {
  const State_Folder state;
  write_file(state.path("victim"), "kept");
  REQUIRE(symlink(state.path("victim").c_str(), state.path("voters.new").c_str()) == 0);
  CHECK(State_Directory::write(state.path("voters"), "new", 0600) == "");
  CHECK(read_file(state.path("voters")) == "new");
  CHECK(read_file(state.path("victim")) == "kept");
  CHECK_FALSE(std::filesystem::exists(state.path("voters.new")));
}

TEST_CASE("a note is taken once, and removed") {
  const State_Folder state;
  Logged log;
  State_Directory directory(state.folder, log.logger());
  write_file(state.path(lost_note_file), "n2");
  std::optional<std::string> note;
  REQUIRE(eventually(10, [&] { return (note = take(directory)).has_value(); }));
  CHECK(note == "n2");
  CHECK_FALSE(take(directory));
  CHECK_FALSE(std::filesystem::exists(state.path(lost_note_file)));
}

TEST_CASE("a note that is no regular file is logged once, and not taken") {
  const State_Folder state;
  Logged log;
  std::filesystem::create_directory(state.path(lost_note_file));
  State_Directory directory(state.folder, log.logger());
  const auto told = [&] {
    CHECK_FALSE(take(directory));
    return log.has("lost: not a regular file: primgr ignores lost");
  };
  CHECK(eventually(10, told));
  CHECK_FALSE(take(directory));
  CHECK(log.text.find("ignores") == log.text.rfind("ignores"));
  std::filesystem::remove(state.path(lost_note_file));
  write_file(state.path(lost_note_file), "now");
  CHECK(eventually(10, [&] { return take(directory) == "now"; }));
}

TEST_CASE(
    "a file that commands write and remove is watched; one that cannot be read changes nothing") {
  const State_Folder state;
  Logged log;
  write_file(state.path("drained"), "1");
  State_Directory directory(state.folder, log.logger());
  const auto watched = [&] { return directory.read(drain_file, 10s).contents; };
  CHECK(watched() == "1");
  write_file(state.path("drained"), "2");
  CHECK(eventually(10, [&] { return watched() == "2"; }));
  std::filesystem::remove(state.path("drained"));
  CHECK(eventually(10, [&] { return !watched(); }));
  write_file(state.path("drained"), "3");
  CHECK(eventually(10, [&] { return watched() == "3"; }));
  std::filesystem::remove(state.path("drained"));
  std::filesystem::create_directory(state.path("drained"));
  write_file(state.path(lost_note_file), "now");
  CHECK(eventually(10, [&] { return take(directory).has_value(); }));  // it looked once more
  CHECK(watched() == "3");
}

TEST_CASE("a folder that cannot be used is an error of the configuration") {
  const State_Folder folder;
  State_Directory::check(folder.path("."));
  State_Directory::check(folder.path("absent"));  // it would be made
  CHECK_FALSE(std::filesystem::exists(folder.path("absent")));
  const std::string nowhere = folder.path("absent/folder");
  CHECK(error_of([&] {
          State_Directory::check(nowhere);
        }).starts_with("state_directory: " + nowhere + ": cannot create it: No such file"));
  std::ofstream(folder.path("file")) << "x";
  CHECK(error_of([&] {
          State_Directory::check(folder.path("file"));
        }).starts_with("state_directory: " + folder.path("file") + ": Not a directory"));
}

TEST_CASE("a folder that does not exist is made") {
  const State_Folder state;
  Logged log;
  const std::string path = state.path("new");
  State_Directory directory(path, log.logger());
  CHECK(directory.lock(5s).why == "");
  CHECK(directory.save("file", "x", std::chrono::steady_clock::now() + 5s));
  CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms(0700));
}

TEST_CASE("one process has the folder, until it ends") {
  const State_Folder state;
  Logged log;
  std::optional<State_Directory> first(std::in_place, state.folder, log.logger());
  CHECK(first->lock(10s).why == "");
  State_Directory second(state.folder, log.logger());
  const State_Directory::Lock refused = second.lock(10s);
  CHECK(refused.why ==
        state.folder + "/ is in use by another process: each daemon " + "needs its own");
  CHECK(refused.in_use);
  first.reset();
  CHECK(eventually(10, [&] { return second.lock(10s).why.empty(); }));
  CHECK_FALSE(second.lock(10s).in_use);
}

TEST_CASE("the folder says when a daemon was alive in it for the last time") {
  const State_Folder state;
  Logged log;
  std::optional<State_Directory> first(std::in_place, state.folder, log.logger());
  const State_Directory::Lock before = first->lock(10s);
  CHECK(before.why == "");
  CHECK(before.last_alive == Wall_Time());
  CHECK(eventually(10, [&] { return std::filesystem::exists(state.path("alive")); }));
  first.reset();
  const timespec times[] = {{1000, 0}, {1000, 5}};
  REQUIRE(utimensat(AT_FDCWD, state.path("alive").c_str(), times, 0) == 0);
  State_Directory second(state.folder, log.logger());
  const State_Directory::Lock after = second.lock(10s);
  CHECK(after.why == "");
  CHECK(after.last_alive == Wall_Time(1000s + 5ns));
  // It is alive itself.
  CHECK(eventually(10, [&] {
    struct stat status {};
    return stat(state.path("alive").c_str(), &status) == 0 && status.st_mtim.tv_sec > 1000;
  }));
}

TEST_CASE("a folder that cannot be used is told, once, and tried again") {
  State_Folder state;
  Logged log;
  const std::string folder = state.path("missing/folder");
  State_Directory directory(folder, log.logger());
  const State_Directory::Lock refused = directory.lock(10s);
  CHECK(refused.why.starts_with("cannot open " + folder +
                                "/: No such file or directory: create the"));
  CHECK_FALSE(refused.in_use);
  CHECK_FALSE(directory.read(voters_file, 10s).contents);
  CHECK_FALSE(directory.save(voters_file, "1"));
  const auto told = [&](const char* what) {
    return eventually(10, [&] {
      take(directory);  // logs what went wrong
      return log.has(what);
    });
  };
  CHECK(told("cannot open "));
  std::filesystem::create_directories(folder);
  CHECK(told("state_directory can be written again"));
  CHECK(holds(folder + "/voters", "1"));
  INFO(log.text);
  CHECK(log.text.find("cannot open ") == log.text.rfind("cannot open "));
}

TEST_CASE("what is no readable file is told, and counts as none") {
  const State_Folder state;
  Logged log;
  std::filesystem::create_directory(state.path("voters"));
  State_Directory directory(state.folder, log.logger());
  const State_Directory::Read read = directory.read(voters_file, 10s);
  CHECK_FALSE(read.contents);
  CHECK(read.why.ends_with("voters: not a regular file"));
}

TEST_SUITE_END();
