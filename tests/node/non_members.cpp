// Requests of a client that is not a node, in a cluster without a cluster key. The model checker
// tries all sequences of such requests (the scopes "stranger…" in prove/core/scopes.cpp).

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "daemon/api/endpoints.hpp"
#include "tests/world.hpp"

TEST_SUITE_BEGIN("non_members");

namespace {

// The standby n2, which follows n1 on timeline 3 and has voted for it.
struct Follower {
  Follower() {
    world.primary_reports(0x5000);
    Facts facts = standby_facts(0x5000, 0x5000, 0x5000);
    facts.replication.stored = 0x5000;
    world.look(facts);
    token = text_at(request_vote("candidate=n1&instance=real"), "token");
    REQUIRE(!token.empty());
    world.look(facts);
  }

  // The response to a vote request for node_id 1 under the current membership.
  Json request_vote(const std::string& arguments) {
    const lists::Number number = lists::first_list({1, 2, 3}).number;
    const std::string target = "/primary?id=1&round=1&site=default" +
                               ("&current=1.0." + std::to_string(number.count)) + "&" + arguments;
    return parse_json(get_reported_primary(world.node, parameters_of(target)).body);
  }
  bool votes_for_the_real_primary() {
    const Json response = request_vote("candidate=n1&instance=real&token=" + token);
    return text_at(response, "Primary") == "n1" && response.contains("lease");
  }

  World world{World::named("n2")};
  std::string token;
};

}  // namespace

TEST_CASE("a lease is renamed only to the name that the node reports at its own address") {
  Follower n2;
  const std::string obtained = text_at(n2.request_vote("candidate=n1&instance=real"), "token");
  REQUIRE(!obtained.empty());
  const std::string rename = "candidate=other&instance=real&token=" + obtained;

  SUBCASE("the node still has its name") {
    CHECK(!n2.request_vote(rename).contains("Primary"));
    CHECK(n2.votes_for_the_real_primary());
  }
  SUBCASE("the node was renamed, and this database has not replayed that yet") {
    n2.world.states["n1"] = {200, R"({"state":"Primary","id":1,"name":"other"})", {}};
    CHECK(!n2.request_vote(rename).contains("Primary"));
    n2.world.pass(1ms);  // it asks at once, not after refresh_interval
    CHECK(text_at(n2.request_vote(rename), "Primary") == "other");
  }
}

TEST_CASE("a request without an instance does not open the lease to another instance") {
  Follower n2;
  n2.request_vote("candidate=n1");
  CHECK(!n2.request_vote("candidate=n1&instance=forged").contains("lease"));
  CHECK(n2.votes_for_the_real_primary());
}

TEST_CASE("a forged WAL position or timeline is refused, and the primary is not accused") {
  Follower n2;
  n2.world.pass(2s);
  CHECK(n2.request_vote("candidate=n1&timeline=3&wal=0/10&walAge=0")["lostWal"] == true);
  CHECK(n2.request_vote("candidate=n1&timeline=2")["newerTimeline"] == 3);
  n2.world.pass(1ms);
  n2.world.look(standby_facts(0x5000, 0x5000, 0x5000));
  CHECK(n2.world.logged("WAL") == 0);
  CHECK(n2.world.logged("--forget-timeline") == 0);
  CHECK(n2.votes_for_the_real_primary());
}

TEST_SUITE_END();
