// How a step is typed: nothing from a database or another host can add to a command.

#include "ops/advice/typing.hpp"

#include <doctest/doctest.h>

#include "base/file.hpp"
#include "tests/matches.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("steps");

TEST_CASE("no command has what a shell takes for its history at the prompt") {
  std::istringstream table(read_file("ops/advice/cures.hpp"));
  for (std::string line; std::getline(table, line);) {
    CAPTURE(line);
    CHECK(line.find('!') == line.npos);
  }
}

TEST_CASE("a name from a database cannot add to a command") {
  Nodes nodes;
  nodes.at(1)["standbys"].push_back({{"name", "x$ reboot"}, {"lagBytes", 0}});
  CHECK(nodes.next() == "");
  nodes.at(3)["primary"] = "n9";
  nodes.at(1)["nodes"][2]["conf"] = "/tmp/a; reboot";
  CHECK(nodes.next() == "postgres@n3 repmgr -f '/tmp/a; reboot' standby follow");
  nodes = {};
  nodes.at(1)["nodes"][1]["reachedBy"] = "host=n2 port=1;reboot";
  nodes.at(2)["replication"]["replayPaused"] = true;
  CHECK(nodes.next() == "postgres@n2 psql -X -c \"SELECT pg_wal_replay_resume()\"");
}

TEST_CASE("what a node tells cannot add to a command, neither in quotes nor as its user") {
  const std::string evil = "x' $(reboot) \"`reboot`";
  Nodes nodes;
  SUBCASE("a database") {
    nodes.at(1)["readOnlyDatabase"] = evil;
  }
  SUBCASE("a setting") {
    nodes.at(3)["repmgr"]["running"] = false;
    nodes.at(3)["repmgr"]["refused"] = evil;
  }
  SUBCASE("a slot") {
    nodes.at(1)["standbys"].erase(1);
    nodes.at(1)["slots"] = Json::array();
    nodes.at(3)["replication"]["streaming"] = false;
    nodes.at(3)["slot"] = evil;
  }
  SUBCASE("a role") {
    nodes.down(1, "refuses", "", "right");
    nodes.at(1)["connections"] = {{"user", evil}};
  }
  SUBCASE("a type") {
    for (Json& document : nodes.documents) document["nodes"][1]["type"] = evil;
    nodes.gone(2, {"the name db2 does not resolve", Cause::unresolved});
  }
  REQUIRE(nodes.next() != "");
  CHECK(nodes.next().find('@') == std::string::npos);  // a sentence, and no command
  nodes = {};
  nodes.at(3)["repmgr"] = {{"running", false}, {"automatic", true}, {"user", evil}};
  nodes.at(3)["replication"]["replayPaused"] = true;
  CHECK(nodes.next() == "postgres@n3 psql -X -c \"SELECT pg_wal_replay_resume()\"");
}

TEST_CASE("each place in the text of a step is filled, and none in a name") {
  const std::string places = read_file("ops/advice/typing.cpp");
  for (const std::string& place :
       matches(read_file("ops/advice/cures.hpp"), "\\{[a-z-][a-z -]*\\}")) {
    CAPTURE(place);
    CHECK(places.find("{\"" + place + "\", ") != std::string::npos);
  }
  Nodes nodes;
  nodes.down(2, "refuses", "odd {value}");
  CHECK(nodes.next().starts_with("PostgreSQL on n2 refuses primgr: odd {value}. Correct that"));
}

TEST_SUITE_END();
