// What --status says of a cluster that has only the health check.

#include <doctest/doctest.h>

#include "base/file.hpp"
#include "cli/status.hpp"
#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/time_limits.hpp"
#include "cluster/guards/guards.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("health-check");

namespace {

// As repmgr's quickstart leaves Debian's hosts, but for the timeouts in conninfo and pg_ctl.
struct Unmanaged_Nodes : Nodes {
  Unmanaged_Nodes() {
    for (const int id : {2, 3}) at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    for (Json& document : documents) {
      document["healthCheckOnly"] = true;
      document["rewindable"] = false;
      document["problems"] = Json::array();
      document["repmgr"].update({{"user", "postgres"},
                                 {"asksPrimgr", true},
                                 {"unit", "postgresql@15-main"},
                                 {"findsRewind", false},
                                 {"reconnectAttempts", 6},
                                 {"reconnectInterval", 10}});
    }
    set_user_timeout(3);
  }

  void set_user_timeout(int seconds) {
    for (Json& document : documents) {
      for (Json& row : document["nodes"])
        row.update({{"tcpUserTimeout", seconds}, {"keepalivesIdle", 1}});
    }
  }

  std::string screen() const {
    std::vector<Cluster_Node> members;
    for (const Json& document : documents) {
      Node row = make_node(static_cast<int>(members.size()) + 1, document["name"]);
      row.host = row.name;
      row.site = document["nodes"][members.size()]["site"];
      members.push_back(make_cluster_node(row, document, {}));
    }
    return print_status(with_display(assess_cluster("n1", members, {})), {});
  }
};

struct Nodes_Without_Timeouts : Unmanaged_Nodes {
  Nodes_Without_Timeouts() {
    set_user_timeout(0);
    for (Json& document : documents)
      document["repmgr"].update({{"conf", "/etc/repmgr/15/repmgr.conf"}, {"plainConninfo", true}});
  }
};

}  // namespace

TEST_CASE("a cluster without --setup is healthy without what only repairs need") {
  Unmanaged_Nodes nodes;
  const std::string screen = nodes.screen();
  INFO(screen);
  CHECK(screen.starts_with("HEALTHY"));
  CHECK(count(screen, "not rehearsed") == 1);
  CHECK(count(screen, "--setup") == 0);
  CHECK(count(screen, "Set cluster_key_file") == 1);

  nodes.at(2)["healthCheckOnly"] = false;
  CHECK(nodes.next() == "root@n2 primgr --setup");
}

TEST_CASE("without --setup, a missing timeout is one step with the line to add") {
  Unmanaged_Nodes nodes;
  nodes.set_user_timeout(0);
  const std::string screen = nodes.screen();
  INFO(screen);
  CHECK(screen.starts_with("DEGRADED"));
  CHECK(count(screen, "--setup") == 0);
  CHECK(count(screen, "tcp_user_timeout=3000") == 1);
  REQUIRE(nodes.steps().size() == 1);
  CHECK(count(nodes.next(), "on n1, n2 and n3. On each node, the primary first, add `") == 1);
  CHECK(count(nodes.next(), "tcp_user_timeout=3000") == 1);
}

TEST_CASE("the timeouts get a command for each node, in the order in which they read the rows") {
  Nodes_Without_Timeouts nodes;
  const auto command = [](const std::string& node) {
    return "root@" + node +
           " sed -i \"/keepalives/b; /^conninfo/s/'/'keepalives_idle=1 keepalives_interval=1 "
           "tcp_user_timeout=3000 /\" /etc/repmgr/15/repmgr.conf && primgr --repair "
           "restart-repmgrd; primgr --repair register";
  };
  CHECK(nodes.steps() == std::vector{command("n1"), command("n2"), command("n3")});
  CHECK(count(nodes.screen(), "15 minutes") == 1);
  CHECK(count(nodes.screen(), "other nodes") == 0);

  SUBCASE("a witness does not wait for its copy of the rows") {
    for (Json& document : nodes.documents) document["nodes"][2]["type"] = "witness";
    CHECK(nodes.steps() == std::vector{command("n1"), command("n3"), command("n2")});
  }
  SUBCASE("a cascading standby comes after its upstream") {
    for (Json& document : nodes.documents) document["nodes"][1]["upstream"] = 3;
    const std::vector<Node_Status> told = nodes.told();
    CHECK(advise_time_limits(Cluster_View(told), "").back().on == &told[1]);
  }
  SUBCASE("a standby that has them must read those of the primary") {
    for (Json& document : nodes.documents) document["nodes"][1]["tcpUserTimeout"] = 3;
    CHECK(nodes.steps() == std::vector{command("n1"), command("n3"),
                                       std::string("Restart repmgrd on the other nodes.")});
  }
  SUBCASE("a second cluster") {
    nodes.at(1)["repair"]["config"] = "/etc/primgr/second.conf";
    CHECK(count(nodes.next(), " --config /etc/primgr/second.conf") == 2);
  }
  SUBCASE("the web page has the same edit") {
    const std::string edit = command("").substr(6, command("").find(" /etc") - 6);
    CHECK(count(read_file("web/page.html"), edit) == 1);
  }
}

TEST_CASE("no command edits a repmgr.conf whose path or conninfo is unusual") {
  Nodes_Without_Timeouts nodes;
  Json& repmgr = nodes.at(2)["repmgr"];
  for (const char* path : {"/etc/shadow", "/etc/repmgr/../ld.so.conf", "/etc/repmgr;reboot .conf",
                           "/var/lib/pgsql/repmgr.conf"}) {
    repmgr["conf"] = path;
    CHECK_MESSAGE(count(nodes.screen(), "root@") == 0, path);
    const Json step = {
        {"node", "n1"}, {"user", "root"}, {"repair", "register"}, {"timeoutsIn", path}};
    CHECK(read_cluster_status({{"steps", {step}}}).steps.at(0).command == "");
  }
  repmgr.update({{"conf", "/etc/repmgr.conf"}, {"plainConninfo", false}});
  CHECK(count(nodes.screen(), "root@") == 0);
}

TEST_CASE("the repairs that follow the edit are approved until the row has the timeouts") {
  Nodes_Without_Timeouts nodes;
  const auto is_approved = [&](Repair repair) {
    const std::vector<Node_Status> told = nodes.told();
    const Cluster_View view(told);
    CHECK_FALSE(find_offer(view, told[0]));  // without the edit, it would change nothing
    return judge_repair(view, told[1], repair, "").approved.has_value();
  };
  CHECK(is_approved(Repair::restart_repmgrd));
  // The advice for n2 has to stay until its repmgrd can read the timeouts of n1.
  CHECK_FALSE(is_approved(Repair::register_node));
  for (Json& document : nodes.documents) document["nodes"][0]["tcpUserTimeout"] = 3;
  CHECK(is_approved(Repair::register_node));
  CHECK_FALSE(is_approved(Repair::promote));
  SUBCASE("the registration is due, so that it waits for the daemon, and is no reason to follow") {
    const std::vector<Node_Status> told = nodes.told();
    CHECK(find_repairs_for(Cluster_View(told), told[1]).size() == 1);
    CHECK_FALSE(judge_repair(Cluster_View(told), told[1], Repair::follow, "n1").approved);
    nodes.set_user_timeout(3);
  }
  SUBCASE("the row has them") {
    nodes.set_user_timeout(3);
  }
  SUBCASE("the node is a second writer") {
    nodes.writes(2, "Unknown", 0);
  }
  SUBCASE("its upstream is a second writer") {
    nodes.writes(3, "Unknown", 0);
    for (Json& document : nodes.documents) {
      document["nodes"][1]["upstream"] = 3;
      document["nodes"][2]["tcpUserTimeout"] = 3;
    }
  }
  CHECK_FALSE(is_approved(Repair::register_node));
}

TEST_CASE("a repmgr that finds no pg_ctl degrades a cluster in which a standby has to follow") {
  Unmanaged_Nodes nodes;
  for (const int id : {1, 3}) nodes.at(id)["repmgr"]["lacksPgCtl"] = true;
  CHECK(nodes.screen().starts_with("DEGRADED"));
  CHECK(count(nodes.next(), "finds no pg_ctl on n1 and n3. In repmgr.conf there, set") == 1);

  for (Json& document : nodes.documents) document["nodes"][2]["type"] = "witness";
  CHECK(count(nodes.screen(), "pg_ctl") == 0);
}

TEST_CASE("--status says that no load balancer checks the nodes, as far as they have seen that") {
  Unmanaged_Nodes nodes;
  for (Json& document : nodes.documents)
    document["uncheckedSeconds"] = document["uptimeSeconds"] = 40;
  nodes.at(2)["uncheckedSeconds"] = 25;
  CHECK(nodes.screen().starts_with("HEALTHY"));
  CHECK(count(nodes.screen(), "In the last 25.0 s, no load balancer has checked any node.") == 1);

  SUBCASE("one has just begun, and is not listed yet") {
    nodes.at(3)["uncheckedSeconds"] = 0.2;
  }
  SUBCASE("one checks seldom") {
    nodes.at(2)["loadBalancers"] = {{{"intervalSeconds", 30}, {"ageSeconds", 25}}};
  }
  SUBCASE("the daemons have just restarted") {
    for (Json& document : nodes.documents)
      document["uncheckedSeconds"] = document["uptimeSeconds"] = 1;
  }
  CHECK(count(nodes.screen(), "no load balancer") == 0);
}

TEST_CASE("the line about no load balancer goes by the database nodes that answer") {
  Unmanaged_Nodes nodes;
  for (Json& document : nodes.documents)
    document["uncheckedSeconds"] = document["uptimeSeconds"] = 40;
  SUBCASE("a witness has just started") {
    for (Json& document : nodes.documents) document["nodes"][2]["type"] = "witness";
    nodes.at(3)["uncheckedSeconds"] = nodes.at(3)["uptimeSeconds"] = 1;
    CHECK(count(nodes.screen(), "40.0 s, no load balancer has checked any node.") == 1);
  }
  SUBCASE("a host is lost") {
    nodes.at(3) = {{"name", "n3"}, {"nodes", nodes.at(1)["nodes"]}};
    CHECK(count(nodes.screen(), "no load balancer has checked any node that answers.") == 1);
  }
}

TEST_CASE("an unsafe check interval is the first step") {
  Unmanaged_Nodes nodes;
  nodes.set_user_timeout(0);
  Json& balancers = nodes.at(1)["loadBalancers"];
  balancers = {
      {{"address", "10.0.0.9"}, {"intervalSeconds", 2}, {"ageSeconds", 1}, {"tooSlow", true}}};
  CHECK(
      nodes.next().starts_with("Shorten the health check interval of the load balancer 10.0.0.9"));
  CHECK(count(nodes.screen(), "but a load balancer checks it too slowly") == 1);
  SUBCASE("a script that polls the primary looks the same, and must not hide a repair") {
    nodes.down(3, "stopped");
    CHECK(count(nodes.next(), "--repair start") == 1);
    return;
  }
  SUBCASE("it has stopped asking") {}
  balancers[0]["ageSeconds"] = 30;
  CHECK(count(nodes.next(), "tcp_user_timeout") > 0);
}

TEST_CASE("a server that refuses the health check is no reason to run --setup") {
  Unmanaged_Nodes nodes;
  nodes.down(3, "refuses", "no pg_hba.conf entry", "login");
  CHECK(nodes.next().starts_with("PostgreSQL on n3 refuses primgr: no pg_hba.conf entry."));
}

TEST_CASE("a node that lacks its role is no reason to run --setup on a primary without it") {
  Unmanaged_Nodes nodes;
  nodes.at(3)["healthCheckOnly"] = false;
  SUBCASE("the login is refused") {
    nodes.down(3, "refuses", "role primgr does not exist", "login");
  }
  SUBCASE("a privilege is missing") {
    nodes.down(3, "refuses", "permission denied", "right");
  }
  CHECK(nodes.next().starts_with("PostgreSQL on n3 is running, but refuses the role primgr."));
  CHECK(count(nodes.screen(), "root@n1# primgr --setup") == 0);
}

TEST_CASE("what a node logs about a key also helps a node without --setup") {
  for (const Cause cause :
       {Cause::no_key, Cause::wrong_key, Cause::key_required, Cause::older_key}) {
    CHECK(what_to_check(cause).starts_with("give all nodes the same cluster_key_file"));
  }
}

TEST_CASE("--status says that it cannot tell where a load balancer without send-state routes") {
  Unmanaged_Nodes nodes;
  Json check = {{"address", "10.0.0.9"}, {"request", "OPTIONS /state"}, {"ageSeconds", 0}};
  for (Json& document : nodes.documents) document["loadBalancers"] = Json::array({check});
  const std::string screen = nodes.screen();
  INFO(screen);
  CHECK(count(screen, "cannot tell to which nodes these load balancers route: 10.0.0.9") == 1);
  CHECK(count(screen, "http-check expect status 200") == 1);
  CHECK(count(screen.substr(screen.find("Routes to")), "| unknown") == 1);

  check.update({{"up", true}, {"name", "lb"}, {"server", "postgres_read/n2"}});
  for (Json& document : nodes.documents) document["loadBalancers"] = Json::array({check});
  CHECK(count(nodes.screen(), "cannot tell") == 0);
}

TEST_CASE("--status warns that the votes protect nothing if each node has its own location") {
  Unmanaged_Nodes nodes;
  for (Json& document : nodes.documents) {
    for (Json& row : document["nodes"]) row["site"] = row["name"];
  }
  nodes.at(1)["votes"] = {{"counted", 1}, {"needed", 1}, {"of", 1}};
  const std::string warning = "Every node has a location of its own";
  CHECK(nodes.screen().starts_with("DEGRADED"));
  CHECK(count(nodes.screen(), warning) == 1);
  nodes.down(3, "stopped");
  CHECK(count(nodes.screen(), warning) == 1);

  for (Json& document : nodes.documents) document["consensus"] = "cluster";
  CHECK(count(nodes.screen(), warning) == 0);
}

TEST_SUITE_END();
