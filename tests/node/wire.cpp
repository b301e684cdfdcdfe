#include "node/peers/wire.hpp"

#include <doctest/doctest.h>

#include <type_traits>

#include "tests/world.hpp"

using namespace primgr;

namespace {

// The parameters of a question to n2, as the server reads them.
Params parameters_for(Question::Content content, const std::string& to = "n2") {
  return parameters_of(print_question({make_node(2, to), content}));
}

Http_Reply received(const Answer& answer) {
  return {answer.status, answer.body, "", {}};
}

}  // namespace

TEST_SUITE_BEGIN("wire");

// Otherwise a Reason that was copied into a string would come back without its cause.
static_assert(!std::is_convertible_v<std::string, Reason>);

TEST_CASE("a question for a vote is read as it was written") {
  const auto read = [](const Question::Content& content, const char* name = "N2") {
    return read_primary_question(parameters_for(content), name);
  };
  for (const std::string& name : {std::string("n1"), std::string("n &?=%1"), std::string("Ä_2")}) {
    CAPTURE(name);
    const Candidacy lists{{name, 18446744073709551615U},
                          {3, {{7, 2}, 1}, 9, {{9, 3}, 4294967295}},
                          2147483647,
                          Stored_Wal{0x1234567890, 12ms, 3}};
    const auto asked = std::get<Vote_Question>(read(Vote_Question{name, "t0k", lists}));
    CHECK(asked.candidate == name);
    CHECK(asked.token == "t0k");
    CHECK(asked.lists == lists);
    CHECK(read(Vote_Question{name}, "n3").index() == 0);
  }
  const auto whom = std::get<Vote_Question>(read(Vote_Question()));
  CHECK(whom.candidate.empty());
  const auto back = std::get<Handed_Back>(read(Handed_Back{"n1", "t0k", 1500ms}));
  CHECK(back.by == "n1");
  CHECK(back.token == "t0k");
  CHECK(back.ago == 1500ms);
  CHECK_FALSE(std::get<Handed_Back>(read(Handed_Back{"n1", "t0k", {}})).ago);
  CHECK(read(Handed_Back{"n1", "t0k", {}}, "n3").index() == 0);
}

TEST_CASE("a ballot is read as it was written") {
  Ballot ballot;
  ballot.names = "N_1";
  ballot.granted = true;
  ballot.lease = 4s;
  ballot.token = "t0k";
  ballot.lists =
      lists::Statement{{{7, 2}, 1}, true, false, false, {9, 3}, {{8, 1}, 2}, {{9, 3}, 0}};
  ballot.before = "n2";
  ballot.since = 1500ms;
  ballot.handed_back = true;
  Reason why;
  const auto read = [&](const Ballot& sent, bool down = false) {
    return http_node_reports_primary(received(primary_answer(sent, down)), why);
  };
  Ballot terms = read(ballot);
  CHECK(terms.names == "N_1");
  CHECK(terms.lease == 4s);
  CHECK(terms.token == "t0k");
  CHECK(terms.lists == ballot.lists);
  CHECK(terms.before == "n2");
  CHECK(terms.since == 1500ms);
  CHECK(terms.handed_back);
  Ballot nobody;
  CHECK_FALSE(read(nobody).lists);
  nobody.lists = ballot.lists;
  CHECK(read(nobody).lists == ballot.lists);
  ballot = {};
  ballot.names = "n3";
  ballot.bound_for = 2700ms;
  terms = read(ballot);
  CHECK(terms.names == "n3");
  CHECK(terms.bound_for == 2700ms);
  CHECK(terms.lease == Time::max());

  CHECK(read(nobody, true).names.empty());
  CHECK(why == "its PostgreSQL is down");
  nobody.newer_timeline = 5;
  CHECK(read(nobody).names.empty());
  CHECK(why == "has voted for a Primary on the newer timeline 5");
  nobody.lost_wal = true;
  CHECK(read(nobody).names.empty());
  CHECK(why == Reason(Cause::lost_wal));
  ballot.names = std::string(max_reply_size, 'x');
  CHECK(primary_answer(ballot, false).status == 503);
}

TEST_CASE("a state is read as it was written") {
  CHECK(is_state_question(parameters_for(State_Question(), "n &1"), "N &1"));
  CHECK_FALSE(is_state_question(parameters_for(State_Question()), "n1"));
  CHECK_FALSE(is_state_question({}, "n1"));
  for (const State state : all_states) {
    CAPTURE(std::string(to_string(state)));
    CHECK(http_node_reports_state(received(state_answer(state))).state == state);
    State_Report report;
    report.state = state;
    report.unbound = 1500ms;
    report.list = "d1g";
    report.position = 0x1234567890;
    report.timeline = 7;
    report.wal = {0x1234567880, 1500us, 2};
    report.system = 18446744073709551615U;
    report.late = 10min;
    report.commit_wait = {std::string(max_reply_size, 'n'), 0x100};
    CHECK_FALSE(http_node_reports_state(received(state_answer(report))).commit_wait.has_value());
    report.commit_wait->standby_names = R"(ANY 1 (n1, "pg-2"))";
    const State_Report read = http_node_reports_state(received(state_answer(report)));
    CHECK(read.state == state);
    CHECK(read.detailed);
    CHECK(read.unbound == 1500ms);
    CHECK(read.list == "d1g");
    CHECK(read.position.has_value() == (state == State::primary));
    CHECK(read.timeline == 7);
    CHECK(read.wal == Stored_Wal{0x1234567880, 2ms, 2});  // never newer than it is
    CHECK(read.system == report.system);
    CHECK(read.late == 10min);
    REQUIRE(read.commit_wait.has_value());
    CHECK(read.commit_wait->standby_names == report.commit_wait->standby_names);
    CHECK(read.commit_wait->since == 0x100);
    if (state != State::primary) continue;
    CHECK(read.position == report.position);
    report.unbound.reset();
    report.position.reset();
    CHECK(http_node_reports_state(received(state_answer(report))).detailed);
    CHECK_FALSE(http_node_reports_state(received(state_answer(report))).unbound);
    CHECK_FALSE(http_node_reports_state(received(state_answer(report))).position);
  }
}

TEST_CASE("what a primary knows of a standby is read as it was written") {
  CHECK(param(parameters_for(Standby_Question{"n &2"}), "name") == "n &2");
  for (const char* sync : {"sync", "quorum", "potential", "async"}) {
    const Sync_Report read = read_standby_reply(received(standby_answer({sync, 1250ms, ""})));
    CHECK(read.sync == sync);
    CHECK(read.age == 1250ms);
    CHECK(read.why.empty());
  }
  const Sync_Report none = read_standby_reply(received(standby_answer({"", {}, "it is away"})));
  CHECK(none.sync.empty());
  CHECK(none.why == "it is away");
}

TEST_SUITE_END();
