// What a daemon and its commands guess: the port of the peers, the node's name, and repmgr.conf.

#include "daemon/api/own_guesses.hpp"

#include <doctest/doctest.h>

#include <fstream>
#include <nlohmann/json.hpp>

#include "cli/client.hpp"
#include "config/repmgr_commands.hpp"
#include "tests/served.hpp"
#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("guesses");

namespace {

// n3 is a standby of n2. Whoever answers for n1 and n2 reports what the test chooses.
struct Second_Cluster {
  void look(const std::string& claimant, int peers_system, const std::string& type = "standby") {
    for (const std::string name : {"n1", "n2"}) {
      const bool claims = name == claimant;
      const Json state = {{"state", claims ? "Primary" : "Standby"},
                          {"unbound", nullptr},
                          {"timeline", peers_timeline},
                          {"system", std::to_string(peers_system)}};
      world.states[name] = {claims ? 200 : 202, state.dump(), ""};
    }
    Facts facts =
        make_facts({make_node(1, "n1"), make_node(2, "n2", "primary"), make_node(3, "n3", type)},
                   type == "standby");
    facts.system = own_system;
    facts.replication.known = true;
    facts.replication.timeline = 1;
    world.look(facts);
    world.pass(1s);
  }

  static constexpr int own_system = 7;
  int peers_timeline = 1;
  World world{World::named("n3")};
  Port_Guess port{{}, 6999};
};

}  // namespace

TEST_CASE("on a guessed port, the real primary is never one that the local database contradicts") {
  Second_Cluster second;
  // A cluster that was restored from the other one's backup has the same identifier.
  for (const int system : {Second_Cluster::own_system, 8}) {
    second.look("n1", system);
    CHECK(get_reported_real_primary(second.world.node, second.port).status == 503);
    CHECK(second.port.is_in_doubt(second.world.node));
  }
  SUBCASE("peer_port is set") {
    second.port.peers = parse_config("peer_port = 5999", "test").peers;
  }
  SUBCASE("each peer has its port") {
    second.port.peers = parse_config("peer.n1 = a:5999\npeer.n2 = b:5999", "test").peers;
  }
  SUBCASE("listen has the default port") {
    second.port.listen_port = 5999;
  }
  CHECK(get_reported_real_primary(second.world.node, second.port).status == 200);
  CHECK_FALSE(second.port.is_in_doubt(second.world.node));
}

TEST_CASE("a guessed port that leads to this cluster keeps working") {
  Second_Cluster second;
  SUBCASE("a standby") {
    second.look("n2", Second_Cluster::own_system);
    CHECK_FALSE(second.port.is_in_doubt(second.world.node));
  }
  SUBCASE("a witness has a system identifier of its own") {
    second.look("n2", 8, "witness");
    CHECK_FALSE(second.port.is_in_doubt(second.world.node));
  }
  SUBCASE("a standby in a major upgrade cannot tell its cluster from another one") {
    second.look("n2", 8);
    CHECK(second.port.is_in_doubt(second.world.node));
  }
  CHECK(get_reported_real_primary(second.world.node, second.port).body ==
        R"({"realPrimary":"n2"})");
}

TEST_CASE("on a guessed port, a node that was promoted in this cluster is believed") {
  Second_Cluster second;
  second.peers_timeline = 2;
  second.look("n1", 8);
  CHECK(second.port.is_in_doubt(second.world.node));
  second.look("n1", Second_Cluster::own_system);
  CHECK_FALSE(second.port.is_in_doubt(second.world.node));
  CHECK(get_reported_real_primary(second.world.node, second.port).status == 200);
}

TEST_CASE("/cluster names a doubtful peer_port, and does not use what is answered there") {
  Second_Cluster second;
  second.look("n1", 8);
  const auto answer = [](const Node& peer, const std::string&, Time, const auto& done) {
    const Json document = {{"name", peer.name}, {"state", peer.id == 1 ? "Primary" : "Standby"}};
    done(Http_Reply{200, document.dump(), "", {}});
  };
  Served served(second.world, parse_config("listen = *:6999", "test"), answer);
  const auto cluster = [&] { return Json::parse(served.ask("GET", "/cluster").body); };
  const Json doubtful = cluster();
  CHECK(doubtful["realPrimary"].is_null());
  CHECK(doubtful["sites"][0]["nodes"][0]["cause"] == "guessedPort");
  REQUIRE(doubtful["steps"].size() == 1);
  CHECK(doubtful["steps"][0]["why"].get<std::string>().starts_with("Set peer_port"));
  CHECK(served.ask("GET", "/realPrimary").status == 503);

  served.server.note_reload(parse_config("peer_port = 5999", "test"));
  CHECK(eventually(10, [&] { return cluster()["realPrimary"] == "n1"; }));
}

TEST_CASE("a peer that has another name because it has found no repmgr.conf is told apart") {
  const auto cause_of = [](const char* body) {
    return parse_node_document("n1", {200, body, ""}).error_or(Reason()).cause();
  };
  CHECK(cause_of(R"({"name":"db1","guesses":{"noRepmgrConf":true}})") == Cause::guessed_name);
  CHECK(cause_of(R"({"name":"db1"})") == Cause::another_node);
}

TEST_CASE("a command rejects the local daemon for a name that it knows, but not for a guess") {
  World world;
  const Served served(world);
  Config config;
  config.listen = {"127.0.0.1", served.port};
  config.node.node_name = "its-host";
  CHECK(ask_own_node(config, served.tls).node.is_null());
  config.name_doubt = "/etc/repmgr.conf: cannot read it";
  CHECK(ask_own_node(config, served.tls).node.is_object());
}

TEST_CASE("a repmgr.conf that only repmgr.nodes names leaves the node without the fallback") {
  const State_Folder folder;
  Node self = make_node(1, "n1");
  self.conf = folder.path("repmgr.conf");
  std::ofstream(self.conf) << "node_name=n1\nfollow_command='"
                           << with_follow_fallback("follow.sh", "primgr") << "'\n";
  World world{World::named("n1")};
  world.look(make_facts({self, make_node(2, "n2", "primary")}, true));
  for (const bool is_configured : {false, true}) {
    Config config;
    if (is_configured) config.repmgr_conf = self.conf;
    const Served served(world, config);
    Conf_Notes notes;
    REQUIRE(eventually(10, [&] {
      notes = read_node_status({}, Json::parse(served.ask("GET", "/node").body)).conf;
      return !notes.user.empty();
    }));
    CHECK(notes.is_hidden_from_commands != is_configured);
    CHECK(notes.lacks_follow_fallback != is_configured);
    CHECK(notes.has_fallback_around_script);
  }
}

TEST_SUITE_END();
