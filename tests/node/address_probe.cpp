// Whether a primary listens at its registered address, with sockets on the loopback interface.

#include "node/database/address_probe.hpp"

#include <doctest/doctest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

TEST_SUITE_BEGIN("database");

namespace address_probe {

using namespace primgr;

// The primary n1, whose port is bound on 127.0.0.1, so that the kernel gives it to no other socket.
struct Probed_Primary {
  Probed_Primary() {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    const int yes = 1;
    REQUIRE(setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) == 0);
    REQUIRE(bind(socket.get(), generic, size) == 0);
    REQUIRE(getsockname(socket.get(), generic, &size) == 0);
    facts.reachable = facts.replication.known = true;
    facts.replication.server_started = "first";
    facts.nodes = {{.id = 1, .name = "n1", .host = "n1", .port = ntohs(address.sin_port)},
                   {.id = 2, .name = "n2"}};
  }
  // An attempt that has not finished at once is judged by the second call.
  Cause probe() {
    address_probe.find_problem(facts, "n1", now += 1s);
    return address_probe.find_problem(facts, "n1", now += 1s).cause();
  }

  Descriptor socket{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  Facts facts;
  Time now{};
  std::vector<std::string> addresses = {"127.0.0.1"};
  Address_Probe address_probe{[this](const std::string&, Time) { return addresses; }};
};

TEST_CASE("a primary that refuses connections at its address is reported until it listens") {
  Probed_Primary primary;
  CHECK(primary.probe() == Cause::not_listening);
  REQUIRE(listen(primary.socket.get(), 8) == 0);
  CHECK(primary.probe() == Cause::none);

  // A firewall could reject a connection, so none is made to a socket that listens.
  pollfd pending{primary.socket.get(), POLLIN, 0};
  CHECK(::poll(&pending, 1, 0) == 0);
}

TEST_CASE("a standby that has connected vouches for the primary until it restarts") {
  Probed_Primary primary;
  primary.facts.replication.standbys.emplace_back().name = "n2";
  CHECK(primary.probe() == Cause::none);
  primary.facts.replication.standbys.clear();
  CHECK(primary.probe() == Cause::none);
  primary.facts.replication.server_started = "second";
  CHECK(primary.probe() == Cause::not_listening);
}

TEST_CASE("a refused connection alone raises no alarm") {
  Probed_Primary primary;
  SUBCASE("the standbys have not been read since the start") {
    primary.facts.replication.asked_at = 1s;
  }
  SUBCASE("the server is a standby") {
    primary.facts.in_recovery = true;
  }
  SUBCASE("it is a witness") {
    primary.facts.nodes.front().type = "witness";
  }
  SUBCASE("its name has another address that cannot be tried") {
    primary.addresses.emplace_back("fe80::1%nowhere");
  }
  SUBCASE("its name does not resolve") {
    primary.addresses.clear();
  }
  CHECK(primary.probe() == Cause::none);
}

}  // namespace address_probe

TEST_SUITE_END();
