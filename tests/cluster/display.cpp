// What the daemon composes for --status, --history and the web page.

#include <doctest/doctest.h>

#include <format>
#include <nlohmann/json.hpp>

#include "cli/status.hpp"
#include "cluster/status/history_memory.hpp"
#include "tests/settled_nodes.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("status");

namespace {

Json change_at(double ago, const Json& from, const Json& to) {
  return {{"at", print_time(from_seconds(ago))}, {"agoSeconds", ago}, {"from", from}, {"to", to}};
}

std::vector<Cluster_Node> members_of(const Nodes& nodes) {
  std::vector<Cluster_Node> members;
  for (const Node_Status& node : nodes.told()) members.push_back({node, "{}", node.answered});
  return members;
}

// As a command gets it. The entries of the nodes are empty, so it can only show what was composed.
Cluster_Status as_received(const Cluster_Status& cluster) {
  return *parse_cluster_status(print_cluster_status(cluster));
}

// n2 was Primary for a while, and n1 has been since. Neither knows of a handover.
Settled_Nodes after_two_failovers() {
  Settled_Nodes nodes;
  nodes.at(1)["history"] = {change_at(9000, nullptr, "Primary"), change_at(3000, "Primary", "Down"),
                            change_at(2000, "Down", "Standby"),
                            change_at(990, "Standby", "Primary")};
  nodes.at(2)["history"] = {change_at(9000, nullptr, "Standby"),
                            change_at(2980, "Standby", "Primary"),
                            change_at(1000, "Primary", "Down"), change_at(900, "Down", "Standby")};
  nodes.at(2)["history"][1]["lostWal"] = {{"primary", "n1"}, {"bytes", 49152}};
  nodes.at(3)["history"] = Json::array({change_at(9000, nullptr, "Standby")});
  return nodes;
}

}  // namespace

TEST_CASE("the commands show what the daemon has composed") {
  Settled_Nodes nodes = after_two_failovers();
  nodes.at(3)["problems"] = {"its own problem"};
  const Cluster_Status cluster = as_received(nodes.status());
  CHECK(print_status(cluster, {}).contains("\nn3: its own problem\n"));
  CHECK(print_changes(cluster, {}).contains("| data loss  | the failover lost at least 48 kB"));
}

TEST_CASE("a site without the primary does not promise a failover") {
  const Settled_Nodes nodes;
  std::vector<Cluster_Node> members = members_of(nodes);
  members.back().row.site = "remote";
  members.back().failover->counted = members.back().failover->needed = 1;
  members.back().failover->of = 1;
  for (Cluster_Node& member : members) member.nodes.back().site = "remote";
  Cluster_Status cluster = assess_cluster("n1", members, {});
  const std::string text = print_status(as_received(cluster), {});
  INFO(text);
  CHECK(text.contains("Site remote: If n1 fails: n3 would get a quorum if promoted."));

  cluster.sites.front().failover.veto = "primgr vetoes the promotion of n2.";
  CHECK_FALSE(print_status(as_received(cluster), {}).contains("Site remote: If"));
}

TEST_CASE("the history that a node has told stays while it is unreachable") {
  Settled_Nodes nodes = after_two_failovers();
  History_Memory memory;
  const auto history_at = [&](Time now) {
    std::vector<Cluster_Node> members = members_of(nodes);
    memory.exchange(members, now);
    return print_changes(as_received(assess_cluster("n1", members, {})), {});
  };
  REQUIRE(count(history_at(100s), "no primary") == 2);

  nodes.gone(2);
  const std::string remembered = history_at(100s);
  INFO(remembered);
  CHECK(remembered.contains("for at least 20.0 s, until n2 became the primary"));
  CHECK(remembered.contains("for at least 10.0 s, until n1 became the primary"));
  CHECK(remembered.contains("data loss"));
  CHECK(remembered.contains("The history of n2 after 2"));

  memory = {};
  CHECK(history_at(100s).ends_with("The history of n2 is missing, because it is unreachable.\n"));
}

TEST_CASE("no outage is claimed for the time since the primary last answered") {
  Settled_Nodes nodes = after_two_failovers();
  History_Memory memory;
  std::vector<Cluster_Node> members = members_of(nodes);
  memory.exchange(members, 100s);
  nodes.gone(1);
  members = members_of(nodes);
  memory.exchange(members, 105s);
  CHECK_FALSE(
      print_changes(with_display(assess_cluster("n2", members, {})), {}).contains("so far"));
}

TEST_CASE("the restart of a primary is an outage, whichever other node is unreachable") {
  Settled_Nodes nodes;
  nodes.at(1)["history"] = {change_at(9000, nullptr, "Primary"), change_at(3000, "Primary", "Down"),
                            change_at(2990, "Down", "Primary")};
  nodes.gone(3);
  CHECK(print_changes(nodes.status(), {}).contains("for at least 10.0 s, until n1 became"));
}

TEST_CASE("the last sign of life is not given as the time of the stop") {
  Settled_Nodes nodes;
  Json end = change_at(3000, "Primary", nullptr);
  end.update({{"lastSign", true}, {"seconds", 120}});
  nodes.at(1)["history"] = {change_at(3120, nullptr, "Primary"), end,
                            change_at(2960, nullptr, "Primary")};
  const std::string text = print_changes(nodes.status(), {});
  INFO(text);
  CHECK(text.contains("was Primary for at least 2 min"));
  CHECK(text.contains("for up to 40.0 s, until n1 became the primary; this time is the primary's"));

  // Only the answer in the middle is of that run, and later than its own sign.
  for (const int ago : {3050, 2970, 100})
    nodes.at(2)["lastAnswers"].push_back({{"name", "n1"}, {"agoSeconds", ago}});
  nodes.at(2)["history"] = Json::array({change_at(2980, "Down", "Standby")});
  const std::string dated = print_changes(nodes.status(), {});
  INFO(dated);
  CHECK(dated.contains("was Primary for at least 2 min 30 s"));
  CHECK(dated.contains("for up to 10.0 s, until n1 became the primary"));
  CHECK(dated.find("was Down for") < dated.find("was Primary for"));
}

TEST_CASE("the history in /cluster is bounded, keeps the losses, and --history has all of it") {
  Cluster_Status cluster;
  Site_Status& site = cluster.sites.emplace_back();
  for (int id = 1; id <= 100; ++id) {
    Json history = Json::array();
    for (int i = 20; i > 0; --i) {
      history.push_back(change_at(1000 * i + id, "Down", "Standby"));
      history.back()["reason"] = std::string(max_reason, 'r');
    }
    if (id == 100) history[0]["lostWal"] = {{"primary", "n1"}, {"bytes", 1}};
    site.nodes.push_back(make_cluster_node({id, std::format("n{}", id)},
                                           {{"state", "Standby"}, {"history", history}}, {}));
  }
  const Json answer = Json::parse(print_cluster_status(cluster));
  const Json& history = answer["history"];
  CHECK(history["entries"].size() == most_history_entries);
  CHECK(history["omitted"] == 2001 - most_history_entries);
  CHECK(history["entries"].front()["event"] == "data loss");
  CHECK(history["entries"].back()["node"] == "n1");
  CHECK(4 * history.dump().size() < answer["sites"].dump().size());
  CHECK(count(print_changes(read_cluster_status(answer), {}), "was Down") == 2000);
}

TEST_CASE("a setting that waits for a restart is named with its nodes, and is no fault") {
  Settled_Nodes nodes;
  nodes.at(1)["pendingRestart"] = nodes.at(3)["pendingRestart"] = {"shared_buffers"};
  nodes.at(2)["pendingRestart"] = {"max_connections", "shared_buffers"};
  const std::string text = print_status(as_received(nodes.status()), {});
  CHECK(text.starts_with("HEALTHY"));
  CHECK(
      text.contains("a restart of PostgreSQL on n1 and n3 (shared_buffers), and on n2 "
                    "(max_connections, shared_buffers).\n"));
}

TEST_CASE("only a standby that was drained is shown as drained") {
  Settled_Nodes nodes;
  Json& standby = nodes.at(3);
  standby["loadBalancers"] = {{{"up", true},
                               {"name", "lb"},
                               {"server", "read/n3"},
                               {"weight", 0},
                               {"request", "OPTIONS /replica"},
                               {"status", 404},
                               {"ageSeconds", 0}}};
  const auto route = [&] { return compose_display(nodes.status()).routes.at(0); };
  CHECK(route() == "n3 (no new sessions)");
  standby["replication"]["replayLagBytes"] = 1 << 30;
  CHECK(route() == "n3 (lagging)");
  standby["drain"] = {{"since", "today"}};
  CHECK(route() == "n3 (drained)");
}

TEST_SUITE_END();
