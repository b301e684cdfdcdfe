// The parameters of /haproxy.cfg, and the requests that it refuses.

#include "daemon/api/haproxy_endpoint.hpp"

#include <doctest/doctest.h>

#include <map>

#include "tests/world.hpp"

TEST_SUITE_BEGIN("haproxy");

namespace {

// n1 is the primary. Each node's name resolves to an IPv4 address.
struct Fetching {
  Answer fetch(const Params& params = {}) const {
    std::vector<Node> nodes = make_site(3);
    for (Node& node : nodes) node.host = node.name;
    nodes[0].name = primary;
    const auto resolve = [&](const std::string& name, Time) { return addresses.at(name); };
    Request request{"GET", "/haproxy.cfg", params, client, false};
    request.host = host;
    request.is_forwarded = is_forwarded;
    return answer_haproxy_cfg(request, {nodes, {primary}, config, config.peers, resolve});
  }

  Config config;
  std::string primary = "n1", client = "10.0.0.9", host = "n1:5999";
  bool is_forwarded = false;
  std::map<std::string, std::vector<std::string>> addresses{
      {"n1", {"10.0.0.1"}}, {"n2", {"10.0.0.2"}}, {"n3", {"10.0.0.3"}}};
};

}  // namespace

TEST_CASE_FIXTURE(Fetching, "only an address that the operator has not chosen is a guess") {
  CHECK(count(fetch().body, " transparent # guessed\n") == 2);
  CHECK(count(fetch({{"sections", ""}}).body, " transparent # guessed\n") == 2);
  CHECK(count(fetch({{"bind", client}}).body, "guessed") == 0);
}

TEST_CASE_FIXTURE(Fetching, "the lines carry the URL that has made them") {
  const Params params = {{"sections", ""}, {"bind", "0.0.0.0"}, {"site", "default"}, {"x", "\n"}};
  CHECK(count(fetch(params).body, " http://n1:5999/haproxy.cfg?sections&site=default&bind=*\n") ==
        1);
  config.tls.cert = "cert";
  CHECK(count(fetch().body, " https://n1:5999/haproxy.cfg\n") == 1);
  host = "n1\rdaemon";
  CHECK(count(fetch().body, " https://NODE:5999/haproxy.cfg\n") == 1);
}

TEST_CASE_FIXTURE(Fetching, "a doubtful address for clients is refused with a URL that works") {
  std::string daemon = "10.0.0.1";
  SUBCASE("a proxy") {
    is_forwarded = true;
  }
  SUBCASE("a link-local address") {
    client = "169.254.7.9";
  }
  SUBCASE("IPv6 beside IPv4 nodes") {
    client = "fd00::9";
  }
  SUBCASE("IPv6 beside nodes with both families") {
    client = "fd00::9";
    for (auto& [name, known] : addresses) known.insert(known.begin(), "fd00::" + name.substr(1));
  }
  SUBCASE("IPv4 beside IPv6 nodes") {
    for (auto& [name, known] : addresses) known = {"fd00::" + name.substr(1)};
    daemon = "[fd00::1]";
  }
  const Answer refused = fetch({{"sections", ""}});
  CHECK(refused.status == 400);
  CHECK(count(refused.body, "'http://" + daemon + ":5999/haproxy.cfg?sections'") == 1);
  CHECK(count(refused.body, "'http://n1:5999/haproxy.cfg?sections&bind=ADDRESS'") == 1);
  CHECK(count("\n" + refused.body, "\n# ") == count(refused.body, "\n"));
  CHECK(fetch({{"sections", ""}, {"bind", "fd00::9"}}).status == 200);

  is_forwarded = false;
  client = daemon.contains(':') ? "fd00::9" : "10.0.0.9";
  CHECK(fetch({{"sections", ""}}).status == 200);
}

TEST_CASE_FIXTURE(Fetching, "?remove prints the commands for any name but the primary's") {
  const auto remove = [&](const std::string& name) { return fetch({{"remove", name}}); };
  CHECK(count(remove("n2").body, "del server postgres_write/n2;") == 1);
  config.peers.port = 6999;
  CHECK(count(remove("gone").body, "del server postgres_read_6999/gone\n") == 1);
  CHECK(count(remove("n; help\n").body, "/n__help_") == 6);
  CHECK(remove("").status == 400);
  CHECK(fetch({{"remove", "n2"}, {"add", "n3"}}).status == 400);
  primary = "n 1";
  for (const char* name : {"n 1", "n_1", "n+1"}) CHECK(remove(name).status == 409);
}

TEST_SUITE_END();
