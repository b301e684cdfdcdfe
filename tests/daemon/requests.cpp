#include <doctest/doctest.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/json.hpp"
#include "daemon/http/http.hpp"
#include "tests/served.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("requests");

TEST_CASE("a request has one deadline, however steadily its bytes come") {
  World world;
  const Served served(world);
  const int fd = connect_from("127.0.0.2", served.port);
  // A byte every 100 ms: a deadline for each read would never come.
  const bool ended = eventually(60, [&] {
    std::this_thread::sleep_for(100ms);
    ::send(fd, "x", 1, MSG_NOSIGNAL);
    return is_ended(fd);
  });
  CHECK(ended);
  ::close(fd);
}

TEST_CASE("a signal ends no connection") {
  World world;
  const Served served(world);
  const int fd = connect_from("127.0.0.2", served.port);
  REQUIRE(::send(fd, "GET /state", 10, MSG_NOSIGNAL) == 10);
  const auto before = std::signal(SIGWINCH, [](int) {});
  // Each thread gets some, the one that waits for the rest of the request too.
  for (int i = 0; i < 50; ++i) {
    for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
      syscall(SYS_tgkill, getpid(), std::stoi(task.path().filename()), SIGWINCH);
    }
    std::this_thread::sleep_for(1ms);
  }
  std::signal(SIGWINCH, before);
  CHECK(::send(fd, " HTTP/1.1\r\nConnection: close\r\n\r\n", 32, MSG_NOSIGNAL) == 32);
  CHECK(read_answer(fd).starts_with("HTTP/1.1 503 "));
  ::close(fd);
}

TEST_CASE("requests that come at once are answered in turn") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  const std::string get = "GET /state HTTP/1.1\r\n\r\n";
  const auto answers = [&](const std::string& bytes) {
    return count(served.raw(bytes), "HTTP/1.1 ");
  };
  const auto start = Steady::now();
  CHECK(answers(get + get + get) == 3);
  CHECK(seconds_since(start) > 0.09);  // who asks without end must not keep the processors busy
  CHECK(answers("GET /state HTTP/1.1\r\nConnection: close\r\n\r\n" + get) == 1);
}

TEST_CASE("the reason phrase of status 509 names the state, and no error") {
  World world;
  world.look(make_facts(make_site(3)));
  const Served served(world);
  const std::string answers =
      served.raw("GET /state HTTP/1.1\r\n\r\nHEAD /state HTTP/1.1\r\nConnection: close\r\n\r\n");
  CHECK(answers.starts_with("HTTP/1.1 509 Unknown\r\n"));
  CHECK(count(answers, "HTTP/1.1 509 Unknown\r\n") == 2);
}

TEST_CASE("HAProxy's bare httpchk: OPTIONS / HTTP/1.0 without a Host header, then the end") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  const std::string answer = served.raw("OPTIONS / HTTP/1.0\r\n\r\n");
  CHECK(answer.starts_with("HTTP/1.1 202 "));
  CHECK(answer.ends_with("\r\n\r\n{\"state\":\"Standby\"}"));
}

TEST_CASE("a path may name the server, as a client sends it to a proxy") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  for (const char* path : {"http://n2:5999/state", "https://n2/state", "http://n2"}) {
    CAPTURE(path);
    const std::string answer = served.raw("GET " + std::string(path) + " HTTP/1.0\r\n\r\n");
    CHECK(answer.starts_with("HTTP/1.1 202 "));
  }
  CHECK(served.raw("GET http://n2/other HTTP/1.0\r\n\r\n").starts_with("HTTP/1.1 404 "));
}

TEST_CASE("a check whose client waits no longer is known as that") {
  const Stderr_Log log{Log_Level::none};
  const Tls tls({}, log);
  const Connection_Limits limits(16, log);
  std::atomic<int> waits = 0, abandoned = 0;
  const auto server = make_http_server(
      limits,
      [&](const Request& request) {
        ++(request.abandoned ? abandoned : waits);
        return Answer{200, "{}"};
      },
      tls, log);
  const int port = server->bind({"127.0.0.1"});
  std::thread thread([&] { server->run(); });
  const std::string check =
      "OPTIONS /state HTTP/1.0\r\nX-Haproxy-Server-State: UP; name=w/n1\r\n\r\n";
  // MSG_MORE: the end of the connection comes in the packet of the request.
  for (const int flags : {0, int{MSG_MORE}}) {
    const int fd = connect_from("127.0.0.1", port);
    CHECK(::send(fd, check.data(), check.size(), flags) > 0);
    if (flags) ::shutdown(fd, SHUT_WR);
    CHECK(read_answer(fd).starts_with("HTTP/1.1 200 "));
    ::close(fd);
  }
  CHECK(waits == 1);
  CHECK(abandoned == 1);
  server->stop();
  thread.join();
}

TEST_CASE("a server that could not listen does so when the address is free") {
  const Stderr_Log log{Log_Level::none};
  const Tls tls({}, log);
  const auto make = [&] {
    return make_http_server(
        Connection_Limits(16, log),
        [](const Request&) {
          return Answer{200, "{}"};
        },
        tls, log);
  };
  auto first = make();
  const auto second = make();
  const Address address{"127.0.0.1", first->bind({"127.0.0.1"})};
  for (int i = 0; i < 2; ++i) {
    const bool listens = second->bind(address);
    const int error = errno;
    CHECK_FALSE(listens);
    CHECK(error == EADDRINUSE);
  }
  first.reset();
  CHECK(second->bind(address));
}

TEST_CASE("bytes that are no request end the connection, and nothing behind them is run") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  const std::string line = "GET /state HTTP/1.1\r\n", get = line + "\r\n";
  const std::string hidden = "\r\n\r\n" + get;
  for (const std::string& bytes : {
           std::string("rubbish\r\n\r\n"),
           std::string("FROB /state HTTP/1.1\r\n\r\n"),
           std::string("GET /state HTTP/1.1\n\n"),
           std::string("GET /state\r\n\r\n"),
           std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
           std::string("\x16\x03\x01\x02\x00\x01\x00\r\n\r\n", 11),
           std::string(100, '\0') + "\r\n\r\n",
           line + "A\r\n\r\n",
           line + "A: b\n\r\n\r\n",
           line + std::string("A: b\0c\r\n\r\n", 10),
           "GET /" + std::string(5000, 'a') + " HTTP/1.1\r\n\r\n",
           line + "A: " + std::string(20'000, 'h') + "\r\n\r\n",
           // What follows may be content, to other software at least.
           line + "Content-Length: 23" + hidden,
           line + "Content-Length: 0\r\nContent-Length: 23" + hidden,
           line + "Content-Length: +23" + hidden,
           line + "Content-Length : 23" + hidden,
           line + "A: b\r\n Content-Length: 23" + hidden,
           line + "Transfer-Encoding: chunked" + hidden,
           line + "Transfer-Encoding : chunked" + hidden,
           line + "A\nContent-Length: 23" + hidden,
           "POST /state HTTP/1.1\r\nContent-Length: 23" + hidden,
       }) {
    const std::string all = served.raw(get + bytes + get + get);
    INFO("sent: " << bytes << "\ngot: " << all);
    const auto answers = parse_answers(all);
    REQUIRE(answers.size() == 2);
    CHECK(answers[0].status == 202);
    CHECK(answers[1].head.find("\r\nConnection: close\r\n") != std::string::npos);
    CHECK(answers[1].head.find("\r\nCache-Control: no-store\r\n") != std::string::npos);
  }
  // Cut short by the client, or by its end.
  for (const std::string& part : {std::string("G"), line, get.substr(0, get.size() - 1)}) {
    CHECK(parse_answers(served.raw(get + part))[0].status == 202);
  }
  CHECK(served.ask("GET", "/metrics")
            .body.find("\nprimgr_http_requests_total{path=\"other\",code=\"400\"} ") !=
        std::string::npos);
}

TEST_CASE("a valid request is answered, and the connection stays open") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  const std::string line = "GET /state HTTP/1.1\r\n", get = line + "\r\n";
  for (const std::string& bytes : {
           get,
           line + "Content-Length: 0\r\n\r\n",
           line + "Accept-Encoding: gzip, \xff\r\n\r\n",
           line + "Range: bytes=500-\r\n\r\n",
           line + "Range: bytes=0-1\r\n\r\n",
           line + "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                  "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
           line + "X-Forwarded-For: x\r\nHost: [fe80::1]:5999\r\n\r\n",
           line + "Cookie: " + std::string(15'000, 'x') + "\r\nHost: db1\r\n\r\n",
           std::string("GET /state#x HTTP/1.1\r\n\r\n"),
           std::string("GET /state HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n"),
       }) {
    const std::string all = served.raw(bytes + get);
    INFO("sent: " << bytes << "\ngot: " << all);
    const auto answers = parse_answers(all);
    REQUIRE(answers.size() == 2);
    for (const Raw_Answer& answer : answers) {
      CHECK(answer.status == 202);
      CHECK(answer.body == R"({"state":"Standby"})");
    }
  }
  // HEAD's answer has no body; a path that there is not, and states, do not end the connection.
  auto answers = parse_answers(served.raw("HEAD /state HTTP/1.1\r\n\r\n" + get), 1);
  CHECK(answers.size() == 2);
  answers = parse_answers(served.raw("GET /nope HTTP/1.1\r\n\r\n" + get));
  REQUIRE(answers.size() == 2);
  CHECK(answers[0].status == 404);
  CHECK(answers[0].head.find("Connection: close") == std::string::npos);
}

TEST_CASE("a check is answered whatever its Accept field says") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  for (const std::string accept : {"json", "application/json,", "*/*;q=x"}) {
    CAPTURE(accept);
    const auto answers =
        parse_answers(served.raw("GET /state HTTP/1.1\r\nAccept: " + accept + "\r\n\r\n"));
    REQUIRE(answers.size() == 1);
    CHECK(answers[0].status == 202);
  }
}

TEST_CASE("the answer does not wait for content that a request announces") {
  World world;
  const Served served(world);
  for (const std::string request : {"POST /state HTTP/1.1\r\nConnection: close\r\n\r\n",
                                    "GET /state HTTP/1.1\r\nContent-Length: 9\r\n\r\n"}) {
    CAPTURE(request);
    const int fd = connect_from("127.0.0.1", served.port);
    REQUIRE(::send(fd, request.data(), request.size(), MSG_NOSIGNAL) > 0);
    CHECK(parse_answers(read_answer(fd)).size() == 1);
    ::close(fd);
  }
}

TEST_CASE("a refused client is not reset before it has read the answer") {
  World world;
  const Served served(world);
  // More than the buffers of both sides hold.
  const std::string long_body =
      "GET /state HTTP/1.1\r\nContent-Length: 8000000\r\n\r\n" + std::string(8'000'000, 'x');
  const auto answers = parse_answers(served.raw(long_body));
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].status == 503);
}

TEST_CASE("Accept: a browser gets the page, a load balancer does not") {
  CHECK(wants_page("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"));
  CHECK(wants_page("text/html, application/json"));
  for (const char* other : {"", "*/*", "application/json", "application/json, text/html"}) {
    CAPTURE(other);
    CHECK_FALSE(wants_page(other));
  }
}

TEST_SUITE_END();
