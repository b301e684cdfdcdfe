// Rules of the core that the search does not miss in the clusters that it has time for: each by
// itself, on a node n1 of three.

#include <doctest/doctest.h>

#include "node/core/core.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("rules");

namespace {

constexpr Time began = 1000s;

struct One_Node {
  // `primary`: the one that its database names.
  explicit One_Node(std::size_t primary = 1)
      : core{Core_Settings{.node_name = "n1"}, Promise({4s, 1s}, Grant{}, std::nullopt),
             known_site(3)} {
    look(primary);
  }

  void look(std::size_t primary) {
    std::vector<Node> rows = make_site(3);
    std::swap(rows[0].type, rows[primary - 1].type);
    Facts facts = make_facts(std::move(rows));
    facts.asked_at = facts.nodes_read_at = began;
    step(core, Looked{facts}, {began});
  }

  // The phases of a turn up to its end, or to the one that is named.
  void turn(Time now, Phase last = Phase::hand_back) {
    std::vector<Node> voters = make_site(3);
    voters.erase(voters.begin());
    for (const Phase phase : turn_phases) {
      const Effects effects = step(core, Turn{phase, "own", false, voters}, {now});
      for (const Question& question : effects.ask) {
        if (question.kind() == Question_Kind::vote) asked[question.peer.id] = question.number;
        // Nobody reports a state, so a primary that returns has nobody to wait for.
        if (question.kind() == Question_Kind::state) step(core, read_reply(question, {}), {now});
      }
      if (effects.store_lists) step(core, Stored{{}, true}, {now});
      if (phase == last) return;
    }
  }
  // The voter names n1 to its last question. `lists`: what it says of lists.
  void vote(int voter, const lists::Statement& lists, Time now) {
    const Ballot ballot{.names = "n1", .lists = lists};
    step(core, Replied{Question_Kind::vote, voter, asked[voter], true, false, ballot, now}, {now});
  }
  lists::Statement agrees() const {
    return {.current = core.part()->held.current.number, .vote = true};
  }

  Core core;
  std::map<int, std::uint64_t> asked;
};

}  // namespace

TEST_CASE("a vote of a node with another list of voters does not count") {
  One_Node n1;
  n1.turn(began);
  lists::Statement other = n1.agrees();
  other.vote = false;
  other.newer = true;
  n1.vote(2, other, began);
  CHECK(n1.core.votes().at(2).to == 0);
  n1.turn(began, Phase::decision);
  CHECK(n1.core.state_at({began}) == State::unknown);
  n1.core.members.hurry();
  n1.turn(began + 1s);
  n1.vote(2, n1.agrees(), began + 1s);
  CHECK(n1.core.votes().at(2).to == 1);
  n1.turn(began + 1s, Phase::decision);
  CHECK(n1.core.state_at({began + 1s}) == State::primary);
}

TEST_CASE("a lead ends when its votes expire, whether anybody answers or not") {
  One_Node n1;
  n1.turn(began);
  n1.vote(2, n1.agrees(), began);
  REQUIRE(n1.core.part()->campaign.leads);
  step(n1.core, Turn{Phase::votes}, {began + 10s});
  CHECK_FALSE(n1.core.part()->campaign.leads);
  CHECK_FALSE(n1.core.part()->campaign.reports.contains(2));
}

TEST_CASE("a node that does not lead is not Primary, though a majority names it") {
  One_Node n1;
  n1.turn(began);
  n1.vote(2, n1.agrees(), began);
  n1.core.storing = Core::Storing{};  // until that is over, no lead begins or ends
  n1.core.parts[0].campaign.leads = false;
  step(n1.core, Turn{Phase::decision}, {began});
  CHECK(n1.core.state_at({began}) == State::unknown);
  n1.core.storing.reset();
  step(n1.core, Turn{Phase::decision}, {began});
  CHECK(n1.core.state_at({began}) == State::primary);
}

TEST_CASE("a node whose database names another one does not count its own vote") {
  One_Node n1(3);
  n1.turn(began);
  n1.vote(2, n1.agrees(), began);
  CHECK_FALSE(n1.core.part()->campaign.reports.contains(1));
  CHECK_FALSE(n1.core.part()->campaign.leads);
}

TEST_CASE("a Primary that gets another list is one only by that, at once") {
  One_Node n1;
  n1.turn(began);
  n1.vote(2, n1.agrees(), began);
  n1.turn(began, Phase::decision);
  REQUIRE(n1.core.state_at({began}) == State::primary);
  n1.core.saved = {};
  REQUIRE(step(n1.core, Turn{Phase::lists}, {began}).store_lists);
  n1.core.storing->parts[0].held.current = {{{9, 3}, 0}, false, {1, 3}};
  step(n1.core, Stored{{}, true}, {began});
  CHECK(n1.core.state_at({began}) == State::unknown);
}

TEST_CASE("a node that may have forgotten a list stores none") {
  One_Node n1;
  n1.core.parts[0].forgetful = true;
  n1.core.saved = {};
  CHECK_FALSE(step(n1.core, Turn{Phase::lists}, {began}).store_lists);
  n1.core.parts[0].forgetful = false;
  CHECK(step(n1.core, Turn{Phase::lists}, {began}).store_lists);
}

TEST_CASE("who has the name of the primary, and is another node, gets no vote") {
  One_Node n1(3);
  n1.turn(began);
  for (const int asks : {3, 9}) {
    const lists::Numbers numbers{asks, n1.agrees().current, 2, {}};
    const Asked asked{{"n3", "", Candidacy{n1.core.scope, numbers}}, "t"};
    const Effects effects = step(n1.core, asked, {began});
    REQUIRE(effects.ballot);
    CHECK(effects.ballot->granted == (asks == 3));
    n1.core.promise = Promise({4s, 1s}, Grant{}, std::nullopt);
  }
}

TEST_CASE("who hands its votes back leads no more, and says so at once") {
  One_Node n1;
  n1.turn(began, Phase::lists);
  n1.vote(2, n1.agrees(), began);
  REQUIRE(n1.core.served_lists(n1.core.scope).leads);
  n1.look(3);
  step(n1.core, Turn{Phase::hand_back}, {began});
  CHECK_FALSE(n1.core.served_lists(n1.core.scope).leads);
}

TEST_CASE("time that the clock did not count makes a Primary and its votes older") {
  for (const bool answered : {true, false}) {
    CAPTURE(answered);
    One_Node n1;
    n1.turn(began);
    if (answered) n1.vote(2, n1.agrees(), began);
    step(n1.core, Turn{Phase::decision}, {began});
    CHECK(n1.core.state_at({began}) == (answered ? State::primary : State::unknown));
    step(n1.core, Turn{Phase::clock}, {began + 100ms, 10s});
    CHECK(n1.core.state_at({began + 100ms}) == State::unknown);
    // The answer to a question of before is as old.
    n1.turn(began + 100ms, Phase::own_vote);
    if (!answered) n1.vote(2, n1.agrees(), began + 100ms);
    CHECK_FALSE(n1.core.part()->campaign.leads);
  }
}

TEST_SUITE_END();
