// lab/lab itself: that it comes up and goes, and leaves nothing.

#include <doctest/doctest.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>

#include "tests/lab/lab.hpp"
#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("lab");

// Not run by itself: the next test runs it, and it ends that run.
TEST_CASE("is killed with a lab up" * doctest::skip()) {
  const Lab lab("--nodes 1 --no-repmgrd --no-haproxy --no-wait");
  std::cout << "folder: " << lab.conf("n1", "dir") << std::endl;
  const State_Folder secret;  // of mode 0700
  const std::string psql = std::filesystem::absolute("lab/lab").string() + " psql n1 -qAtc ";
  std::cout << "psql: "
            << shell("cd " + secret.folder + " && exec 2>&1; " + lab_variables() + " " + psql +
                     "'SELECT 42'")
                   .output
            << std::endl;
  ::raise(SIGKILL);
}

TEST_CASE("psql in a folder of root's alone; the lab is gone after a run that was killed") {
  if (!lab_possible("a killed run")) return;
  const std::string self = std::filesystem::read_symlink("/proc/self/exe");
  // The process that brings the lab down has the output too, so this waits for it.
  const Ran ran = shell(shell_word(self) + " --no-skip -tc='is killed with a lab up' 2>&1");
  INFO(ran.output);
  CHECK(ran.output.find("psql: 42\n") != std::string::npos);
  std::istringstream rest(ran.output.substr(ran.output.find("folder: ") + 8));
  std::string folder;
  rest >> folder;
  CHECK(folder.find("lab-check-") != std::string::npos);
  CHECK_FALSE(std::filesystem::exists(std::filesystem::path(folder).parent_path()));
}

TEST_CASE(
    "a lab comes up with synchronous standbys, and goes whatever pid files are in its folder") {
  if (!lab_possible("a lab with synchronous standbys")) return;
  const Lab lab("--nodes 2 --no-repmgrd --no-haproxy --postgres-set " +
                shell_word("synchronous_standby_names = '*'"));
  CHECK(lab.sql("n1", "SHOW synchronous_commit") == "on");
  CHECK(eventually(
      20, [&] { return lab.sql("n1", "SELECT sync_state FROM pg_stat_replication") == "sync"; }));
  const std::string foreign = lab.conf("n1", "dir") + "/foreign.pid";
  std::ofstream(foreign) << "99999999\n";  // more than any process has
  const Ran down = lab.attempt("down");
  INFO(down.output);
  CHECK(down.status == 0);
  CHECK_FALSE(std::filesystem::exists(lab_folder()));
  std::filesystem::remove(foreign);
}

TEST_SUITE_END();
