// One history: nodes that answer each other, of which one is promoted while another one serves.

#include <doctest/doctest.h>

#include <memory>
#include <set>
#include <string>

#include "base/file.hpp"
#include "daemon/api/endpoints.hpp"
#include "node/peers/wire.hpp"
#include "tests/world.hpp"

using namespace primgr;

namespace {

// n1 is the primary, n2 its standby, and n3 a standby or a witness. The primary writes without a
// pause, unless `is_idle` is set. They have one clock.
class Overtaking_Cluster {
 public:
  struct Database {
    int names = 1;  // as primary
    bool up = true, promoting = false;
    std::uint64_t system = 7;
    bool refuses_logins = false;
  };

  explicit Overtaking_Cluster(const std::string& third = "standby",
                              const Timing& timing = default_timing)
      : third_(third), timing_(timing) {
    for (const int id : {1, 2, 3}) start(id, known_site(3), Grant{});
    pass(3s);
    REQUIRE(primary() == 1);
  }

  World& operator[](int id) { return *daemons_.at(id); }
  void stop_daemon(int id) {
    stored_[id] = (*this)[id].stored;
    daemons_.erase(id);
  }
  void power_off(int id) {
    stop_daemon(id);
    databases[id].up = false;
  }
  // `lease`: the contents of its state_file, which a reboot erases.
  void boot(int id, const std::optional<Grant>& lease = std::nullopt) {
    databases[id].up = true;
    start(id, *parse_held(print_held(stored_.at(id)), false), lease);
  }
  void isolate(int id) {
    for (const int other : {1, 2, 3}) {
      if (other != id) cut.insert(std::minmax(id, other));
    }
  }
  void promote(int id) { databases[id] = {.names = id}; }
  void pass(Time time) {
    for (const Time end = now + time; now < end; now += 100ms) {
      if (!is_idle) ++wal_;
      for (auto& [id, daemon] : daemons_) daemon->now = now;
      for (auto& [id, daemon] : daemons_) daemon->look(facts_of(id));
      if (const int id = primary()) served[id] += 100ms;
    }
  }
  // The node_id of the Primary; 0: there is none.
  int primary() {
    for (auto& [id, daemon] : daemons_) {
      if (daemon->node.get_state() == State::primary) return id;
    }
    return 0;
  }
  primgr::Report report(int id) { return (*this)[id].node.get_report(); }

  std::map<int, Database> databases;
  std::set<std::pair<int, int>> cut;  // the lower node_id first
  std::map<int, Time> served;         // for how long each node has been Primary
  bool is_idle = false;
  Time now = 1000s;

 private:
  bool reaches(int a, int b) const { return !cut.contains(std::minmax(a, b)); }

  void start(int id, const Voter_Lists& known, const std::optional<Grant>& lease) {
    auto& daemon = daemons_[id];
    daemon =
        std::make_unique<World>(World::named("n" + std::to_string(id), timing_),
                                Grant_Store{[lease] { return lease; }, nullptr}, History{}, known);
    daemon->now = now;
    daemon->stored = known;
    daemon->answers = [this, id](const std::string& peer, const std::string& target) {
      return ask(id, peer[1] - '0', target);
    };
  }

  Http_Reply ask(int from, int to, const std::string& target) {
    if (!reaches(from, to) || !daemons_.contains(to)) return {0, {}, Cause::timed_out};
    Repmgr_Node& node = (*this)[to].node;
    const Params params = parameters_of(target);
    const Answer said = target.starts_with("/primary") ? get_reported_primary(node, params)
                        : target.starts_with("/lists") ? get_lists(node, params)
                                                       : get_reported_state(node, params);
    return {said.status, said.body, {}};
  }

  Facts facts_of(int id) {
    const Database& database = databases[id];
    if (!database.up) return {};
    std::vector<Node> rows = {make_node(1, "n1"), make_node(2, "n2"), make_node(3, "n3", third_)};
    rows[static_cast<std::size_t>(database.names - 1)].type = "primary";
    const auto is_standby = [&](int of) {
      return databases[of].names != of && (of != 3 || third_ != "witness");
    };
    Facts facts = make_facts(rows, is_standby(id));
    facts.system = database.system;
    if (database.refuses_logins) facts.login_problem = {"new clients hang", Cause::silent};
    facts.notes.promotion_pending = database.promoting;
    Replication& replication = facts.replication;
    replication.known = true;
    replication.timeline = database.names;
    replication.position = replication.stored = wal_;
    for (const int other : {1, 2, 3}) {
      const Database& its = databases[other];
      if (is_standby(other) && its.names == id && its.up && !its.promoting && reaches(id, other)) {
        flushed_[{id, other}] = is_idle ? wal_ : wal_ - 1;
      }
      // The row of a standby that is gone stays, as until wal_sender_timeout.
      if (!flushed_.contains({id, other})) continue;
      Attached_Standby& row = replication.standbys.emplace_back();
      row.name = "n" + std::to_string(other);
      row.flushed = flushed_[{id, other}];
    }
    return facts;
  }

  std::string third_;
  Timing timing_;
  std::map<int, std::unique_ptr<World>> daemons_;
  std::map<int, Voter_Lists> stored_;
  std::map<std::pair<int, int>, Lsn> flushed_;
  Lsn wal_ = 100;
};

using Names = std::vector<std::string>;

}  // namespace

TEST_SUITE_BEGIN("overtaking");

TEST_CASE("a promotion behind a broken link is void, and the witness stays with the primary") {
  Overtaking_Cluster nodes("witness");
  nodes.cut.insert({1, 2});
  nodes.promote(2);
  nodes.pass(6s);
  nodes.cut.clear();
  nodes.pass(2s);
  CHECK(nodes.report(3).overtaken == Names{"n2"});
  CHECK(nodes.report(3).overtaken_by == "n1");
  CHECK(nodes[3].logged("the promotion of n2 is void") == 1);

  nodes.databases[1].up = false;
  nodes.databases[3].names = 2;
  SUBCASE("the primary's server restarts") {}
  SUBCASE("all hosts reboot") {
    for (const int id : {1, 2, 3}) nodes.power_off(id);
    for (const int id : {2, 3, 1}) nodes.boot(id);
    nodes.databases[1].up = false;
  }
  nodes.pass(20s);
  CHECK(nodes.served[2] == 0s);
  CHECK(nodes.report(2).voters.at(2).why.cause() == Cause::overtaken);
  nodes.databases[1].up = true;
  nodes.pass(300ms);
  CHECK(nodes.primary() == 1);
}

TEST_CASE("a promotion that no daemon has seen is void when its host returns") {
  Overtaking_Cluster nodes;
  nodes.databases[1].up = false;
  nodes.pass(3s);
  nodes.promote(2);
  nodes.power_off(2);
  nodes.databases[1].up = true;
  nodes.pass(6s);
  nodes.boot(2);
  nodes.databases[3].names = 2;
  nodes.served.clear();
  nodes.pass(20s);
  CHECK(nodes.served[1] == 20s);

  SUBCASE("a standby that has followed it is void too") {
    nodes.power_off(1);
    nodes.promote(3);
    nodes.databases[2].names = 3;
    nodes.pass(20s);
    CHECK(nodes.primary() == 0);
  }
  SUBCASE("the operator can choose it") {
    nodes.databases[1].up = false;
    nodes.pass(10s);
    REQUIRE(nodes.primary() == 0);
    nodes[3].node.tell({{}, true});
    nodes.pass(1s);
    CHECK(nodes.primary() == 2);
    nodes.pass(2s);
    CHECK(nodes[1].stored.voted.overtaken.empty());
  }
  SUBCASE("it can take over again once it has been rejoined") {
    nodes.databases[2].names = nodes.databases[3].names = 1;
    nodes.pass(2s);
    CHECK(nodes[3].stored.voted.overtaken.empty());
    nodes.databases[1].up = false;
    nodes.promote(2);
    nodes.databases[3].names = 2;
    nodes.pass(2s);
    CHECK(nodes.primary() == 2);
  }
  SUBCASE("it stays void when the operator removes it from the membership") {
    nodes.isolate(2);
    nodes[1].node.tell({Lost_Declaration{{"n2"}, "now"}});
    nodes.pass(10s);
    REQUIRE(nodes.report(1).votes.of == 2);
    CHECK(nodes.report(3).overtaken == Names{"n2", "n3"});
    CHECK(nodes.primary() == 1);
  }
  SUBCASE("a major upgrade begins another history") {
    nodes.databases[1].up = false;
    nodes.databases[3].system = 8;
    nodes.pass(1s);
    CHECK(nodes.report(3).overtaken.empty());
  }
}

TEST_CASE("a standby that only lagged, or whose daemon was down, is not void") {
  Overtaking_Cluster nodes;
  SUBCASE("it was cut off from the primary") {
    nodes.cut.insert({1, 2});
    nodes.pass(30s);
    CHECK(nodes[3].stored.voted.overtaken.empty());
    nodes.power_off(1);
    nodes.promote(2);
  }
  SUBCASE("it was cut off from all nodes until long after its promotion") {
    nodes.isolate(2);
    nodes.pass(30s);
    nodes.power_off(1);
    nodes.promote(2);
    nodes.pass(30s);
    nodes.cut.clear();
  }
  SUBCASE("its host was down, and returns after the primary has failed") {
    nodes.power_off(2);
    nodes.pass(30s);
    nodes.power_off(1);
    nodes.power_off(3);
    nodes.boot(3);
    nodes.boot(2);
    nodes.pass(1s);
    nodes.promote(2);
  }
  SUBCASE("its daemon was down") {
    nodes.stop_daemon(2);
    nodes.pass(30s);
    nodes.power_off(1);
    nodes.promote(2);
    nodes.pass(5s);
    nodes.boot(2);
  }
  nodes.databases[3].names = 2;
  nodes.pass(5s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE("on an idle primary, the bound counts from the first WAL that a cut-off standby lacks") {
  Overtaking_Cluster nodes("witness");
  nodes.is_idle = true;
  nodes.pass(2s);
  nodes.cut.insert({1, 2});
  nodes.promote(2);
  nodes.pass(30s);
  CHECK(nodes.report(3).overtaken.empty());

  nodes.is_idle = false;
  SUBCASE("the writes go on") {}
  SUBCASE("there is one commit") {
    nodes.pass(100ms);
    nodes.is_idle = true;
  }
  nodes.pass(6s);
  nodes.databases[1].up = false;
  nodes.databases[3].names = 2;
  nodes.pass(20s);
  CHECK(nodes.report(3).overtaken == Names{"n2"});
  CHECK(nodes.served[2] == 0s);
}

TEST_CASE("the standby of an idle primary can take over although its daemon was down") {
  Overtaking_Cluster nodes("witness");
  nodes.is_idle = true;
  nodes.stop_daemon(2);
  nodes.pass(30s);
  nodes.power_off(1);
  nodes.promote(2);
  nodes.boot(2);
  nodes.databases[3].names = 2;
  nodes.pass(10s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE("within the grace period the cluster goes forward") {
  Overtaking_Cluster nodes;
  SUBCASE("a node is promoted beside the running primary") {
    nodes.promote(2);
    nodes.pass(3s);
  }
  SUBCASE("the old primary returns for a moment") {
    nodes.databases[1].up = false;
    nodes.pass(1s);
    nodes.promote(2);
    nodes.power_off(2);
    nodes.pass(10s);
    nodes.databases[1].up = true;
    nodes.pass(1500ms);
    REQUIRE(nodes.primary() == 1);
    nodes.power_off(1);
    nodes.boot(2);
  }
  nodes.databases[3].names = 2;
  nodes.pass(6s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE("a long lease does not let an overtaken promotion win") {
  Overtaking_Cluster nodes("witness", tolerant_timing);
  nodes.cut.insert({1, 2});
  nodes.promote(2);
  nodes.pass(7s);
  nodes.cut.clear();
  nodes.databases[1].up = false;
  nodes.databases[3].names = 2;
  nodes.pass(30s);
  CHECK(nodes.served[2] == 0s);
  nodes.databases[1].up = true;
  nodes.pass(300ms);
  CHECK(nodes.primary() == 1);
}

TEST_CASE("a primary that is cut off voids no promotion while its votes run out") {
  Overtaking_Cluster nodes("standby", tolerant_timing);
  nodes.isolate(1);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.pass(5s);
  REQUIRE(nodes.primary() == 1);
  SUBCASE("it stays cut off") {}
  SUBCASE("the network heals") {
    nodes.cut.clear();
  }
  nodes.pass(10s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE("a primary that was cut off votes for its successor once it has been rejoined") {
  Overtaking_Cluster nodes("witness", tolerant_timing);
  nodes.isolate(1);
  nodes.pass(10s);
  CHECK(nodes[1].stored.voted.overtaken.empty());
  nodes.power_off(1);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.pass(10s);
  REQUIRE(nodes.primary() == 2);

  nodes.power_off(3);
  nodes.pass(20s);
  nodes.stop_daemon(2);
  nodes.boot(2);
  nodes.cut.clear();
  nodes.databases[1].names = 2;
  nodes.boot(1);
  nodes.pass(20s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE("a standby whose daemon was down when the primary was cut off takes over") {
  Timing timing = default_timing;
  SUBCASE("the fast timing") {}
  SUBCASE("the tolerant timing") {
    timing = tolerant_timing;
  }
  bool was_recorded = false;
  for (Time phase = 0s; phase < 1s; phase += 100ms) {
    Overtaking_Cluster nodes("witness", timing);
    nodes.stop_daemon(2);
    nodes.pass(10s + phase);
    nodes.isolate(1);
    nodes.pass(10s);
    if (!nodes[1].stored.voted.overtaken.empty()) was_recorded = true;
    nodes.promote(2);
    nodes.databases[3].names = 2;
    nodes.boot(2);
    nodes.pass(20s);
    CHECK(nodes.primary() == 2);

    nodes.cut.clear();
    nodes.pass(5s);
    CHECK(nodes[1].stored.voted.overtaken.empty());
  }
  CHECK(was_recorded);  // otherwise nothing had to be cleared
}

TEST_CASE("a primary reports absent nodes only while its quorum is recent") {
  Node_Settings settings = World::named("n1", tolerant_timing);
  Time recent = 2900ms;
  std::string lease = "14000";
  SUBCASE("all nodes have one timing") {}
  SUBCASE("the voters have a shorter lease") {
    lease = "12000";
  }
  SUBCASE("a vote takes longer to renew") {
    settings.peer_timeout = 3s;
    recent = 3900ms;
  }
  World world(settings);
  Facts facts = make_facts(make_site(3));
  facts.replication.known = true;
  for (const char* voter : {"n2", "n3"}) {
    world.primaries[voter] = {200, R"({"Primary":"n1","lease":)" + lease + "}", ""};
    world.states[voter] = {202, R"({"state":"Standby"})", ""};
  }
  world.look(facts);
  world.pass(1s);
  world.primaries.clear();
  world.pass(recent);
  CHECK(report_of(world.node).absentees);
  world.pass(100ms);
  CHECK_FALSE(report_of(world.node).absentees);
  CHECK(world.node.get_state() == State::primary);
}

TEST_CASE("a promotion is void although the primary's quorum was not recent for a while") {
  Overtaking_Cluster nodes("witness", tolerant_timing);
  nodes.isolate(1);
  nodes.promote(2);
  nodes.pass(5s);
  nodes.cut.erase({1, 3});
  nodes.pass(2s);
  nodes.isolate(1);
  nodes.databases[3].names = 2;
  nodes.pass(30s);
  CHECK(nodes.served[2] == 0s);
}

TEST_CASE("a primary that returns waits 15 s for a promotion, and then overtakes it") {
  Overtaking_Cluster nodes;
  nodes.databases[1].up = false;
  nodes.pass(3s);
  SUBCASE("the promotion is pending") {
    nodes.databases[2].promoting = true;
  }
  SUBCASE("the promotion has finished") {
    nodes.promote(2);
  }
  nodes.pass(200ms);
  nodes.databases[1].up = true;
  nodes.served.clear();
  nodes.pass(14900ms);
  CHECK(nodes.served.empty());
  const Reason why = nodes.report(1).decision.reason;
  CHECK(why.cause() == Cause::awaits_promotion);
  CHECK(why.detail() == "n2");
  nodes.pass(300ms);
  REQUIRE(nodes.primary() == 1);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.served.clear();
  nodes.pass(20s);
  CHECK(nodes.served[1] == 20s);
}

TEST_CASE("a primary that waits gives way as soon as the voters follow the promoted node") {
  Overtaking_Cluster nodes;
  SUBCASE("its network returns") {
    nodes.isolate(1);
  }
  SUBCASE("it has recorded that node, which has followed since") {
    nodes.cut.insert({1, 2});
    nodes.pass(6s);
    REQUIRE(nodes.report(1).overtaken == Names{"n2"});
    nodes.databases[1].up = false;
  }
  nodes.pass(6s);
  nodes.promote(2);
  nodes.pass(200ms);
  nodes.cut.clear();
  nodes.databases[1].up = true;
  nodes.served.clear();
  nodes.pass(5s);
  nodes.databases[3].names = 2;
  nodes.pass(1s);
  CHECK(nodes.primary() == 2);
  CHECK(nodes.served[1] == 0s);
}

TEST_CASE("a primary that admits no new client overtakes no promotion") {
  Overtaking_Cluster nodes;
  nodes.databases[1].refuses_logins = true;
  nodes.pass(10s);
  REQUIRE(nodes.primary() == 1);
  nodes.promote(2);
  nodes.pass(2s);
  nodes.served.clear();
  nodes.pass(30s);
  CHECK(nodes.served.empty());
  nodes.databases[3].names = 2;
  nodes.pass(1s);
  CHECK(nodes.primary() == 2);
}

TEST_CASE(
    "a silent node delays a return by peer_timeout, but no failover and no daemon's restart") {
  const auto silent_n3 = [](World& world, const std::string& candidate) {
    world.names("n1", candidate);
    world.names("n2", candidate);
    world.hold = true;
  };
  const auto pass = [](World& world, const Facts& facts, Time time) {
    for (const Time end = world.now + time; world.now < end; world.now += 100ms) {
      world.look(facts);
      for (int round = 0; round < 2; ++round) {
        world.release("n1");
        world.release("n2");
        world.pass(0s);
      }
    }
    return world.node.get_state();
  };
  const Facts primary = make_facts(make_site(3));
  World returns;
  silent_n3(returns, "n1");
  CHECK(pass(returns, primary, 900ms) == State::unknown);
  CHECK(returns.changes.empty());
  CHECK(pass(returns, primary, 200ms) == State::primary);

  World restarted(World::named("n1"),
                  {[] {
                     return Grant{"n1", 1002s};
                   },
                   nullptr},
                  {}, returns.stored);
  silent_n3(restarted, "n1");
  CHECK(pass(restarted, primary, 100ms) == State::primary);

  World promoted(World::named("n2"));
  silent_n3(promoted, "n2");
  Facts facts = make_facts(make_site(3), true);
  pass(promoted, facts, 100ms);
  std::swap(facts.nodes[0].type, facts.nodes[1].type);
  facts.in_recovery = false;
  CHECK(pass(promoted, facts, 100ms) == State::primary);
}

TEST_CASE("a voter reports the last Primary that had its vote, also after a reboot") {
  Overtaking_Cluster nodes;
  nodes.power_off(1);
  nodes.promote(2);
  nodes.databases[3].names = 2;
  nodes.pass(8s);
  nodes.power_off(2);
  nodes.promote(3);
  nodes.power_off(3);
  nodes.boot(3);
  nodes.pass(8s);
  const Last_Vote vote = nodes.report(3).last_vote;
  CHECK(vote.system == "7");
  CHECK(vote.timeline == 2);
  CHECK(vote.primary == "n2");
  nodes[3].node.tell({{}, true});
  nodes.pass(1s);
  CHECK(nodes.report(3).last_vote.timeline == 0);
}

TEST_CASE("a file of voters is read with and without the record of overtaken nodes") {
  const std::string of_2_6 =
      R"({"version":"primgr 2","lists":[{"site":"default","system":"7","noted":[0,0],)"
      R"("current":{"number":[1,0,9],"carries":false,"members":[1,2,3]}}],"addresses":[],)"
      R"("lost":[],"voted":{"system":"7","timeline":4,"node":1},"lease":4000})";
  auto lists = parse_held(of_2_6, false);
  REQUIRE(lists);
  CHECK(lists->voted == Primary_Timeline{7, 4, 1});
  CHECK(Json::parse(print_held(*lists)) == Json::parse(of_2_6));

  lists->voted.overtaken = {2, 3};
  CHECK(parse_held(print_held(*lists), false) == lists);
  Json written = Json::parse(print_held(*lists));
  written["voted"]["overtaken"] = {3, 2};
  CHECK_FALSE(parse_held(dump(written), false));
}

TEST_CASE("a report of absent nodes counts only if it is whole") {
  State_Report report;
  report.state = State::primary;
  report.absentees = {{2, 3}, {3}};
  report.regular_role = {2h, 1};
  const auto read = [](const Answer& said) {
    return http_node_reports_state({said.status, said.body, {}});
  };
  CHECK(read(state_answer(report)).absentees == report.absentees);
  CHECK(read(state_answer(report)).regular_role->age == 2h);
  for (const char* absent : {"[3,2]", "[-1]", "[\"2\"]", "[4294967298]", "2", "null"}) {
    CAPTURE(absent);
    const std::string start = R"({"state":"Primary","unbound":null,"overtaken":[],"absent":)";
    CHECK_FALSE(read({200, start + absent + "}"}).absentees);
  }
  for (int id = 1'000'000'000; id < 1'000'000'090; ++id) report.absentees->absent.push_back(id);
  CHECK(state_answer(report).body.size() <= max_reply_size);
  CHECK_FALSE(read(state_answer(report)).absentees);
}

TEST_CASE("the guarantee's bound with each timing is the one in doc/guarantees.md") {
  for (const Timing& timing : {default_timing, tolerant_timing}) {
    const Time bound = longest_loss(timing, Node_Settings().refresh_interval);
    const auto seconds = std::chrono::ceil<std::chrono::seconds>(bound).count();
    CHECK(read_file("doc/guarantees.md").find("at most " + std::to_string(seconds) + " further") !=
          std::string::npos);
  }
}

TEST_SUITE_END();
