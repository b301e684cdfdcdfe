#include "node/core/core.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <new>
#include <set>
#include <sstream>
#include <thread>
#include <vector>

#include "node/core/journal.hpp"
#include "prove/core/encoding.hpp"
#include "tests/world.hpp"

using namespace primgr;

namespace {

constexpr Time start = 1000s;

Core make_core(const std::string& name, bool stores = false) {
  Core_Settings settings;
  settings.node_name = name;
  return {settings,
          Promise({settings.vote_lease, settings.check_delay}, Grant{},
                  stores ? std::optional(Grant{}) : std::nullopt),
          known_site(3)};
}

Effects look(Core& core, const Facts& facts, Time now) {
  Facts read = facts;
  read.asked_at = read.nodes_read_at = now;
  return step(core, Looked{read}, {now});
}

// All events of a turn, in order; returns the questions.
std::vector<Question> turn(Core& core, Time now) {
  std::vector<Question> asked;
  std::vector<Node> voters = core.asked_for_votes();
  std::erase_if(voters, [&](const Node& node) { return node.id == core.id; });
  for (const Phase phase : turn_phases) {
    Effects effects = step(core, Turn{phase, "own", false, voters}, {now});
    asked.insert(asked.end(), effects.ask.begin(), effects.ask.end());
    if (effects.store || effects.store_lists) step(core, Stored{effects.store, true}, {now});
  }
  return asked;
}

// All that decides what this core does from now on, as the search sees it.
std::string essence(const Core& core) {
  prove::Host_Settings settings;
  settings.lists = settings.reads = true;
  prove::Host host(settings, core.settings, {}, false, {});
  host.core = core;
  host.now = start;
  return prove::encode(host).bytes;
}

// The files of a pure unit: its own, and what they include.
std::set<std::string> files_behind(const std::string& file) {
  std::set<std::string> files, found = {file};
  while (!found.empty()) {
    const std::string next = *found.begin();
    found.erase(found.begin());
    if (!files.insert(next).second) continue;
    std::ifstream in(next);
    INFO(next);
    REQUIRE(in);
    for (std::string line; std::getline(in, line);) {
      if (!line.starts_with("#include \"")) continue;
      const std::string included = line.substr(10, line.rfind('"') - 10);
      if (!files.contains(included)) found.insert(included);
      const std::string unit = included.substr(0, included.size() - 3) + "cpp";
      if (std::ifstream(unit) && !files.contains(unit)) found.insert(unit);
    }
  }
  return files;
}

}  // namespace

TEST_SUITE_BEGIN("core");

TEST_CASE("the core has no clock, thread, lock, log, file or socket") {
  const std::set<std::string> allowed = {"algorithm",
                                         "array",
                                         "cctype",
                                         "charconv",
                                         "chrono",
                                         "climits",
                                         "cmath",
                                         "compare",
                                         "cstddef",
                                         "cstdint",
                                         "cstdio",
                                         "deque",
                                         "expected",
                                         "format",
                                         "functional",
                                         "initializer_list",
                                         "iterator",
                                         "limits",
                                         "list",
                                         "map",
                                         "new",
                                         "nlohmann/json.hpp",
                                         "nlohmann/json_fwd.hpp",
                                         "optional",
                                         "queue",
                                         "ranges",
                                         "set",
                                         "sstream",
                                         "stdexcept",
                                         "string",
                                         "string_view",
                                         "time.h",
                                         "utility",
                                         "variant",
                                         "vector"};
  std::set<std::string> files;
  for (const char* unit :
       {"node/core/core.cpp", "node/core/core_votes.cpp", "node/core/core_lists.cpp",
        "node/core/core_overtaking.cpp", "node/core/core_sites.cpp", "node/core/core_timelines.cpp",
        "node/core/journal.cpp"}) {
    files.merge(files_behind(unit));
  }
  CHECK(files.contains("node/rules/voting.cpp"));
  CHECK(files.contains("node/peers/wire.cpp"));
  // The one unit with a clock: boottime(), which none of the others may call.
  files.erase("base/time.cpp");
  files.erase("base/unslewed_clock.hpp");
  for (const std::string& file : files) {
    CAPTURE(file);
    CHECK((file.starts_with("node/") || file.starts_with("base/")));
    std::ifstream in(file);
    for (std::string line; std::getline(in, line);) {
      CAPTURE(line);
      if (line.starts_with("#include <")) {
        CHECK(allowed.contains(line.substr(10, line.rfind('>') - 10)));
      }
      for (const char* word :
           {"::now(", "boottime()", "clock_gettime(", "fopen(", "printf(stderr", "std::cerr"}) {
        if (file != "base/time.hpp") CHECK(line.find(word) == line.npos);
      }
    }
  }
}

TEST_CASE("the same events make equal cores, and a copy goes its own way") {
  Core core = make_core("n1");
  look(core, make_facts(make_site(3)), {start});
  const std::string before = essence(core);
  Core copy = core;
  const auto asked = turn(core, {start});
  CHECK(essence(core) != before);
  CHECK(essence(copy) == before);
  turn(copy, {start});
  CHECK(essence(copy) == essence(core));
  REQUIRE(asked.size() == 4);  // /primary and /state of n2 and n3
  CHECK(core.state_at({start}) == State::unknown);
  const Ballot ballot{.names = "n1"};
  for (Core* each : {&core, &copy}) {
    const Replied vote{Question_Kind::vote, 2, asked[0].number, true, false, ballot, start};
    CHECK(step(*each, vote, {start}).accepted);
    for (const Question& state : {asked[2], asked[3]}) step(*each, read_reply(state, {}), {start});
    turn(*each, {start});
    CHECK(each->state_at({start}) == State::primary);
    CHECK_FALSE(each->idle_time(start + 1s));               // and it says so to standbys
    CHECK(each->state_at({start, 10s}) == State::unknown);  // its clock stood still meanwhile
    CHECK(each->state_at({start + 3s}) == State::unknown);
  }
  CHECK(essence(copy) == essence(core));
}

TEST_CASE("a ballot leaves when its promise is stored, and none is given meanwhile") {
  Core core = make_core("n2", true);
  look(core, make_facts(make_site(3), true), {start});
  turn(core, {start});
  const Asked n1{request_to(core, "n1"), "t1"};
  Effects effects = step(core, n1, {start});
  REQUIRE(effects.store);
  CHECK_FALSE(effects.ballot);
  CHECK(effects.store->to == "n1");
  CHECK(effects.store->until == start + 5s);  // a quarter of a lease ahead
  CHECK(core.promise.unbound_since(start));   // nobody has heard of it
  CHECK(step(core, n1, {start}).busy);
  CHECK(step(core, Handed_Back{"n1", "t1", {}}, {start}).busy);
  const Grant stored = *effects.store;
  effects = step(core, Stored{stored}, {start});
  REQUIRE(effects.ballot);
  CHECK(effects.ballot->granted);
  CHECK(effects.ballot->token == "t1");
  CHECK_FALSE(core.promise.unbound_since(start));
  // Stored ahead, so the next one need not be.
  CHECK(step(core, Asked{request_to(core, "n1", "t1"), "t2"}, {start + 500ms}).ballot->granted);

  // A store that holds something else, or failed, stops votes.
  for (const std::optional<Grant>& saved : {std::optional(Grant{}), std::optional<Grant>()}) {
    const Asked later{request_to(core, "n1", "t1"), "t3"};
    REQUIRE(step(core, later, {start + 3s}).store);
    effects = step(core, Stored{saved}, {start + 3s});
    REQUIRE(effects.ballot);
    CHECK_FALSE(effects.ballot->stored);
    CHECK(effects.ballot->names.empty());
    CHECK_FALSE(core.promise.awaits_store());
  }
}

TEST_CASE("a node votes for itself by the rule by which it votes for others") {
  Core core = make_core("n1", true);
  look(core, make_facts(make_site(3)), {start});
  Effects effects = step(core, Turn{Phase::own_vote, "own"}, {start});
  REQUIRE(effects.store);
  CHECK_FALSE(core.members[1].vote);
  CHECK(step(core, Turn{Phase::own_vote, "own"}, {start}).busy);
  step(core, Turn{Phase::own_vote, "", true}, {start});
  CHECK(core.members[1].vote->why == "its lease cannot be stored in state_file");
  step(core, Stored{*effects.store}, {start});
  CHECK(core.members[1].vote->names == "n1");
  CHECK(core.members[1].held.token == "own");
  step(core, Turn{Phase::decision}, {start});
  // Bound to itself, it votes for no other.
  CHECK(step(core, Asked{request_to(core, "n2"), "t"}, {start}).ballot->names == "n1");
}

TEST_CASE("a list stands when it is stored, and nothing else is decided meanwhile") {
  Core core = make_core("n2");
  look(core, make_facts(make_site(3), true), {start});
  turn(core, {start});
  const lists::Number current = core.part()->held.current.number;
  const Candidacy numbers{{"default"}, {1, current, 7, {}}};
  const Asked asked{{"n1", "", numbers}, "t1"};
  Effects effects = step(core, asked, {start});
  REQUIRE(effects.ballot);
  CHECK(effects.ballot->granted);
  CHECK(effects.ballot->lists->vote);
  CHECK(effects.turn);  // n1 is asked for what it has to tell, at its own address
  std::vector<Question> questions = turn(core, {start});
  const auto found = std::find_if(questions.begin(), questions.end(), [](const Question& q) {
    return q.kind() == Question_Kind::lists;
  });
  REQUIRE(found != questions.end());
  CHECK(found->peer.name == "n1");
  lists::Served served;
  served.held = core.part()->held;
  served.round = 7;
  step(core, Replied{Question_Kind::lists, 1, found->number, true, false, Served_Lists{served, {}}},
       {start});
  CHECK(core.part()->held.noted.number == 0);

  for (const bool works : {false, true}) {
    const Time now = works ? start + 5s : start;
    effects = step(core, Turn{Phase::lists}, {now});
    REQUIRE(effects.store_lists);
    CHECK(core.awaits_store());
    CHECK(step(core, asked, {start}).busy);
    CHECK(step(core, Handed_Back{"n1", "t1", {}}, {start}).busy);
    CHECK(core.part()->held.noted.number == 0);
    step(core, Stored{{}, works}, {now});
    CHECK_FALSE(core.awaits_store());
    effects = step(core, asked, {start});
    REQUIRE(effects.ballot);
    CHECK(effects.ballot->granted);
    CHECK(effects.ballot->lists.has_value());
    if (works) break;
    CHECK(core.part()->held.noted.number == 0);  // and so it is told again
    core.members.hurry();
    for (const Question& question : turn(core, {start + 100ms})) {
      if (question.kind() != Question_Kind::lists) continue;
      step(core,
           Replied{Question_Kind::lists, 1, question.number, true, false, Served_Lists{served, {}}},
           {start});
    }
  }
  CHECK(core.part()->held.noted == lists::Round{7, 1});
}

TEST_CASE("a node that moved also needs the voters of a pending list of its former site") {
  const lists::List current{{{1, 0}, 1}, false, {1, 2}}, pending{{{2, 1}, 0}, false, {1, 2, 3}};
  const lists::List own{{{1, 0}, 2}, false, {3, 4, 5}};
  Voter_Lists known;
  known.held = {{{"a"}, current, pending, {}}, {{"b"}, own, {}, {}}};
  Core_Settings settings;
  settings.node_name = "n3";
  Core core{settings, Promise({settings.vote_lease, settings.check_delay}, Grant{}, std::nullopt),
            known};
  std::vector<Node> rows;
  for (int id = 1; id <= 5; ++id) {
    rows.push_back(make_node(id, "n" + std::to_string(id), "standby", id < 3 ? "a" : "b"));
  }
  look(core, make_facts(rows), start);
  const std::vector<Voter_List> required = core.required();
  REQUIRE(required.size() == 2);
  CHECK(members_of(required[0]) == own.members);
  CHECK(members_of(required[1]) == pending.members);
}

TEST_CASE("a new list begins a turn at once, also if it could not be stored") {
  Core core = make_core("n2");
  look(core, make_facts(make_site(3)), {start});
  turn(core, {start});
  core.saved = {};
  for (const bool is_new : {false, true}) {
    core.store_again_at.reset();
    REQUIRE(step(core, Turn{Phase::lists}, {start}).store_lists);
    if (is_new) core.storing->parts[0].held.current.number.round.number += 1;
    CHECK(step(core, Stored{{}, false}, {start}).turn == is_new);
  }
}

TEST_CASE("a store that timed out is repeated, also if its change has been undone since") {
  Core core = make_core("n1");
  look(core, make_facts(make_site(3)), start);
  turn(core, start);
  // The write may have reached the disk, and the next process would then continue this quorum.
  core.voted.last.standing.has_quorum = true;
  REQUIRE(step(core, Turn{Phase::lists}, {start}).store_lists);
  step(core, Stored{{}, false}, {start});
  core.voted.last.standing.has_quorum = false;
  CHECK_FALSE(step(core, Turn{Phase::lists}, {start}).store_lists);

  const Time later = core.store_again_at.value();
  const auto store = step(core, Turn{Phase::lists}, {later}).store_lists;
  REQUIRE(store);
  CHECK_FALSE(store->voted.standing.has_quorum);
  step(core, Stored{{}, true}, {later});
  CHECK_FALSE(step(core, Turn{Phase::lists}, {later}).store_lists);
}

TEST_CASE("a vote that comes while a list is stored counts after that") {
  Core core = make_core("n1");
  const Facts facts = make_facts(make_site(3));
  look(core, facts, {start});
  std::uint64_t asked = 0;
  for (const Question& question : turn(core, {start})) {
    if (question.kind() == Question_Kind::vote && question.peer.name == "n2")
      asked = question.number;
  }
  REQUIRE(asked);
  core.saved = {};
  REQUIRE(step(core, Turn{Phase::lists}, {start}).store_lists);
  const lists::Statement says{.current = core.part()->held.current.number, .vote = true};
  const Ballot ballot{.names = "n1", .lists = says};
  step(core, Replied{Question_Kind::vote, 2, asked, true, false, ballot, start}, {start});
  CHECK_FALSE(core.part()->campaign.reports.contains(2));
  step(core, Stored{{}, true}, {start});
  CHECK(core.part()->campaign.reports.contains(2));
}

TEST_CASE("a declaration of lost voters is pending until a store was tried") {
  Core core = make_core("n1");
  look(core, make_facts(make_site(3)), {start});
  const auto declare = [&](const std::vector<std::string>& names) {
    step(core, Told{Lost_Declaration{names, "then"}}, {start});
  };
  declare({"n2", "n3"});
  Time now = start;
  for (int asked = 0; asked < 2; ++asked, now += 1s) {
    for (const Question& question : turn(core, {now})) {
      step(core, read_reply(question, {}), {now});
    }
  }
  REQUIRE(step(core, Turn{Phase::lists}, {now}).store_lists);
  CHECK(core.lost.declared_at);
  CHECK(core.lost.voters.empty());
  step(core, Stored{{}, false}, {now});  // it is in effect all the same, and stored later
  CHECK_FALSE(core.lost.declared_at);
  CHECK(core.lost.voters.size() == 2);
  CHECK_FALSE(step(core, Turn{Phase::lists}, {now}).store_lists);
  now += 5s;
  REQUIRE(step(core, Turn{Phase::lists}, {now}).store_lists);
  step(core, Stored{{}, true}, {now});
  CHECK(core.saved.lost.size() == 2);

  // The operator changes the declaration while the store works.
  declare({"n2"});
  REQUIRE(step(core, Turn{Phase::lists}, {now}).store_lists);
  declare({});
  step(core, Stored{{}, true}, {now});
  CHECK(core.lost.voters.size() == 1);
  CHECK(core.lost.declared_at);
  turn(core, {now});
  CHECK(core.lost.voters.empty());
  CHECK_FALSE(core.lost.declared_at);
}

TEST_CASE("threads vote in turn while a slow store works, and whoever reads does not wait") {
  std::atomic<int> saving{0}, most{0}, given{0};
  std::atomic<bool> ended{false};
  Node_Settings settings = World::named("n2");
  settings.vote_lease = 1100ms;
  Repmgr_Node node(settings, {.ask = no_peers,
                              .resolve = nullptr,
                              .clock = boottime,
                              .other_clocks = {boottime},
                              .log = [](Log_Level, const std::string&) {},
                              .grants = {[] { return Grant{}; },
                                         [&](const Grant& grant, Deadline) {
                                           most = std::max<int>(most, ++saving);
                                           std::this_thread::sleep_for(10ms);
                                           --saving;
                                           return grant;
                                         }},
                              .voters = {},
                              .store_voters = nullptr});
  node.learn(make_facts(make_site(3), true, boottime()));
  node.refresh();
  std::vector<std::thread> threads;
  const auto run = [&](const std::function<void()>& work) {
    threads.emplace_back([&ended, work] {
      while (!ended) work();
    });
  };
  for (int i = 0; i < 3; ++i) {
    run([&] {
      const Ballot ballot = node.grant_vote(request_to(node, "n1"));  // each time under a new token
      if (ballot.granted) ++given;
      node.end_promise({"n1", ballot.token});
    });
  }
  double longest = 0;
  std::thread reader([&] {
    while (!ended) {
      const auto began = Steady::now();
      node.get_state();
      node.get_report();
      longest = std::max(longest, seconds_since(began));
    }
  });
  for (int i = 0; i < 30; ++i) {
    node.learn(make_facts(make_site(3), i % 10 < 8, boottime()));
    node.refresh();
    std::this_thread::sleep_for(10ms);
  }
  ended = true;
  for (std::thread& thread : threads) thread.join();
  reader.join();
  CHECK(most == 1);
  CHECK(given > 0);
  CHECK(longest < 5);  // far more than it takes, and on a busy machine too
}

TEST_CASE("a vote that is handed back while the store works makes the node look at its database") {
  Time now = boottime();
  std::string token;
  std::thread back;
  std::atomic<bool> accepted{false};
  Repmgr_Node node(
      World::named("n2"),
      {.ask = no_peers,
       .resolve = nullptr,
       .clock = [&] { return now; },
       .other_clocks = {},
       .log = [](Log_Level, const std::string&) {},
       .grants = {[] { return Grant{}; },
                  [&](const Grant& grant, Deadline) {
                    if (token.empty()) return grant;
                    back = std::thread([&] { accepted = node.end_promise({"n1", token}); });
                    std::this_thread::sleep_for(20ms);  // it begins to wait
                    return grant;
                  }},
       .voters = {},
       .store_voters = nullptr});
  node.learn(make_facts(make_site(3), true, now));
  node.refresh();
  const Ballot ballot = node.grant_vote(request_to(node, "n1"));
  REQUIRE(ballot.granted);
  node.begin_look();
  token = ballot.token;
  now += 2s;  // so that the promise has to be stored again
  node.grant_vote(request_to(node, "n1", token));
  REQUIRE(back.joinable());
  back.join();
  CHECK(node.begin_look() == accepted);
}

TEST_CASE("a line for which there was no memory is logged with the next turn") {
  World world;
  world.names("n2", "n1");
  Facts facts = make_facts(make_site(3));
  facts.superuser = true;
  world.lost_lines = 1;
  CHECK_THROWS_AS(world.look(facts), std::bad_alloc);
  CHECK(world.log.empty());
  world.lost_lines = 0;
  world.look(facts);
  CHECK(world.logged("superuser") == 1);
  CHECK(world.logged("state Primary") == 1);
  world.lost_lines = 2;
  Facts down;
  down.problem = "refused";
  CHECK_THROWS_AS(world.look(down), std::bad_alloc);
  CHECK_THROWS_AS(world.pass(0s), std::bad_alloc);
  world.pass(0s);
  CHECK(world.logged("state Down: refused; was Primary") == 1);
  CHECK(world.changes.back().to == State::down);
}

TEST_CASE("two nodes with one instance are two, as where the id of the boot is hidden") {
  World n3(World::named("n3"));
  auto nodes = make_site(3);
  n3.look(make_facts(nodes, true));
  REQUIRE(n3.vote_for("n1", "", "same").granted);
  nodes[0].active = false;
  nodes[1].type = "primary";
  n3.look(make_facts(nodes, true));
  CHECK_FALSE(n3.vote_for("n2", "", "same").granted);
  n3.now += 4s;
  CHECK(n3.vote_for("n2", "", "same").granted);
}

TEST_CASE("a node that was rebooted gets the votes of voters that reach it no longer") {
  World n3(World::named("n3"));
  const auto turns = [&](const Http_Reply& reply, int times) {
    n3.states["n1"] = reply;
    for (int i = 0; i < times; ++i) n3.pass(1s), n3.look(make_facts(make_site(3), true));
  };
  const auto votes_for = [&](const char* instance) {
    return n3.vote_for("n1", "", instance).granted;
  };
  turns({509, R"({"state":"Unknown","unbound":null,"instance":"before"})", ""}, 2);
  REQUIRE(votes_for("before"));
  turns({0, "", Cause::timed_out}, 1);
  n3.now += 4s;
  CHECK_FALSE(votes_for("after"));  // one packet may have been lost
  turns({0, "", Cause::timed_out}, 2);
  CHECK(votes_for("after"));
  CHECK_FALSE(votes_for("before"));  // the promise is to one of them
}

TEST_CASE("a stop of the machine counts once") {
  World world;
  world.names("n2", "n1");
  world.look(make_facts(make_site(3)));
  REQUIRE(world.node.get_state() == State::primary);
  world.hold = true;
  world.stopped += 2s;  // of the 2.96 s for which the vote counts
  world.node.refresh();
  CHECK(world.node.get_state() == State::primary);
  world.pass(950ms);
  CHECK(world.node.get_state() == State::primary);
  world.pass(10ms);
  CHECK(world.node.get_state() == State::unknown);
}

TEST_CASE("a shorter vote_lease shortens no earlier promise, however often primgr restarts") {
  Voter_Lists saved = known_site(3);
  saved.vote_lease = 1min;
  for (int restarts = 0; restarts < 2; ++restarts) {
    World n3(World::named("n3"), {}, {}, saved);
    for (int i = 0; i < 5; ++i) n3.pass(2s), n3.look(make_facts(make_site(3), true));
    CHECK_FALSE(n3.vote_for("n1").granted);
    if (!n3.stored.held.empty()) saved = n3.stored;
    for (int i = 0; i < 30; ++i) n3.pass(2s), n3.look(make_facts(make_site(3), true));
    CHECK(n3.vote_for("n1").granted);
    CHECK(n3.stored.vote_lease == 4s);  // that is over
  }
}

TEST_SUITE_END();
