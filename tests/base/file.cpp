// The atomic replacement of a file.

#include "base/file.hpp"

#include <doctest/doctest.h>
#include <fcntl.h>

#include <cerrno>
#include <filesystem>

#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("file");

TEST_CASE("a file is replaced in the directory that was opened, also if that has been moved") {
  namespace fs = std::filesystem;
  const State_Folder folder;
  fs::create_directory(folder.path("opened"));
  const primgr::Descriptor directory(open(folder.path("opened").c_str(), O_RDONLY | O_CLOEXEC));
  fs::rename(folder.path("opened"), folder.path("moved"));
  fs::create_directory(folder.path("opened"));
  CHECK(primgr::replace_atomically(
            "file", "text",
            {.temporary = "new", .mode = 0666, .is_durable = true, .directory = directory.get()})
            .has_value());
  CHECK(primgr::read_file(folder.path("moved/file")) == "text");
  CHECK(fs::status(folder.path("moved/file")).permissions() == fs::perms{0666});
  CHECK(fs::is_empty(folder.path("opened")));
}

TEST_CASE("a replacement follows no symbolic link") {
  namespace fs = std::filesystem;
  const State_Folder folder;
  const std::string path = folder.path("file"), temporary = folder.path("new");
  for (const std::string& link : {path, temporary}) fs::create_symlink("target", link);
  CHECK(primgr::replace_atomically(path, "text", {.temporary = temporary, .is_durable = true})
            .has_value());
  CHECK(primgr::read_file(path) == "text");
  CHECK_FALSE(fs::exists(folder.path("target")));
}

TEST_CASE("a replacement that fails keeps the old file, and leaves no other") {
  const State_Folder folder;
  const std::string path = folder.path("file"), temporary = folder.path("new");
  REQUIRE(primgr::replace_atomically(path, "old", {.temporary = temporary}).has_value());
  const auto refuse = [](const primgr::Descriptor&) {
    errno = EPERM;
    return false;
  };
  const auto replaced =
      primgr::replace_atomically(path, "new", {.temporary = temporary, .set_attributes = refuse});
  REQUIRE_FALSE(replaced.has_value());
  CHECK(replaced.error().describe() == "cannot write " + temporary + ": Operation not permitted");
  CHECK(primgr::read_file(path) == "old");
  CHECK_FALSE(std::filesystem::exists(temporary));
}

TEST_SUITE_END();
