#include <doctest/doctest.h>

#include <format>

#include "node/rules/report.hpp"
#include "tests/world.hpp"

TEST_SUITE_BEGIN("report");

TEST_CASE("a vote that keeps coming too late becomes a problem after a few seconds") {
  World world;
  world.look(make_facts(make_site(3)));
  for (const char* voter : {"n2", "n3"}) {
    world.names(voter, "n1");
    world.states[voter] = {202, R"({"state":"Standby"})", "", {}};
  }
  world.pass(1s);
  world.primaries["n3"] = {0, "", Cause::timed_out, {}};
  for (int i = 0; i < 4; ++i) world.pass(1s);
  CHECK(world.node.get_report().votes.counted == 2);
  CHECK(describe_missing_votes(world.node.get_report()) == "");
  for (int i = 0; i < 3; ++i) world.pass(1s);
  CHECK(
      describe_missing_votes(world.node.get_report()).starts_with("n3 is not voting (timed out)"));
}

TEST_CASE("the repmgrd of a cascading standby has missed the promotion of its upstream") {
  World world(World::named("n3"));
  const auto has_missed = [&](int primary, int upstream, int pid) {
    std::vector<Node> rows = make_site(3);
    for (Node& row : rows) row.type = row.id == primary ? "primary" : "standby";
    rows.back().upstream = upstream;
    Facts facts = make_facts(rows, true);
    facts.notes.repmgrd_pid = pid;
    world.pass(1s);
    world.look(facts);
    return world.node.get_report().repmgrd_missed_promotion;
  };
  CHECK_FALSE(has_missed(1, 2, 100));
  SUBCASE("until it is restarted") {
    CHECK(has_missed(2, 2, 100));
    CHECK(has_missed(2, 2, -1));  // the server has restarted
    CHECK(has_missed(2, 2, 100));
    CHECK_FALSE(has_missed(2, 2, 101));
  }
  SUBCASE("unless it has had another upstream since") {
    CHECK_FALSE(has_missed(1, 1, 100));
    CHECK_FALSE(has_missed(2, 2, 100));
  }
}

TEST_CASE("each problem of a node is listed, and a healthy node has none") {
  using Problems = std::vector<std::string>;
  World world;
  const auto problems = [&] { return texts_of(find_problems(world.node.get_report())); };
  CHECK(problems() == Problems{"the database was not asked yet"});
  world.look(make_facts(make_site(3)));
  CHECK(problems().at(0).starts_with("it has no quorum (1 of 3 votes, 2 needed: "));
  world.names("n2", "n1");
  world.pass(1s);
  CHECK(problems() == Problems{"n3 is not voting (connection refused). n3: check that primgr "
                               "is running there, and on that port"});
  world.names("n3", "n2");
  world.pass(1s);
  CHECK(problems() == Problems{"n3 votes for n2"});
  world.names("n3", "n1");
  world.pass(1s);
  CHECK(problems().empty());
  world.states["n3"] = {200, R"({"state":"Primary"})", "", {}};
  world.pass(1s);
  CHECK(problems() == Problems{"n3 also reports the state Primary"});

  // A standby, whose database has not heard of the failover.
  world.look(standby_facts(0x1000, 0x1000, 0x1000));
  CHECK(problems() == Problems{"its database names n1 as primary, but n3 has the quorum"});
  world.states.clear();
  world.pass(1s);
  CHECK(problems().empty());
  Facts facts = standby_facts(0x1000, 0x1000, 0x1000);
  facts.replication.paused = true;
  facts.replication.status = "waiting";
  world.look(facts);
  CHECK(problems() == Problems{"its WAL receiver is waiting, not streaming", "replay is paused"});

  // A delayed standby does not stream while it has WAL to replay. Only an archive gives it more.
  facts.replication.paused = facts.replication.receiving = false;
  facts.replication.status = "";
  for (const bool is_on_schedule : {false, true}) {
    for (const bool restores : {false, true}) {
      facts.notes.replay_on_schedule = is_on_schedule;
      facts.notes.has_restore_command = restores;
      world.look(facts);
      CHECK(problems().empty() == (is_on_schedule && restores));
    }
  }
  // After a change of the timeline, its WAL receiver stays idle for as long.
  facts.replication.receiving = true;
  facts.replication.status = "waiting";
  world.look(facts);
  CHECK(problems().empty());

  // A witness is Unknown, and has no problem.
  auto nodes = make_site(3);
  nodes[0].type = "witness";
  nodes[1].type = "primary";
  world.look(make_facts(nodes));
  CHECK(world.node.get_state() == State::unknown);
  CHECK(problems().empty());
}

TEST_CASE("of voters that answer without a vote there is something to check") {
  World world;
  const auto problem = [&](const Reason& n2, const Reason& n3) {
    world.primaries["n2"] = {0, "", n2, {}};
    world.primaries["n3"] = {0, "", n3, {}};
    world.pass(5s);
    world.look(make_facts(make_site(3)));
    CHECK(world.node.get_state() == State::unknown);
    return find_problems(world.node.get_report()).at(0);
  };
  const auto advises = [](const std::string& text, const std::string& what) {
    INFO(text);
    return text.find(what) != text.npos;
  };
  const std::pair<Reason, std::string> living[] = {
      {{Cause::refused, " at 10.0.0.2:5999"},
       "check that primgr is running there, and on that port"},
      {{"the name db2 does not resolve", Cause::unresolved}, "check the host name in repmgr.nodes"},
      {{Cause::no_route, ": Network is unreachable"}, "the routes of this host"},
      {Cause::no_tls, "tls_cert"},
      {{Cause::certificate, "not signed by tls_ca (expired)"}, "tls_ca"},
      {Cause::no_database, "check that PostgreSQL is running there"},
      {Cause::no_http, "check that primgr listens on that port"}};
  for (const auto& [why, check] : living) {
    const std::string which(why);
    CAPTURE(which);
    const std::string one = problem(why, Cause::timed_out), both = problem(why, why);
    CHECK(advises(one, ". n2: "));
    CHECK(advises(one, check));
    CHECK(advises(both, ". n2, n3: "));
  }
  CHECK(advises(problem(Cause::refused, Cause::no_tls), "on that port. n3: "));
  CHECK_FALSE(advises(problem("out of memory", Cause::timed_out), ". n2"));
}

TEST_CASE("a node that is not Primary says which rows of repmgr.nodes are why") {
  World world;
  const auto problem = [&](std::vector<Node> nodes) {
    world.look(make_facts(std::move(nodes)));
    world.pass(5s);
    CHECK(world.node.get_state() == State::unknown);
    return find_problems(world.node.get_report()).at(0);
  };
  const auto has = [](const std::string& text, const std::string& what) {
    INFO(text);
    CHECK(text.find(what) != text.npos);
  };
  for (const char* peer : {"n2", "n3"}) {
    world.primaries[peer] = {503, R"({"state":"Unknown"})", ""};
  }
  auto nodes = make_site(3);
  nodes[0].active = false;
  std::string text = problem(nodes);
  has(text, "repmgr.nodes has no active primary row (not active: n1)");
  CHECK(world.logged("repmgr.nodes has no active primary row (not active: n1)") == 1);
  nodes[0].active = true;
  nodes[2].type = "primary";
  text = problem(nodes);
  has(text, "repmgr.nodes has 2 active primary rows (n1, n3)");
  // Two names that count as one, of which neither is known; and none.
  nodes[1].name = "N1";
  World fresh;
  fresh.look(make_facts(nodes));
  has(find_problems(fresh.node.get_report()).at(0),
      "repmgr.nodes lists n1 and N1, which differ only in case");
  has(problem({make_node(2, "n2", "primary")}), "repmgr.nodes lists no node named \"n1\"");
}

TEST_CASE("a standby says that repmgr.nodes names no primary") {
  World world;
  Facts facts = standby_facts(0x1000, 0x1000, 0x1000);
  facts.nodes[1].type = "primary";
  world.look(facts);
  CHECK(texts_of(find_problems(world.node.get_report())) ==
        std::vector<std::string>{"in recovery: repmgr.nodes has 2 active primary rows (n1, n2)"});
}

// --status suggests a restart of a server that hangs.
TEST_CASE("a server that refuses primgr for longer than cache_ttl is not reported as hanging") {
  const auto report_after = [](const primgr::Reason& refusal, const primgr::Reason& blocked) {
    World world;
    Facts facts = make_facts(make_site(3));
    facts.refusal = refusal;
    facts.blocked = blocked;
    world.look(facts);
    world.now += 21s;
    return world.node.get_report();
  };
  const primgr::Reason full = {"too many clients", primgr::Cause::connections};
  const primgr::Report refused = report_after(full, full);
  CHECK(refused.decision.state == State::down);
  CHECK(refused.server == primgr::Server::refuses);
  CHECK(refused.decision.reason.cause() == primgr::Cause::connections);
  CHECK(refused.decision.reason ==
        "the database has refused primgr for longer than cache_ttl: too many clients");
  CHECK(report_after({}, {}).server == primgr::Server::silent);
  // A lock on repmgr.nodes is no refusal.
  CHECK(report_after({}, {"a lock", primgr::Cause::locked}).server == primgr::Server::silent);
}

TEST_CASE("an old list of nodes is a problem") {
  primgr::Report report;
  report.decision.state = State::standby;
  CHECK(find_problems(report).empty());
  report.nodes_problem = "locked";
  report.nodes_age = 75s;
  CHECK(texts_of(find_problems(report)) ==
        std::vector<std::string>{"repmgr.nodes cannot be used (locked): primgr still uses the rows "
                                 "that it read 1 min 15 s ago"});
  // The reason why the node is Down explains that too.
  report.decision.state = State::down;
  report.decision.reason = "it refuses the login";
  CHECK(texts_of(find_problems(report)) == std::vector<std::string>{"it refuses the login"});
}

TEST_CASE("a peer is reported as silent only when its last reply is no longer recent") {
  World world{World::named("n2")};
  const auto report_after = [&](Time time) {
    for (const Time end = world.now + time; world.now < end;) {
      world.pass(1s);
      world.look(standby_facts(0x100, 0x100, 0x100));
    }
    return world.node.get_report();
  };
  world.primary_reports(0x100);
  world.states["n3"] = {202, R"({"state":"Standby"})", {}};
  const auto lacks_n3 = [](const primgr::Report& report) {
    return std::ranges::count(report.failover.value().missing, "n3", &Missing_Vote::name) > 0;
  };
  REQUIRE_FALSE(lacks_n3(report_after(2s)));
  world.states["n3"] = {0, {}, Cause::timed_out};
  const primgr::Report early = report_after(2s);
  CHECK(early.unanswered.empty());
  CHECK_FALSE(lacks_n3(early));
  const primgr::Report late = report_after(3s);
  CHECK(late.unanswered.size() == 1);
  CHECK(lacks_n3(late));
  // The last answer is remembered after that node is back.
  world.states["n3"] = {202, R"({"state":"Standby"})", {}};
  const std::vector<Last_Answer> answers = report_after(10s).last_answers;
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].name == "n3");
  CHECK((answers[0].ago >= 15s && answers[0].ago <= 16s));
}

TEST_CASE("the last sight of repmgrd is remembered across a restart of the server") {
  World world;
  Facts facts = make_facts(make_site(3));
  facts.notes.repmgrd_runs = true;
  facts.notes.read_at = world.now;
  world.look(facts);
  world.pass(1s);
  CHECK(world.node.get_report().repmgrd_seen == 1s);
  world.look({});
  world.pass(1s);
  world.look(facts);  // the notes are read later than the pulse
  CHECK(world.node.get_report().repmgrd_seen == 2s);
}

TEST_CASE("std::format prints a reason and a problem as text") {
  CHECK(std::format("{}, {}", Reason("no"), Problem("yes", Problem::Kind::drain)) == "no, yes");
}

TEST_SUITE_END();
