// The record that a failed repair leaves for the daemon.

#include "daemon/state/failed_repair.hpp"

#include <doctest/doctest.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <iterator>

#include "tests/state_folder.hpp"

namespace {

std::string cause_of_failed_repair(const std::string& path) {
  return primgr::read_failed_repair(path).value_or(primgr::Failed_Repair()).cause;
}

// The limits of a process apply to all its threads and to the test's output, so a child takes them.
void record_in_child(const std::string& path, const std::string& cause, rlim_t largest_file) {
  const pid_t child = fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    const rlimit limit{largest_file, largest_file};
    std::signal(SIGXFSZ, SIG_IGN);
    umask(077);
    if (setrlimit(RLIMIT_FSIZE, &limit) != 0) _exit(1);
    primgr::record_failed_repair(path, primgr::Failed_Repair{"rejoin", "", cause});
    _exit(0);
  }
  int status = -1;
  REQUIRE(waitpid(child, &status, 0) == child);
  REQUIRE(status == 0);
}

}  // namespace

TEST_SUITE_BEGIN("state");

TEST_CASE("the daemon can read the record of a failed repair, whatever the umask is") {
  namespace fs = std::filesystem;
  const State_Folder folder;
  const std::string path = folder.path("repairs/n1");
  record_in_child(path, "first", 4096);
  record_in_child(path, "second", 4096);
  CHECK(cause_of_failed_repair(path) == "second");
  CHECK(fs::status(path).permissions() == fs::perms{0644});
  CHECK(fs::status(folder.path("repairs")).permissions() == fs::perms{0755});
  primgr::record_failed_repair(path, std::nullopt);
  CHECK(fs::is_empty(folder.path("repairs")));
}

TEST_CASE("the record of a failed repair stays if there is no room for the next one") {
  const State_Folder folder;
  const std::string path = folder.path("n1");
  for (const rlim_t room : {0U, 20U}) {
    CAPTURE(room);
    record_in_child(path, "first", 4096);
    record_in_child(path, "second", room);
    CHECK(cause_of_failed_repair(path) == "first");
    CHECK(std::distance(std::filesystem::directory_iterator(folder.folder), {}) == 1);
  }
}

TEST_SUITE_END();
