// Repairs as values: their commands, and when they are suggested.

#include "cluster/advice/repairs.hpp"

#include <doctest/doctest.h>

#include "base/file.hpp"
#include "cluster/failover/synchronous.hpp"
#include "cluster/status/cluster_status.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("repair");

TEST_CASE("a command is built from the fixed list, whatever the answer holds") {
  const auto command = [](const Json& changes) {
    Json step = {{"node", "n1"}, {"user", "root"}, {"repair", "rejoin"}, {"command", "reboot"}};
    step["targets"] = {"n2"};
    step.update(changes);
    return read_cluster_status({{"steps", {step}}}).steps.at(0).command;
  };
  CHECK(command({{"why", ""}}) == "primgr --repair rejoin n2");
  CHECK(command({{"config", "/etc/primgr/b.conf"}}) ==
        "primgr --repair rejoin n2 --config /etc/primgr/b.conf");
  CHECK(command({{"config", "/etc/primgr/../../tmp/x.conf"}}).empty());
  CHECK(command({{"repair", "reboot"}}).empty());
  CHECK(command({{"node", "n1# reboot"}}).empty());
  CHECK(command({{"targets", {"n2; reboot"}}}).empty());
  CHECK(command({{"targets", {"--yes"}}}).empty());
  CHECK(command({{"address", "db2:5433"}}) == "primgr --repair rejoin n2 db2:5433");
  for (const char* address : {"db2;reboot", "--yes", "[::1'$(reboot)']:1", "db2,db3:5432"})
    CHECK(command({{"address", address}}).empty());
  CHECK(command({{"repair", "lost"}, {"address", "n3"}}).empty());
}

TEST_CASE("a rejoin has the primary's address where its name would not do") {
  std::vector<Node_Status> nodes = Nodes().told();
  Node_Status &old_primary = nodes[0], &primary = nodes[1];
  old_primary.lacks_setup = true;
  const auto step = [&](const char* conninfo) {
    primary.row.reached_by = conninfo;
    return make_step({Repair::rejoin, old_primary, primary, "Rejoin it."});
  };
  CHECK(step("host=n2").command == "primgr --repair rejoin n2");
  CHECK(step("host=n2 port=5433").command == "primgr --repair rejoin n2 n2:5433");
  CHECK(step("host=10.0.0.2,10.0.1.2").command == "primgr --repair rejoin n2 10.0.0.2:5432");
  CHECK(step("host=fd00::2").command == "primgr --repair rejoin n2 '[fd00::2]:5432'");
  for (const char* unusable : {"", "host=db2;reboot", "host=-y"}) {
    CHECK(step(unusable).command == "primgr --repair rejoin n2");
    CHECK(step(unusable).why.find("Add the HOST:PORT") != std::string::npos);
  }
  // The addresses that --setup has saved may be outdated.
  old_primary.lacks_setup = false;
  CHECK(step("host=n2").command == "primgr --repair rejoin n2");
  CHECK(step("host=10.0.0.2").command == "primgr --repair rejoin n2 10.0.0.2:5432");
  CHECK(step("").why == "Rejoin it.");
}

TEST_CASE("a witness is registered with the primary's address, which it may have lost") {
  std::vector<Node_Status> nodes = Nodes().told();
  Node_Status &primary = nodes[0], &node = nodes[2];
  primary.row.reached_by = "host=10.0.0.1";
  node.row.reached_by = "host=10.0.0.3";
  node.lacks_setup = true;
  const auto command = [&](const Node_Status& other) {
    return make_step({Repair::register_node, node, other, "Register it."}).command;
  };
  CHECK(command(primary) == "primgr --repair register n1");
  node.row.type = "witness";
  CHECK(command(primary) == "primgr --repair register n1 10.0.0.1:5432");
  CHECK(command(node) == "primgr --repair register");
}

TEST_CASE("the page knows every command that is no --repair") {
  const std::string page = read_file("web/page.html");
  for (const Repair_Definition& repair : repair_definitions) {
    if (repair.is_planned_on_host()) continue;
    const std::string entry = std::string("\"") + repair.name + "\", \"" + repair.command + "\"";
    CAPTURE(entry);
    CHECK(page.find(entry) != std::string::npos);
  }
}

TEST_CASE("doc/repair.md lists every repair of --repair, with its argument") {
  const std::string page = read_file("doc/repair.md");
  for (const Repair_Definition& repair : repair_definitions) {
    if (!repair.is_planned_on_host()) continue;
    std::string usage = repair.name;
    if (repair.targets == Targets::one) usage += " NODE";
    if (repair.targets == Targets::optional) usage += " [NODE]";
    if (repair.targets == Targets::value) usage += " [SLOT]";
    CAPTURE(usage);
    CHECK(page.find("\n| `" + usage + "` | ") != std::string::npos);
  }
}

TEST_CASE("a repair is suggested last after it has failed") {
  Nodes nodes;
  nodes.down(3, "stopped");
  REQUIRE(nodes.next() == "root@n3 primgr --repair start");
  nodes.at(3)["repair"]["failed"] = {{"name", "start"}, {"cause", "No disk."}, {"agoSeconds", 5}};
  CHECK(nodes.steps().at(0).find("No disk.") != std::string::npos);
  CHECK(nodes.alternative() == "root@n3 primgr --repair clone n1");
  CHECK(nodes.steps().back() == "root@n3 primgr --repair start");
}

TEST_CASE("--yes is offered only after a repair was refused for a loss, which is then shown") {
  Nodes nodes;
  nodes.down(3, "stopped");
  nodes.at(3)["repair"]["failed"] = {
      {"name", "start"}, {"cause", "Commits are lost."}, {"needsYes", true}, {"agoSeconds", 5}};
  CHECK(nodes.next() ==
        "On n3, the repair start was refused 5.0 s ago: Commits are lost. Else: root@n3 primgr "
        "--repair start --yes");
}

TEST_CASE("a promoted standby is not stopped in favour of a primary that does not start") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.at(1)["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 200}}};
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  nodes.at(3)["replication"]["hasRestoreCommand"] = false;
  REQUIRE(nodes.next() == "root@n2 primgr --repair stop");
  nodes.at(1)["repair"]["failed"] = {{"name", "start"}, {"cause", "No disk."}, {"agoSeconds", 150}};
  CHECK(nodes.next() == "root@n3 primgr --repair follow n2");
}

TEST_CASE("without a quorum, the old primary may rejoin before a standby is cloned") {
  Nodes nodes;
  nodes.down(1, "stopped");
  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  nodes.at(2)["oldestWal"] = "0/4000000";
  const std::vector<std::string> steps = nodes.steps();
  REQUIRE(steps.size() == 3);
  CHECK(steps[1].ends_with("root@n1 primgr --repair rejoin n2"));
  CHECK(steps[2].ends_with("root@n3 primgr --repair clone n2"));
}

TEST_CASE("a witness whose server lacks the role primgr is registered again") {
  Nodes nodes;
  nodes.down(3, "refuses", "role \"primgr\" does not exist", "right");
  REQUIRE(nodes.next() == "root@n1 primgr --setup");
  nodes.at(1)["nodes"][2]["type"] = "witness";
  CHECK(nodes.next() == "root@n3 primgr --repair register n1");
}

TEST_CASE("with several clusters on a host, no command acts on the wrong one") {
  Nodes nodes;
  nodes.down(3, "stopped");
  for (Json& node : nodes.documents) node["repair"]["config"] = "/etc/primgr/b.conf";
  CHECK(nodes.next() == "root@n3 primgr --repair start --config /etc/primgr/b.conf");
  nodes.gone(3, Cause::refused);
  CHECK(nodes.steps().at(0).ends_with("such as primgr@NAME."));
}

TEST_CASE("an inactive slot that retains much WAL has a repair") {
  Nodes nodes;
  nodes.at(1)["slotDetails"] = {{{"name", "gone"}, {"active", false}, {"retainedBytes", 1e6}}};
  CHECK(nodes.next().empty());
  nodes.at(1)["slotDetails"][0]["retainedBytes"] = 2e9;
  CHECK(nodes.alternative() == "root@n1 primgr --repair drop-slots gone");
}

TEST_CASE("a node name that is no identifier is quoted in synchronous_standby_names") {
  CHECK(print_standby_names({"n1", "pg-1", "db.example", "2nd", "Any", "a\"b"}) ==
        R"(n1, "pg-1", "db.example", "2nd", "Any", "a""b")");
}

TEST_SUITE_END();
