// What a rehearsal records, and what the cluster makes of it.

#include "ops/setup/rehearsal.hpp"

#include <doctest/doctest.h>

#include "cli/rehearse.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/status/assessment.hpp"
#include "ops/setup/sudo_probe.hpp"
#include "tests/nodes.hpp"
#include "tests/ops/example_host.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("rehearsal");

namespace {

struct Rehearsed_Standby : Example_Host {
  Rehearsed_Standby() : Example_Host(2) {
    complete_setup();
    probes.daemon_login = {.error = "only root can try it"};
    inputs.running_nodes = {"n1", "n2", "n3"};
  }
  Rehearsal result() const { return ops::judge_rehearsal(inputs); }
};

struct Rehearsed_Nodes : Nodes {
  Rehearsed_Nodes() {
    for (const int id : {2, 3}) at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    for (Json& document : documents) {
      document["repmgr"].update({{"user", "postgres"}, {"asksPrimgr", true}});
      document["startedSeconds"] = document["uptimeSeconds"] = 1000;
      document["rehearsal"] = {{"ageSeconds", 10}, {"failures", Json::array()}};
      document["loadBalancers"] = {{{"up", document["name"] == "n1"},
                                    {"name", "lb"},
                                    {"server", "postgres_write/n"},
                                    {"forWrites", true},
                                    {"ageSeconds", 0},
                                    {"checkedSeconds", 100}}};
    }
  }
  void fail(int id, const Json& failure) { at(id)["rehearsal"]["failures"].push_back(failure); }

  std::string verdict() const { return find_verdict(Assessment(told())).summary; }
  std::string forecast() const { return Assessment(told()).outlooks.begin()->second.summary; }
  Repair advice() const { return Assessment(told()).advices.at(0).repair; }
};

constexpr const char* healthy = "n1 accepts writes, and the cluster can tolerate a node failure.";

}  // namespace

TEST_CASE_FIXTURE(Rehearsed_Standby, "a rehearsal passes without root on a host that is set up") {
  CHECK(result().has_passed());
  CHECK(result().unchecked.empty());
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "a failed login is no failure if that node is down") {
  probes.nodes.at(0).login_error = "connection refused";
  probes.nodes.at(0).accepts_connections = false;
  REQUIRE(result().failures.size() == 1);
  CHECK(result().failures[0].unreachable == "n1");
  inputs.running_nodes->erase("n1");
  CHECK(result().has_passed());
  // Without a daemon's report, a server that answers is known to run.
  probes.nodes.at(0).accepts_connections = true;
  REQUIRE(result().failures.size() == 1);
  CHECK(result().failures[0].unreachable.empty());
  inputs.restarting_nodes = {"n1"};
  CHECK(result().has_passed());
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "a node that streams from the primary is not taken for down") {
  probes.nodes.at(1).login_error = "could not translate host name";
  probes.nodes.at(1).accepts_connections = false;
  std::vector<Cluster_Node> members;
  for (const Node_Status& node : Nodes().told()) members.push_back({node, "{}", true});
  members.at(2).answered = false;
  Attached_Standby& sender = members.at(0).replication.standbys.at(1);
  const auto passes = [&] {
    add_reports_of_daemons(inputs, assess_cluster("n2", members, {}), 0s);
    return result().has_passed();
  };
  sender.silent = 1s;
  CHECK_FALSE(passes());
  SUBCASE("unless it has fallen silent") {
    sender.silent = 30s;
  }
  SUBCASE("unless its host has just been lost") {
    members.at(0).unanswered = {{"n3", {}}};
  }
  CHECK(passes());
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "a WAL receiver that gets another secret than repmgr fails") {
  using Secret = ops::Node_Probe::Receiver_Secret;
  probes.nodes.at(1).receiver_error = "no password supplied";
  probes.nodes.at(1).receiver_secret = Secret::other_passfile;
  CHECK(count(result().failures.at(0).error, "set the key passfile") == 1);
  probes.nodes.at(1).receiver_secret = Secret::other_roles_password;
  probes.saves_follow_password = true;
  CHECK(count(result().failures.at(0).error, "it has another role") == 1);
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "without the daemon, a silent node is named as not checked") {
  host.is_rehearsal = true;
  inputs.running_nodes.reset();
  probes.nodes.at(0).login_error = "connection refused";
  probes.nodes.at(0).accepts_connections = false;
  CHECK(result().has_passed());
  REQUIRE(result().unchecked.size() == 2);
  CHECK(result().unchecked[0].ends_with("n1 is down, or cannot be reached from here"));
  CHECK(result().unchecked[1].ends_with("postgres cannot ask the daemon"));
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "what was tried without repmgrd's environment does not fail") {
  probes.nodes.at(0).login_error = "root certificate file does not exist";
  probes.repmgr_error = "no password supplied";
  REQUIRE(result().failures.size() == 2);
  host.repmgrd.is_environment_incomplete = true;
  CHECK(result().failures.empty());
  REQUIRE(result().unchecked.size() == 2);
  CHECK(result().unchecked[0].ends_with("its EnvironmentFile cannot be read"));
  probes.log_error = "Permission denied";
  CHECK(result().failures.size() == 1);
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "nodes that are never promoted need no login to each other") {
  probes.nodes.at(1).login_error = "refused";
  probes.nodes.at(1).node.priority = 0;
  CHECK_FALSE(result().has_passed());
  database().nodes.at(1).priority = 0;
  CHECK(result().has_passed());
}

TEST_CASE_FIXTURE(Rehearsed_Standby,
                  "a rehearsal publishes nothing that another program has printed") {
  const std::string secret = "Hunter2";
  const std::function<void()> faults[] = {
      [&] { probes.repmgr_error = secret; },
      [&] {
        probes.start = {ops::Trial_Start::Verdict::fails, secret};
      },
      [&] {
        probes.start = {ops::Trial_Start::Verdict::unknown, secret};
      },
      [&] {
        probes.daemon_login = {true, "", secret};
      },
      [&] { probes.history_error = secret; },
      [&] { probes.own_replication_error = secret; },
      [&] { probes.nodes.at(0).login_error = secret; },
      [&] { probes.nodes.at(0).replication_error = secret; },
      [&] {
        probes.registrations.clear(), probes.has_primary_login = true,
                                      probes.primary_error = secret;
      },
      [&] { database().hba.rules.push_back({.error = secret}); }};
  const ops::Probes sound = probes;
  for (const auto& add_fault : faults) {
    probes = sound;
    add_fault();
    const std::string on_host = print_rehearsal(ops::judge_rehearsal(inputs, true), 0s);
    CHECK_MESSAGE(on_host.find(secret) != std::string::npos, on_host);
    CHECK_MESSAGE(print_rehearsal(result(), 0s).find(secret) == std::string::npos, on_host);
  }
}

TEST_CASE_FIXTURE(Rehearsed_Standby, "a sudo that does not answer in time has not refused") {
  ops::Program_Result answer{.error = "exit status 1"};
  host.run = [&](const auto&...) { return answer; };
  const auto verdict = [&] { return ops::probe_sudo(host, {"sudo", "-H", "/bin/true"}).verdict; };
  CHECK(verdict() == ops::Command_Probe::Verdict::fails);
  answer.has_timed_out = true;
  CHECK(verdict() == ops::Command_Probe::Verdict::unknown);
}

TEST_CASE("the record of a rehearsal is not trusted, and has the age of its file") {
  const std::string passed = print_rehearsal({}, 100s);
  CHECK(parse_rehearsal(passed, 160s).has_passed());
  CHECK(parse_rehearsal(passed, 300s).age == 200s);
  CHECK_FALSE(parse_rehearsal(passed, 10s).has_passed());
  for (const char* text : {"", "[]", "{}", R"({"boottime":1})", R"({"boottime":-1e300})"})
    CHECK_FALSE(parse_rehearsal(text, 100s).has_passed());
  const Json failure = {{"error", "\x1b[2J" + std::string(5000, 'x')}};
  const Json huge = {{"boottime", 100}, {"failures", std::vector(100, failure)}};
  const std::string shown = joined(parse_rehearsal(dump(huge), 100s).describe());
  CHECK(shown.size() < 6000);
  CHECK(shown.find('\x1b') == std::string::npos);
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "no standby is said to take over after a failed rehearsal") {
  REQUIRE(verdict() == healthy);
  CHECK(describe_unrehearsed(told()).empty());
  SUBCASE("an error") {
    fail(3, {{"error", "The disk is full."}});
    CHECK(advice() == Repair::rehearse);
  }
  SUBCASE("something that --setup corrects") {
    fail(3, {{"needsSetup", true}});
    CHECK(advice() == Repair::set_up);
  }
  CHECK(verdict() == "n1 accepts writes, but a failover may not work.");
  CHECK(forecast() ==
        "If n1 fails: the failover may not work, because the rehearsal has not passed on n3.");
}

TEST_CASE_FIXTURE(Rehearsed_Nodes,
                  "an abandoned timeline is named until the primary has passed it") {
  fail(3, {{"check", "timelines"}, {"subject", "00000002.history"}});
  CHECK(next().starts_with("Move 00000002.history"));
  for (Json& document : documents) document["timeline"] = 3;
  CHECK_FALSE(next().starts_with("Move"));
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "without --setup, a recorded abandoned timeline is named") {
  at(3)["abandonedHistory"] = "00000002.history";
  CHECK(verdict() == healthy);  // the rehearsal has looked since
  at(3).update({{"healthCheckOnly", true}, {"rehearsal", nullptr}});
  CHECK(next().starts_with("Move 00000002.history"));
  CHECK(next().find("primgr --check-cluster") != std::string::npos);
  for (Json& document : documents) document["timeline"] = 3;
  CHECK(verdict() == healthy);
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "the error of a rehearsal is shown before what it has caused") {
  for (Json& document : documents) document["nodes"][1]["active"] = false;
  REQUIRE(advice() == Repair::register_node);
  fail(2, {{"check", "server-start"}});
  CHECK(advice() == Repair::register_node);
  fail(2, {{"check", "commands"}});
  CHECK(next() == "root@n2 primgr --rehearse");
  CHECK(alternative().find("--repair register") != std::string::npos);
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "a node without a rehearsal is judged by its settings") {
  at(2)["rehearsal"] = nullptr;
  CHECK(verdict() == healthy);
  CHECK(describe_unrehearsed(told()) == "A failover is not rehearsed on n2.");
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "standbys that cannot connect count against the primary") {
  fail(2, {{"unreachable", "n1"}});
  CHECK(verdict().starts_with("n1 accepts writes"));
  fail(3, {{"unreachable", "n1"}});
  CHECK(verdict().starts_with("n1 is the primary, but a standby cannot connect to it"));
  at(1)["startedSeconds"] = 5;
  CHECK(verdict().starts_with("n1 accepts writes"));
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "a standby that HAProxy does not check cannot take over") {
  at(2)["loadBalancers"][0]["ageSeconds"] = 20;
  CHECK(forecast().ends_with("because lb would send no writes to n2."));
  SUBCASE("its daemon has just started") {
    at(2)["uptimeSeconds"] = 5;
  }
  SUBCASE("HAProxy has just started") {
    for (const int id : {1, 3}) at(id)["loadBalancers"][0]["checkedSeconds"] = 10;
  }
  CHECK(verdict() == healthy);
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "a standby with a lower limit could not follow the other") {
  for (Json& document : documents) document["standbyLimits"] = "100 8 10 0 64";
  REQUIRE(verdict() == healthy);
  at(3)["standbyLimits"] = "200 8 10 0 64";
  CHECK(forecast().ends_with("n2 would not follow n3: it has a lower max_connections than n3."));
  CHECK(advice() == Repair::raise_limits);
  at(3)["nodes"][2]["priority"] = at(2)["nodes"][2]["priority"] = at(1)["nodes"][2]["priority"] = 0;
  CHECK(forecast().starts_with("If n1 fails: n2 can take over."));
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "a start comes before a promotion that would have no quorum") {
  down(1, "stopped");
  at(1)["lastPosition"] = "0/3000000";
  at(1)["repmgr"]["noSpace"] = true;
  no_repmgrd();
  REQUIRE(advice() == Repair::promote);
  for (const int id : {2, 3}) at(id)["failover"]["counted"] = 1;
  CHECK(advice() == Repair::start);
}

TEST_CASE_FIXTURE(Rehearsed_Nodes, "no file but a timeline's history is to leave the archive") {
  fail(2, {{"check", "timelines"}, {"error", "Found."}, {"subject", "000000020000000000000007"}});
  CHECK_FALSE(next().starts_with("Move"));
}

TEST_CASE("every verdict other than HEALTHY has a next step that knows its cause") {
  // Each change sets one value of the reports, on one node or on all.
  using Change = std::tuple<int, std::string, Json>;
  std::vector<Change> changes;
  Json leaves = Rehearsed_Nodes().at(1).flatten();
  leaves.update(Rehearsed_Nodes().at(2).flatten());
  for (const char* more : {"/drain", "/readOnly", "/repmgr/findsRewind", "/problems/0", "/version",
                           "/repmgr", "/synchronousStandbyNames"})
    leaves[more] = nullptr;
  for (const auto& [path, old] : leaves.items()) {
    for (const Json& value : {Json(), Json(true), Json(false), Json(0), Json(500), Json("other")}) {
      if (path == "/repmgr" && !value.is_null()) continue;
      for (const int id : {0, 1, 2}) changes.emplace_back(id, path, value);
    }
  }
  int unhealthy = 0;
  for (const auto& [id, path, value] : changes) {
    Rehearsed_Nodes nodes;
    for (const int each : {1, 2, 3}) {
      if (id == 0 || id == each) nodes.at(each)[Json::json_pointer(path)] = value;
    }
    const std::vector<Node_Status> reports = nodes.told();
    const Assessment assessment(reports);
    const Cluster_Verdict verdict = find_verdict(assessment);
    if (verdict.health == Health::healthy) continue;
    ++unhealthy;
    const std::string change = std::to_string(id) + path + " = " + value.dump();
    INFO(change, ": ", verdict.summary);
    const std::vector<Step> steps = assessment.next_steps(verdict);
    REQUIRE_FALSE(steps.empty());
    CHECK_FALSE(steps.front().why.starts_with("Run primgr --check-cluster"));
  }
  CHECK(unhealthy > 100);
}

TEST_SUITE_END();
