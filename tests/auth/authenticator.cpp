// Signed requests and responses between two nodes, and what can happen to them on the way.

#include "node/auth/authenticator.hpp"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <fstream>

#include "config/key_file.hpp"
#include "daemon/state/file_texts.hpp"
#include "node/auth/signature.hpp"
#include "tests/served.hpp"
#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("authentication");

namespace {

const std::string first_key(32, 'k'), second_key(32, 's');
constexpr const char* vote_target = "/primary?candidate=n1&voter=n2";
const Logger no_log = [](Log_Level /*level*/, const std::string& /*line*/) {};

// n1 asks n2. Both have the key, and enforce it.
struct Node_Pair {
  Node_Pair() {
    for (Authenticator* node : {&n1, &n2}) node->use_database_keys({first_key});
    n2.review(2, Voter_List(), no_log);
    n1.review(1, Voter_List{make_node(2, "n2"), make_node(3, "n3")}, no_log);
    REQUIRE(ask().status == 200);
    REQUIRE(n1.status().enforced);  // as n2 does, although n3 has never responded
    votes = 0;
  }

  Http_Reply serve(Authenticator& server, const std::string& target, const std::string& header) {
    const Answer answer = server.serve({"/primary", parameters_of(target), header, true}, [&] {
      ++votes;
      return Answer{200, R"({"Primary":"n1"})"};
    });
    Http_Reply reply{answer.status, answer.body, {}};
    if (!answer.headers.empty()) reply.authentication = answer.headers.back().second;
    return reply;
  }
  Http_Reply ask(const Authenticator::Send& send) {
    return n1.request(make_node(2, "n2"), vote_target, send);
  }
  Http_Reply ask() {
    return ask([&](const std::string& header) { return serve(n2, vote_target, sent = header); });
  }

  Time now = 1000s;
  Authenticator n1, n2{[this] { return now; }};
  std::string sent;
  int votes = 0;
};

}  // namespace

TEST_CASE("a request for a vote is refused if it is unsigned, altered, replayed or stale") {
  Node_Pair pair;
  REQUIRE(pair.ask().status == 200);
  CHECK(pair.sent.find(first_key) == std::string::npos);
  CHECK(pair.serve(pair.n2, vote_target, "").status == 403);
  CHECK(pair.serve(pair.n2, "/primary?candidate=n3&voter=n2", pair.sent).status == 403);
  CHECK(pair.serve(pair.n2, vote_target, pair.sent).status == 401);
  pair.now += 11s;  // its nonce is forgotten
  CHECK(pair.serve(pair.n2, vote_target, pair.sent).status == 401);
  Authenticator restarted;
  restarted.use_database_keys({first_key});
  CHECK(pair.serve(restarted, vote_target, pair.sent).status == 401);
  for (const char* header : {"1", "1 a b c", "1    ", "2 a b c:d"}) {
    CHECK(pair.serve(pair.n2, vote_target, header).status == 403);
  }
  CHECK(pair.votes == 1);
  CHECK(pair.ask().status == 200);  // with a new challenge
  CHECK(pair.votes == 2);
}

TEST_CASE("a response is not believed if it is unsigned, altered, replayed or of another node") {
  Node_Pair pair;
  const auto cause_of = [&](const Authenticator::Send& send) {
    const Http_Reply reply = pair.ask(send);
    CHECK(reply.status == 0);
    CHECK(reply.body.empty());
    return reply.error.cause();
  };
  const Http_Reply earlier = pair.ask();
  CHECK(cause_of([&](auto&) { return earlier; }) == Cause::bad_signature);
  CHECK(cause_of([&](auto&) {
          return Http_Reply{200, earlier.body, {}};
        }) == Cause::unauthenticated);
  CHECK(cause_of([&](const std::string& header) {
          Http_Reply reply = pair.serve(pair.n2, vote_target, header);
          reply.body = R"({"Primary":"n3"})";
          return reply;
        }) == Cause::bad_signature);

  Authenticator other;
  const auto relay = [&](const std::string& header) {
    return pair.serve(other, vote_target, header);
  };
  CHECK(cause_of(relay) == Cause::no_key);
  other.use_database_keys({second_key});
  CHECK(cause_of(relay) == Cause::wrong_key);
  other.use_database_keys({first_key});
  other.review(3, std::nullopt, no_log);
  CHECK(cause_of(relay) == Cause::another_node);
}

TEST_CASE("the saved keys keep a node enforcing while its database is down or empty") {
  Authenticator before;
  before.use_database_keys({second_key, first_key});
  const std::optional<Saved_Keys> saved = before.review(1, Voter_List(), no_log);
  REQUIRE(saved);
  CHECK(!before.review(1, Voter_List(), no_log));
  CHECK(parse_saved_keys(print_saved_keys(*saved)) == saved);
  CHECK(!parse_saved_keys(R"({"format":1,"keys":["short"]})"));

  Authenticator after;
  after.restore(*saved);
  after.use_database_keys({});
  CHECK(after.status().enforced);
  CHECK(after.status().key == before.status().key);
}

TEST_CASE("the HTTP client and server sign what has to be encoded, and health checks stay open") {
  World world(World::named("n2"));
  world.look(standby_facts(0x5000, 0x5000, 0x5000));
  world.node.authenticator().restore({{{first_key}}, "an earlier key"});
  const Served served(world);
  CHECK(served.ask("GET", vote_target).status == 403);
  CHECK(served.ask("GET", "/primary?handback=token").status == 403);
  CHECK(served.ask("GET", "/primary").status == 200);
  CHECK(served.ask("GET", "/state").status == 202);
  CHECK(served.ask("GET", "/node").body.find(first_key) == std::string::npos);

  const auto keys = std::make_shared<Authenticator>();
  keys->restore({{{first_key}}, "an earlier key"});
  Http_Reply reply;
  make_http_client({served.port, {}}, served.tls, make_resolver(), keys)
      ->get(make_node(2, "n2"), request_target(world.node, "n1") + "&token=a%20b%2B%26%3D%25%C3%A9",
            10s, [&](Http_Reply received) { reply = std::move(received); });
  CHECK(reply.error == "");
  CHECK(reply.status == 200);
}

TEST_CASE("a key file is checked, and no error quotes it") {
  const State_Folder folder;
  const std::string path = folder.path("key");
  const auto error_for = [&](const std::string& text, mode_t mode) -> std::string {
    std::ofstream(path) << text;
    REQUIRE(chmod(path.c_str(), mode) == 0);
    try {
      const std::vector<std::string> read = read_key_file(path);
      CHECK(read == std::vector{second_key, first_key});
    } catch (const Input_Error& error) {
      return error.what();
    }
    return "";
  };
  const std::string good = "# newest\r\n" + second_key + "\r\n\n " + first_key;
  CHECK(error_for(good, 0640) == "");
  CHECK(error_for(good, 0644).find("accessible to all users") != std::string::npos);
  CHECK(error_for("\n", 0600).find("has no key") != std::string::npos);
  CHECK(error_for(good + "\nhunter2", 0600).find("/key:5: ") != std::string::npos);
  CHECK(error_for("hunter2", 0600).find("hunter2") == std::string::npos);
}

TEST_CASE("above the limit of nodes, the voters stay and the other rows are refused in words") {
  std::vector<Node> rows = make_site(1000);
  World world;
  world.names("n2", "n1");
  world.look(make_facts(rows));
  CHECK(world.node.get_state() == State::primary);
  CHECK(world.node.get_all_nodes().size() == 3);
  CHECK(world.logged("repmgr.nodes has 1000 rows, and primgr supports at most 100 nodes") == 1);

  World without_membership(World::named("n1"), {[] { return Grant{}; }, nullptr}, {}, {});
  without_membership.look(make_facts(rows));
  CHECK(without_membership.asked.empty());
  CHECK(without_membership.node.get_report().decision.reason.find("at most 100 nodes") !=
        std::string::npos);
}

TEST_CASE("a configuration of the greatest size is parsed in linear time") {
  std::string spaces;
  while (spaces.size() < 1'000'000) spaces += "\xC2\xA0";
  const auto began = Steady::now();
  CHECK(parse_config(spaces + "node_name = a", "file").node.node_name == "a");
  CHECK(seconds_since(began) < 4);
}

TEST_CASE("the key of a file that was removed is still accepted after a restart") {
  Authenticator before, after;
  before.use_file_keys({second_key});
  before.use_database_keys({first_key});
  const std::string file = print_saved_keys(before.review(2, Voter_List(), no_log).value());
  REQUIRE_FALSE(before.status().accepts_older_keys);
  after.restore(parse_saved_keys(file).value());
  const auto saved = after.review(2, std::nullopt, no_log);
  CHECK(saved.value().accepted == std::vector{first_key, second_key});
  CHECK(after.status().enforced);
}

TEST_CASE("the keys that version 2.3.0 has saved are read") {
  const std::string oldest = fingerprint(first_key);
  Authenticator node;
  node.restore(parse_saved_keys(R"({"format":1,"keys":[")" + first_key + R"(",")" + second_key +
                                R"("],"olderNodesAllowed":false,"oldestAccepted":")" + oldest +
                                "\"}")
                   .value());
  CHECK(node.review(2, std::nullopt, no_log).value().accepted == std::vector{first_key});
}

TEST_CASE("keys that were saved while older nodes were allowed are read, and then enforced") {
  const std::string keys = R"([")" + first_key + R"("])";
  Authenticator node;
  node.restore(parse_saved_keys(R"({"format":1,"olderNodesAllowed":true,"oldestAccepted":"",)"
                                R"("keys":)" +
                                keys + R"(,"accepted":)" + keys + "}")
                   .value());
  CHECK(node.status().key == fingerprint(first_key));
  CHECK_FALSE(node.status().enforced);
  node.review(2, Voter_List(), no_log);
  CHECK(node.status().enforced);
}

TEST_SUITE_END();
