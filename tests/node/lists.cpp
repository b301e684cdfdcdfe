// Numbered lists of voters: each rule by itself, and the text in which they are served and stored.
// That the rules together never let two nodes be Primary is searched by prove/core/search.cpp.

#include <doctest/doctest.h>

#include <string>

#include "node/peers/wire.hpp"
#include "node/rules/lists.hpp"

using namespace primgr;
using namespace primgr::lists;

namespace {

Number number(std::uint64_t round, int maker, std::uint32_t count = 0) {
  return {{round, maker}, count};
}

// A node that has the list {1 2 3} of round 1.
Participant node(int id, const Members& members = {1, 2, 3}) {
  Participant node;
  node.id = id;
  node.held.current = first_list(members);
  return node;
}

// Asks, and takes what is answered; each fetches what the other has to tell.
void ask_each(Participant& candidate, Participant& voter, bool bound = false) {
  Members votes;
  for (const auto& [id, report] : candidate.campaign.reports) votes.push_back(id);
  const Stated given = stated(voter, ask(candidate), bound);
  Heard taken = heard(candidate, voter.id, given.statement, votes);
  candidate = taken.node;
  if (taken.fetch) candidate = fetched(candidate, voter.id, served(voter), false, {1, 2, 3, 4});
  if (!given.fetch) return;
  const Participant learnt = fetched(voter, candidate.id, served(candidate), bound, {1, 2, 3, 4});
  voter = learnt;
  if (candidate.id == voter.id) candidate = learnt;
}

Node make_lost(int id, const std::string& name) {
  Node node;
  node.id = id;
  node.name = name;
  return node;
}

// What another node reads in the text that a node serves.
std::optional<Served_Lists> read_lists(const std::string& text) {
  return read_lists_reply({200, text, ""});
}

// Node 1, with the votes of 1 and 2, which have noted its round.
struct Leadership {
  Participant n1 = node(1), n2 = node(2), n3 = node(3);
  Leadership() {
    ask_all();
    ask_all();
  }
  void ask_all() {
    ask_each(n1, n1);
    ask_each(n1, n2);
  }
  void propose(const Members& wished, const Members& answering = {1, 2, 3, 4}) {
    n1 = proposed(n1, wished, answering, {1, 2});
  }
};

}  // namespace

TEST_SUITE_BEGIN("lists");

TEST_CASE("numbers are ordered by round, maker and count") {
  CHECK(number(1, 9, 9) < number(2, 1));
  CHECK(number(2, 1, 9) < number(2, 2));
  CHECK(number(2, 2, 0) < number(2, 2, 1));
  CHECK_FALSE(Number{});
  CHECK(first_list({1, 2}).number == first_list({1, 2}).number);
  CHECK(first_list({1, 2}).number != first_list({1, 3}).number);
  CHECK(first_list({1, 2}).number < number(2, 1));
}

TEST_CASE("a majority is more than half of a list, which is not empty") {
  CHECK(is_majority({1, 2, 3}, {1, 3}));
  CHECK_FALSE(is_majority({1, 2, 3}, {3, 4, 5}));
  CHECK_FALSE(is_majority({1, 2}, {2}));
  CHECK_FALSE(is_majority({}, {1}));
}

TEST_CASE("a voter compares current lists before all else") {
  Participant voter = node(2);
  Held& held = voter.held;
  const Number first = held.current.number;
  held.current.number = number(3, 1);
  Stated given = stated(voter, {1, first, 5, {}}, true);
  CHECK_FALSE(given.statement.vote);
  CHECK(given.statement.newer);
  CHECK_FALSE(given.fetch);

  given = stated(voter, {1, number(4, 1), 5, {}}, true);
  CHECK_FALSE(given.statement.vote);
  CHECK_FALSE(given.statement.newer);
  CHECK(given.fetch);

  held.pending = {number(4, 1), false, {1, 2}};
  CHECK(stated(voter, {1, number(4, 1), 5, {}}, false).statement.vote);  // confirmed meanwhile
  CHECK_FALSE(stated(voter, {1, number(4, 2), 5, {}}, false).statement.vote);
}

TEST_CASE("a number is no reason to refuse a vote, and a question changes nothing that lasts") {
  Participant voter = node(2);
  Held& held = voter.held;
  held.noted = {7, 3};
  const Number current = held.current.number;
  CHECK(stated(voter, {1, current, 2, {}}, false).statement.vote);
  CHECK(stated(voter, {1, current, 2, {}}, false).statement.noted == Round{7, 3});
  CHECK_FALSE(stated(voter, {1, current, 2, {}}, true).statement.vote);

  const Stated forged = stated(voter, {1, current, highest_round, number(9, 1)}, false);
  CHECK(forged.fetch);
  CHECK(forged.statement.noted == Round{7, 3});
  CHECK_FALSE(forged.statement.acknowledged);
  CHECK(fetched(voter, 1, served(node(1)), false, {}) == voter);
}

TEST_CASE("a candidate with a majority of its list leads, and its voters note its round") {
  Leadership led;
  CHECK(led.n1.campaign.leads);
  CHECK(is_elected(led.n1));
  CHECK(led.n2.held.noted == Round{2, 1});
  CHECK(led.n1.campaign.reports.at(2).noted);
  CHECK(to_ask(led.n1, {1, 5}) == Members{1, 2, 3, 5});
}

TEST_CASE("a list is made when its round is noted, and confirmed by majorities of both") {
  Leadership led;
  led.propose({1, 2, 4}, {1});
  CHECK_FALSE(led.n1.campaign.made);  // nobody answers by it
  led.propose({1, 2, 4});
  CHECK(led.n1.held.pending == List{number(2, 1), false, {1, 2, 4}});
  CHECK(counted(led.n1).size() == 1);  // not for its maker
  CHECK(confirmed(led.n1, {1, 2}).held.pending.number);

  led.ask_all();
  CHECK(led.n2.held.pending.number == number(2, 1));
  CHECK(confirmed(led.n1, {1, 2}).held.pending.number);
  led.ask_all();
  CHECK(confirmed(led.n1, {1}).held.pending.number);  // its vote has expired
  const Participant done = confirmed(led.n1, {1, 2});
  CHECK(done.held.current == List{number(2, 1), false, {1, 2, 4}});
  CHECK_FALSE(done.held.pending.number);
  CHECK(done.campaign.leads);

  led.n1 = done;
  led.ask_all();
  CHECK(led.n2.held.current == done.held.current);
  ask_each(led.n3, led.n2);  // who has an older list learns the newer one first
  CHECK(led.n3.held.current == done.held.current);
  CHECK(led.n3.campaign == Campaign{});
}

TEST_CASE("no list is made before a majority has noted the round") {
  Participant n1 = node(1), n2 = node(2);
  ask_each(n1, n1);
  ask_each(n1, n2);
  REQUIRE(n1.campaign.leads);
  CHECK(proposed(n1, {1, 2}, {1, 2}, {1, 2}) == n1);
}

TEST_CASE("an own list is replaced with a higher count") {
  Leadership led;
  led.propose({1, 2, 4});
  led.ask_all();
  led.ask_all();
  led.propose({1, 2, 3});
  CHECK(led.n1.held.pending == List{number(2, 1, 1), false, {1, 2, 3}});
  CHECK(confirmed(led.n1, {1, 2}).held.current.number.round.number == 1);
  // The acknowledgement of the list before comes late.
  lists::Statement late{led.n1.held.current.number, true, false, false, {2, 1}, {}, number(2, 1)};
  CHECK_FALSE(heard(led.n1, 2, late, {1, 2}).node.campaign.reports.at(2).acknowledged);
}

TEST_CASE("a candidate counts the pending list that a voter reports, and carries it on") {
  Participant n1 = node(1), n2 = node(2), n4 = node(4);
  n2.held.pending = {number(2, 3), false, {2, 3, 4}};
  ask_each(n1, n1);
  const Stated given = stated(n2, ask(n1), false);
  Heard taken = heard(n1, 2, given.statement, {1});
  CHECK(taken.fetch);
  CHECK_FALSE(is_elected(taken.node));  // not known yet
  CHECK(counted(taken.node).back().members.empty());
  CHECK(taken.node.campaign.round == 3);

  n1 = fetched(taken.node, 2, served(n2), false, {1, 2});
  CHECK(counted(n1).back().members == Members{2, 3, 4});
  CHECK_FALSE(is_elected(n1));
  CHECK(settled(n1, {1}).campaign.found == List{});  // forgotten with the vote
  ask_each(n1, n4);
  CHECK(n1.campaign.leads);

  for (int i = 0; i < 2; ++i) {
    for (Participant* voter : {&n1, &n2, &n4}) ask_each(n1, *voter);
  }
  n1 = proposed(n1, {1, 2, 3}, {1, 2, 4}, {1, 2, 4});
  CHECK(n1.held.pending == List{number(3, 1), true, {2, 3, 4}});
  CHECK(proposed(n1, {1, 2, 3}, {1, 2, 4}, {1, 2, 4}) == n1);  // not to be replaced
}

TEST_CASE("what is reported in the leadership raises the round only") {
  Leadership led;
  led.propose({1, 2, 4});
  lists::Statement reply{led.n1.held.current.number, true, false, false, {5, 3}, number(5, 3), {}};
  const Heard taken = heard(led.n1, 2, reply, {1, 2});
  CHECK_FALSE(taken.fetch);
  CHECK(taken.node.campaign.leads);
  CHECK(taken.node.campaign.round == 6);
  CHECK(counted(taken.node).size() == 1);
  CHECK_FALSE(taken.node.campaign.reports.at(1).noted);

  led.n1 = taken.node;
  led.ask_all();
  led.ask_all();
  led.propose({1, 2, 4});
  CHECK(led.n1.held.pending == List{number(6, 1), false, {1, 2, 4}});  // made again
}

TEST_CASE("a gap in the leadership ends everything") {
  Leadership led;
  led.propose({1, 2, 4});
  const Participant after = settled(led.n1, {2});
  CHECK(after.campaign == Campaign{});
  CHECK(after.held == led.n1.held);
  CHECK(counted(after).size() == 2);  // its own counts now
}

TEST_CASE("a voter stores what its candidate has made, and no lower list") {
  Leadership led;
  led.propose({1, 2, 4});
  const Served told = served(led.n1);
  CHECK(fetched(led.n3, 1, told, true, {}) == led.n3);
  CHECK(fetched(led.n3, 1, told, false, {}).held.pending.number == number(2, 1));
  Served unmade = told;
  unmade.made = false;
  CHECK_FALSE(fetched(led.n3, 1, unmade, false, {}).held.pending.number);
  Participant holds = led.n3;
  holds.held.pending = {number(2, 2), false, {1, 2}};
  CHECK(fetched(holds, 1, told, false, {}).held.pending.number == number(2, 2));
  Served elsewhere = told;
  elsewhere.held.scope.site = "dc2";
  CHECK(fetched(led.n3, 1, elsewhere, false, {}) == led.n3);
}

TEST_CASE("who has lost its list is forgetful until a node that leads has told it") {
  Participant blank;
  blank.id = 3;
  Participant candidate = node(1);
  candidate.held.current.number = number(4, 1);
  candidate.held.pending = {number(5, 1), false, {1, 2}};
  const Numbers question{1, number(4, 1), 5, number(5, 1)};
  CHECK_FALSE(stated(blank, question, false).statement.vote);
  const Participant forgetful = fetched(blank, 1, served(candidate), false, {});
  CHECK(forgetful.forgetful);
  const Stated given = stated(forgetful, question, false);
  CHECK(given.statement.vote);
  CHECK(given.statement.forgetful);
  CHECK_FALSE(given.statement.acknowledged);
  CHECK(given.fetch);
  candidate.campaign.leads = true;
  CHECK_FALSE(fetched(forgetful, 1, served(candidate), false, {}).forgetful);
  candidate.campaign.leads = false;
  blank.id = 4;
  CHECK_FALSE(fetched(blank, 1, served(candidate), false, {}).forgetful);  // no voter yet
}

TEST_CASE("the votes of forgetful nodes count if all members of the list vote") {
  Participant n1 = node(1), n2 = node(2), n3 = node(3);
  n2.forgetful = n3.forgetful = true;
  ask_each(n1, n1);
  ask_each(n1, n2);
  CHECK_FALSE(is_elected(n1));
  ask_each(n1, n3);
  CHECK(is_elected(n1));
  CHECK(n1.campaign.leads);
  ask_each(n1, n3);
  CHECK_FALSE(n3.forgetful);
}

TEST_CASE("a cluster in which nobody knows a list begins when all nodes have said so") {
  Participant n1, n2, n3, knows = node(3);
  n1.id = 1, n2.id = 2, n3.id = 3;
  ask_each(n1, n1);
  ask_each(n1, n2);
  CHECK(started(n1, {1, 2, 3}, {1, 2}).held.current == List{});
  const Participant told = heard(n1, 3, stated(knows, ask(n1), false).statement, {1, 2}).node;
  CHECK(started(told, {1, 2, 3}, {1, 2}).held.current == List{});
  CHECK(started(n1, {1, 2}, {1, 2}).held.current == first_list({1, 2}));  // --lost n3
  n3.forgetful = true;  // its saved lists cannot be read
  Participant unsure = n1;
  ask_each(unsure, n3);
  CHECK(started(unsure, {1, 2, 3}, {1, 2, 3}).held.current == List{});
  n3.forgetful = false;
  ask_each(n1, n3);
  CHECK_FALSE(is_elected(n1));
  n1 = started(n1, {1, 2, 3}, {1, 2, 3});
  CHECK(n1.held.current == first_list({1, 2, 3}));
  CHECK(n1.campaign.leads);
  ask_each(n1, n2);
  CHECK(n2.held.current == n1.held.current);
  CHECK_FALSE(n2.forgetful);
}

TEST_CASE("what could not be stored is relied on by nobody else") {
  const Participant before = node(2);
  Participant decided = before;
  decided.held.noted = {7, 1};
  decided.held.pending = {number(7, 1), false, {1, 2}};
  CHECK(unstored(before, decided).held == before.held);
  decided.held.current = List{number(6, 1), false, {1, 2, 3}};
  const Participant left = unstored(before, decided);
  CHECK(left.held.current == decided.held.current);
  CHECK(left.held.noted == before.held.noted);
  CHECK_FALSE(left.held.pending.number);
}

TEST_CASE("--lost makes lists of a higher round without them") {
  Participant n1 = node(1);
  n1.held.pending = {number(4, 2), false, {1, 3, 4}};
  const auto left = without(n1, {2, 3});
  REQUIRE(left);
  CHECK(left->held.current == List{number(5, 1), false, {1}});
  CHECK(left->held.pending == List{number(5, 1, 1), true, {1, 4}});
  CHECK_FALSE(without(n1, {1, 2, 3}));
  // It was registered beside the first node, and never heard that this was confirmed.
  Participant second = node(2);
  second.held.current = first_list({1});
  second.held.pending = {number(2, 1), false, {1, 2, 3}};
  const auto alone = without(second, {1, 3});
  REQUIRE(alone);
  CHECK(alone->held.current == List{number(3, 2), false, {2}});
  CHECK_FALSE(alone->held.pending.number);
  n1.campaign.reports[2] = {false, false, false, number(6, 2)};
  CHECK_FALSE(without(n1, {2, 3}));  // a list that is not known here
}

TEST_CASE("lists are read as they were printed") {
  Served told;
  told.held.scope.site = "dc \xff";
  told.held.current = {number(highest_round, 3, 7), true, {1, 2, 3}};
  told.held.noted = {5, 2};
  told.round = 8;
  told.leads = told.made = true;
  const Addresses known = {
      {1, {"n\xff", "h1", "10.0.0.1"}}, {3, {"n3", std::string(256, 'x')}}, {9, {}}};
  const std::string text = lists_answer({told, known}).body;
  const Addresses found = {{1, {"n\xff", "h1", "10.0.0.1"}}, {3, {"n3", ""}}};
  CHECK(read_lists(text) == Served_Lists{told, found});
  for (std::size_t size = 0; size + 1 < text.size(); ++size) {
    CHECK_FALSE(read_lists(text.substr(0, size)));
  }

  const std::vector<Held> held = {told.held, node(1).held};
  const Voter_Lists kept = {held, found, {{make_lost(4, "n4"), "today"}}, {77, 5, 2}, {}, ""};
  CHECK(parse_held(print_held(kept), false) == kept);
}

TEST_CASE("the longest lists are served") {
  Served told;
  Addresses addresses;
  for (int id = 1; id <= 200; ++id) {
    const int large = 2'000'000'000 + id;
    (id % 2 ? told.held.current : told.held.pending).members.push_back(large);
    addresses[large] = {std::string(63, '\xff'), std::string(255, '\xff'), std::string(63, '\xff')};
  }
  told.held.current.number = number(1, 0, 1);
  told.held.pending.number = number(2, 1);
  const std::string text = lists_answer({told, addresses}).body;
  CHECK(text.size() <= most_list_bytes);
  CHECK(read_lists(text) == Served_Lists{told, addresses});
  told.held.current.members.push_back(2'000'001'000);
  CHECK_FALSE(read_lists(lists_answer({told, {}}).body));
  CHECK(parse_held(print_held({{told.held}, {}, {}, {}, {}, ""}), false).error_or("") ==
        "is damaged, or was written by a later version");
}

TEST_CASE("damaged lists are refused") {
  const std::string good =
      R"({"noted":[1,0],"current":{"number":[2,1,0],"carries":false,"members":[1,2]},"round":0,"addresses":[]})";
  const auto with = [&](const std::string& part, const std::string& other) {
    std::string text = good;
    return text.replace(text.find(part), part.size(), other);
  };
  CHECK(read_lists(good));
  for (const std::string& text :
       {with("[1,2]", "[2,1]"), with("[1,2]", "[1,1]"), with("[1,2]", "[]"), with("[1,2]", "[-1]"),
        with("[1,2]", "[1.5]"), with("[2,1,0]", "[2,1]"), with("[2,1,0]", "[0,1,0]"),
        with("[2,1,0]", "[1000000000000001,1,0]"), with("[2,1,0]", "[2,1,4294967296]"),
        with("[1,0]", "null"), with("false", "0"), with("\"round\":0", "\"round\":-1"),
        with("[]", "[{\"id\":1}]"), with("[1,2]", "[[[[[[1]]]]]]"),
        with("\"round\"", "\"pending\":{\"number\":[1,1,0],\"members\":[1]},\"round\""),
        std::string("[]"), std::string("\xff"), std::string(most_list_bytes + 1, ' ')}) {
    CAPTURE(text.substr(0, 200));
    CHECK_FALSE(read_lists(text));
  }
}

TEST_CASE("the file of version 1.0 is read as round 1") {
  const std::string node =
      R"({"id":1,"name":"n1","site":"dc1","host":"h1"},{"id":2,"name":"n2","site":"dc1","host":"h2"})";
  const std::string last = R"({"id":4,"name":"n4","site":"dc1","host":"h4"})";
  const std::string gone =
      R"({"id":2,"name":"n2","site":"dc1","host":"","since":"","leftOut":true})";
  const auto read = [&](const std::string& received, const std::string& lost) {
    const auto lists =
        parse_held(R"({"version":"primgr 1","confirmed":[)" + node + R"(],"received":[)" +
                       received + R"(],"lost":[)" + lost + "]}",
                   false);
    REQUIRE(lists.error_or("") == "");
    REQUIRE(lists->held.size() == 1);
    CHECK(lists->addresses.at(1) == Voter_Address{"n1", "h1"});
    return lists->held.front();
  };
  CHECK(read("", "") == Held{{"dc1"}, first_list({1, 2}), {}, {}});
  CHECK(read("", gone).current == first_list({1}));
  const Held both = read("[" + last + "]", "");
  CHECK(both.current == first_list({1, 2}));
  CHECK(both.pending.members == Members{4});
  CHECK(both.pending.number.round == Round{2, 0});
  CHECK(parse_held(R"({"version":"primgr 3"})", false).error_or("") ==
        "is damaged, or was written by a later version");
}

TEST_CASE("a node whose lists version 2.0 did not trust does not trust its memory either") {
  const auto read = [](const std::string& more) {
    const auto lists = parse_held(
        R"({"version":"primgr 2","lists":[{"site":"default","noted":[3,1],)" + more +
            R"("current":{"number":[3,1,0],"carries":false,"members":[1,2,3]}}],"addresses":[],"lost":[]})",
        false);
    REQUIRE(lists.error_or("") == "");
    return *lists;
  };
  CHECK(read("").held.size() == 1);
  CHECK(read("").unreadable.empty());
  CHECK(read(R"("mute":true,)").held.empty());
  CHECK_FALSE(read(R"("mute":true,)").unreadable.empty());
}

TEST_SUITE_END();
