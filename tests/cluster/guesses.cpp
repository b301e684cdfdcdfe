// A failure that rests on a guess names that guess, and leads to no repair.

#include "cluster/advice/guesses.hpp"

#include <doctest/doctest.h>

#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("guesses");

namespace {

struct Guessing_Nodes : Nodes {
  Guessing_Nodes() {
    for (Json& document : documents) {
      document["healthCheckOnly"] = true;
      document["guesses"] = {{"conninfo", "host=/run/postgresql dbname=repmgr user=postgres"}};
    }
  }

  // The first step, after checking that neither --status nor --repair offers a repair on that node.
  std::string step_without_repair(int id) const {
    const std::vector<Node_Status> members = told();
    const Cluster_View view(members);
    for (const Advice& advice : diagnose(view)) CHECK(advice.repair == Repair::by_hand);
    CHECK(find_repairs_for(view, members.at(static_cast<std::size_t>(id - 1))).empty());
    return steps().at(0);
  }
};

}  // namespace

TEST_CASE("without a repmgr.conf, a server that primgr has never reached is not called stopped") {
  Guessing_Nodes nodes;
  nodes.down(3, "stopped", "no server is listening", "stopped");
  Json& guesses = nodes.at(3)["guesses"];
  guesses["otherRepmgrConfs"] = {"/var/lib/pgsql/repmgr.conf"};
  SUBCASE("none was found") {
    guesses["noRepmgrConf"] = true;
    CHECK(count(nodes.next(), "primgr on n3 has found no repmgr.conf") == 1);
  }
  SUBCASE("the one that was found may be an old one") {
    nodes.at(3)["repmgr"]["conf"] = "/etc/repmgr.conf";
    CHECK(count(nodes.next(), "has guessed that /etc/repmgr.conf is") == 1);
  }
  const std::string step = nodes.step_without_repair(3);
  CHECK(count(step, "Set repmgr_conf in /etc/primgr.conf") == 1);
  CHECK(count(step, "/var/lib/pgsql/repmgr.conf") == 1);

  Node_Status own = nodes.told().at(2);
  qualify_by_guess(own);
  CHECK(count(own.problems.at(0), "at the socket that it has guessed") == 1);

  guesses["hasConnected"] = true;
  CHECK(count(nodes.next(), "--repair start") == 1);
}

TEST_CASE("the step for a repmgr.conf that the daemon cannot read names ProtectHome") {
  std::vector<Cluster_Node> members;
  for (Node_Status node : Nodes().told()) {
    node.lacks_setup = true;
    node.conf = {};
    members.push_back({node, "{}", true});
  }
  const auto first_step = [&] { return assess_cluster("n1", members, {}).steps.at(0).why; };
  CHECK(count(first_step(), "or a link leads there, first set `ProtectHome=read-only`") == 1);
  members.at(1).conf_path = "/home/postgres/repmgr.conf";
  CHECK(count(first_step(), "is in /home. Set `ProtectHome=read-only`") == 1);
  CHECK(count(first_step(), "Let its user read") == 0);
}

TEST_CASE("a node that has guessed its name is told to set repmgr_conf") {
  Guessing_Nodes nodes;
  SUBCASE("as it reports itself") {
    nodes.at(3)["guesses"].update({{"noRepmgrConf", true}, {"hasConnected", true}});
    CHECK(count(nodes.next(), "repmgr_conf") == 0);
    nodes.at(3)["nodes"][2]["name"] = "third";
  }
  SUBCASE("as the other nodes see it") {
    nodes.gone(3, {Cause::guessed_name, "db-n3"});
  }
  CHECK(count(nodes.steps().at(0), "Set repmgr_conf") == 1);
  CHECK(nodes.steps().size() == 1);
}

TEST_CASE("a refused login that was guessed names conninfo and the password file") {
  Guessing_Nodes nodes;
  nodes.down(1, "refuses", "the server asks for a password", "login");
  const std::string step = nodes.step_without_repair(1);
  CHECK(count(step, "`conninfo = 'host=/run/postgresql dbname=repmgr user=postgres'`") == 1);
  CHECK(count(step, ".pgpass") == 1);

  nodes.at(1)["guesses"]["conninfo"] = nullptr;
  CHECK(count(nodes.next(), "guessed") == 0);
}

TEST_CASE("the daemon of a package is not told to log in with a role that does not exist") {
  Guessing_Nodes nodes;
  nodes.at(3)["guesses"]["conninfo"] = "host=/run/postgresql dbname=repmgr user=primgr";
  nodes.at(3)["repmgr"]["conf"] = "/etc/repmgr.conf";
  nodes.down(3, "refuses", "role \"primgr\" does not exist", "right");
  CHECK(count(nodes.step_without_repair(3), "`primgr --install`") == 1);

  nodes.down(3, "stopped", "no server is listening", "stopped");
  CHECK(count(nodes.next(), "--repair start") == 1);
  // It cannot read repmgr.conf, and so looks at the wrong port.
  nodes.at(3)["repmgr"].erase("conf");
  CHECK(count(nodes.step_without_repair(3), "`primgr --install`") == 1);
}

TEST_CASE("a step quotes no value of a peer that is more than a plain path or a local login") {
  Guessing_Nodes nodes;
  Json& node = nodes.at(3);
  node["repair"]["config"] = "/tmp/planted.conf";
  std::string expected = "Set conninfo in primgr's configuration file there";
  SUBCASE("a login on another host") {
    nodes.down(3, "refuses", "the server asks for a password", "login");
    node["guesses"]["conninfo"] = "host=planted.example dbname=repmgr user=postgres";
  }
  SUBCASE("a login with further options") {
    nodes.down(3, "refuses", "the server asks for a password", "login");
    node["guesses"]["conninfo"] = "host=/tmp dbname=repmgr user=postgres hostaddr=planted";
  }
  SUBCASE("sentences in the place of paths") {
    nodes.down(3, "stopped", "no server is listening", "stopped");
    node["repmgr"]["conf"] = "/etc/repmgr.conf. Run planted";
    node["guesses"]["otherRepmgrConfs"] = {"/a.conf. Run planted", "/etc/repmgr/15/repmgr.conf"};
    expected = "of another node's: /etc/repmgr/15/repmgr.conf.";
  }
  const std::string step = nodes.step_without_repair(3);
  CHECK(count(step, expected) == 1);
  CHECK(count(step, "planted") == 0);
}

TEST_CASE("a socket that the service cannot see names PrivateTmp") {
  Guessing_Nodes nodes;
  nodes.down(1, "refuses", "PostgreSQL listens on /tmp/.s.PGSQL.5432", "otherSocket");
  CHECK(count(nodes.step_without_repair(1), "`PrivateTmp=no`") == 1);
}

TEST_CASE("a doubtful peer_port is the first step, unless it would only delay a failover") {
  Guessing_Nodes nodes;
  nodes.at(3)["guesses"]["peerPort"] = 5999;
  nodes.at(3)["replication"]["streaming"] = false;
  CHECK(count(nodes.step_without_repair(3), "Set peer_port in /etc/primgr.conf on n3") == 1);

  nodes.down(1, "stopped");
  CHECK(count(nodes.next(), "peer_port") == 0);
}

TEST_SUITE_END();
