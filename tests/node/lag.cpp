#include <doctest/doctest.h>

#include "node/rules/reads.hpp"
#include "prove/private_members.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lag");

TEST_CASE("replay delay: how long WAL has been waiting, by this node's clock") {
  Replay_History history;
  CHECK_FALSE(history.delay(0s, 0));
  history.add(100s, 1000, 1000);
  CHECK(history.delay(500s, 1000) == 0s);  // an idle primary makes nobody late
  history.add(500s, 2000, 1000);
  CHECK(history.delay(500s, 1000) == 0s);
  history.add(501s, 3000, 1000);
  CHECK(history.delay(502s, 1000) == 2s);  // since 500 s there has been something to replay
  CHECK(history.delay(502s, 2000) == 1s);
  CHECK(history.delay(502s, 3000) == 0s);
  history.add(503s, 3000, 2500);
  CHECK(history.delay(503s, 2500) == 2s);
  // What was waiting before the history began is not known.
  Replay_History late;
  late.add(100s, 5000, 1000);
  CHECK_FALSE(late.delay(101s, 1000));
  CHECK(late.delay(101s, 5000) == 0s);
  // Another sender, which is behind: what was known of the first means nothing.
  history.add(504s, 1500, 1500);
  CHECK(history.delay(505s, 1500) == 0s);
  // Paused for a day: bounded, and as late as it is, to a minute or two.
  Replay_History paused;
  paused.add(0s, 1, 1);
  for (int i = 1; i <= 86'400; ++i) paused.add(std::chrono::seconds(i), Lsn(i) + 1, 1);
  CHECK(prove::at(prove::Replay_Samples{}, paused).size() <= 1024);
  CHECK(paused.delay(86'400s, 1).value() >= 86'400s - 3min);
  CHECK(paused.delay(86'400s, 43'200).value() >= 43'200s - 3min);
  CHECK(paused.delay(86'400s, 43'200).value() <= 43'200s + 3min);
}

TEST_CASE("lag: the time to catch up comes from the speed of replay while it was busy") {
  Replay_History history;
  history.add(0s, 1000, 1000);
  history.add(100s, 9000, 1000);  // a burst after a long idle time
  CHECK_FALSE(history.time_to_replay(8000));
  history.add(102s, 9000, 3000);
  CHECK(history.time_to_replay(6000) == 6s);
  history.add(110s, 9500, 9400);  // it may have been idle meanwhile
  CHECK_FALSE(history.time_to_replay(100));
  CHECK(history.time_to_replay(0) == 0s);
}

TEST_CASE("lag: a partial record fails no health check, and makes no voter late") {
  Facts facts = standby_facts(0x2000, 0x2000, 0x1F80);
  facts.replication.has_awaited_wal = true;
  bool is_late = true;
  SUBCASE("every complete record is replayed") {
    is_late = false;
  }
  SUBCASE("replay waits for something else") {
    facts.replication.has_awaited_wal = false;
  }
  SUBCASE("the sender has more") {
    facts.replication.sender_lsn = 0x9000;
  }
  SUBCASE("the last record is complete") {
    facts.replication.sender_lsn = facts.replication.received = 0x2028;
  }
  World world{World::named("n2")};
  world.look(standby_facts(0x1F80, 0x1F80, 0x1F80));
  for (int i = 0; i < 15; ++i) {
    world.pass(1s);
    world.look(facts);
  }
  CHECK((report_of(world.node).late > max_late_vote) ==
        (is_late && !facts.replication.has_awaited_wal));
  CHECK((world.node.get_report().lag.replay > 0U) == is_late);
  CHECK((lag_of(world.node).value().delay > 10s) == is_late);
}

TEST_CASE("lag: WAL that a slow link has not delivered makes no voter late") {
  World world{World::named("n2")};
  bool replays = true;
  SUBCASE("it replays what it receives") {}
  SUBCASE("its replay stands still too") {
    replays = false;
  }
  world.look(standby_facts(0x1000, 0x1000, 0x1000));
  for (Lsn received = 0x2000; received < 0x20000; received += 0x1000) {
    Facts facts = standby_facts(0x900000, received, replays ? received - 0x100 : 0x1000);
    world.pass(1s);
    world.look(facts);
  }
  CHECK(lag_of(world.node).value().delay > 20s);
  CHECK((report_of(world.node).late > max_late_vote) == !replays);
}

TEST_CASE("lag: what is not known is unbounded, never zero") {
  Replay_History history;
  history.add(0s, 100, 100);
  // As the facts have it, of a standby that has received all that the Primary has.
  const auto measure = [&](const Facts& facts, const Replay_History& of) {
    Lag lag = measure_lag(facts, of);
    lag.stale = 0s;
    return lag;
  };
  const auto problem = [](const Lag& lag, std::optional<Lsn> bytes, std::optional<Time> delay) {
    return lag_problem(lag, bytes, delay, 4s, default_timing.vote_lease);
  };
  Lag lag = measure(standby_facts(100, 100, 100), history);
  CHECK(lag.streaming);
  CHECK(lag.receive == 0U);
  CHECK(lag.replay == 0U);
  CHECK(lag.delay == 0s);
  CHECK(lag.problem.empty());
  CHECK(problem(lag, 0, 0s).empty());

  lag = measure(standby_facts(1000, 600, 100), history);
  CHECK(lag.receive == 400U);
  CHECK(lag.replay == 900U);
  CHECK(problem(lag, 900, std::nullopt).empty());
  CHECK(problem(lag, 899, std::nullopt) == "it has 900 bytes of WAL to replay, more than 899");
  // More was flushed than its sender was last heard to have.
  CHECK(measure(standby_facts(100, 600, 100), history).replay == 500U);

  const auto unbounded = [&](const std::function<void(Replication&)>& change) {
    Facts facts = standby_facts(100, 100, 100);
    change(facts.replication);
    const Lag found = measure(facts, history);
    CHECK_FALSE(found.replay);
    CHECK_FALSE(found.delay);
    CHECK_FALSE(problem(found, 1 << 30, std::nullopt).empty());
    CHECK_FALSE(problem(found, std::nullopt, 24h).empty());
    return found;
  };
  CHECK(unbounded([](auto& r) { r = {}; }).problem == "the state of replication could not be read");
  CHECK(unbounded([](auto& r) { r.status.clear(); }).problem.find("lacks a privilege") !=
        std::string::npos);
  CHECK(unbounded([](auto& r) { r.sender_lsn.reset(); }).streaming);
  CHECK(unbounded([](auto& r) { r.position.reset(); }).streaming);

  // Before the history: the last commit tells, and nothing if there was none.
  Facts facts = standby_facts(1000, 1000, 100);
  facts.replication.since_commit = 7s;
  CHECK(measure(facts, {}).delay == 7s);
  facts.replication.since_commit.reset();
  CHECK_FALSE(measure(facts, {}).delay);
  CHECK(problem(measure(facts, {}), 1 << 20, std::nullopt).empty());
  CHECK(problem(measure(facts, {}), std::nullopt, 1h) == "its replay lag is not known");
}

TEST_CASE("without a WAL receiver what was received counts, and how stale the data may be") {
  Replay_History history;
  history.add(0s, 1000, 100);
  Facts facts = standby_facts(1000, 600, 100);
  facts.replication.receiving = false;
  facts.replication.status.clear();
  facts.replication.sender_lsn.reset();
  const auto problem = [&](std::optional<Time> stale, std::optional<Lsn> bytes,
                           std::optional<Time> delay) {
    Lag lag = measure_lag(facts, history);
    CHECK(lag.problem == "it has no WAL receiver, so it is not streaming");
    CHECK_FALSE(lag.streaming);
    CHECK_FALSE(lag.receive);
    lag.stale = stale;
    lag.unheard = "n1 does not answer";
    return lag_problem(lag, bytes, delay, 4s, default_timing.vote_lease);
  };
  CHECK(measure_lag(facts, history).replay == 500U);
  CHECK(problem(5s, 500, 10s).empty());
  CHECK(problem(5s, 499, 10s) == "it has 500 bytes of WAL to replay, more than 499");
  CHECK(problem(10s, 500, 10s).empty());
  CHECK(problem(11s, 500, 10s) ==
        "its data may be 11000 ms old, more than 10000 ms: n1 does not answer; it has no WAL "
        "receiver, so it is not streaming");
  // Where nothing bounds it: 10 s. No bound is shorter than what is known of a healthy primary.
  CHECK(problem(10s, std::nullopt, std::nullopt).empty());
  CHECK_FALSE(problem(11s, 500, std::nullopt).empty());
  CHECK(problem(11s, 500, 11s).empty());
  CHECK(problem(4s, std::nullopt, 1s).empty());
  CHECK(problem(5s, std::nullopt, 1s) ==
        "its data may be 5000 ms old, more than 4000 ms: n1 does not answer; it has no WAL "
        "receiver, so it is not streaming");
  CHECK(problem(std::nullopt, std::nullopt, 24h) ==
        "the age of its data is not known: n1 does not answer; it has no WAL receiver, "
        "so it is not streaming");
  // All of that is replayed; and a server that has streamed nothing since its start.
  facts.replication.position = 600;
  CHECK(problem(4s, 0, 0s).empty());
  facts.replication.received.reset();
  CHECK_FALSE(measure_lag(facts, history).replay);
  CHECK(problem(5s, 0, 10s).empty());
  // A receiver that does not stream is none.
  facts.replication.receiving = true;
  facts.replication.status = "waiting";
  CHECK(measure_lag(facts, history).problem == "its WAL receiver is waiting, not streaming");
  CHECK_FALSE(measure_lag(facts, history).streaming);
}

TEST_CASE("a read check without a delay allows for the lease, and one with a delay is exact") {
  const auto passes = [](Time stale, std::optional<Time> delay, Time vote_lease) {
    return lag_problem({.known = true, .stale = stale}, {}, delay, 4s, vote_lease).empty();
  };
  CHECK(passes(10s, {}, 3s));
  CHECK_FALSE(passes(11s, {}, 4s));
  CHECK(passes(20s, {}, 14s));
  CHECK_FALSE(passes(21s, {}, 14s));
  CHECK_FALSE(passes(11s, 10s, 14s));
}

TEST_CASE("lag: a conflict that PostgreSQL will end makes no voter late") {
  World world{World::named("n2")};
  Facts facts = standby_facts(0x3000, 0x3000, 0x1000);
  const auto report_after = [&](Time time) {
    for (const Time end = world.now + time; world.now < end; world.look(facts)) world.pass(1s);
    return world.node.get_report();
  };
  const auto is_late = [&] { return report_of(world.node).late > max_late_vote; };
  world.look(standby_facts(0x1000, 0x1000, 0x1000));
  facts.notes.conflict_limit = 30s;
  facts.notes.replay_blocked = true;
  SUBCASE("until it is overdue") {
    const Lag lag = report_after(21s).lag;
    CHECK(lag.conflict_ends);
    CHECK(lag.catch_up == 10s);
    CHECK_FALSE(is_late());
    facts.notes.replay_blocked = false;
    CHECK(report_after(12s).lag.catch_up == 0s);
    CHECK_FALSE(is_late());
  }
  SUBCASE("max_standby_streaming_delay is -1") {
    facts.notes.conflict_limit.reset();
  }
  SUBCASE("replay is slow for another reason") {
    facts.notes.replay_blocked = false;
  }
  CHECK_FALSE(report_after(12s).lag.conflict_ends);
  CHECK(is_late());
}

TEST_CASE("lag: behind a slow link, the delay is the age of the primary's WAL") {
  World world{World::named("n2")};
  world.primary_reports(0x1000);
  world.look(standby_facts(0x1000, 0x1000, 0x1000));
  world.primary_reports(0x900000);
  // The sender's position has waited in the same queue as the WAL.
  for (Lsn second = 1; second <= 20; ++second) {
    const Lsn received = 0x1000 + (second * 0x100);
    world.pass(1s);
    world.look(standby_facts(received, received, received));
    CHECK(world.node.get_report().lag.delay >= std::chrono::seconds(second) - 3s);
  }
  CHECK(report_of(world.node).late == 0s);
  world.look(standby_facts(0x900000, 0x900000, 0x900000));
  CHECK(world.node.get_report().lag.delay == 0s);
}

TEST_SUITE_END();
