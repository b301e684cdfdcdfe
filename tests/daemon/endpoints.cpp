#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <regex>

#include "base/file.hpp"
#include "daemon/api/endpoints.hpp"
#include "daemon/api/host_notes.hpp"
#include "node/rules/report.hpp"
#include "tests/served.hpp"
#include "tests/state_folder.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("endpoints");

TEST_CASE("the four states, on /state and /, by GET, HEAD and OPTIONS") {
  World world;
  const Served served(world);
  const auto check = [&](int status, const std::string& body) {
    for (const char* path : {"/state", "/"}) {
      for (const char* method : {"GET", "HEAD", "OPTIONS"}) {
        CAPTURE(path);
        CAPTURE(method);
        const auto response = served.ask(method, path);
        CHECK(response.status == status);
        CHECK(response.body == (std::string(method) == "HEAD" ? "" : body));
        CHECK(response.get_header_value("Content-Type") == "application/json");
        CHECK(response.get_header_value("Cache-Control") == "no-store");
        CHECK(response.get_header_value("Content-Length") == std::to_string(body.size()));
      }
    }
  };
  check(503, R"({"state":"Down"})");
  world.look(make_facts(make_site(3), true));
  check(202, R"({"state":"Standby"})");
  world.look(make_facts(make_site(3)));
  check(509, R"({"state":"Unknown"})");
  world.names("n2", "N1");
  world.pass(1s);
  check(200, R"({"state":"Primary"})");
}

TEST_CASE("/primary") {
  World world(World::named("n2"));
  const Served served(world);
  CHECK(served.ask("GET", "/primary").status == 503);
  CHECK(served.ask("GET", "/primary").body == R"({"state":"Down"})");
  auto nodes = make_site(3);
  world.look(make_facts(nodes, true));
  CHECK(served.ask("GET", "/primary").status == 200);
  const auto vote = [&](const std::string& candidate) {
    return Json::parse(served.ask("GET", request_target(world.node, candidate)).body);
  };
  CHECK(vote("n3")["Primary"] == "n1");
  CHECK_FALSE(vote("n3").contains("lease"));
  const Json granted = vote("n1");
  CHECK(granted["Primary"] == "n1");
  CHECK(granted["lease"] == 4000);
  CHECK(granted.contains("token"));
  CHECK(vote("n3")["bound"] == 4000);
  CHECK(vote(std::string(1, '\0'))["Primary"] == "n1");
  // A question that was meant for another node gets no name and no grant.
  CHECK(served.ask("GET", "/primary?voter=N2").body == R"({"Primary":"n1"})");
  CHECK(served.ask("GET", "/primary?voter=n3").body == R"({"state":"Unknown"})");
  const auto vote_of = [&](const std::string& voter) {
    return served.ask("GET", print_question({make_node(0, voter), request_to(world.node, "n1")}));
  };
  CHECK(vote_of("N2").body.starts_with(R"({"Primary":"n1",)"));
  CHECK(vote_of("n3").body == R"({"state":"Unknown"})");
  nodes[0].active = false;
  world.look(make_facts(nodes, true));
  CHECK(served.ask("GET", "/primary").body == R"({"Primary":"n1"})");  // the last that one named
  world.look({});
  CHECK(served.ask("GET", "/primary").status == 503);
  CHECK(served.ask("GET", "/primary").body == R"({"state":"Down"})");
}

TEST_CASE("/haproxy.cfg has the nodes of the cluster, or of one site") {
  World world;
  const Served served(world);
  CHECK(served.ask("GET", "/haproxy.cfg").status == 503);
  auto nodes = make_site(3);
  for (Node& node : nodes) node.host = "db" + std::to_string(node.id);
  nodes[2].site = "a b";
  world.look(make_facts(nodes));
  const auto lines = [&](const std::string& query) {
    const auto response = served.ask("GET", "/haproxy.cfg" + query);
    CHECK(response.get_header_value("Content-Type") == "text/plain; charset=utf-8");
    return count(response.body, "\n    server n");
  };
  CHECK(lines("") == 6 + 1);  // that of the section `start` is no_check
  CHECK(lines("?site=a%20b") == 2 + 1);
  CHECK(served.ask("GET", "/haproxy.cfg?site=b").status == 404);
}

TEST_CASE("/haproxy.cfg binds the address of the request, unless bind names another one") {
  World world(World::named("n2"));
  const Served served(world);
  world.primary_reports(1 << 20);
  world.look(standby_facts(1 << 20, 1 << 20, 1 << 20));
  for (const std::string path : {"/haproxy.cfg?", "/haproxy.cfg?sections&"}) {
    CAPTURE(path);
    const std::string request = "GET " + path + " HTTP/1.0\r\n\r\n";
    const Descriptor client(connect_from("127.0.0.9", served.port));
    REQUIRE(::send(client.get(), request.data(), request.size(), MSG_NOSIGNAL) > 0);
    CHECK(count(read_answer(client.get()), " bind 127.0.0.9:500") == 2);
    const auto ask = [&](const std::string& bind) {
      return served.ask("GET", path + "bind=" + bind);
    };
    CHECK(count(ask("10.0.0.100").body, " bind 10.0.0.100:500") == 2);
    CHECK(count(ask("FD00:0::9").body, " bind [fd00::9]:500") == 2);
    for (const char* all : {"*", "%2A", "0.0.0.0"}) CHECK(count(ask(all).body, " bind *:500") == 2);
    for (const char* wrong :
         {"", "lb", "10.0.0", "10.0.0.9:5000", "10.0.0.9%0Adaemon", "10.0.0.9%00", "fe80::1%25eth0",
          "::ffff:127.0.0.1", "*&bind=10.0.0.9", "fe80::1", "169.254.0.9"}) {
      CAPTURE(wrong);
      CHECK(ask(wrong).status == 400);
    }
  }
}

TEST_CASE("/haproxy.cfg guesses no address if the request shows a proxy") {
  World world;
  const Served served(world);
  world.look(make_facts(make_site(3)));
  for (const char* field : {"Via: 1.1 gw\r\n", "X-Forwarded-For: 10.0.0.9\r\n",
                            "forwarded: for=10.0.0.9\r\n", "Proxy-Connection: Keep-Alive\r\n"}) {
    CAPTURE(field);
    CHECK(served.ask("GET", "/haproxy.cfg", field).status == 400);
    CHECK(served.ask("GET", "/haproxy.cfg?bind=10.0.0.9", field).status == 200);
    CHECK(served.ask("GET", "/haproxy.cfg?remove=n9", field).status == 200);
  }
  CHECK(served.ask("GET", "http://n1:5999/haproxy.cfg").status == 400);
}

TEST_CASE("/haproxy.cfg?add prints the commands for a database node, also without a primary") {
  World world(World::named("n2"));
  const Served served(world);
  auto nodes = make_site(3);
  for (Node& node : nodes) node.host = "10.0.0." + std::to_string(node.id);
  nodes[0].host = "/tmp";
  nodes.push_back(make_node(4, "w", "witness"));
  world.look(make_facts(nodes, true));
  const auto ask = [&](const std::string& name) {
    return served.ask("GET", "/haproxy.cfg?add=" + name);
  };
  CHECK(ask("n3").body.starts_with("add server postgres_write/n3 10.0.0.3:5432 port 5999 "));
  for (const char* name : {"w", "n9", ""}) CHECK(ask(name).status == 404);
  CHECK(ask("n1").status == 503);
  CHECK(ask("n2&add=n3").status == 400);
}

TEST_CASE("/haproxy.cfg?sections answers only while clients can be routed to a primary") {
  World world(World::named("n2"));
  const Served served(world);
  const auto ask = [&](const std::string& site = "") {
    return served.ask("GET", "/haproxy.cfg?sections" + site);
  };
  CHECK(ask().status == 503);
  auto nodes = make_site(3);
  for (Node& node : nodes) node.host = "10.0.0." + std::to_string(node.id);
  nodes[2].site = "west";
  world.look(make_facts(nodes, true));
  CHECK(ask().status == 503);
  CHECK(ask("&site=west").status == 503);
  CHECK(served.ask("GET", "/haproxy.cfg").status == 200);

  world.states["n1"] = {200, R"({"state":"Primary"})", ""};
  world.pass(1s);
  const auto without_url = [](const std::string& text) {
    return std::regex_replace(text, std::regex("http://[^/]+"), "");
  };
  CHECK(without_url(ask().body) == without_url(read_file("deploy/haproxy-sections.cfg")));
  CHECK(count(ask("&site=west").body, ":5432 check") == 2);
  CHECK(ask("&site=east").status == 404);

  // Each site has its own primary.
  world.states["n3"] = world.states["n1"];
  world.pass(1s);
  CHECK(ask().status == 503);
  CHECK(ask("&site=west").status == 200);
}

TEST_CASE("/node has the timing that a reload has read beside the one in force") {
  World world(World::named("n1", tolerant_timing));
  Served served(world);
  const auto ask = [&] { return Json::parse(served.ask("GET", "/node").body); };
  CHECK(ask()["reloadedTiming"].is_null());
  served.server.note_reload(parse_config("log_level = warning", "test"));
  CHECK(ask()["reloadedTiming"]["voteLeaseSeconds"] == 4);
  CHECK(ask()["timing"]["voteLeaseSeconds"] == 14);
}

TEST_CASE("/leader, /read-write, /master, OPTIONS and HEAD /primary: 200 on the Primary alone") {
  World world;
  const Served served(world);
  const auto check = [&](int status, const std::string& body) {
    const auto alike = [&](const std::string& method, const std::string& path) {
      CAPTURE(method);
      CAPTURE(path);
      const auto response = served.ask(method, path);
      CHECK(response.status == status);
      CHECK(response.body == (method == "HEAD" ? "" : body));
    };
    for (const char* path : {"/leader", "/read-write", "/master", "/master?lag=x"}) {
      for (const char* method : {"GET", "HEAD", "OPTIONS"}) alike(method, path);
    }
    for (const char* query : {"", "?candidate=n1", "?candidate=n1&handback=x", "?voter=n3"}) {
      for (const char* method : {"HEAD", "OPTIONS"}) alike(method, std::string("/primary") + query);
    }
    // A load balancer that asks in HTTP/1.0, without a Host header.
    const std::string raw = served.raw("OPTIONS /primary HTTP/1.0\r\n\r\n");
    CHECK(raw.starts_with("HTTP/1.1 " + std::to_string(status) + " "));
    CHECK(raw.ends_with("\r\n\r\n" + body));
  };
  check(503, R"({"state":"Down"})");
  world.look(make_facts(make_site(3), true));
  check(503, R"({"state":"Standby"})");
  world.look(make_facts(make_site(3)));
  check(503, R"({"state":"Unknown"})");
  world.names("n2", "n1");
  world.pass(1s);
  check(200, R"({"state":"Primary"})");
}

TEST_CASE("a request for a vote without a membership gets 503, no name and no lease") {
  World world(World::named("n2"));
  const Served served(world);
  auto nodes = make_site(3);
  world.look(make_facts(nodes, true));
  for (const char* rest :
       {"", "&lease=3000&voter=n2", "&token=", "&id=1&round=1", "&id=1&round=1&current=x"}) {
    CAPTURE(rest);
    const auto response = served.ask("GET", std::string("/primary?candidate=n1") + rest);
    CHECK(response.status == 503);
    CHECK(response.body == R"({"state":"Unknown"})");
  }
  nodes[0].active = false;
  nodes[2].type = "primary";
  world.look(make_facts(nodes, true));
  CHECK(world.vote_for("n3").granted);
}

TEST_CASE("OPTIONS and HEAD /primary grant no vote, and end no promise") {
  World world(World::named("n2"));
  const Served served(world);
  auto nodes = make_site(3);
  world.look(make_facts(nodes, true));
  for (const char* method : {"HEAD", "OPTIONS"}) {
    CHECK(served.ask(method, request_target(world.node, "n1")).status == 503);
  }
  nodes[0].active = false;
  nodes[2].type = "primary";
  world.look(make_facts(nodes, true));
  const Json vote = Json::parse(served.ask("GET", request_target(world.node, "n3")).body);
  CHECK(vote["Primary"] == "n3");  // had n1 been promised anything, it would still be n1
  REQUIRE(vote.contains("token"));
  const std::string token = vote["token"];
  for (const char* method : {"HEAD", "OPTIONS"}) {
    served.ask(method, "/primary?candidate=n3&handback=" + token);
  }
  nodes[0].active = true;
  nodes[2].type = "standby";
  world.look(make_facts(nodes, true));
  CHECK(Json::parse(served.ask("GET", request_target(world.node, "n1")).body)["Primary"] == "n3");
}

TEST_CASE("/realPrimary") {
  World world(World::named("n2"));
  const Served served(world);
  CHECK(served.ask("GET", "/realPrimary").status == 503);
  CHECK(served.ask("GET", "/realPrimary").body == R"({"realPrimary":null,"state":"Down"})");
  world.look(make_facts(make_site(3), true));
  CHECK(served.ask("GET", "/realPrimary").status == 503);
  CHECK(served.ask("GET", "/realPrimary").body == R"({"realPrimary":null,"state":"Unknown"})");
  world.states["n1"] = {200, R"({"state":"Primary"})", ""};
  world.pass(1s);
  CHECK(served.ask("GET", "/realPrimary").status == 200);
  CHECK(served.ask("GET", "/realPrimary").body == R"({"realPrimary":"n1"})");
  world.states["n3"] = {200, R"({"state":"Primary"})", ""};
  world.pass(1s);
  CHECK(served.ask("GET", "/realPrimary").status == 509);
  CHECK(served.ask("GET", "/realPrimary").body ==
        R"({"realPrimary":null,"claimants":["n1","n3"]})");
}

TEST_CASE("/primary and /realPrimary write a name as a host name, with the node's beside it") {
  World world(World::named("db_2"));
  const Served served(world);
  const auto body = [&](const std::string& path) { return served.ask("GET", path).body; };
  auto nodes = make_site(3);
  nodes[0].name = "DB_1";
  nodes[1].name = "db_2";
  nodes[2].name = "db-3";
  world.states["DB_1"] = {200, R"({"state":"Primary"})", ""};
  world.look(make_facts(nodes, true));
  world.pass(1s);
  CHECK(body("/primary") == R"({"Primary":"db-1","node":"DB_1"})");
  CHECK(body("/primary?voter=DB-2") == R"({"Primary":"db-1","node":"DB_1"})");
  CHECK(body("/realPrimary") == R"({"realPrimary":"db-1","node":"DB_1"})");
  // So in a vote, with all that a candidate needs.
  const Json vote = Json::parse(body(request_target(world.node, "db-1")));
  CHECK(vote["Primary"] == "db-1");
  CHECK(vote["node"] == "DB_1");
  CHECK(vote["lease"] == 4000);
  CHECK(body(request_target(world.node, "db-3")).starts_with(R"({"Primary":"db-1","node":)"));
  world.states["db-3"] = world.states["DB_1"];
  world.pass(1s);
  CHECK(body("/realPrimary") == R"({"realPrimary":null,"claimants":["DB_1","db-3"]})");
  // Two whose names are equal are not told apart by it, but by `node`.
  nodes[2].name = "DB-1";
  world.look(make_facts(nodes, true));
  CHECK(body("/primary") == R"({"Primary":"db-1","node":"DB_1"})");
}

TEST_CASE("a candidate counts votes in any spelling, and shows the name that the voter has") {
  World world(World::named("DB_1"));
  auto nodes = make_site(3);
  nodes[0].name = "DB_1";
  world.primaries["n2"] = {200, R"({"Primary":"db-1"})", ""};
  world.primaries["n3"] = {200, R"({"Primary":"db-1","node":"DB_1","lease":4000})", ""};
  world.look(make_facts(nodes));
  CHECK(world.node.get_state() == State::primary);
  CHECK(votes_of(world.node).find("n2 votes for db-1, n3 votes for DB_1") != std::string::npos);
}

TEST_CASE("an answer is 1,024 bytes at most, whatever the nodes are called") {
  World world(World::named("n1"));
  auto nodes = make_site(100);
  nodes[0].name = "n1";
  for (auto& node : nodes) {
    if (node.id != 1) node.name = "claimant-with-quite-a-long-name-" + std::to_string(node.id);
    world.states[node.name] = {200, R"({"state":"Primary"})", ""};
  }
  world.look(make_facts(nodes, true));
  const Answer answer = get_reported_real_primary(world.node);
  CHECK(answer.status == 509);
  CHECK(answer.body.size() <= max_reply_size);
  CHECK(Json::parse(answer.body)["claimants"].size() > 10);

  World strange(World::named("n2"));
  nodes = make_site(2);
  nodes[0].name = std::string(2000, 'x');
  strange.look(make_facts(nodes, true));
  CHECK(get_reported_primary(strange.node, {}).status == 503);
  nodes[0].name = "\xff\"\\\n";
  strange.look(make_facts(nodes, true));
  CHECK(get_reported_primary(strange.node, {}).status == 200);
  CHECK(Json::accept(get_reported_primary(strange.node, {}).body));
}

TEST_CASE("/replica, /read-only, /readiness: who may be read from") {
  World world(World::named("n2"));
  const Served served(world);
  const auto status = [&](const std::string& path) { return served.ask("GET", path).status; };
  for (const char* path : {"/replica", "/read-only", "/readiness"}) {
    CAPTURE(path);
    CHECK(status(path) == 503);
  }
  world.look(standby_facts(1 << 20, 1 << 20, 1 << 20));
  CHECK(status("/replica") == 503);  // it has not heard of the primary's position yet
  world.primary_reports(1 << 20);
  world.pass(1s);
  CHECK(status("/replica") == 200);
  CHECK(status("/read-only") == 200);
  CHECK(status("/readiness?lag=0") == 200);
  world.now += 60s;
  world.primary_reports(17 << 20);
  world.look(standby_facts(17 << 20, 17 << 20, 1 << 20));
  CHECK(status("/replica?lag=16MB") == 200);
  world.now += 11s;
  world.look(standby_facts(18 << 20, 17 << 20, 1 << 20));
  const auto late = served.ask("GET", "/replica?lag=16MB");
  CHECK(late.status == 503);
  CHECK(Json::parse(late.body)["reason"] ==
        "it has 17825792 bytes of WAL to replay, more than 16777216");
  CHECK(Json::parse(late.body)["replayLagSeconds"] == 11);
  CHECK(status("/replica?lag=17MB&delay=11s") == 200);
  CHECK(status("/replica?delay=10s") == 503);
  CHECK(status("/replica") == 200);
  CHECK(status("/readiness?lag=16MB") == 503);
  CHECK(served.ask("OPTIONS", "/replica?lag=16MB").status == 503);

  // Checks that were written for Patroni, which takes no limit from most of these.
  for (const char* size : {"17mb", "17M", "17m", "17MiB", "17%20MB", "17408K", "0.017g", ""}) {
    CAPTURE(size);
    CHECK(status("/replica?lag=" + std::string(size)) == 200);
  }
  for (const char* size : {"16mb", "16M", "16MiB", "16384kb", "0.01G"}) {
    CAPTURE(size);
    CHECK(status("/replica?lag=" + std::string(size)) == 503);
  }
  for (const char* query :
       {"lag=x", "lag=M", "lag=16MX", "lag=16", "delay=x", "lag=1&lag=2", "lag=-1"}) {
    CAPTURE(query);
    const auto refused = served.ask("GET", "/replica?" + std::string(query));
    const bool fine = std::string(query) == "lag=16";
    CHECK(refused.status == (fine ? 503 : 400));
    CHECK(Json::parse(refused.body).contains(fine ? "reason" : "error"));
  }
  CHECK(served.ask("GET", "/replica?lag=" + std::string(3000, 'x')).body.size() <= max_reply_size);

  // Nothing that is older than cache_ttl.
  world.now += 21s;
  CHECK(status("/replica") == 503);
  // A primary is no replica, and may be read from; without its votes it may not.
  World first;
  const Served primary(first);
  first.look(make_facts(make_site(3)));
  CHECK(primary.ask("GET", "/read-only").status == 503);
  first.names("n2", "n1");
  first.pass(1s);
  CHECK(primary.ask("GET", "/replica").status == 503);
  CHECK(primary.ask("GET", "/read-only?lag=1MB").status == 200);
}

TEST_CASE("checks for reads that were written for Patroni mean what they mean there") {
  World world(World::named("n2"));
  const Served served(world);
  const auto status = [&](const std::string& path) { return served.ask("OPTIONS", path).status; };
  world.look(standby_facts(20 << 20, 20 << 20, 20 << 20));
  world.primary_reports(20 << 20);
  world.pass(1s);
  // 1 MB was not received, 18 MB were not replayed.
  world.look(standby_facts(20 << 20, 19 << 20, 2 << 20));
  for (const char* query :
       {"replication_state=streaming", "replication_state=", "mode=apply",
        "tag_x=y&tag_z=", "nofailover", "replication_state=streaming&tag_x=y"}) {
    CAPTURE(query);
    for (const char* path : {"/replica?", "/read-only?", "/readiness?"}) {
      CHECK(status(path + std::string(query)) == 200);
    }
  }
  CHECK(status("/replica?replication_state=in%20archive%20recovery") == 503);
  CHECK(status("/readiness?lag=16MB") == 503);
  CHECK(status("/readiness?lag=16MB&mode=apply") == 503);
  CHECK(status("/readiness?lag=16MB&mode=write") == 200);
  CHECK(status("/readiness?lag=1000kB&mode=write") == 503);
  CHECK(status("/replica?lag=16MB&mode=write") == 503);  // it has no mode there

  Facts archive = standby_facts(20 << 20, 20 << 20, 20 << 20);
  archive.replication.receiving = false;
  archive.replication.status = "";
  world.look(archive);
  CHECK(status("/replica") == 200);
  CHECK(status("/replica?replication_state=streaming") == 503);
  CHECK(status("/replica?replication_state=in+archive+recovery") == 200);
  CHECK(status("/readiness?lag=16MB&mode=write") == 503);
}

TEST_CASE("a node that asks another by its name learns what its staleness rests on") {
  World world;
  const Served served(world);
  const auto state = [&](const std::string& query) {
    return served.ask("GET", "/state" + query).body;
  };
  Facts facts = make_facts(make_site(3));
  facts.replication.known = true;
  facts.replication.position = 0x16000000ABCD;
  facts.replication.timeline = 7;
  world.look(facts);
  // It has voted for itself, but is not Primary.
  const std::string list = R"("list":")" + digest({1, 2, 3}) + "\"";
  CHECK(state("?node=n1") == R"({"state":"Unknown","unbound":null,)" + list +
                                 R"(,"timeline":7,"id":1,"contends":true})");
  world.names("n2", "n1");
  world.pass(1s);
  const std::string history =
      R"("followed":1,"followedAge":0,"served":7,"holder":1,"absent":[2,3],"overtaken":[]})";
  CHECK(state("?node=N1") == R"({"state":"Primary","unbound":null,)" + list +
                                 R"(,"position":"1600/ABCD","timeline":7,"id":1,)" + history);
  // To HAProxy it reports its state alone; to a node that means another, who it is besides.
  for (const char* query : {"", "?frob=n1"}) CHECK(state(query) == R"({"state":"Primary"})");
  for (const char* query : {"?node=n2", "?node="}) {
    CHECK(state(query) == R"({"state":"Primary","id":1,"name":"n1"})");
  }
  CHECK(served.ask("GET", "/?node=n1").body == R"({"state":"Primary"})");
  // A position that may be older than two looks is not reported.
  world.now += 1s;
  world.node.refresh();
  CHECK(state("?node=n1").find(R"("position":"1600/ABCD")") != std::string::npos);
  world.now += 1s;
  world.node.refresh();
  CHECK(state("?node=n1") == R"({"state":"Primary","unbound":null,)" + list +
                                 R"(,"position":null,"timeline":null,"id":1,)" + history);
  // Whoever is bound by no promise reports for how long it has not been.
  world.primaries.clear();
  world.look(make_facts(make_site(3), true));
  world.pass(2s);  // it hands its votes back
  world.pass(10s);
  const Json report = Json::parse(state("?node=n1"));
  CHECK(report["state"] == "Standby");
  CHECK(report["unbound"].is_number_integer());
  CHECK(report["unbound"] >= 10'000);
  CHECK(report["unbound"] < 12'000);
}

TEST_CASE("/cluster has the next step with its alternatives, and all of them in a row") {
  World world;
  const Served served(world);
  world.names("n2", "n1");
  world.look(make_facts(make_site(3)));
  world.pass(1s);
  const Json cluster = Json::parse(served.ask("GET", "/cluster").body);
  Json steps = cluster["nextStep"]["alternatives"];
  REQUIRE(steps.size() > 0);
  for (const Json& other : steps) CHECK(other["when"].is_string());
  steps.insert(steps.begin(), cluster["nextStep"]);
  REQUIRE(cluster["steps"].size() == steps.size());
  for (std::size_t i = 0; i < steps.size(); ++i) {
    for (const char* key : {"node", "user", "command", "why", "risk", "when"}) {
      CHECK(cluster["steps"][i].at(key) == steps[i].value(key, Json()));
    }
  }
}

TEST_CASE("/replica?disable-on-404 answers 404 as long as the node is a current standby") {
  World world(World::named("n2"));
  const Served served(world);
  const std::string path = "/replica?lag=16MB&delay=10s";
  const auto status = [&] { return served.ask("GET", path + "&disable-on-404").status; };
  CHECK(status() == 503);  // Down
  world.look(standby_facts(1 << 20, 1 << 20, 1 << 20));
  CHECK(status() == 404);  // the age of its data is not known yet
  world.primary_reports(1 << 20);
  world.pass(1s);
  CHECK(status() == 200);

  SUBCASE("its replay lags") {
    world.now += 60s;
    world.primary_reports(32 << 20);
    world.look(standby_facts(32 << 20, 32 << 20, 1 << 20));
    CHECK(status() == 404);
    CHECK(served.ask("GET", path).status == 503);
  }
  SUBCASE("it is drained, and then receives no WAL") {
    world.node.set_drain(Drain{"a new disk", "2026-01-31T12:00:00.000Z"});
    CHECK(status() == 404);
    world.primary_reports(2 << 20);
    world.now += 11s;
    world.look(standby_facts(1 << 20, 1 << 20, 1 << 20));
    CHECK(status() == 503);
  }
  SUBCASE("its replay is paused") {
    const auto stay_paused = [&](Time time) {
      world.now += time;
      world.primary_reports(32 << 20);
      Facts facts = standby_facts(32 << 20, 32 << 20, 1 << 20);
      facts.replication.paused = true;
      world.look(facts);
    };
    stay_paused(1s);
    stay_paused(9s);
    CHECK(status() == 404);
    stay_paused(2s);
    CHECK(status() == 503);
    CHECK(count(served.ask("GET", "/replica?delay=10s").body, "has been paused for") == 1);
    world.node.set_drain(Drain{"a dump", "2026-01-31T12:00:00.000Z"});
    CHECK(status() == 404);
  }
  SUBCASE("it is promoted") {
    world.states.erase("n1");
    world.look(make_facts(make_site(3)));
    CHECK(status() == 503);
  }
}

TEST_CASE("a node that is drained is not read from, unless it is Primary") {
  World world(World::named("n2"));
  const Served served(world);
  world.primary_reports(1 << 20);
  world.look(standby_facts(1 << 20, 1 << 20, 1 << 20));
  world.node.set_drain(Drain{"a new disk", "2026-01-31T12:00:00.000Z"});
  for (const char* path : {"/replica?lag=17MB", "/read-only", "/readiness", "/sync", "/quorum",
                           "/async", "/read-only-sync"}) {
    const auto drained = served.ask("GET", path);
    CHECK(drained.status == 503);
    CHECK(Json::parse(drained.body)["reason"] ==
          "drained since 2026-01-31T12:00:00.000Z: a new disk");
  }
  CHECK(served.ask("GET", "/state").status == 202);
  world.node.set_drain(std::nullopt);
  CHECK(served.ask("GET", "/replica?lag=17MB").status == 200);
  CHECK(world.logged("drained") == 2);

  World first;
  const Served primary(first);
  first.names("n2", "n1");
  first.look(make_facts(make_site(3)));
  first.node.set_drain(Drain{"", "2026-01-31T12:00:00.000Z"});
  CHECK(primary.ask("GET", "/readiness").status == 200);
  CHECK(Json::parse(primary.ask("GET", "/node").body)["problems"].dump().find(
            "no effect while the node is the primary") != std::string::npos);
}

TEST_CASE("/health and /liveness") {
  World world;
  const Served served(world);
  CHECK(served.ask("GET", "/health").status == 503);
  CHECK(served.ask("GET", "/liveness").status == 200);
  world.look(make_facts(make_site(3)));
  CHECK(served.ask("GET", "/health").status == 200);  // Unknown, but PostgreSQL answers
  CHECK(served.ask("GET", "/health").body == R"({"state":"Unknown"})");
  world.now += 21s;  // nobody refreshes
  CHECK(served.ask("GET", "/liveness").status == 503);
  CHECK(served.ask("GET", "/health").status == 503);
}

TEST_CASE("/node tells a candidate's votes, and a standby's lag") {
  World world;
  const Served served(world);
  const auto node = [&] {
    const auto response = served.ask("GET", "/node");
    CHECK(response.status == 200);
    return Json::parse(response.body);
  };
  CHECK(node()["state"] == "Down");
  CHECK(node()["site"].is_null());
  CHECK(node()["primary"].is_null());
  world.names("n2", "n1");
  world.look(make_facts(make_site(3)));
  world.now += 500ms;
  Json told = node();
  CHECK(told["name"] == "n1");
  CHECK(told["id"] == 1);
  CHECK(told["site"] == "default");
  CHECK(told["role"] == "primary");
  CHECK(told["state"] == "Primary");
  CHECK(told["stateSeconds"] == 0.5);
  CHECK(told["nodesAgeSeconds"] == 0.5);
  CHECK(told["nodesProblem"].is_null());
  CHECK(told["primary"] == "n1");
  CHECK(told["reason"] ==
        "it has a quorum (2 of 3 votes, 2 needed: n1 (this node) votes for n1, "
        "n2 votes for n1, n3: connection refused)");
  CHECK(told["votes"]["counted"] == 2);
  CHECK(told["votes"]["needed"] == 2);
  CHECK(told["votes"]["of"] == 3);
  CHECK(told["votes"]["leaseSeconds"] == 2.46);
  CHECK(
      told["votes"]["voters"][1].dump() ==
      R"({"name":"n2","counts":true,"names":"n1","ageSeconds":0.5,"leaseSeconds":2.46,"error":null,"cause":null,"voteLeaseSeconds":null})");
  CHECK(told["votes"]["voters"][2]["error"] == "connection refused");
  CHECK(told["replication"].is_null());
  CHECK(told["version"] == PRIMGR_VERSION);
  CHECK(told["connections"]["most"] == 3);

  Facts facts = standby_facts(0x2000, 0x1800, 0x1000);
  facts.replication.standbys = {{"n9", "10.0.0.9", "streaming", "async", Lsn{0x800}, 20ms}};
  world.look(facts);
  told = node();
  CHECK(told["state"] == "Standby");
  CHECK(told["stateSeconds"] == 0);
  CHECK(told["votes"].is_null());
  CHECK(told["timeline"] == 3);
  CHECK(told["position"] == "0/1800");  // promoted, it would have all that it has received
  CHECK(told["replication"]["receiveLagBytes"] == 0x800);
  CHECK(told["replication"]["replayLagBytes"] == 0x1000);
  CHECK(
      told["standbys"].dump() ==
      R"([{"name":"n9","address":"10.0.0.9","state":"streaming","sync":"async","lagBytes":2048,"lagSeconds":0.02,"silentSeconds":null,"flushLagBytes":null}])");
}

TEST_CASE("/node tells for how long a node that does not know its last lease gives no vote") {
  const auto wait_of = [](World& world) {
    return Json::parse(Served(world).ask("GET", "/node").body)["unknownLeaseSeconds"];
  };
  World booted(World::named("n2"), {});
  CHECK(wait_of(booted) == 4);
  booted.pass(3s);
  CHECK(wait_of(booted) == 1);
  booted.pass(1s);
  CHECK(wait_of(booted).is_null());

  World restarted(World::named("n2"), {[] { return Grant{"n1", 1003s}; }, nullptr});
  CHECK(wait_of(restarted).is_null());
}

TEST_CASE("/node tells of the first check of a load balancer, and of none by a person or a peer") {
  World world;
  const Served served(world);
  const auto was_checked = [&] {
    Json node = Json::parse(served.ask("GET", "/node").body);
    CHECK(node["loadBalancers"].empty());
    return node["uncheckedSeconds"] != node["uptimeSeconds"];
  };
  served.ask("GET", "/state", "User-Agent: curl/7.88.1\r\n");
  served.ask("GET", "/state?node=n2");
  CHECK_FALSE(was_checked());
  served.ask("OPTIONS", "/state");
  CHECK(was_checked());
}

TEST_CASE("/node calls conninfo plain only if the command for the timeouts can edit it") {
  const State_Folder folder;
  const auto is_plain = [&](const std::string& line, const std::string& file = "repmgr.conf") {
    std::ofstream(folder.path("repmgr.conf")) << "node_name=n1\n" << line << "\n";
    World world;
    Config config;
    config.repmgr_conf = folder.path(file);
    const Served served(world, config);
    Json repmgr;
    REQUIRE(eventually(10, [&] {
      repmgr = Json::parse(served.ask("GET", "/node").body)["repmgr"];
      return repmgr.contains("user");
    }));
    return repmgr["plainConninfo"] == true;
  };
  CHECK(is_plain("conninfo='host=n1 user=repmgr'"));
  CHECK(is_plain("conninfo = 'host=n1'  # the node's own"));
  CHECK(
      is_plain("conninfo='keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000 host=n1'"));
  CHECK_FALSE(is_plain("conninfo='postgresql://n1/repmgr?user=repmgr'"));
  CHECK_FALSE(is_plain("conninfo='host=n1 tcp_user_timeout=0'"));
  CHECK_FALSE(is_plain("conninfo='host=n1'  # no keepalives"));
  CHECK_FALSE(is_plain("  conninfo='host=n1'"));

  std::ofstream(folder.path("own.conf")) << "conninfo='host=n1'\n";
  CHECK_FALSE(is_plain("conninfo='host=n1'\ninclude 'own.conf'"));
  std::filesystem::create_symlink(folder.path("repmgr.conf"), folder.path("link.conf"));
  CHECK_FALSE(is_plain("conninfo='host=n1'", "link.conf"));
}

TEST_CASE("/node and /metrics read repmgr.conf every three seconds at most") {
  const State_Folder folder;
  const std::string path = folder.path("repmgr.conf");
  const auto write = [&](int attempts) {
    std::ofstream(path) << "node_name=n1\nreconnect_attempts=" << attempts << "\n";
  };
  Look_Ups<Conf_Notes> known;
  const auto attempts_at = [&](Time now) {
    const Conf_Notes notes = look_up_conf(known, path, now);
    return notes.user.empty() ? 0 : notes.times.attempts;
  };
  // A thread reads it, and may be late.
  const auto tells = [&](int attempts, Time now) {
    return eventually(10, [&] { return attempts_at(now) == attempts; });
  };
  CHECK(look_up_conf(known, "", 1000s).user.empty());  // repmgr.nodes was not read yet
  write(3);
  CHECK(tells(3, 1000s));
  write(4);
  CHECK(attempts_at(1002s) == 3);
  CHECK(tells(4, 1003s));
  std::filesystem::remove(path);
  CHECK(attempts_at(1005s) == 4);
  CHECK(tells(0, 1006s));
}

TEST_CASE("/node is limited in size, and its lists are complete for the largest cluster") {
  World world{World::named("n1"), {[] { return Grant{}; }, nullptr}, {}, known_site(100)};
  const Served served(world);
  for (int i = 2; i <= 99; ++i) world.names("n" + std::to_string(i), "n1");
  world.look(make_facts(make_site(100)));
  const auto response = served.ask("GET", "/node");
  CHECK(response.body.size() < max_node_size / 2);
  const Json told = Json::parse(response.body);
  CHECK(told["votes"]["counted"] == 99);
  CHECK(told["votes"]["voters"].size() == max_nodes);
  CHECK(told["nodes"].size() == max_nodes);
}

TEST_CASE("/node is limited in size when two lists of voters count") {
  Voter_Lists lists = known_site(100);
  lists.held[0].pending = {{{2, 2}, 0}, false, known_site(99).held[0].current.members};
  World world{World::named("n1"), {[] { return Grant{}; }, nullptr}, {}, lists};
  const Served served(world);
  world.look(make_facts(make_site(100)));
  const auto response = served.ask("GET", "/node");
  CHECK(response.body.size() < max_node_size / 2);
  const Json told = Json::parse(response.body);
  CHECK(told["votes"]["before"].size() == 1);
  CHECK(told["votes"]["before"][0]["missing"].size() == 98);
  CHECK(told["problems"][0].get<std::string>().size() < max_node_size / 8);
}

TEST_CASE("/metrics tells the state, the votes, the peers and the requests") {
  World world;
  const Served served(world);
  world.names("n2", "n1");
  auto nodes = make_site(3);
  nodes[2].name = "n\"3\\\n\xff";
  world.look(make_facts(nodes));
  served.ask("GET", "/state");
  served.ask("GET", "/nope");
  const auto response = served.ask("GET", "/metrics");
  CHECK(response.status == 200);
  CHECK(response.get_header_value("Content-Type") == "text/plain; version=0.0.4; charset=utf-8");
  const auto has = [&](const std::string& line) {
    INFO(response.body);
    CHECK(response.body.find("\n" + line + "\n") != std::string::npos);
  };
  has(R"(primgr_state{state="Primary"} 1)");
  has(R"(primgr_state{state="Down"} 0)");
  has("primgr_votes 2");
  has("primgr_votes_needed 2");
  has("primgr_voters 3");
  has("primgr_vote_lease_seconds 2.96");
  has("primgr_claimants 1");
  has(R"(primgr_peer_requests_total{peer="n2",question="vote",result="ok"} 1)");
  // Control characters are escaped, so are the backslashes of that.
  has(R"(primgr_peer_requests_total{peer="n\"3\\\\x0a)"
      "\xef\xbf\xbd"
      R"(",question="vote",result="failed"} 1)");
  has("primgr_refresh_seconds_count 1");
  has("primgr_database_errors_total 0");
  has(R"(primgr_http_requests_total{path="/state",code="200"} 1)");
  has(R"(primgr_http_requests_total{path="other",code="404"} 1)");
  CHECK(response.body.find("replay_lag") == std::string::npos);
  world.look(standby_facts(2000, 1500, 1000));
  const std::string standby = served.ask("GET", "/metrics").body;
  CHECK(standby.find("\nprimgr_replay_lag_bytes 1000\n") != std::string::npos);
  CHECK(standby.find("\nprimgr_receive_lag_bytes 500\n") != std::string::npos);
  CHECK(standby.find("\nprimgr_votes ") == std::string::npos);
}

TEST_CASE("/ is a page for a browser, and its status is that of /state") {
  World world(World::named("n2"));
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  const auto ask = [&](const char* accept) {
    return served.ask("GET", "/", std::string("Accept: ") + accept + "\r\n");
  };
  for (const char* accept :
       {"*/*", "application/json", "application/json, text/html", "text/plain"}) {
    CAPTURE(accept);
    CHECK(ask(accept).body == R"({"state":"Standby"})");
  }
  const auto shown = ask("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8");
  CHECK(shown.status == 202);
  const std::string page = read_file("web/page.html");
  CHECK(shown.body == page);
  CHECK(shown.get_header_value("Content-Type") == "text/html; charset=utf-8");
  CHECK(shown.get_header_value("Vary") == "Accept");
  const std::string policy = shown.get_header_value("Content-Security-Policy");
  CHECK(policy.starts_with("default-src 'none'; style-src 'sha256-"));
  CHECK(policy.find("unsafe") == std::string::npos);
  CHECK(served.ask("HEAD", "/", "Accept: text/html\r\n").status == 202);
  // The policy knows the one style and the one script by their tags.
  for (const char* tag : {"<style", "<script"}) {
    CHECK(count(page, tag) == 1);
    CHECK(count(page, std::string(tag) + ">") == 1);
  }
  // Nothing is fetched from elsewhere.
  CHECK(page.find("src=") == page.npos);
  CHECK(page.find("@import") == page.npos);
  CHECK(page.find("innerHTML") == page.npos);
}

TEST_CASE("other methods are 405, other paths 404, both in JSON") {
  World world;
  const Served served(world);
  for (const char* method : {"POST", "PUT", "DELETE", "PATCH", "TRACE"}) {
    CAPTURE(method);
    const auto response = served.ask(method, "/state");
    CHECK(response.status == 405);
    CHECK(response.get_header_value("Allow") == "GET, HEAD, OPTIONS");
    CHECK(Json::accept(response.body));
  }
  for (const char* path : {"/nope", "/state/", "/State", "//state", "/state%00", "/..", "*"}) {
    CAPTURE(path);
    const auto response = served.ask("GET", path);
    CHECK(response.status == 404);
    CHECK(Json::accept(response.body));
  }
  CHECK(served.ask("GET", "/state?x=y#z").status == 503);
}

TEST_SUITE_END();
