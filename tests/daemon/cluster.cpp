#include <doctest/doctest.h>

#include <atomic>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/json.hpp"
#include "base/time.hpp"
#include "cli/status.hpp"
#include "daemon/api/node_document.hpp"
#include "tests/served.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("cluster");

namespace {

// n2 of a cluster in two sites (n4 is in "east"), and what the other nodes answer to /node.
struct Two_Sites {
  void look() {
    auto nodes = make_site(4);
    nodes[3].site = "east";
    world.look(make_facts(nodes, true));
  }
  // A new /cluster: an answer is kept for a moment, for those who ask meanwhile.
  Json cluster(int status) {
    Response response;
    const int before = asked;
    CHECK(eventually(10, [&] {
      response = served.ask("GET", "/cluster");
      return asked > before || status == 503;
    }));
    CHECK(response.status == status);
    return Json::parse(response.body);
  }
  void answers(const std::string& peer, std::string body) {
    replies[peer] = {200, std::move(body), "", {}};
  }

  World world{World::named("n2")};
  std::map<std::string, Http_Reply> replies;  // without one: refused
  std::atomic<int> asked = 0;
  const Served served{
      world, {}, [this](const Node& peer, const std::string& target, Time, const auto& done) {
        CHECK(target == "/node?history=100");
        ++asked;
        const auto found = replies.find(peer.name);
        done(found == replies.end() ? Http_Reply{0, {}, "refused", {}} : found->second);
      }};
};

// With a long peer_timeout, the first request has 3 s, and a repeated one has what is left of them.
bool is_repetition(Time timeout) {
  return timeout < 3s;
}

}  // namespace

TEST_CASE("/cluster: every node, those that do not answer with the reason") {
  Two_Sites sites;
  Json told = sites.cluster(503);  // the node list was never read
  CHECK(told["realPrimary"].is_null());
  CHECK(told["sites"][0]["nodes"][0]["name"] == "n2");
  CHECK(told["sites"][0]["nodes"][0]["state"] == "Down");

  sites.look();
  sites.answers("n1",
                R"({"name":"N1","state":"Primary","id":77,"reachable":false,"version":"99"})");
  sites.replies["n3"] = {404, "", "", {}};
  told = sites.cluster(200);
  CHECK(told["from"] == "n2");
  CHECK(told["realPrimary"] == "n1");
  CHECK_FALSE(told.contains("claimants"));
  CHECK(told["verdict"]["health"] == "degraded");
  CHECK(told["verdict"]["summary"] == "n1 accepts writes, but n3 and n4 are unreachable.");
  REQUIRE(told["sites"].size() == 2);
  CHECK(told["sites"][1]["site"] == "east");
  const Json& site = told["sites"][0]["nodes"];
  REQUIRE(site.size() == 3);
  CHECK(
      site[0].dump() ==
      R"({"name":"n1","id":1,"site":"default","reachable":true,"state":"Primary","version":"99"})");
  CHECK(site[1]["state"] == "Standby");
  CHECK(
      site[2].dump() ==
      R"({"name":"n3","id":3,"site":"default","reachable":false,"role":"standby","error":"HTTP status 404 for /node: it may run another version of primgr","problems":["unreachable: HTTP status 404 for /node: it may run another version of primgr"],"cause":null})");
  CHECK(told["sites"][1]["nodes"][0]["error"] == "refused");

  // Two claimants.
  sites.answers("n4", R"({"name":"n4","state":"Primary"})");
  told = sites.cluster(200);
  CHECK(told["realPrimary"].is_null());
  CHECK(told["claimants"].dump() == R"(["n1","n4"])");
  CHECK(told["verdict"]["health"] == "splitBrain");

  // Down: from the node list as last read.
  Facts down;
  down.problem = "gone";
  sites.world.look(down);
  CHECK(sites.cluster(200)["sites"][0]["nodes"].size() == 3);
}

TEST_CASE("/cluster: untrusted answers of a node are an error of that node") {
  Two_Sites sites;
  sites.look();
  const auto error_of_n4 = [&](std::string body) {
    sites.answers("n4", std::move(body));
    const Json node = sites.cluster(200)["sites"][1]["nodes"][0];
    return node.value("error", Json()).is_string() ? node["error"].get<std::string>() : "";
  };
  CHECK(error_of_n4(R"({"name":"n1","state":"Primary"})") ==
        "another node answers at its address: n1");
  for (const std::string& body :
       {std::string("[]"), std::string("{}"), std::string(R"({"name":4})"),
        std::string(50'000, '['), std::string("{\"name\":\"n4\""), std::string("\xff")}) {
    CAPTURE(body.substr(0, 100));
    CHECK(error_of_n4(body) == "its response to /node is not valid");
  }
  CHECK(error_of_n4(R"({"name":"n4","state":5,"votes":[[[[[[[[1]]]]]]]]})").empty());
  std::string deep = R"({"name":"n4","x":)";
  for (int i = 0; i < 10'000; ++i) deep += R"({"a":)";
  deep += "1" + std::string(10'001, '}');
  CHECK(error_of_n4(deep).empty());
}

TEST_CASE("/cluster: however many ask, the peers are asked once") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(2), true));
  std::mutex mutex;
  std::vector<std::function<void(Http_Reply)>> held;
  Config config;
  config.node.peer_timeout = 20s;
  const Served served(
      world, config,
      [&](const Node&, const std::string&, Time timeout, std::function<void(Http_Reply)> done) {
        if (is_repetition(timeout)) return;
        const std::lock_guard lock(mutex);
        held.push_back(std::move(done));
      });
  std::vector<std::thread> clients;
  std::atomic<int> answered = 0;
  constexpr int all = 12;  // what one address may have at a time
  for (int i = 0; i < all; ++i) {
    clients.emplace_back([&] {
      const auto response = served.ask("GET", "/cluster");
      if (response.body.find("\"realPrimary\":\"n1\"") != std::string::npos) ++answered;
    });
  }
  CHECK(eventually(10, [&] {
    const std::lock_guard lock(mutex);
    return !held.empty();
  }));
  CHECK(served.ask("GET", "/state").status == 202);  // does not wait for the peers
  {
    const std::lock_guard lock(mutex);
    CHECK(held.size() == 1);
    held[0]({200, R"({"name":"n1","state":"Primary"})", "", {}});
    held.clear();
  }
  // Those who came too late for that answer, if any, start another.
  CHECK(eventually(20, [&] {
    const std::lock_guard lock(mutex);
    for (auto& done : std::exchange(held, {}))
      done({200, R"({"name":"n1","state":"Primary"})", "", {}});
    return answered == all;
  }));
  for (auto& client : clients) client.join();
}

TEST_CASE("/cluster: one lost request does not make a node unreachable") {
  World world(World::named("n2"));
  world.primary_reports(0x100);
  world.look(make_facts(make_site(2), true));
  std::atomic<int> asked = 0;
  const Served served(world, {}, [&](const Node&, const std::string&, Time, const auto& done) {
    if (++asked > 1) done({200, R"({"name":"n1","state":"Primary"})", "", {}});
  });
  const Json cluster = Json::parse(served.ask("GET", "/cluster").body);
  CHECK(cluster["sites"][0]["nodes"][0]["reachable"] == true);
  CHECK(cluster["collectionSeconds"] > 0.3);
  CHECK(asked == 2);
}

TEST_CASE("/cluster: a stopped daemon that is slow to refuse is not taken for a lost host") {
  World world(World::named("n2"));
  const Http_Reply refusal{0, {}, Cause::refused, {}};
  world.answers = [&](const std::string&, const std::string&) { return refusal; };
  for (int second = 0; second < 6; ++second) {
    world.look(make_facts(make_site(2), true));
    world.pass(1s);
  }
  // The first request is refused only when it is repeated.
  std::function<void(Http_Reply)> first;
  const Served served(world, {}, [&](const Node&, const std::string&, Time, const auto& done) {
    if (first) first(refusal);
    first = done;
  });
  const Json cluster = Json::parse(served.ask("GET", "/cluster").body);
  CHECK(count(cluster["sites"][0]["nodes"][0].dump(), "refused") > 0);
}

TEST_CASE("/cluster: waits for no longer than a connection has, whatever peer_timeout is") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(2), true));
  Config config;
  config.node.peer_timeout = 1min;
  std::atomic<Time> waits{};
  const Served served(world, config,
                      [&](const Node&, const std::string&, Time timeout, const auto& done) {
                        waits = timeout;
                        done({0, {}, "refused", {}});
                      });
  CHECK(served.ask("GET", "/cluster").status == 200);
  CHECK(waits.load() > 1s);
  // Another request may have to wait for this one, and the answer takes time, too.
  CHECK(waits.load() + 1s < Connections::request_time);
}

TEST_CASE("/metrics has the last verdict, and its refresh delays no request") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(2), true));
  Config config;
  config.node.peer_timeout = 20s;
  std::atomic<int> asked = 0;
  std::function<void(Http_Reply)> held;
  const Served served(world, config,
                      [&](const Node&, const std::string&, Time timeout, const auto& done) {
                        if (is_repetition(timeout)) return;
                        if (asked == 0) held = done;
                        if (asked++ > 0) done({200, R"({"name":"n1","state":"Primary"})", "", {}});
                      });
  const auto has = [&](const char* text) {
    return count(served.ask("GET", "/metrics").body, text) > 0;
  };
  served.ask("GET", "/node");
  CHECK(asked == 0);
  CHECK_FALSE(has("primgr_verdict"));
  REQUIRE(eventually(20, [&] { return asked == 1; }));

  // The veto asks for /cluster, and the peers are asked again for it.
  CHECK(Json::parse(served.ask("GET", "/cluster").body)["realPrimary"] == "n1");
  CHECK(asked == 2);
  held({0, {}, "refused", {}});
  CHECK(has("primgr_verdict{health=\"degraded\"} 1"));

  // Scrapes alone keep it up to date, and the late refresh does not replace a newer verdict.
  CHECK(eventually(20, [&] {
    CHECK(has("primgr_verdict{health=\"degraded\"} 1"));
    return asked > 2;
  }));
}

TEST_CASE("--status: a table, and each problem in words") {
  const Json cluster = Json::parse(R"json({"from":"n2","at":"now","realPrimary":"n1","sites":[
    {"site":"default","nodes":[
      {"name":"n1","role":"primary","reachable":true,"state":"Primary","stateSeconds":61,
       "reason":"a majority votes for it (why)","votes":{"counted":2,"of":3},"timeline":2,
       "position":"0/3","problems":["n3 is not voting (refused)","a second one"]},
      {"name":"n2","role":"standby","reachable":true,"state":"Standby","stateSeconds":1,
       "replication":{"streaming":true,"replayLagBytes":20480,"replayLagSeconds":1.5},
       "problems":[1,null,"replay is paused"]},
      {"name":"n\u001b[31m3","role":"standby","reachable":false,"problems":["unreachable: refused"]},
      {"name":"n4","reachable":true,"state":"Standby","problems":"no receiver"}]}]})json");
  const std::string text = print_status(with_display(read_cluster_status(cluster)), {});
  INFO(text);
  CHECK(text.find(" default | n1         | primary | Primary     | 61 s  | 2 of 3 | 2        | 0/3 "
                  "     |\n") != std::string::npos);
  CHECK(text.find("20 kB, 1.5 s\n") != std::string::npos);
  CHECK(text.find("\nn1: n3 is not voting (refused)\nn1: a second one\n") != std::string::npos);
  CHECK(text.find("\nn2: replay is paused\n") != std::string::npos);
  CHECK(text.find("\nn\\x1b[31m3: unreachable: refused\n") != std::string::npos);
  CHECK(text.find("no receiver") == std::string::npos);  // no list
  CHECK(text.find("\nPrimary: n1 (seen from n2 at now)\n") != std::string::npos);
  CHECK(text.find('\x1b') == std::string::npos);
  CHECK(print_status(with_display(read_cluster_status(cluster)), {0, true})
            .find("\x1b[1;32mPrimary\x1b[0m") != std::string::npos);
  // Answers of other nodes are untrusted.
  for (
      const char* hostile :
      {"null", "[]", "{}", R"({"sites":[1,{},{"nodes":3},{"nodes":[1,null,{"name":{}}]}]})",
       R"({"sites":[{"site":1,"nodes":[{"reachable":true,"state":[],"votes":{"counted":"x","of":1e300},)"
       R"("stateSeconds":1e308,"timeline":-1e300,"replication":[]}]}],"claimants":[1,"a"]})"}) {
    CAPTURE(hostile);
    CHECK_FALSE(
        print_status(with_display(read_cluster_status(Json::parse(hostile))), {80, true}).empty());
  }
}

TEST_SUITE_END();
