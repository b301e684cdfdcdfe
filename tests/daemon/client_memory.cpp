// The HTTP client when memory runs out.

#include <doctest/doctest.h>

#include <atomic>

#include "daemon/http/http.hpp"
#include "daemon/http/tls.hpp"
#include "tests/allocation_failure.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("peers");

namespace {

// Lets each allocation of a request fail in turn. `send` starts the request with a callback that
// counts its calls. The peer's name does not resolve, so the network is not used.
void check_one_callback_for_each_failure(
    const std::function<void(Http_Client&, const Node&, std::atomic<int>&)>& send) {
  const Stderr_Log log(Log_Level::none);
  const Tls tls({}, log);
  Node peer = make_node(2, "n2");
  peer.host = "a-host-with-a-long-name.invalid";
  long number = 0;
  for (bool failed = true; failed;) {
    ++number;
    CAPTURE(number);
    auto client = make_http_client(
        {}, tls, [](const std::string&, Time) { return std::vector<std::string>(); });
    std::atomic<int> calls = 0;
    const Allocation_Failure failure(number);
    send(*client, peer, calls);
    client.reset();  // waits for the end of the request
    CHECK(calls == 1);
    failed = failure.happened();
  }
  CHECK(number > 1);
}

}  // namespace

TEST_CASE("a question has exactly one result, whichever allocation fails") {
  check_one_callback_for_each_failure([](Http_Client& client, const Node& peer, auto& calls) {
    client.ask({peer, State_Question(), 7}, 5s, [&](const Replied&) { ++calls; });
  });
}

TEST_CASE("a GET request has exactly one result, whichever allocation fails") {
  check_one_callback_for_each_failure([](Http_Client& client, const Node& peer, auto& calls) {
    client.get(peer, "/node", 5s, [&](const Http_Reply&) { ++calls; });
  });
}

TEST_SUITE_END();
