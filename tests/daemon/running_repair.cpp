// The mark of a repair that is under way.

#include "daemon/state/running_repair.hpp"

#include <doctest/doctest.h>

#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("state");

TEST_CASE("a repair is running for as long as its process holds the mark") {
  const State_Folder folder;
  const std::string path = folder.path("repairs/n1");
  const auto running = [&] {
    return primgr::read_running_repair(path).value_or(primgr::Running_Repair()).name;
  };
  CHECK(running() == "");
  primgr::Descriptor mark = primgr::mark_running_repair(path, "rejoin");
  CHECK(running() == "rejoin");
  mark = primgr::mark_running_repair(path, "clone");
  CHECK(running() == "clone");
  mark.reset();
  CHECK(running() == "");
}

TEST_SUITE_END();
