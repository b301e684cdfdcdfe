// Precedence: nodes in two sites that answer each other, of which one could become Primary beside a
// better one.

#include <doctest/doctest.h>

#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "config/timing.hpp"
#include "daemon/api/endpoints.hpp"
#include "node/peers/wire.hpp"
#include "tests/world.hpp"

using namespace primgr;

namespace {

// n1 is the primary, and n3 its witness. n2 is a standby, by default in a site of its own.
class Site_Cluster {
 public:
  struct Database {
    int names = 1, timeline = 1;
    Cause down = Cause::none;  // why it does not answer
    std::uint64_t system = 7;
    bool refuses_logins = false;
    int unlisted = 0;  // the node that has no row in it
  };

  explicit Site_Cluster(const Timing& timing = default_timing, std::string site_of_n2 = "west")
      : timing_(timing), site_of_n2_(std::move(site_of_n2)) {
    for (const int id : {1, 2, 3}) start(id, Grant{});
    pass(3s);
    REQUIRE(is_primary(1));
    served.clear();
  }

  World& operator[](int id) { return *daemons_.at(id); }
  void stop_daemon(int id) {
    leases_[id] = (*this)[id].node.read([](const Core& core, Now at) {
      return Grant{std::string(core.promise.bound_to(at.time)), at.time + core.settings.vote_lease};
    });
    stored[id] = (*this)[id].stored;
    daemons_.erase(id);
  }
  void start_daemon(int id) { start(id, leases_.at(id)); }
  void restart_daemon(int id) {
    stop_daemon(id);
    start_daemon(id);
  }
  void power_off(int id) { stop_daemon(id); }
  void boot(int id) { start(id, Promise::silence(timing_.vote_lease, now)); }
  void promote(int id, int timeline = 2) { databases[id] = {.names = id, .timeline = timeline}; }
  void forget_timeline(int id) { (*this)[id].node.tell({{}, true}); }
  void pass(Time time) {
    for (const Time end = now + time; now < end; now += 100ms) {
      for (auto& [id, daemon] : daemons_) daemon->now = now;
      for (auto& [id, daemon] : daemons_) {
        daemon->look(facts_of(id));
        if (is_primary(id)) served[id] += 100ms;
      }
    }
  }
  bool is_primary(int id) { return (*this)[id].node.get_state() == State::primary; }
  primgr::Report report(int id) { return (*this)[id].node.get_report(); }
  Cause cause(int id) { return report(id).decision.reason.cause(); }
  // The state by --once without a daemon, on that node or on a copy of it.
  State once(int id, bool is_copy = false) {
    Node_Settings settings = settings_of(id);
    settings.asks_for_votes = false;
    if (is_copy) settings.instance = "copy";
    World process(settings, {}, {}, {});
    process.now = now;
    connect(process, id);
    for (int turn = 0; turn < 2; ++turn) process.look(facts_of(id));
    REQUIRE(process.node.settled());
    return process.node.get_state();
  }

  std::map<int, Database> databases;
  std::map<int, Voter_Lists> stored;  // of a daemon that has been stopped
  std::set<std::pair<int, int>> cut;  // the lower node_id first
  std::map<int, Time> served;         // for how long each node has been Primary
  Time now = 1000s;

 private:
  Node_Settings settings_of(int id) const {
    Node_Settings settings = World::named("n" + std::to_string(id), timing_);
    settings.instance = "i" + std::to_string(id);
    return settings;
  }

  void start(int id, const Grant& lease) {
    const Voter_Lists known =
        stored.contains(id) ? *parse_held(print_held(stored[id]), false) : Voter_Lists();
    auto& daemon = daemons_[id];
    daemon = std::make_unique<World>(
        settings_of(id), Grant_Store{[lease] { return lease; }, nullptr}, History{}, known);
    daemon->now = now;
    daemon->stored = known;
    connect(*daemon, id);
  }

  void connect(World& process, int id) {
    process.answers = [this, id](const std::string& peer, const std::string& target) {
      return ask(id, peer[1] - '0', target);
    };
  }

  Http_Reply ask(int from, int to, const std::string& target) {
    if (cut.contains(std::minmax(from, to)) || !daemons_.contains(to))
      return {0, {}, Cause::timed_out};
    Repmgr_Node& node = (*this)[to].node;
    const Params params = parameters_of(target);
    const Answer said = target.starts_with("/primary") ? get_reported_primary(node, params)
                        : target.starts_with("/lists") ? get_lists(node, params)
                                                       : get_reported_state(node, params);
    return {said.status, said.body, {}};
  }

  Facts facts_of(int id) {
    const Database& database = databases[id];
    if (database.down != Cause::none) return {.problem = {"it does not answer", database.down}};
    std::vector<Node> rows = {make_node(1, "n1", "standby", "east"),
                              make_node(2, "n2", "standby", site_of_n2_),
                              make_node(3, "n3", "witness", "east")};
    rows[static_cast<std::size_t>(database.names - 1)].type = "primary";
    std::erase_if(rows, [&](const Node& row) { return row.id == database.unlisted; });
    Facts facts = make_facts(rows, database.names != id && id != 3);
    facts.system = database.system;
    if (database.refuses_logins) facts.login_problem = {"new clients hang", Cause::silent};
    facts.replication.known = true;
    facts.replication.timeline = database.timeline;
    facts.replication.position = facts.replication.stored = 100;
    if (id == 1 && databases[2].names == 1) {
      Attached_Standby& row = facts.replication.standbys.emplace_back();
      row.name = "n2";
      row.flushed = 100;
    }
    return facts;
  }

  Timing timing_;
  std::string site_of_n2_;
  std::map<int, std::unique_ptr<World>> daemons_;
  std::map<int, Grant> leases_;
};

// East loses power, and n2 takes over.
void lose_east(Site_Cluster& nodes) {
  for (const int id : {1, 3}) nodes.power_off(id);
  nodes.pass(6s);
  nodes.promote(2);
  nodes.pass(300ms);
  REQUIRE(nodes.is_primary(2));
}

// n2 becomes Primary while it is cut off from east, and the links are then restored.
void drill_in_west(Site_Cluster& nodes) {
  nodes.cut = {{1, 2}, {2, 3}};
  nodes.pass(6s);
  nodes.promote(2);
  nodes.pass(2s);
  nodes.cut.clear();
  nodes.pass(10s);
  REQUIRE((nodes.is_primary(1) && nodes.is_primary(2)));
}

void restart_server(Site_Cluster& nodes, int id) {
  nodes.databases[id].down = Cause::stopped;
  nodes.pass(500ms);
  nodes.databases[id].down = Cause::none;
  nodes.pass(300ms);
}

}  // namespace

TEST_SUITE_BEGIN("precedence");

TEST_CASE("the old primary of a lost site yields to the newer timeline, also when that is gone") {
  Site_Cluster nodes;
  lose_east(nodes);
  SUBCASE("west has run throughout") {}
  SUBCASE("the daemon in west has restarted") {
    nodes.restart_daemon(2);
  }
  SUBCASE("both sites boot at once") {
    nodes.power_off(2);
    nodes.boot(2);
  }
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(20s);
  CHECK(nodes.is_primary(2));
  CHECK(nodes.cause(1) == Cause::superseded);
  CHECK(nodes.report(1).yields_to == "n2");

  nodes.power_off(2);
  nodes.restart_daemon(1);
  nodes.pass(20s);
  CHECK(nodes.served[1] == 0s);
  nodes.forget_timeline(1);
  nodes.pass(1s);
  CHECK(nodes.is_primary(1));
  CHECK(nodes.report(1).yields_to.empty());
}

TEST_CASE("an old primary waits for the crash recovery of the newer one, until that is a standby") {
  Site_Cluster nodes;
  lose_east(nodes);
  nodes.power_off(2);
  nodes.databases[2].down = Cause::starting;
  for (const int id : {1, 2, 3}) nodes.boot(id);
  nodes.pass(30s);
  CHECK(nodes.served[1] == 0s);
  CHECK(nodes.cause(1) == Cause::superseded);
  // It has been rewound.
  nodes.databases[2] = {};
  nodes.pass(2s);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("an old primary waits while the server of the newer one is down") {
  Site_Cluster nodes;
  lose_east(nodes);
  nodes.databases[2].down = Cause::stopped;
  nodes.pass(1s);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(10s);
  SUBCASE("its daemon runs throughout") {}
  SUBCASE("its host reboots, and so does the old primary's daemon") {
    nodes.power_off(2);
    nodes.pass(10s);
    nodes.restart_daemon(1);
    nodes.pass(10s);
    nodes.boot(2);
  }
  SUBCASE("--forget-timeline has run on the old primary while the newer one was running") {
    nodes.databases[2].down = Cause::none;
    nodes.databases[1].down = Cause::stopped;
    nodes.pass(5s);
    nodes.forget_timeline(1);
    nodes.pass(2s);
    nodes.databases[2].down = Cause::stopped;
    nodes.pass(2s);
    nodes.databases[1].down = Cause::none;
  }
  nodes.pass(10s);
  CHECK(nodes.served[1] == 0s);
  CHECK(nodes.cause(1) == Cause::superseded);
  CHECK(nodes.report(1).decision.reason.contains("may have commits"));
  nodes.databases[2].down = Cause::none;
  nodes.pass(2s);
  CHECK(nodes.is_primary(2));
}

TEST_CASE("a primary that was given up does not resume beside its successor") {
  Site_Cluster nodes;
  lose_east(nodes);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(10s);
  const auto prefer_n1 = [&] {
    nodes.pass(2s);
    nodes.forget_timeline(1);
    nodes.pass(3s);
    REQUIRE(nodes.is_primary(1));
    nodes.served.clear();
  };
  SUBCASE("its server was stopped") {
    nodes.databases[2].down = Cause::stopped;
    prefer_n1();
  }
  SUBCASE("its host was powered off, and its server is up before its daemon") {
    nodes.power_off(2);
    prefer_n1();
    nodes.boot(2);
  }
  SUBCASE("it reaches only the witness") {
    nodes.databases[2].down = Cause::stopped;
    nodes.cut = {{1, 2}};
    prefer_n1();
  }
  nodes.databases[2].down = Cause::none;
  nodes.pass(20s);
  CHECK(nodes.served[2] == 0s);
  CHECK(nodes.cause(2) == Cause::void_promotion);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("--forget-timeline outlasts a restart of the daemon, until the node is Primary") {
  Site_Cluster nodes;
  lose_east(nodes);
  nodes.databases[2].down = Cause::stopped;
  nodes.boot(1);
  nodes.pass(5s);
  nodes.forget_timeline(1);
  nodes.pass(1s);
  nodes.restart_daemon(1);
  nodes.boot(3);
  nodes.pass(8s);
  CHECK(nodes.is_primary(1));
  CHECK_FALSE(nodes[1].stored.voted.standing.is_preferred);
}

TEST_CASE("a daemon that starts without its server finds its successor at the stored addresses") {
  Site_Cluster nodes;
  drill_in_west(nodes);
  nodes.power_off(2);
  nodes.databases[2].down = Cause::starting;
  nodes.boot(2);
  nodes.pass(3s);
  restart_server(nodes, 1);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("--forget-timeline on a stopped node gives it no preference beside a Primary") {
  Site_Cluster nodes;
  drill_in_west(nodes);
  nodes.power_off(2);
  nodes.databases[2].down = Cause::stopped;
  nodes.boot(2);
  nodes.pass(3s);
  nodes.forget_timeline(2);
  nodes.pass(3s);
  CHECK_FALSE(nodes[2].stored.voted.standing.is_preferred);
}

TEST_CASE("the newer of two primaries keeps its claim if both servers stop together") {
  Site_Cluster nodes;
  drill_in_west(nodes);
  for (const int id : {1, 2}) nodes.databases[id].down = Cause::stopped;
  nodes.pass(5s);
  nodes.databases[1].down = Cause::none;
  nodes.pass(5s);
  CHECK(nodes.cause(1) == Cause::superseded);
}

TEST_CASE("a restart of the daemon continues only a quorum that the node had") {
  Site_Cluster nodes;
  nodes.cut = {{1, 2}, {1, 3}};
  nodes.pass(6s);
  nodes.promote(2);
  nodes.pass(2s);
  REQUIRE(nodes.is_primary(2));
  nodes.served.clear();
  nodes.stop_daemon(1);
  nodes.cut.clear();
  nodes.start_daemon(1);
  nodes.pass(5s);
  CHECK(nodes.served[1] == 0s);
  CHECK(nodes.cause(1) == Cause::superseded);
}

TEST_CASE("the standing that version 3.0 has stored opens, and its Primary keeps the quorum") {
  const auto read = [](const Json& standing) {
    Json file = Json::parse(print_held({}));
    file["voted"]["standing"] = standing;
    const auto lists = parse_held(dump(file), false);
    REQUIRE(lists);
    return lists->voted.standing;
  };
  CHECK(read({{"served", 1}, {"newer", 0}, {"voided", 0}, {"yieldsTo", 0}}) ==
        Standing{.served_timeline = 1, .has_quorum = true});
  CHECK(
      read({{"served", 1}, {"newer", 2}, {"voided", 3}, {"yieldsTo", 4}}) ==
      Standing{.served_timeline = 1, .newer_timeline = 2, .void_timeline = 3, .yields_to_node = 4});

  for (const Standing& standing :
       {Standing{.served_timeline = 1}, Standing{.awaited_timeline = 2, .is_preferred = true}}) {
    Voter_Lists lists;
    lists.voted.standing = standing;
    const Json written = Json::parse(print_held(lists))["voted"]["standing"];
    CHECK(read(written) == standing);
    // After a rollback, the previous release requires these keys.
    for (const char* key : {"served", "newer", "voided", "yieldsTo"})
      CHECK(written.at(key).is_number_unsigned());
  }
}

TEST_CASE("--forget-timeline overrides only a node that is stopped, however recently") {
  Site_Cluster nodes;
  lose_east(nodes);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(10s);
  nodes.forget_timeline(1);
  nodes.pass(10s);
  CHECK(nodes.served[1] == 0s);

  nodes.databases[2].down = Cause::stopped;
  nodes.pass(100ms);
  nodes.forget_timeline(1);
  nodes.pass(2s);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("a witness that was restored from a snapshot does not bring the old primary back") {
  Site_Cluster nodes(default_timing, "east");
  const Voter_Lists snapshot = nodes[3].stored;
  nodes.power_off(1);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.pass(8s);
  REQUIRE(nodes.is_primary(2));
  nodes.power_off(3);
  nodes.pass(5s);
  nodes.restart_daemon(2);
  nodes.stored[3] = snapshot;
  nodes.databases[3].names = 1;
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(30s);
  CHECK(nodes.served[1] == 0s);
  CHECK(nodes.cause(1) == Cause::superseded);

  SUBCASE("the witness is registered with the newer primary") {
    nodes.databases[3].names = 2;
    nodes.pass(6s);
    CHECK(nodes.is_primary(2));
  }
  SUBCASE("the operator gives its commits up with --lost") {
    nodes.power_off(2);
    nodes[1].node.tell({Lost_Declaration{{"n2"}, "now"}});
    nodes.pass(10s);
    CHECK(nodes.is_primary(1));
  }
}

TEST_CASE("a promotion waits while another site has a primary, and then is void for good") {
  for (const Timing& timing : {default_timing, tolerant_timing}) {
    Site_Cluster nodes(timing);
    nodes.cut.insert({1, 2});
    nodes.pass(5s);
    nodes.promote(2);
    nodes.pass(time_until_void(timing) - 1s);
    CHECK(nodes.cause(2) == Cause::other_site);
    CHECK(nodes.report(2).yields_to == "n1");
    nodes.pass(3s);
    CHECK(nodes.cause(2) == Cause::void_promotion);
    CHECK(nodes.report(2).overtaken == std::vector<std::string>{"n2"});
    CHECK(nodes.report(2).overtaken_by == "n1");

    // A void node delays no restart of the primary, and takes no witness from it.
    nodes.databases[3].names = 2;
    nodes.pass(15s);
    nodes.cut.clear();
    restart_server(nodes, 1);
    CHECK(nodes.is_primary(1));

    for (const int id : {1, 2, 3}) nodes.power_off(id);
    nodes.boot(2);
    nodes.pass(30s);
    CHECK(nodes.served[2] == 0s);
    nodes.forget_timeline(2);
    nodes.pass(1s);
    CHECK(nodes.is_primary(2));
  }
}

TEST_CASE("neither a restart of a daemon nor a lost reply ends the wait for another site") {
  Site_Cluster nodes;
  nodes.cut.insert({1, 2});
  nodes.pass(5s);
  nodes.promote(2);
  nodes.pass(3s);
  SUBCASE("its own daemon, whose first answers take time") {
    nodes.restart_daemon(2);
    nodes[2].hold = true;
    nodes.pass(100ms);
    nodes[2].release("n2");
    nodes.pass(400ms);
    nodes[2].hold = false;
    nodes[2].release();
  }
  SUBCASE("the daemon of the witness") {
    nodes.stop_daemon(3);
    nodes.pass(1500ms);
    nodes.start_daemon(3);
  }
  nodes.pass(15s);
  CHECK(nodes.served[2] == 0s);
  CHECK(nodes.cause(2) == Cause::void_promotion);
}

TEST_CASE("a promotion waits for a primary of which its database has no row") {
  Site_Cluster nodes;
  nodes.promote(2);
  nodes.databases[2].unlisted = 1;
  nodes.stop_daemon(2);
  nodes.start_daemon(2);
  nodes.pass(15s);
  CHECK(nodes.served[2] == 0s);
  CHECK(nodes.cause(2) == Cause::void_promotion);
}

TEST_CASE("a promotion does not wait for the next regular report of a primary that has stopped") {
  for (Time phase = 0s; phase < 1s; phase += 100ms) {
    Site_Cluster nodes;
    nodes.pass(phase);
    nodes.databases[1].down = Cause::stopped;
    nodes.pass(100ms);
    nodes.promote(2);
    nodes.pass(200ms);
    CHECK(nodes.is_primary(2));
  }
}

TEST_CASE("a switchover to another site and back does not wait") {
  Site_Cluster nodes(tolerant_timing);
  int timeline = 1;
  for (const auto& [from, to] : {std::pair(1, 2), std::pair(2, 1)}) {
    nodes.databases[from].down = Cause::stopped;
    nodes.pass(100ms);
    nodes.promote(to, ++timeline);
    nodes.databases[3].names = to;
    nodes.pass(500ms);
    CHECK(nodes.is_primary(to));
    nodes.databases[from] = {.names = to, .timeline = timeline};
    nodes.pass(20s);
  }
}

TEST_CASE("a primary that fails just before the promotion does not make it void") {
  Site_Cluster nodes(tolerant_timing);
  nodes.power_off(1);
  nodes.promote(2);
  nodes.pass(6s);
  CHECK(nodes.is_primary(2));
}

TEST_CASE("a drill in another site does not touch the primary, and leaves nothing behind") {
  Site_Cluster nodes;
  const Time began = nodes.now;
  drill_in_west(nodes);
  nodes.restart_daemon(1);
  nodes.pass(3s);
  CHECK(nodes.served[1] >= nodes.now - began - 100ms);

  SUBCASE("its server is stopped") {
    nodes.databases[2].down = Cause::stopped;
  }
  SUBCASE("it is being restored as a standby") {
    nodes.databases[2].down = Cause::stopped;
    nodes.pass(2s);
    nodes.databases[2].down = Cause::starting;
  }
  SUBCASE("it has rejoined") {
    nodes.databases[2] = {};
  }
  nodes.pass(2s);
  restart_server(nodes, 1);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("a node that has rejoined has not been Primary on a timeline whose number it reuses") {
  Site_Cluster nodes;
  drill_in_west(nodes);
  nodes.databases[2] = {};
  nodes.pass(5s);
  nodes.promote(2);
  nodes.pass(2s);
  CHECK(nodes.cause(2) == Cause::other_site);
}

TEST_CASE("a primary that admits no clients gives way to a promotion in another site") {
  Site_Cluster nodes;
  nodes.databases[1].refuses_logins = true;
  nodes.promote(2);
  nodes.pass(20s);
  CHECK(nodes.is_primary(2));
  CHECK(nodes.cause(1) == Cause::superseded);
}

TEST_CASE("a primary that admits no clients does not give way to a drill or a void promotion") {
  Site_Cluster nodes;
  SUBCASE("a drill") {
    drill_in_west(nodes);
  }
  SUBCASE("a void promotion") {
    nodes.promote(2);
    nodes.pass(15s);
  }
  nodes.databases[1].refuses_logins = true;
  nodes.pass(5s);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("a node that was declared lost holds nobody back when it returns with its claim") {
  Site_Cluster nodes;
  lose_east(nodes);
  nodes.power_off(2);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(10s);
  nodes[1].node.tell({Lost_Declaration{{"n2"}, "now"}});
  nodes.pass(10s);
  nodes.cut = {{1, 2}, {2, 3}};
  nodes.boot(2);
  nodes.pass(10s);
  nodes.cut.clear();
  nodes.pass(3s);
  REQUIRE(nodes.is_primary(2));
  restart_server(nodes, 1);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("a restore of the whole cluster needs only --forget-timeline") {
  Site_Cluster nodes;
  lose_east(nodes);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(10s);
  nodes.databases[2] = {};
  nodes.pass(2s);
  for (const int id : {1, 2, 3}) nodes.forget_timeline(id);
  nodes.pass(2s);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("a daemon of another cluster is no evidence") {
  Site_Cluster nodes;
  nodes.databases[2].system = 8;
  nodes.pass(6s);
  nodes.databases[2].names = nodes.databases[2].timeline = 2;
  nodes.pass(6s);
  CHECK(nodes.report(2).yields_to.empty());
  nodes.pass(2s);
  restart_server(nodes, 1);
  CHECK(nodes.is_primary(1));
}

TEST_CASE("--once without a daemon says Primary on the primary, and not on a copy of it") {
  Site_Cluster nodes;
  CHECK(nodes.once(1, true) == State::unknown);
  nodes.stop_daemon(1);
  for (const Time pause : {0s, 10s}) {
    nodes.pass(pause);
    CHECK(nodes.once(1) == State::primary);
  }
}

TEST_CASE("--once without a daemon does not say Primary beside the primary") {
  std::string site;
  SUBCASE("of its own site") {
    site = "east";
  }
  SUBCASE("of another site") {
    site = "west";
  }
  Site_Cluster nodes(default_timing, site);
  nodes.stop_daemon(2);
  nodes.promote(2);
  nodes.pass(10s);
  if (site == "east") nodes.databases[3].names = 2;
  nodes.pass(1s);
  REQUIRE(nodes.is_primary(1));
  CHECK(nodes.once(2) == State::unknown);
  if (site == "west") return;

  // The record of the void promotion outlasts the lease.
  nodes.stop_daemon(1);
  nodes.pass(10s);
  CHECK(nodes.once(2) == State::unknown);
  CHECK(nodes.once(1) == State::primary);
  CHECK(get_reported_primary(nodes[3].node, {}).body == R"({"Primary":"n2"})");
}

TEST_CASE("a candidate says why the vote of a voter without a stored membership is not enough") {
  Site_Cluster nodes(default_timing, "east");
  for (const int id : {1, 3}) nodes.power_off(id);
  nodes.stored.erase(3);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.boot(3);
  nodes.pass(10s);
  REQUIRE_FALSE(nodes.is_primary(2));
  const std::string decision = describe_decision(nodes.report(2));
  CHECK(decision.contains("2 of 3 votes, 3 needed"));
  CHECK(decision.contains("n3 votes for n2 (it has lost its stored membership"));
}

TEST_CASE("a voter that has just booted says that it waits for earlier leases") {
  Site_Cluster nodes;
  for (const int id : {1, 3}) nodes.power_off(id);
  for (const int id : {1, 3}) nodes.boot(id);
  nodes.pass(2s);
  const std::vector<Voter> voters = nodes.report(1).voters;
  REQUIRE(voters.size() == 2);
  for (const Voter& voter : voters) CHECK(voter.why.cause() == Cause::unknown_lease);
}

TEST_SUITE_END();
