// The input of `primgr --haproxy`: its arguments, and the answer of a node.

#include <doctest/doctest.h>

#include "base/error.hpp"
#include "cli/haproxy_source.hpp"
#include "config/haproxy_lines.hpp"

TEST_SUITE_BEGIN("haproxy");

TEST_CASE("--haproxy takes a host, or any URL of a node") {
  using namespace primgr;
  const auto daemon = [](const char* text) { return print_url(parse_haproxy_source(text).daemon); };
  CHECK(daemon("n1") == "http://n1:5999");
  CHECK(daemon("[fd00::1]:6999") == "http://[fd00::1]:6999");
  CHECK(daemon("https://n1/") == "https://n1:5999");
  CHECK(parse_haproxy_source("w1?site=far%20west").site == "far west");
  CHECK(parse_haproxy_source("http://n1/haproxy.cfg?sections&bind=*").bind.value().host == "*");
  for (const char* text : {"", "n1:0", "ftp://n1", "n1/state", "n1?add=n2", "n1?site=", "n\n1"})
    CHECK_THROWS_AS(parse_haproxy_source(text), Input_Error);
}

TEST_CASE("--bind takes an IP address or *, with or without a port") {
  using namespace primgr;
  for (const std::string text : {"*", "*:1", "10.0.0.9:5432", "[fd00::9]:5432"})
    CHECK(print_address(parse_client_address(text)) == text);
  CHECK(parse_client_address("fd00::9").port == 0);
  for (const char* text : {"", ":5000", "5000", "lb", "*:65536", "fe80::1", "* ssl"})
    CHECK_THROWS_AS(parse_client_address(text), Input_Error);
}

TEST_CASE("a node's answer gives the same lines, and cannot plant a directive") {
  using namespace primgr;
  const Haproxy_Cluster cluster{
      .servers = {{"n1", "east", true, Address{"db1", 5433}, "10.0.0.1", "10.1.0.1", 6000}, {"n2"}},
      .peer_port = 6999,
      .timing = {{14s, 7s}, 1s},
      .security = Check_Security::verified};
  const auto received = [](const Haproxy_Cluster& sent) {
    return parse_haproxy_cluster(print_haproxy_cluster(sent));
  };
  CHECK(make_haproxy_lines(received(cluster), {}) == make_haproxy_lines(cluster, {}));
  for (const char* text : {"a\nprogram x", "a b", "a;b", "a#", "$a", "unix@a"}) {
    for (int field = 0; field < 4; ++field) {
      Haproxy_Cluster forged = cluster;
      Haproxy_Server& server = forged.servers[0];
      *std::array{&server.name, &server.database->host, &server.resolved,
                  &server.check_address}[field] = text;
      CHECK_THROWS_AS(received(forged), Input_Error);
    }
  }
  for (const char* text : {"", "[]", "global", R"({"servers":[1]})"})
    CHECK_THROWS_AS(parse_haproxy_cluster(text), Input_Error);
}

TEST_SUITE_END();
