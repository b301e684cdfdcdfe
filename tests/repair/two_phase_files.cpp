// The state files of prepared transactions after a rewind or a clone.

#include "ops/host/actions/two_phase_files.hpp"

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("repair");

TEST_CASE("only the two-phase files that recovery will write again are removed before a start") {
  namespace ops = primgr::ops;
  const State_Folder data;
  std::filesystem::create_directory(data.path("pg_twophase"));
  const auto file = [&](const std::string& name) { return data.path("pg_twophase/" + name); };
  // The last one is that of PostgreSQL 16, which removes it by itself.
  for (const char* name : {"0000000100000558", "0000000100000559", "00000559"})
    std::ofstream(file(name)) << "state";
  ops::Host host;
  host.postgres.owner = ops::user_with_id(geteuid());
  host.postgres.data_directory = data.folder;
  host.postgres.programs["pg_waldump"] = "pg_waldump";
  ops::Wal_Segments segments;
  host.segments = [&](const auto& /*user*/, const auto& /*directory*/) { return segments; };
  host.run = [](const auto&... /*arguments*/) { return ops::Program_Result{"", "1:1369\n"}; };

  CHECK(ops::remove_future_two_phase_files(host));
  std::ofstream(data.path("backup_label")) << "CHECKPOINT LOCATION: 0/1000060\n";
  CHECK_FALSE(ops::remove_future_two_phase_files(host));
  REQUIRE(std::filesystem::exists(file("0000000100000559")));
  segments = {ops::segment_named("000000010000000000000001", 16 << 20).value()};
  CHECK(ops::remove_future_two_phase_files(host));
  CHECK(std::filesystem::exists(file("0000000100000558")));
  CHECK_FALSE(std::filesystem::exists(file("0000000100000559")));
  CHECK(std::filesystem::exists(file("00000559")));
}

TEST_SUITE_END();
