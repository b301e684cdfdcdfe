#include "cluster/reports/load_balancers.hpp"
#include "cluster/status/cluster_status.hpp"
#include "daemon/api/metrics.hpp"
#include "daemon/api/node_document.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("load_balancers");

namespace {

std::string field(const std::string& state, const std::string& server = "postgres_write/n1",
                  int sessions = 0, const std::string& weight = "1/1") {
  return state + "; address=10.0.0.1; port=5432; name=" + server + "; node=lb1; weight=" + weight +
         "; scur=" + std::to_string(sessions) + "/22; qcur=0";
}

const Params none;

// An HAProxy that checks a node, and takes it down at the third failure in a row.
struct Haproxy {
  // Sends a check, and gets an answer with this status.
  std::optional<Load_Balancer> check(int status) {
    now += interval;
    const std::string state =
        up ? (failures ? "UP " + std::to_string(3 - failures) + "/3" : "UP") : "DOWN";
    const auto change =
        table.checked({"OPTIONS", path, none, address, false,
                       field(state, server, sessions, drained ? "1/0" : "1/1")},
                      path == "/replica" ? Check_For::reads : Check_For::writes, status, now);
    failures = status == wanted ? 0 : failures + 1;
    if (status == wanted) up = true;
    if (failures == 3) up = false;
    return change;
  }
  void checks(int count, int status) {
    for (int i = 0; i < count; ++i) check(status);
  }
  Load_Balancer seen() const {
    const auto all = table.list(now);
    REQUIRE(all.size() == 1);
    return all[0];
  }
  std::string problems(Time check_delay = 1s) const { return problems(check_delay, check_delay); }
  std::string problems(Time check_delay, Time switchover_delay) const {
    const Timing timing{{1min, check_delay}, switchover_delay};
    std::string text;
    for (const auto& problem : find_balancer_problems(table.list(now), node, timing, now)) {
      text += problem + "\n";
    }
    return text;
  }

  const std::string address = "10.0.0.9";
  std::string path = "/state", server = "postgres_write/n1";
  int wanted = 200, failures = 0, sessions = 0;
  bool up = true;  // as HAProxy takes every server at its start
  bool drained = false;
  Time now = 1000s, interval = 150ms;
  Load_Balancers table{0s};
  Report node;
};

}  // namespace

TEST_CASE("what HAProxy reports of a server is parsed, and nothing else is") {
  const auto parsed = parse_server_state(field("UP 2/3", "postgres_write/n1", 12));
  REQUIRE(parsed);
  CHECK(*parsed == Server_State{true, "postgres_write/n1", "lb1", 12, 1, 1, true});
  CHECK(parse_server_state("UP; name=a/b")->balancer == "");  // HAProxy 1.5 sends fewer parts
  for (const char* state : {"UP", "UP 1/3", "NOLB", "NOLB 1/2"}) {
    CAPTURE(state);
    CHECK(parse_server_state(field(state))->up);
  }
  for (const char* state : {"DOWN", "DOWN 1/2"}) {
    CAPTURE(state);
    CHECK_FALSE(parse_server_state(field(state))->up);
  }
  // By an operator (`set server … state drain`), by its weight, or by http-check disable-on-404.
  for (const char* weight : {"1/0", "0/2", "100/99"}) {
    CHECK(parse_server_state(field("UP", "w/n1", 0, weight))->is_drained());
  }
  CHECK(parse_server_state(field("NOLB"))->is_drained());
  for (const char* weight : {"1/1", "1/2", "", "x", "2/", "2"}) {
    CHECK_FALSE(parse_server_state(field("UP", "w/n1", 0, weight))->is_drained());
  }
  const std::vector<std::string> others = {
      "", "UP", "; name=a/b", field("UPPER"), field("no check"), field("up"),
      "UP; name=", "name=a/b; UP", field("UP", std::string(600, 'x')),
      // HAProxy has no such names.
      field("UP", "w/n 1"), field("UP", "w/n\x1b[31m"), field("UP", "w/n\xc2\x9b"),
      "UP; name=w/n1; node=a\"b"};
  for (const std::string& other : others) {
    CAPTURE(other);
    CHECK_FALSE(parse_server_state(other));
  }
  CHECK(parse_server_state("UP; name=a/b; scur=99999999999999999999999/1")->sessions == 0);
  CHECK(parse_server_state("UP; name=a/b; scur=x")->sessions == 0);
  CHECK(parse_server_state("UP;;;=;name=a/b;scur")->server == "a/b");
}

TEST_CASE("how long a load balancer uses a node after its last 200") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  CHECK(haproxy.seen().for_writes);
  CHECK(haproxy.seen().interval == 150ms);
  CHECK_FALSE(haproxy.check(509));
  CHECK_FALSE(haproxy.check(509));
  CHECK_FALSE(haproxy.check(509));  // now it is down
  const auto stopped = haproxy.check(509);
  REQUIRE(stopped);
  CHECK_FALSE(stopped->state->up);
  CHECK(stopped->used_for == 450ms);
  CHECK(stopped->last_check == haproxy.now - 150ms);
  CHECK_FALSE(haproxy.check(509));
  CHECK(haproxy.problems() == "");
  CHECK(haproxy.problems(400ms).find("two nodes may have accepted writes (split brain)") !=
        std::string::npos);

  haproxy.now += 2h;  // it is not a problem for ever
  haproxy.checks(10, 509);
  CHECK(haproxy.problems(400ms) == "");

  CHECK_FALSE(haproxy.check(200));
  const auto began = haproxy.check(200);
  REQUIRE(began);
  CHECK(began->state->up);
  CHECK(began->last_check == haproxy.now - 150ms);  // with the first 200
  CHECK_FALSE(haproxy.check(200));
}

TEST_CASE("a failover right after the start of a load balancer, which takes each server for up") {
  Haproxy haproxy;
  haproxy.checks(10, 202);
  CHECK_FALSE(haproxy.check(200));
  const auto began = haproxy.check(200);
  REQUIRE(began);
  CHECK(began->for_writes);
}

TEST_CASE("a load balancer that goes on using a node that is not Primary any more") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.wanted = 509;  // it takes any answer for a success
  haproxy.checks(3, 509);
  CHECK(haproxy.problems() == "");
  haproxy.checks(57, 509);
  CHECK(haproxy.problems().find("still sends writes here, 9.0 s after the last 200") !=
        std::string::npos);
  haproxy.checks(1, 200);  // it is Primary again
  CHECK(haproxy.problems() == "");
}

TEST_CASE("a load balancer that was stopped during a switchover has not used the old primary") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  SUBCASE("for some seconds") {
    haproxy.now += 20s;
  }
  SUBCASE("for minutes, and its new process admits a client before the first check") {
    haproxy.now += 5min;
    haproxy.sessions = 1;
  }
  haproxy.failures = 2;  // as each server begins
  haproxy.check(202);
  CHECK(haproxy.problems() == "");
  haproxy.sessions = 0;
  haproxy.checks(20, 202);
  CHECK(haproxy.problems() == "");
}

TEST_CASE("a load balancer that has kept its sessions through a silence has used the node") {
  Haproxy haproxy;
  haproxy.sessions = 1;
  haproxy.checks(30, 200);
  haproxy.now += 20s;
  haproxy.check(509);
  CHECK(count(haproxy.problems(), "split brain") == 1);
}

TEST_CASE("a node tells for how long its section has had another server up, and its parameters") {
  Load_Balancers table(0s);
  const std::string address = "10.0.0.9";
  Time now = 1000s;
  const auto check = [&](const std::string& weight, const Params& params) {
    for (int i = 0; i < 11; ++i) {
      table.checked({"OPTIONS", "/replica", params, address, false, field("UP", "r/n1", 0, weight)},
                    Check_For::reads, 200, now += 1s);
    }
    return table.list(now).at(0);
  };
  CHECK(check("1/2", none).shared_for == 10s);
  CHECK_FALSE(check("2/2", none).shared_for.has_value());
  CHECK(check("1/1", none).takes_404 == false);
  CHECK(check("1/1", {{"disable-on-404", ""}}).takes_404 == true);
}

TEST_CASE("a server that is taken out while it answers 200 was not used too long") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.up = false;  // by an operator
  haproxy.check(200);
  CHECK_FALSE(haproxy.seen().used_for);
}

TEST_CASE("a server that is drained is used while it has sessions") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.drained = true;
  haproxy.check(200);
  CHECK_FALSE(haproxy.seen().state->is_used());
  // Nobody was sent here, however long HAProxy has it up.
  haproxy.wanted = 509;
  haproxy.checks(60, 509);
  CHECK(haproxy.problems() == "");

  Haproxy busy;
  busy.checks(30, 200);
  busy.drained = true;
  busy.sessions = 1;
  busy.wanted = 509;
  busy.checks(60, 509);
  CHECK(busy.problems().find("still sends writes here") != std::string::npos);
}

TEST_CASE("a pause of the node is no slow load balancer") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.now += 5s;
  haproxy.check(200);
  CHECK(haproxy.problems() == "");
  haproxy.interval = 2s;
  haproxy.checks(30, 200);
  CHECK(haproxy.problems().find("checks this node every") != std::string::npos);
}

TEST_CASE("checks that are too far apart for check_delay are a problem beforehand") {
  Haproxy haproxy;
  haproxy.interval = 2s;
  haproxy.checks(20, 200);
  CHECK(haproxy.problems().find("lb1 (postgres_write/n1, 10.0.0.9) checks this node every 2.0 s") !=
        std::string::npos);
  CHECK(haproxy.problems(10s) == "");

  // Reads may be checked as seldom as one likes: by another path, or by /state with 202.
  Haproxy reads;
  reads.interval = 2s;
  SUBCASE("/replica") {
    reads.path = "/replica";
  }
  SUBCASE("/state, which is to be 202") {
    reads.wanted = 202;
  }
  reads.checks(20, reads.wanted);
  CHECK_FALSE(reads.seen().for_writes);
  CHECK(reads.problems() == "");
}

TEST_CASE("an HAProxy that does not report its state is told, too, that it checks too seldom") {
  const auto problems = [](Check_For purpose, int status, Time interval) {
    Load_Balancers table(0s);
    const std::string address = "10.0.0.9";
    Time now = 1000s;
    for (int i = 0; i < 20; ++i) {
      table.checked({"OPTIONS", "/state", none, address, false}, purpose, status, now += interval);
    }
    return find_balancer_problems(table.list(now), {}, default_timing, now);
  };
  REQUIRE(problems(Check_For::writes, 200, 3s).size() == 1);
  CHECK(problems(Check_For::writes, 200, 3s)[0].starts_with(
      "load balancer 10.0.0.9 checks this node every 3.0 s: after a failover it may send writes"));
  CHECK(problems(Check_For::writes, 200, 150ms).empty());
  CHECK(problems(Check_For::writes, 200, 10s).empty());  // it is monitoring
  CHECK(problems(Check_For::writes, 202, 3s).empty());
  CHECK(problems(Check_For::reads, 200, 3s).empty());
}

TEST_CASE("a load balancer that keeps sessions on a node that is not Primary any more") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.sessions = 5;
  haproxy.checks(10, 509);
  CHECK(haproxy.problems() == "");  // they may be ending
  haproxy.checks(40, 509);
  CHECK(haproxy.problems().find("keeps 5 write sessions open") != std::string::npos);
  SUBCASE("they have ended") {
    haproxy.sessions = 0;
  }
  SUBCASE("a hung postmaster does not close them") {
    haproxy.node.clients_blocked = {"new clients hang", Cause::silent};
  }
  SUBCASE("nor does a server that hangs as a whole") {
    haproxy.node.server = Server::silent;
  }
  haproxy.check(509);
  CHECK(haproxy.problems() == "");
}

TEST_CASE("a load balancer whose checks have stopped is no evidence of a problem") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  haproxy.sessions = 5;
  SUBCASE("it had sessions") {}
  SUBCASE("it was using the node") {
    haproxy.wanted = 509;
  }
  haproxy.checks(60, 509);
  REQUIRE(haproxy.problems() != "");
  haproxy.now += 10s;
  CHECK(haproxy.problems() == "");
}

TEST_CASE("the metrics show no route of a load balancer whose checks have stopped") {
  const auto routes_after = [](Time last_check) {
    Haproxy haproxy;
    haproxy.now = last_check - 30 * haproxy.interval;
    haproxy.checks(30, 200);
    const Config config;
    Stderr_Log log{Log_Level::none};
    const Tls tls(config.tls, log);
    Metrics metrics;
    write_node_metrics(metrics, {}, {config, haproxy.table, tls}, {});
    return count(metrics.text, "\nprimgr_load_balancer_up{");
  };
  CHECK(routes_after(boottime() + 1min) == 1);  // ahead, so that a slow test cannot age it
  CHECK(routes_after(boottime() - 20s) == 0);
}

TEST_CASE("a check that any node answers with 200 is a problem, but not of who asks seldom") {
  const auto problems = [](const std::string& state, Time interval) {
    Load_Balancers table(0s);
    const std::string address = "10.0.0.9";
    Time now = 1000s;
    for (int i = 0; i < 10; ++i) {
      table.checked({"GET", "/health", none, address, false, state}, Check_For::neither, 200,
                    now += interval);
    }
    return find_balancer_problems(table.list(now), {}, default_timing, now);
  };
  REQUIRE(problems("", 3s).size() == 1);
  CHECK(problems("", 3s)[0].starts_with(
      "load balancer 10.0.0.9 checks GET /health, which returns 200 on "));
  CHECK(problems(field("UP"), 3s).size() == 1);
  CHECK(problems(field("UP"), 10s).size() == 1);
  CHECK(problems("", 10s).empty());  // it is monitoring
}

TEST_CASE("a load balancer is who goes on for ten seconds, until a minute after its last check") {
  Load_Balancers table;
  const std::string address = "10.0.0.9";
  Time now = 1000s;
  const auto check = [&](int times, Time interval, const std::string& server = "",
                         int status = 200) {
    std::size_t changes = 0;
    for (int i = 0; i < times; ++i) {
      const bool up = i % 2 == 0;
      const std::string state = server.empty() ? "" : field(up ? "UP" : "DOWN", server);
      changes += table
                     .checked({"GET", "/state", none, address, false, state}, Check_For::writes,
                              status, now += interval)
                     .has_value();
    }
    return changes;
  };
  check(100, 50ms);
  CHECK(check(100, 10ms, "w/n1") == 0);  // nothing for the log either
  CHECK(table.list(now).empty());
  check(5, 1s);
  const auto seen = table.list(now);
  REQUIRE(seen.size() == 1);
  CHECK(describe_balancer(seen[0]) == "10.0.0.9");
  CHECK(seen[0].request == "GET /state");
  // The log has one line for each change of what this node answers, whatever is said.
  check(21, 1s, "w/n1");  // it uses this node in the end
  CHECK(check(100, 1s, "w/n1", 509) == 1);
  // Apart from that, it has one for a dropped Primary in each drop_interval.
  CHECK(check(100, 1s, "w/n1") == 1 + 100s / Load_Balancers::drop_interval);
  now += 61s;
  CHECK(table.list(now).empty());
  check(9, 2s);
  CHECK(table.list(now).empty());  // nine checks may be a person
}

TEST_CASE("a person or a script that polls the node is no load balancer") {
  const auto is_listed = [](const std::string& user_agent, const std::string& state = "") {
    Load_Balancers table;
    const std::string address = "10.0.0.9";
    Request request{"GET", "/state", none, address, false, state};
    request.user_agent = user_agent;
    Time now = 1000s;
    for (int i = 0; i < 20; ++i) table.checked(request, Check_For::writes, 200, now += 2s);
    return !table.list(now).empty();
  };
  CHECK_FALSE(is_listed("curl/7.88.1"));
  CHECK_FALSE(is_listed("Wget/1.21.3"));
  CHECK_FALSE(is_listed("python-requests/2.28.1"));
  CHECK_FALSE(is_listed("Mozilla/5.0 (X11; Linux x86_64)"));
  CHECK(is_listed(""));  // HAProxy without http-check send-state
  CHECK(is_listed("ELB-HealthChecker/2.0"));
  CHECK(is_listed("curl/7.88.1", field("UP")));
}

TEST_CASE("an address has 16 names in an hour, and takes no place from one that has fewer") {
  Haproxy haproxy;
  haproxy.checks(20, 200);
  const auto names = [&](const std::string& address, int number) {
    for (int i = 0; i < 10 * number; ++i) {
      const std::string state = field("UP", "x/" + std::to_string(i / 10));
      haproxy.table.checked({"GET", "/state", none, address, false, state}, Check_For::writes, 200,
                            haproxy.now);
    }
    std::size_t known = 0;
    for (const auto& seen : haproxy.table.list(haproxy.now)) known += seen.address == address;
    return known;
  };
  for (const char* host : {"10.0.1.1", "10.0.1.2", "10.0.1.3"}) CHECK(names(host, 100) == 16);
  CHECK(names("10.0.1.4", 100) == 15);  // now all places are taken
  CHECK(names("10.0.1.4", 100) == 15);
  CHECK(names("10.0.0.8", 3) == 3);
  for (int host = 0; host < 200; ++host) names("10.0.2." + std::to_string(host), 1);
  const auto seen = haproxy.table.list(haproxy.now);
  CHECK(seen.size() == Load_Balancers::max_balancers);
  CHECK(std::any_of(seen.begin(), seen.end(),
                    [](const Load_Balancer& balancer) { return balancer.checks == 20; }));
  haproxy.now += 59min;
  CHECK(names("10.0.3.1", 1) == 0);
  haproxy.now += 2min;
  CHECK(names("10.0.3.1", 3) == 3);
}

TEST_CASE("a section of a load balancer over all nodes") {
  const auto as_json = [](const Balancer_Sections& sections) {
    Cluster_Status cluster;
    cluster.balancers = sections.list();
    return Json::parse(print_cluster_status(cluster))["loadBalancers"];
  };
  const auto balancer = [](const std::string& server, bool up, int status, bool for_writes) {
    return Json{{"name", "lb1"},          {"server", server},        {"address", "10.0.0.9"},
                {"request", "OPTIONS /"}, {"status", status},        {"up", up},
                {"sessions", 3},          {"forWrites", for_writes}, {"intervalSeconds", 0.15},
                {"ageSeconds", 0.1}};
  };
  const auto section = [&](const Json& n1, const Json& n2) {
    Balancer_Sections sections;
    sections.add("n1", read_node_status({}, {{"loadBalancers", {n1}}}).balancers);
    sections.add("n2", read_node_status({}, {{"loadBalancers", {n2}}}).balancers);
    const Json list = as_json(sections);
    REQUIRE(list.size() == 1);
    return list[0];
  };
  const Json well = section(balancer("w/n1", true, 200, true), balancer("w/n2", false, 202, true));
  CHECK(well["name"] == "lb1");
  CHECK(well["section"] == "w");
  CHECK(well["up"] == Json::array({"n1"}));
  CHECK(well["sessions"] == 6);
  CHECK(well["drained"] == Json::array());
  const auto weighed = [&](const char* server, int weight, int total) {
    Json json = balancer(server, true, 202, false);
    json["weight"] = weight;
    json["totalWeight"] = total;
    return json;
  };
  // n2 is drained: certainly, or n1 is.
  const Json one = section(weighed("r/n1", 1, 1), weighed("r/n2", 0, 1));
  CHECK(one["up"] == Json::array({"n1"}));
  CHECK(one["drained"] == Json::array({"n2"}));
  CHECK(one["someDrained"] == false);
  const Json either = section(weighed("r/n1", 1, 1), weighed("r/n2", 1, 1));
  CHECK(either["up"].size() == 2);
  CHECK(either["someDrained"] == true);
  CHECK(section(weighed("r/n1", 1, 2), weighed("r/n2", 1, 2))["someDrained"] == false);
  const auto problem = [&](const Json& n1, const Json& n2) {
    return section(n1, n2)["problem"].dump();
  };
  // It takes any 2xx for well.
  CHECK(problem(balancer("w/n1", true, 200, true), balancer("w/n2", true, 202, false))
            .find("http-check expect status 200") != std::string::npos);
  CHECK(problem(balancer("w/n1", true, 200, true), balancer("w/n2", true, 200, true))
            .find("n1, n2") != std::string::npos);
  // It goes on using an old primary.
  CHECK(problem(balancer("w/n1", true, 509, true), balancer("w/n2", true, 200, true))
            .find("n1, n2; its checks come from 10.0.0.9") != std::string::npos);
  // Its checks no longer reach the old primary, or have stopped altogether.
  const auto stale = [](Json check) {
    check["ageSeconds"] = 20;
    return check;
  };
  const Json at_old_primary = stale(balancer("w/n1", true, 200, true));
  const Json moved = section(at_old_primary, balancer("w/n2", true, 200, true));
  CHECK(moved["problem"].is_null());
  CHECK(moved["up"] == Json::array({"n2"}));
  CHECK(moved["sessions"] == 3);
  CHECK(section(at_old_primary, stale(balancer("w/n2", false, 202, true)))["up"].is_null());
  // Two load balancers may have the same name.
  Balancer_Sections twins;
  const Json up = balancer("w/n1", true, 200, true);
  twins.add("n1", read_node_status({}, {{"loadBalancers", {up, up}}}).balancers);
  CHECK(twins.list()[0].problem.empty());
  // An HAProxy that reports its name in one section only is one all the same.
  Json silent = balancer("", true, 200, false);
  silent["name"] = nullptr;
  Balancer_Sections one_name;
  one_name.add(
      "n1", read_node_status({}, {{"loadBalancers", {silent, balancer("w/n1", true, 200, true)}}})
                .balancers);
  REQUIRE(one_name.list().size() == 2);
  for (const Json& row : as_json(one_name)) CHECK(row["name"] == "lb1");
  // A section for reads has several.
  CHECK(problem(balancer("r/n1", true, 202, false), balancer("r/n2", true, 202, false)) == "null");
  for (const Json& odd : {Json(), Json(1), Json::array({1, nullptr}), Json{{"up", 3}}}) {
    Balancer_Sections sections;
    sections.add("n1", read_node_status({}, {{"loadBalancers", odd}}).balancers);
    CHECK(sections.list().size() <= 1);
  }
}

TEST_CASE("checks that are too far apart for switchover_delay are a problem beforehand") {
  Haproxy haproxy;
  haproxy.interval = 500ms;
  haproxy.checks(20, 200);
  CHECK(haproxy.problems(7s, 1s) == "");
  haproxy.interval = 2s;
  haproxy.checks(30, 200);
  CHECK(haproxy.problems(14s, 14s) == "");
  CHECK(count(haproxy.problems(14s, 1s), "longer than switchover_delay (1s)") == 1);
}

TEST_CASE("a load balancer that obeys a standby's refusals late is reported afterwards") {
  for (const int status : {202, 503}) {
    Haproxy haproxy;
    haproxy.interval = 800ms;
    haproxy.checks(20, 200);
    haproxy.checks(4, status);
    haproxy.checks(10, 202);
    CHECK(haproxy.problems(7s, 3s) == "");
    CHECK(count(haproxy.problems(7s, 1s), "2.4 s after its last 200") == (status == 202));
  }
}

TEST_CASE("a dropped Primary is recorded at a bounded rate") {
  Haproxy haproxy;
  haproxy.checks(30, 200);
  const auto is_recorded_after = [&](Time silence) {
    haproxy.now += silence;
    haproxy.up = false;
    const auto change = haproxy.check(200);
    haproxy.checks(10, 200);
    return change && change->dropped.size() == 1;
  };
  CHECK(is_recorded_after(6s));
  CHECK(haproxy.seen().dropped == std::vector<Time>{1500ms});
  CHECK_FALSE(is_recorded_after(1s));
  for (int i = 0; i < 20; ++i) CHECK(is_recorded_after(5min));
  CHECK(haproxy.seen().dropped.size() == Load_Balancers::max_drops);
  CHECK(haproxy.problems() == "");
}

TEST_CASE("a load balancer that obeys the answers has dropped no Primary") {
  Haproxy haproxy;
  SUBCASE("a section for reads, after a promotion") {
    haproxy.wanted = 202;
    haproxy.checks(30, 202);
  }
  SUBCASE("the node has left the state Primary for a moment") {
    haproxy.checks(30, 200);
    haproxy.checks(3, 509);
  }
  haproxy.checks(30, 200);
  CHECK(haproxy.seen().dropped.empty());
}

TEST_CASE("a silence just after a load balancer has begun to use the node is no slow interval") {
  Haproxy haproxy;
  haproxy.interval = 500ms;
  haproxy.checks(30, 202);
  haproxy.checks(2, 200);
  haproxy.now += 5s;
  haproxy.failures = 2;
  haproxy.checks(2, 200);
  CHECK(haproxy.seen().interval == 500ms);
  CHECK(haproxy.problems(7s, 1s) == "");
}

TEST_SUITE_END();
