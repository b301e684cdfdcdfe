#include <doctest/doctest.h>

#include <atomic>
#include <future>
#include <thread>

#include "tests/asker.hpp"
#include "tests/certificates.hpp"
#include "tests/raw_server.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("peers");

TEST_CASE("a peer that answers") {
  Asker asker;
  Reason why;
  for (const std::string& good :
       {http_ok(R"({"Primary":"n1"})"), std::string("HTTP/1.0 200 OK\r\n\r\n{\"Primary\":\"n1\"}"),
        std::string("HTTP/1.1 200 OK\r\nTransfer-Encoding: "
                    "chunked\r\n\r\n10\r\n{\"Primary\":\"n1\"}\r\n0\r\n\r\n"),
        http_ok(R"({"Primary":"n1"})" + std::string(1008, ' ')),
        "HTTP/1.1 100 Continue\r\n\r\n" + http_ok(R"({"Primary":"n1"})")}) {
    CAPTURE(good);
    const Raw_Server server(reply_with(good));
    const auto named = [&](const Http_Reply& reply) {
      return http_node_reports_primary(reply, why).names;
    };
    CHECK(named(asker.ask({"127.0.0.1", server.port()}, 5s)) == "n1");
    CHECK(named(asker.ask({"x", server.port()}, 5s, "127.0.0.1")) == "n1");
  }
}

TEST_CASE("a peer that misbehaves gives no vote, and is given up after the timeout") {
  Asker asker;
  for (const Misbehaviour& peer : misbehaviours()) {
    INFO(std::string(peer.name));
    const Raw_Server server(peer.behave);
    Reason why;
    const Http_Reply reply = asker.ask({"127.0.0.1", server.port()}, 400ms);
    CHECK(http_node_reports_primary(reply, why).names.empty());
    CHECK_FALSE(why.empty());
    CHECK(asker.took < 0.4 + 3);  // the slowest go on for longer
  }
}

TEST_CASE("a reply to a question from before the peer was registered anew is dropped") {
  const Node n2 = make_node(2, "n2");
  Known_Nodes members;
  std::vector<Question> sent;
  const auto ask = [&](Question::Content content) { members.ask(content, n2, 1s, 10s, sent); };
  const auto reply = [&](const Question& question, const char* name) {
    const Ballot ballot{.names = name};
    return members.replied({Question_Kind::vote, 2, question.number, true, false, ballot, 10s},
                           10s);
  };
  const auto& vote = [&]() -> const Known_Node::Poll& {
    return members[2].poll(Question_Kind::vote);
  };
  ask(Vote_Question());
  members.all.clear();
  // Registered again: first it is asked something else, then for its vote.
  ask(State_Question());
  CHECK_FALSE(reply(sent[0], "n1"));
  CHECK_FALSE(vote().answered);
  members.all.clear();
  ask(Vote_Question());
  CHECK_FALSE(members.replied({Question_Kind::state, 2, sent[1].number, true}, 10s));
  CHECK_FALSE(reply(sent[0], "n1"));
  CHECK_FALSE(vote().answered);
  CHECK(vote().under_way);
  CHECK_FALSE(members[2].vote);
  CHECK(reply(sent[2], "n3"));
  CHECK(vote().answered);
  CHECK(members[2].vote->names == "n3");
}

TEST_CASE("questions that could not be sent count as not asked") {
  const Node n2 = make_node(2, "n2");
  Known_Nodes members;
  std::vector<Question> sent;
  members.ask(State_Question(), n2, 1s, 10s, sent);
  members.ask(Vote_Question(), n2, 1s, 10s, sent);
  REQUIRE(sent.size() == 2);
  members.forget_questions(sent[1].number);
  CHECK(members[2].due(Question_Kind::state, 1s, 10s) == Time::max());
  CHECK_FALSE(members[2].poll(Question_Kind::vote).under_way);
  members.ask(State_Question(), n2, 1s, 10s, sent);
  members.ask(Vote_Question(), n2, 1s, 10s, sent);
  REQUIRE(sent.size() == 3);
  CHECK(sent[2].kind() == Question_Kind::vote);
  CHECK(sent[2].number > sent[1].number);
}

TEST_CASE("a node waits for its questions under way before it ends") {
  std::vector<std::function<void(Replied)>> held;
  std::atomic<bool> replied{false};
  std::thread late;
  {
    Repmgr_Node node(
        World::named("n2"),
        {.ask = [&](const Question&, Time,
                    std::function<void(Replied)> done) { held.push_back(std::move(done)); },
         .resolve = nullptr,
         .clock = boottime,
         .other_clocks = {},
         .log = [](Log_Level, const std::string&) {},
         .grants = {},
         .voters = {},
         .store_voters = nullptr});
    node.learn(make_facts(make_site(3), true, boottime()));
    node.refresh();
    CHECK(held.size() == 2);
    late = std::thread([&] {
      std::this_thread::sleep_for(50ms);
      replied = true;
      for (const auto& done : held) done({});
    });
  }
  CHECK(replied);
  late.join();
}

namespace {

// An address that answers nothing: a full backlog drops SYNs.
struct Black_Hole {
  explicit Black_Hole(in_addr_t address, int port = 0)
      : server(nullptr, address, 0, static_cast<in_port_t>(port)) {
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(static_cast<uint16_t>(server.port()));
    to.sin_addr.s_addr = htonl(address);
    for (int& fd : fds) {
      fd = ::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
      ::connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to);
    }
  }
  ~Black_Hole() {
    for (const int fd : fds) ::close(fd);
  }
  int port() const { return server.port(); }

  const Raw_Server server;
  int fds[4];
};

}  // namespace

TEST_CASE("a peer that is not there") {
  Asker asker;
  int port;
  {
    const Raw_Server closed(nullptr);
    port = closed.port();
  }
  const Http_Reply refused = asker.ask({"127.0.0.1", port}, 5s);
  CHECK(refused.error == "connection refused at 127.0.0.1:" + std::to_string(port));
  CHECK_FALSE(refused.something_answers);
  // Of two addresses of a host, ::1 and 127.0.0.1 where there is IPv6, each refuses.
  CHECK(asker.ask({"localhost", port}, 5s).error.starts_with("connection refused at "));
  const Black_Hole full(INADDR_LOOPBACK);
  CHECK(asker.ask({"127.0.0.1", full.port()}, 300ms).error == "timed out");
  CHECK(asker.took < 0.3 + 3);  // the kernel goes on for two minutes
  CHECK(asker.ask({"", 1}, 1s).error.find("set peer.peer") != std::string::npos);
  CHECK(asker.ask({"no-such-host.invalid", 1}, 300ms).error ==
        "the name no-such-host.invalid does not resolve");
  CHECK(asker.took < 0.3 + 3);  // a resolver without an answer goes on for 5 s or more
}

TEST_CASE("a request for a vote has half of its time for TCP, and all for the TLS handshake") {
  const Certificates certificates;
  const Stderr_Log log(Log_Level::none);
  const Tls tls(certificates.config("node").tls, log);
  const auto seconds_until_timeout = [&](int port, Time timeout) {
    std::promise<Replied> reply;
    const auto client = make_http_client({.port = port}, tls);
    Node voter = make_node(2, "n2");
    voter.host = "127.0.0.1";
    const auto start = Steady::now();
    client->ask({voter, Vote_Question()}, timeout,
                [&](Replied r) { reply.set_value(std::move(r)); });
    CHECK(reply.get_future().get().why.cause() == Cause::timed_out);
    return seconds_since(start);
  };
  const double for_tcp = seconds_until_timeout(Black_Hole(INADDR_LOOPBACK).port(), 8s);
  CHECK(for_tcp > 3.9);
  CHECK(for_tcp < 7.9);
  CHECK(seconds_until_timeout(Raw_Server(nullptr).port(), 2s) > 1.9);
}

TEST_CASE("every address of a host name is tried") {
  // localhost is ::1 first where IPv6 is there; the peer listens on 127.0.0.1 alone.
  const Raw_Server server(reply_with(http_ok("{}")));
  Asker asker;
  CHECK(asker.ask({"localhost", server.port()}, 5s).status == 200);
}

TEST_CASE("each host of a conninfo is tried, and the one that answered is asked first again") {
  const Raw_Server server(reply_with(http_ok("{}")));
  const Black_Hole dead(INADDR_LOOPBACK + 0x10001, server.port());
  const Stderr_Log log(Log_Level::none);
  const Config config;
  const Tls tls(config.tls, log);
  const auto client = make_http_client({.port = server.port()}, tls);
  for (const char* hosts : {"127.1.0.2,127.0.0.1", "no-such-host.invalid,127.0.0.1"}) {
    CAPTURE(hosts);
    Node peer = make_node(1, hosts);
    peer.host = hosts;
    const auto is_answered = [&] {
      std::promise<Replied> reply;
      client->ask({peer, State_Question()}, 4s, [&](Replied r) { reply.set_value(std::move(r)); });
      return reply.get_future().get().answered;
    };
    CHECK(is_answered());
    const auto start = Steady::now();
    CHECK(is_answered());
    CHECK(seconds_since(start) < 1.5);  // the other host has 2 s
  }
}

namespace {

// Asks through one client, as a daemon does.
struct Asking_Client {
  explicit Asking_Client(int port) : client(make_http_client({.port = port}, tls)) {}
  // Asks n1, which should be there: for its state, as node 1 of the cluster 7; and for anything.
  Replied ask_state(const std::string& host) {
    std::promise<Replied> reply;
    client->ask({at(host), State_Question{7}}, 2s,
                [&](Replied r) { reply.set_value(std::move(r)); });
    return reply.get_future().get();
  }
  std::string ask(const std::string& host) {
    std::promise<Http_Reply> reply;
    client->get(at(host), "/primary", 2s, [&](Http_Reply r) { reply.set_value(std::move(r)); });
    return reply.get_future().get().body;
  }
  static Node at(const std::string& host) {
    Node peer = make_node(1, "n1");
    peer.host = host;
    return peer;
  }

  const Stderr_Log log{Log_Level::none};
  const Config config;
  const Tls tls{config.tls, log};
  const std::unique_ptr<Http_Client> client;
};

std::string state_of(int id, const char* system = "7") {
  return http_ok(R"({"state":"Primary","unbound":null,"list":"","system":")" + std::string(system) +
                 R"(","id":)" + std::to_string(id) + "}");
}

}  // namespace

TEST_CASE("the host where a node answered last counts until the node answers at a new one") {
  const Raw_Server n1(reply_with(state_of(1)));
  const auto port = static_cast<in_port_t>(n1.port());
  const Raw_Server other(reply_with(state_of(2)), INADDR_LOOPBACK + 0x10001, 64, port);
  const Raw_Server foreign(reply_with(state_of(1, "8")), INADDR_LOOPBACK + 0x10002, 64, port);
  Asking_Client asker(n1.port());
  CHECK(asker.ask_state("127.0.0.1").host == "127.0.0.1");
  // Nobody, another node, a node of another cluster, a name that does not resolve, none.
  for (const char* wrong : {"127.1.0.4", "127.1.0.2", "127.1.0.3", "no-such-host.invalid", ""}) {
    CAPTURE(wrong);
    for (int again = 0; again < 2; ++again) {
      const Replied reply = asker.ask_state(wrong);
      const auto* report = std::get_if<State_Report>(&reply.says);
      REQUIRE(report);
      CHECK(report->id == 1);
      CHECK(report->system == 7);
      CHECK(reply.host == "127.0.0.1");
      CHECK(asker.ask(wrong).find(R"("system":"7","id":1)") != std::string::npos);
    }
  }
  // After a restart.
  Asking_Client restarted(n1.port());
  restarted.client->remember({{1, {"n1", "127.0.0.1"}}});
  CHECK(restarted.ask("127.1.0.2") == asker.ask("127.0.0.1"));
  // It has moved.
  const Raw_Server moved(reply_with(state_of(1)), INADDR_LOOPBACK + 0x10004, 64, port);
  CHECK(asker.ask_state("127.1.0.5").host == "127.1.0.5");
  CHECK(asker.ask("127.1.0.2") == asker.ask("127.1.0.5"));
}

TEST_SUITE_END();
