// A node whose primgr is older than the previous release.

#include <doctest/doctest.h>

#include "cli/cluster_checks.hpp"
#include "cli/status.hpp"
#include "cluster/guards/guards.hpp"
#include "cluster/reports/fields.hpp"
#include "tests/settled_nodes.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("versions");

namespace {

const std::string upgrade_n3 =
    "primgr is too old on n3 (2.9.0). Upgrade it to " + std::string(previous_release) + " first";

struct Mixed_Nodes : Settled_Nodes {
  Mixed_Nodes() { at(3)["version"] = "2.9.0"; }

  std::string screen() const { return print_status(status(), {}); }
};

}  // namespace

TEST_CASE("only a version before the previous release is too old") {
  for (const char* version : {"", "1.0.0", "2.9.0", "2.15.0", "2.100.0", "2.15.0-1", "2", "3.0.0"})
    CHECK_MESSAGE(precedes_previous_release(version), version);
  for (const char* version : {PRIMGR_VERSION, "3.100.0", "3.1.0~rc1", "10.0", "unreleased"})
    CHECK_MESSAGE(!precedes_previous_release(version), version);
  for (const char* suffix : {"", "-rc1", "+deb12u1", "~1.2", ".1"})
    CHECK_MESSAGE(!precedes_previous_release(std::string(previous_release) + suffix), suffix);
}

TEST_CASE("a node that is too old degrades the cluster, and still counts in the forecast") {
  Mixed_Nodes nodes;
  const Cluster_Status cluster = nodes.status();
  const Cluster_Verdict verdict = cluster.verdict.value();
  CHECK(verdict.summary == "n1 accepts writes, but n3 runs a version of primgr that is too old.");
  CHECK_FALSE((verdict.may_be_intended || verdict.is_settling));
  CHECK(cluster.sites.at(0).failover.candidates == std::vector<std::string>{"n2", "n3"});
  CHECK(count(nodes.screen(), upgrade_n3) == 1);
  CHECK(count(nodes.screen(), "Next step: " + upgrade_n3) == 1);
  CHECK(std::ranges::any_of(checks::check_answers(cluster, cluster, true), [](const auto& finding) {
    return finding.level == checks::Level::problem && finding.text.starts_with(upgrade_n3);
  }));

  for (Json& document : nodes.documents) document.erase("version");
  CHECK(nodes.next().starts_with("primgr is too old on n1, n2 and n3. Upgrade"));
  CHECK(nodes.screen().starts_with("DEGRADED"));
}

TEST_CASE("a node that does not answer, as the Python service does not, is not too old") {
  Settled_Nodes nodes;
  nodes.gone(3, Reason("HTTP status 404 for /node"));
  CHECK(count(print_status(nodes.status(), {}), "too old") == 0);
}

TEST_CASE("a node that is too old does not hide the step that ends a split brain") {
  Mixed_Nodes nodes;
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  CHECK(nodes.next() == "root@n1 primgr --repair stop");
  CHECK(count(nodes.screen(), upgrade_n3) == 1);
}

TEST_CASE("a node that is too old does not hide the step that ends an outage") {
  Mixed_Nodes nodes;
  nodes.no_repmgrd();
  nodes.down(1, "stopped");
  SUBCASE("the primary is stopped") {
    CHECK(nodes.next() == "root@n1 primgr --repair start");
  }
  SUBCASE("a promoted node lacks its vote") {
    nodes.promoted(2);
    nodes.writes(2, "Unknown", 0);
    CHECK(nodes.next() == "root@n3 primgr --repair follow n2");
  }
  CHECK(count(nodes.screen(), upgrade_n3) == 1);
}

TEST_CASE("no repair runs unattended while any node is too old") {
  Settled_Nodes nodes;
  nodes.at(1)["standbys"].erase(0);
  nodes.at(2)["authentication"] = {{"enforced", true}};
  nodes.at(2)["replication"]["streaming"] = false;
  const auto refusal = [&] {
    const std::vector<Node_Status> told = nodes.told();
    return find_unattended_repair(Cluster_View(told), told[1]).refusal;
  };
  REQUIRE(refusal() == "");
  nodes.at(3)["version"] = "2.9.0";
  CHECK(refusal() == "primgr is too old on n3");
}

TEST_CASE("the verdict of a daemon that is too old is not believed") {
  Cluster_Status answer = Settled_Nodes().status();
  REQUIRE(answer.verdict.value().health == Health::healthy);
  CHECK(describe_outdated_source(answer) == "");

  answer.sites.at(0).nodes.at(2).version = "2.15.0";
  CHECK(describe_outdated_source(answer) == "");
  answer.from = "n3";
  CHECK(describe_outdated_source(answer) == "primgr is too old on n3 (2.15.0). Upgrade it to " +
                                                std::string(previous_release) +
                                                " first, by the manual of that release.");
}

TEST_SUITE_END();
