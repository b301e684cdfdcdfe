// The verdict on a cluster, from what its nodes report.

#include "cluster/status/verdict.hpp"

#include <doctest/doctest.h>

#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("verdict");

namespace {

// Three nodes of which either standby could take over.
struct Judged_Nodes : Nodes {
  Judged_Nodes() {
    for (const int id : {2, 3}) at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    for (Json& document : documents) document["repmgr"]["user"] = "postgres";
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
    use_newest_rows(nodes, {});
    return nodes;
  }

  std::string verdict() const {
    const Cluster_Verdict found = find_verdict(Assessment(reports()));
    return std::string(to_string(found.health)) + ": " + found.summary;
  }
  std::vector<std::string> old_primaries() const {
    return find_old_primaries(Cluster_View(reports()));
  }
};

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
    reason = "n3 is drained.";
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
      nodes.at(id)["loadBalancers"] = {
          {{"name", "lb1"}, {"server", "w/n"}, {"up", true}, {"weight", 1}, {"forWrites", true}}};
    }
    reason = "a load balancer also sends them elsewhere.";
  }
  CHECK(nodes.verdict() == "degraded: n1 accepts writes, but " + reason);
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

TEST_SUITE_END();
