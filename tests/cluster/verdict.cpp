// The verdict on a cluster, from what its nodes report.

#include "cluster/status/verdict.hpp"
#include "cluster/status/display.hpp"

#include <doctest/doctest.h>

#include "cli/cluster_checks.hpp"
#include "cli/status.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("verdict");

namespace {

// Three nodes of which either standby could take over.
struct Judged_Nodes : Nodes {
  Judged_Nodes() {
    for (const int id : {2, 3}) at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    for (Json& document : documents)
      document["repmgr"].update({{"user", "postgres"}, {"asksPrimgr", true}});
  }

  // n1 has crashed, n2 is the primary, and n3 follows it.
  void fail_over() {
    down(1, "stopped");
    promoted(2);
    writes(2, "Primary", 2);
    follows(3, "n2");
    at(2)["failover"] = nullptr;
    at(3)["failover"]["counted"] = 1;
  }

  std::vector<Node_Status> reports() const {
    std::vector<Node_Status> nodes;
    for (const Json& document : documents) {
      const int id = static_cast<int>(nodes.size()) + 1;
      nodes.push_back(read_node_status(make_node(id, "n" + std::to_string(id)), document));
      nodes.back().row.host = nodes.back().row.name;
      nodes.back().is_claimant = claimed.contains(id);
    }
    combine_reports(nodes, {});
    return nodes;
  }

  std::string verdict() const {
    const Cluster_Verdict found = find_verdict(Assessment(reports()));
    return std::string(to_string(found.health)) + ": " + found.summary;
  }
  Cluster_Status status() const {
    std::vector<Cluster_Node> members;
    for (const Node_Status& node : reports()) members.push_back({node, "{}", node.answered});
    return with_display(assess_cluster("n1", members, {}));
  }
  Cluster_Verdict judged() const { return find_verdict(Assessment(reports())); }

  // That HAProxy checks each node for writes, and uses n1 or no server. The daemon of n1 takes a
  // section that rejects its 200 for one that wants 202.
  void checked_by(const std::string& name, bool routes, double age = 0.1) {
    for (const int id : {1, 2, 3}) {
      at(id)["loadBalancers"].push_back({{"name", name},
                                         {"server", "write/n" + std::to_string(id)},
                                         {"status", id == 1 ? 200 : 202},
                                         {"up", id == 1 && routes},
                                         {"weight", 1},
                                         {"totalWeight", routes ? 1 : 0},
                                         {"forWrites", id != 1 || routes},
                                         {"ageSeconds", age}});
    }
  }
  void place(int id, const char* site) {
    for (Json& document : documents) document["nodes"][id - 1]["site"] = site;
  }

  std::vector<std::string> old_primaries() const {
    return find_old_primaries(Cluster_View(reports()));
  }
};

// The findings of that check of --check-cluster which need attention, each as "LEVEL: TEXT".
std::string findings(const char* check, const Cluster_Status& before, const Cluster_Status& after) {
  std::string text;
  for (const checks::Finding& finding : checks::check_answers(before, after, true)) {
    if (finding.check != check || finding.level < checks::Level::warning) continue;
    text += (finding.level == checks::Level::problem ? "problem: " : "warning: ") + finding.text;
  }
  return text;
}

}  // namespace

TEST_CASE("verdict: healthy if any one node may fail") {
  Judged_Nodes nodes;
  CHECK(nodes.verdict() ==
        "healthy: n1 accepts writes, and the cluster can tolerate a node failure.");
  for (Json& document : nodes.documents) document["repmgr"]["automatic"] = false;
  CHECK(nodes.verdict() ==
        "healthy: n1 accepts writes, and a standby is ready for a manual failover.");
}

TEST_CASE("verdict: degraded if the cluster cannot tolerate another failure") {
  Judged_Nodes nodes;
  std::string reason;
  SUBCASE("a standby is down") {
    nodes.down(3, "stopped");
    nodes.writes(1, "Primary", 2);
    reason = "one more failure could stop them.";
  }
  SUBCASE("every node runs, but the primary has no vote to spare") {
    nodes.writes(1, "Primary", 2);
    reason = "a single failure could stop them.";
  }
  SUBCASE("repmgrd does not run") {
    nodes.no_repmgrd();
    reason = "no standby would take over if it failed.";
  }
  SUBCASE("no standby would have a quorum") {
    for (const int id : {2, 3}) nodes.at(id)["failover"]["counted"] = 1;
    reason = "no standby would take over if it failed.";
  }
  CHECK(nodes.verdict() == "degraded: n1 accepts writes, but " + reason);
}

TEST_CASE("verdict: degraded if anything needs attention") {
  Judged_Nodes nodes;
  std::string reason;
  SUBCASE("a node has a problem") {
    nodes.at(3)["problems"] = {"replay is paused"};
    reason = "n3 reports a problem.";
  }
  SUBCASE("a node is drained") {
    nodes.at(3)["drain"] = {{"since", "noon"}, {"reason", "backup"}};
    nodes.at(3)["problems"] = {"drained since noon: backup"};
    nodes.at(3)["problemDetails"] = {{{"cause", "drain"}}};
    reason = "n3 is drained.";
  }
  SUBCASE("the only problem of a drained node is another one") {
    nodes.at(3)["drain"] = {{"since", "noon"}};
    nodes.at(3)["problems"] = {"primgr has found no repmgr.conf"};
    nodes.at(3)["problemDetails"] = {{{"cause", "failedGuess"}}};
    CHECK_FALSE(nodes.judged().may_be_intended);
    reason = "n3 reports a problem.";
  }
  SUBCASE("the nodes differ") {
    nodes.at(2)["consensus"] = "site";
    nodes.at(3)["consensus"] = "cluster";
    reason = "the cluster needs attention.";
  }
  SUBCASE("there is a next step") {
    nodes.at(1)["readOnlyDatabase"] = "shop";
    reason = "the cluster needs attention.";
  }
  SUBCASE("a load balancer sends writes to two nodes") {
    for (const int id : {1, 2}) {
      nodes.at(id)["loadBalancers"] = {{{"name", "lb1"},
                                        {"server", "w/n"},
                                        {"up", true},
                                        {"weight", 1},
                                        {"forWrites", true},
                                        {"ageSeconds", 0.1}}};
    }
    reason = "a load balancer also sends them elsewhere.";
  }
  CHECK(nodes.verdict() == "degraded: n1 accepts writes, but " + reason);
}

TEST_CASE("--check-cluster does not count a load balancer whose checks have stopped") {
  const auto findings_after = [](double seconds) {
    Judged_Nodes nodes;
    for (Json& document : nodes.documents) {
      document["loadBalancers"] = {
          {{"name", "lb1"}, {"server", "r/n"}, {"up", false}, {"ageSeconds", seconds}}};
    }
    return findings("load-balancers", nodes.status(), nodes.status());
  };
  CHECK(findings_after(0.1) == "");
  CHECK(findings_after(20).starts_with("problem: no load balancer reports"));
}

TEST_CASE("Nagios only warns if no load balancer has been seen at all") {
  Judged_Nodes nodes;
  for (Json& document : nodes.documents)
    document["uncheckedSeconds"] = document["uptimeSeconds"] = 900;
  const auto plugin_line = [&](checks::Findings more = {}) {
    for (const checks::Finding& finding :
         checks::check_answers(nodes.status(), nodes.status(), true)) {
      if (finding.check == "load-balancers") more.insert(more.begin(), finding);
    }
    return checks::plugin_result(more, nodes.status()).line;
  };
  CHECK(findings("load-balancers", nodes.status(), nodes.status()).starts_with("problem: "));
  CHECK(plugin_line().starts_with("PRIMGR WARNING - no problems, 1 warning: no load balancer"));
  CHECK(count(plugin_line(), "virtual IP") == 1);
  CHECK(count(plugin_line({{checks::Level::warning, "disk", "another warning"}}), "another") == 1);

  nodes.at(2)["uncheckedSeconds"] = 600;  // one has stopped
  CHECK(plugin_line().starts_with("PRIMGR CRITICAL"));
}

TEST_CASE("verdict: what is unknown is not healthy") {
  Judged_Nodes nodes;
  const std::string unknown =
      "degraded: n1 accepts writes, but it is not known whether a failover would work.";
  SUBCASE("repmgr.conf cannot be read") {
    for (Json& document : nodes.documents) document["repmgr"].erase("automatic");
    CHECK(nodes.verdict() == unknown);
  }
  SUBCASE("the primary does not report its votes") {
    nodes.at(1).erase("votes");
    CHECK(nodes.verdict() == unknown);
  }
  SUBCASE("a standby votes, but does not answer here") {
    nodes.at(3) = nullptr;
    CHECK(nodes.verdict().starts_with("degraded: "));
  }
  SUBCASE("only other nodes reach the primary") {
    nodes.at(1) = nullptr;
    nodes.claimed = {1};
    CHECK(nodes.verdict() ==
          "degraded: n1 is the primary according to other nodes, but is unreachable from here.");
  }
}

TEST_CASE("verdict: a primary that cannot commit is not said to accept writes") {
  Judged_Nodes nodes;
  nodes.at(1)["readOnly"] = true;
  CHECK(nodes.verdict() == "degraded: n1 is the primary, but clients cannot write to it.");
  nodes.at(1)["repmgr"]["noSpace"] = true;
  CHECK(nodes.verdict() == "degraded: n1 is the primary, but its disk is full.");
}

TEST_CASE("verdict: no primary, and whether that is certain") {
  Judged_Nodes nodes;
  nodes.writes(1, "Unknown", 1);
  CHECK(nodes.verdict() == "noPrimary: n1 runs as a primary, but has no quorum.");
  nodes.down(1, "stopped");
  CHECK(nodes.verdict() == "noPrimary: No node accepts writes.");
  nodes.gone(1);
  nodes.gone(3);
  CHECK(nodes.verdict() ==
        "noPrimary: No reachable node accepts writes. n1 and n3 are unreachable.");

  const Node_Status alone = read_node_status(make_node(0, "n2"), {{"state", "Down"}});
  CHECK(find_verdict(Assessment({alone}))
            .summary.ends_with("has not read the list of the other nodes."));
}

TEST_CASE("verdict: split brain needs two primaries with a quorum") {
  Judged_Nodes nodes;
  nodes.writes(3, "Unknown", 0);
  CHECK(nodes.verdict() ==
        "degraded: n1 accepts writes, but n3 also runs as a primary, without a quorum.");
  nodes.writes(3, "Primary", 2);
  CHECK(nodes.verdict() ==
        "splitBrain: n1 and n3 accept writes at the same time, so their data diverges.");
  nodes.at(3) = nullptr;
  nodes.claimed = {3};
  CHECK(nodes.verdict().starts_with("splitBrain: n1 and n3 "));
}

TEST_CASE("verdict: a primary is an old primary from its replacement until it is a standby") {
  Judged_Nodes nodes;
  CHECK(nodes.old_primaries().empty());
  nodes.down(1, "stopped");
  CHECK(nodes.old_primaries().empty());
  nodes.fail_over();
  CHECK(nodes.old_primaries() == std::vector<std::string>{"n1"});
  CHECK(nodes.verdict() == "degraded: n2 accepts writes, but one more failure could stop them.");
  nodes.at(1)["database"] = "up";
  nodes.writes(1, "Unknown", 1);
  CHECK(nodes.old_primaries() == std::vector<std::string>{"n1"});
  nodes.follows(1, "n2");
  CHECK(nodes.old_primaries().empty());
}

TEST_CASE("verdict: --check-cluster has a problem if clients cannot write in both samples") {
  Judged_Nodes nodes;
  const Cluster_Status healthy = nodes.status();
  nodes.at(1)["readOnly"] = true;
  const Cluster_Status read_only = nodes.status();
  CHECK(findings("verdict", read_only, read_only).starts_with("problem: n1 is the primary, but"));
  CHECK(findings("verdict", healthy, read_only).starts_with("warning: "));
  CHECK(findings("verdict", read_only, healthy) == "");
  CHECK(parse_cluster_status(print_cluster_status(read_only)).value().verdict.value().cannot_write);

  // Another problem does not explain it, unless that is its cause.
  nodes.at(3)["problems"] = {"replay is paused"};
  CHECK(findings("verdict", read_only, nodes.status()).starts_with("problem: "));
  nodes.at(1)["readOnly"] = false;
  CHECK(findings("verdict", nodes.status(), nodes.status()) == "");
}

TEST_CASE("verdict: a state that may be intended hides no fault") {
  Judged_Nodes nodes;
  CHECK_FALSE(nodes.judged().may_be_intended);
  SUBCASE("a drain") {
    nodes.at(3)["drain"] = {{"since", "noon"}};
    nodes.at(3)["problems"] = {"drained since noon"};
    nodes.at(3)["problemDetails"] = {{{"cause", "drain"}}};
  }
  SUBCASE("a read-only database") {
    nodes.at(1)["readOnlyDatabase"] = "shop";
  }
  SUBCASE("a standby that streams from another one") {
    nodes.at(1)["standbys"].erase(1);
    nodes.at(3)["replication"]["from"] = "n2";
  }
  SUBCASE("two voters") {
    nodes.place(3, "west");
    nodes.at(1)["votes"]["counted"] = nodes.at(1)["votes"]["of"] = 2;
    nodes.at(2)["failover"] = {{"counted", 1}, {"needed", 2}, {"of", 2}};
  }
  CHECK(nodes.judged().health == Health::degraded);
  CHECK(nodes.judged().may_be_intended);
  nodes.at(1)["slotDetails"] = {{{"name", "old"}, {"active", false}, {"retainedBytes", 1e11}}};
  CHECK_FALSE(nodes.judged().may_be_intended);
}

TEST_CASE("verdict: a replica that is not a node of repmgr gets a line, and no verdict") {
  Judged_Nodes nodes;
  Json& senders = nodes.at(1)["standbys"];
  senders.push_back({{"name", "walreceiver"}, {"lagBytes", 0}});
  senders.push_back({{"name", "barman"}});
  senders.push_back({{"name", "subscriber"}, {"state", "logical"}, {"lagBytes", 0}});
  CHECK(nodes.status().other_replicas == "");

  senders.push_back({{"name", "reporting"}, {"lagBytes", 0}});
  CHECK(nodes.judged().health == Health::healthy);
  CHECK(nodes.status().steps.empty());
  CHECK(count(print_status(nodes.status(), {}), "reporting streams from n1, but is not a") == 1);

  senders.push_back({{"name", "audit"}, {"lagBytes", 0}});
  CHECK(nodes.status().other_replicas.starts_with("reporting and audit stream from n1"));
}

TEST_CASE("verdict: without a primary, --status still says that repmgrd is paused") {
  Judged_Nodes nodes;
  nodes.down(1, "stopped");
  const auto screen = [&] { return print_status(nodes.status(), {}); };
  CHECK(count(screen(), "paused") == 0);
  for (const int id : {2, 3}) nodes.at(id)["repmgr"]["paused"] = true;
  CHECK(count(screen(), "repmgrd is paused on n2 and n3") == 1);
  CHECK(count(screen(), "unpause") == 0);
  for (Json& document : nodes.documents) document["repmgr"]["automatic"] = false;
  CHECK(count(screen(), "paused") == 0);
}

TEST_CASE("verdict: clients cannot write if no load balancer routes to the primary") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", false);
  Json& at_primary = nodes.at(1)["loadBalancers"][0];
  SUBCASE("its check fails for another reason than the state") {}
  SUBCASE("it is drained there") {
    at_primary["up"] = at_primary["forWrites"] = true;
  }
  SUBCASE("only the section for reads checks it") {
    at_primary["server"] = "read/n1";
  }
  SUBCASE("a section for reads from any node uses it") {
    for (const int id : {1, 2}) {
      nodes.at(id)["loadBalancers"].push_back({{"name", "lb1"},
                                               {"server", "any/n" + std::to_string(id)},
                                               {"up", true},
                                               {"weight", 1},
                                               {"totalWeight", 2},
                                               {"forWrites", id == 1},
                                               {"ageSeconds", 0.1}});
    }
  }
  SUBCASE("the other load balancer has stopped") {
    nodes.checked_by("lb2", true, 30);
  }
  CHECK(nodes.verdict() == "degraded: n1 is the primary, but no load balancer sends writes to it.");
  CHECK(nodes.judged().cannot_write);
  CHECK(nodes.next().find("gets no writes from lb1 (write).") != std::string::npos);
}

TEST_CASE("verdict: slow checks are named as a cause when the primary gets no writes") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", false);
  SUBCASE("the checks arrive, and their answers are late") {}
  SUBCASE("HAProxy gives the checks up before they arrive") {
    nodes.at(1).erase("loadBalancers");
  }
  REQUIRE(nodes.judged().cannot_write);
  CHECK(count(nodes.status().steps.at(0).why, "its checks time out") == 1);
}

TEST_CASE("verdict: a node that HAProxy does not check is judged only when it could know") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", true);
  nodes.at(3)["loadBalancers"] = Json::array();
  for (Json& document : nodes.documents) document["uptimeSeconds"] = 1000;
  const auto left_out = [&] { return find_left_out(nodes.reports()).size(); };
  CHECK(left_out() == 1);
  nodes.at(3)["uptimeSeconds"] = 8;
  CHECK(left_out() == 0);
}

TEST_CASE("verdict: a standby that may be promoted needs the check of a section for writes") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", true);
  for (Json& document : nodes.documents) {
    document["uptimeSeconds"] = 1000;
    document["loadBalancers"][0]["checkedSeconds"] = 100;
  }
  REQUIRE(nodes.judged().health == Health::healthy);
  Json& check = nodes.at(3)["loadBalancers"][0];
  check["server"] = "read/n3";
  check["forWrites"] = false;
  nodes.at(3)["httpPort"] = 6999;
  CHECK(nodes.verdict() == "degraded: n1 accepts writes, but a failover may not work.");
  CHECK(count(nodes.status().steps.at(0).why, "`./primgr --haproxy n3:6999`") == 1);
  for (Json& document : nodes.documents) document["nodes"][2]["priority"] = 0;
  CHECK(find_left_out(nodes.reports()).empty());
}

TEST_CASE("verdict: a section for writes has a second server up, which is no node") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", true);
  for (Json& document : nodes.documents) document["loadBalancers"][0]["totalWeight"] = 2;
  nodes.at(1)["loadBalancers"][0]["sharedSeconds"] = 0.5;  // HAProxy has just started
  CHECK(nodes.judged().health == Health::healthy);
  nodes.at(1)["loadBalancers"][0]["sharedSeconds"] = 6;
  CHECK(count(nodes.verdict(), "a second server up for writes") == 1);
  CHECK(nodes.judged().cannot_write);
  CHECK(count(nodes.status().steps.at(0).why, "`./primgr --haproxy n1`") == 1);

  nodes.checked_by("lb2", true);
  CHECK(count(nodes.verdict(), "a second server up for writes") == 1);
  CHECK_FALSE(nodes.judged().cannot_write);
  CHECK(count(nodes.status().steps.at(0).why, "lb1 (write)") == 1);
}

namespace {

// The checks that n2 has seen. The last one is that of a section for reads.
Json& check_standby_for_reads(Judged_Nodes& nodes) {
  nodes.checked_by("lb1", true);
  Json& checks = nodes.at(2)["loadBalancers"];
  checks.push_back({{"name", "lb1"},
                    {"server", "read/n2"},
                    {"request", "OPTIONS /replica"},
                    {"up", true},
                    {"ageSeconds", 0.1}});
  return checks;
}

}  // namespace

TEST_CASE("--status says when a section for reads has no server to use") {
  Judged_Nodes nodes;
  Json& checks = check_standby_for_reads(nodes);
  const auto is_reported = [&] {
    return std::ranges::any_of(compose_display(nodes.status()).notes, [](const Display_Note& note) {
      return note.text.contains("from lb1 (read). Reads fail");
    });
  };
  CHECK_FALSE(is_reported());
  checks.back()["up"] = false;
  CHECK(is_reported());
}

TEST_CASE("--check-cluster warns of an HAProxy that checks /replica without disable-on-404") {
  Judged_Nodes nodes;
  Json& checks = check_standby_for_reads(nodes);
  const auto warnings = [&] {
    return count(findings("load-balancers", nodes.status(), nodes.status()),
                 "warning: the HAProxy lb1 (read) checks /replica without");
  };
  checks.back()["disableOn404"] = true;
  CHECK(warnings() == 0);
  checks.back()["disableOn404"] = false;
  CHECK(warnings() == 1);
  CHECK(nodes.judged().health == Health::healthy);
}

TEST_CASE("verdict: one of several load balancers that fails is a warning") {
  Judged_Nodes nodes;
  nodes.checked_by("lb1", false);
  SUBCASE("the other one routes to the primary") {
    nodes.checked_by("lb2", true);
  }
  SUBCASE("the other one does not report where it routes") {
    nodes.at(1)["loadBalancers"].push_back({{"status", 200}, {"ageSeconds", 1}});
  }
  CHECK(nodes.verdict() ==
        "degraded: n1 accepts writes, but a load balancer does not send them there.");
  CHECK(findings("verdict", nodes.status(), nodes.status()).starts_with("warning: "));
}

TEST_CASE("verdict: a load balancer that has stopped, or has had no time, is no evidence") {
  Judged_Nodes nodes;
  SUBCASE("it has stopped") {
    nodes.checked_by("lb1", false, 30);
  }
  SUBCASE("the primary is new") {
    nodes.checked_by("lb1", false);
    nodes.at(1)["stateSeconds"] = 5;
  }
  SUBCASE("the primary's daemon does not list it yet") {
    nodes.checked_by("lb1", true);
    nodes.at(1).erase("loadBalancers");
    const std::string screen = print_status(nodes.status(), {});
    CHECK(screen.find("| unknown\n") != std::string::npos);
    CHECK(screen.find("send-state") == std::string::npos);
  }
  SUBCASE("it is for a primary of another site") {
    nodes.checked_by("lb1", false);
    nodes.place(3, "west");
    nodes.checked_by("lb2", true);
    for (const int id : {1, 2}) nodes.at(id)["loadBalancers"].erase(0);
  }
  CHECK(nodes.judged().health == Health::healthy);
}

TEST_CASE("verdict: a standby with a recovery target cannot take over") {
  Judged_Nodes nodes;
  const auto set_target = [&](int id) {
    nodes.at(id)["replication"]["recoveryTarget"] = "recovery_target_xid";
  };
  const auto forecast = [&] { return nodes.status().sites.at(0).failover.summary; };
  SUBCASE("repmgrd would elect it") {
    set_target(2);
    CHECK(forecast().ends_with("repmgrd promotes n2, which has a recovery target."));
  }
  set_target(3);
  CHECK(nodes.judged().health == Health::degraded);
  CHECK(forecast().find("n3 can take over") == std::string::npos);
  CHECK(forecast().find("n2 can take over") == std::string::npos);
  CHECK(nodes.next().ends_with("primgr --repair clear-recovery-target"));

  set_target(2);
  nodes.no_repmgrd();
  nodes.gone(1);
  for (const int id : {2, 3}) set_target(id);
  const std::string steps = joined(nodes.steps());
  CHECK(steps.find("--repair clear-recovery-target") != std::string::npos);
  CHECK(steps.find("--repair promote") == std::string::npos);
}

TEST_CASE("verdict: the forecast goes by the voters of the standby that repmgrd elects") {
  Judged_Nodes nodes;
  nodes.place(2, "west");
  SUBCASE("all nodes vote") {
    for (Json& document : nodes.documents) document["consensus"] = "cluster";
    nodes.at(1)["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", 100}}};
    nodes.at(2)["history"] = {
        {{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 105}, {"seconds", 500}}};
    const Site_Status west = nodes.status().sites.at(1);
    CHECK(west.outages.empty());
    CHECK(west.failover.candidates == std::vector<std::string>{"n2"});
  }
  SUBCASE("each site votes for itself") {}
  const Cluster_Status status = nodes.status();
  CHECK(status.sites.at(0).failover.promotes == "n2");
  CHECK(status.sites.at(0).failover.works);
  CHECK(nodes.judged().health == Health::healthy);
  CHECK(findings("failover", status, status) == "");
}

TEST_CASE("verdict: with consensus = cluster, a site without a candidate is no problem") {
  Judged_Nodes nodes;
  for (Json& document : nodes.documents) {
    document["consensus"] = "cluster";
    document["repmgr"]["automatic"] = false;
  }
  nodes.place(1, "east");
  CHECK(nodes.judged().health == Health::healthy);
  CHECK(findings("failover", nodes.status(), nodes.status()) == "");
}

TEST_SUITE_END();
