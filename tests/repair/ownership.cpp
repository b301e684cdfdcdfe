// A data directory that belongs to another user than the server's.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>

#include "ops/host/inspection/inspect.hpp"
#include "ops/repair/server_steps.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("repair");

// The server's owner chooses data_directory, and could have root give away any directory.
TEST_CASE("a data directory of another user is reported, without a command for root") {
  if (geteuid() != 0) return skipped.push_back("files of other users: needs root");
  const State_Folder folder;
  std::filesystem::permissions(folder.folder, std::filesystem::perms(0755));
  primgr::ops::Host host;
  host.postgres.owner = primgr::ops::user_with_id(primgr::ops::nobody);
  host.postgres.data_directory = folder.path("data");
  std::filesystem::create_directory_symlink("/etc", host.postgres.data_directory);

  primgr::ops::inspect_data_directory(host);
  primgr::ops::Plan plan(host);
  std::string error;
  try {
    primgr::ops::check_data_directory(host, plan);
  } catch (const primgr::ops::Plan_Error& thrown) {
    error = thrown.what();
  }
  // The link is resolved, so that the operator sees which directory this is.
  CHECK(error.starts_with("/etc belongs to root, so PostgreSQL, which runs as nobody, cannot"));
  CHECK(count(error, "chown") == 0);
  CHECK(plan.checks.empty());
}

TEST_SUITE_END();
