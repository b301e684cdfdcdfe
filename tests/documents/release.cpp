// What belongs to a release: its version in the documents.

#include <doctest/doctest.h>

#include <regex>

#include "base/file.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("release");

TEST_CASE("the documents are of this version") {
  const std::string version = PRIMGR_VERSION;
  const std::string changes = read_file("CHANGELOG.md");
  std::smatch newest;
  REQUIRE(std::regex_search(changes, newest, std::regex("\n## ([0-9.]+) \\(([0-9-]+)\\)\n")));
  CHECK(newest[1] == version);
  CHECK(read_file("deploy/primgr.8")
            .starts_with(".TH PRIMGR 8 " + newest[2].str() + " \"primgr " + version + "\" "));
  // The page installs this version first, and an earlier one in its rollback.
  const std::string upgrade = read_file("doc/upgrade.md");
  std::smatch package;
  REQUIRE(std::regex_search(upgrade, package, std::regex("primgr_([0-9]+\\.[0-9]+\\.[0-9]+)_")));
  CHECK(package[1] == version);
}

TEST_SUITE_END();
