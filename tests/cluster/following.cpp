// Voters that would not follow a new primary: the forecast, the tolerance and the advice.

#include "cluster/failover/following.hpp"

#include <doctest/doctest.h>

#include "cli/cluster_checks.hpp"
#include "cli/status.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("following");

namespace {

// n1 is the primary, and the daemon of each standby counts all other votes for a failover.
struct Followers {
  explicit Followers(std::size_t size = 3) : nodes(Nodes().told()) {
    nodes.resize(size, nodes.back());
    int id = 0;
    for (Node_Status& node : nodes) {
      node.row.id = ++id;
      node.row.name = node.row.host = "n" + std::to_string(id);
      node.notes.has_restore_command = false;
      node.notes.oldest_wal = 0x2000000;
      node.notes.limits = "100 8 10 0 64";
      if (id > 1) node.failover = Failover_Votes{{size - 1, size / 2 + 1, size}, {}};
    }
    at(1).votes = {size, size / 2 + 1, size};
  }

  Node_Status& at(std::size_t id) { return nodes.at(id - 1); }

  void strand(std::size_t id) {
    at(id).lag.streaming = false;
    at(id).position = at(id).replication.received = 0x1000000;
    std::erase_if(at(1).replication.standbys,
                  [&](const Attached_Standby& standby) { return standby.name == at(id).row.name; });
  }

  Cluster_Status status() const {
    std::vector<Cluster_Node> members;
    for (Node_Status node : nodes) {
      node.nodes.clear();
      for (const Node_Status& other : nodes) node.nodes.push_back(other.row);
      members.push_back({node, "{}", true});
    }
    return with_display(assess_cluster("n1", members, {}));
  }
  Site_Failover forecast() const { return status().sites.at(0).failover; }
  std::string screen() const { return print_status(status(), {}); }

  std::vector<Node_Status> nodes;
};

struct Hindrance {
  void (*apply)(Followers&);
  const char *reason, *repair;
};

constexpr Hindrance hindrances[] = {
    {[](Followers& f) { f.strand(3); }, "needs WAL that n2 has recycled", "clone n1"},
    {[](Followers& f) { f.at(3).notes.fixed_timeline = "current"; }, "recovery_target_timeline",
     "clear-recovery-target"},
    {[](Followers& f) { f.at(3).notes.limits = "50 8 10 0 64"; }, "lower max_connections",
     "raise-limits"},
    {[](Followers& f) { f.at(3).notes.repmgrd_runs = false; }, "is not running", "restart-repmgrd"},
    {[](Followers& f) { f.at(3).notes.repmgrd_paused = true; }, "is paused", "unpause-repmgrd"},
    {[](Followers& f) { f.at(3).conf.automatic = false; }, "failover = manual", "enable-failover"},
};

}  // namespace

TEST_CASE("a needed voter that would not follow ends the promise, and gets its repair") {
  REQUIRE(Followers().screen().starts_with("HEALTHY"));
  for (const Hindrance& hindrance : hindrances) {
    Followers cluster;
    hindrance.apply(cluster);
    const std::string screen = cluster.screen();
    INFO(screen);
    CHECK(screen.starts_with("DEGRADED"));
    CHECK(cluster.forecast().losses == 0U);
    CHECK(std::ranges::count(cluster.forecast().candidates, "n2") == 0);
    CHECK(count(cluster.forecast().problems.at(0), hindrance.reason) == 1);
    CHECK(count(cluster.status().steps.at(0).command, hindrance.repair) == 1);
  }
}

TEST_CASE("a voter that cannot resolve the winner's host would not follow, rehearsed or not") {
  Followers cluster;
  cluster.at(3).unanswered = {{"n2", Cause::timed_out}};
  CHECK(cluster.screen().starts_with("HEALTHY"));
  cluster.at(3).unanswered = {{"n2", {"the name n2 does not resolve", Cause::unresolved}}};
  CHECK(cluster.screen().starts_with("DEGRADED"));
  CHECK(count(cluster.forecast().problems.at(0), "n3: it cannot resolve the host name of n2") == 1);
}

TEST_CASE("a voter that can be spared lowers the tolerance by one") {
  REQUIRE(Followers(5).forecast().losses == 2U);
  for (const Hindrance& hindrance : hindrances) {
    Followers cluster(5);
    hindrance.apply(cluster);
    INFO(cluster.screen());
    CHECK(cluster.forecast().works);
    CHECK(cluster.forecast().losses == 1U);
  }
}

TEST_CASE("the failover is in doubt if the likely winner would not follow another one") {
  Followers cluster;
  cluster.at(2).notes.fixed_timeline = "1";
  CHECK(count(cluster.forecast().summary, "may not work, because n2 would not follow n3") == 1);
}

TEST_CASE("without a rehearsal, a value that repmgr would corrupt puts the failover in doubt") {
  Followers cluster;
  cluster.at(3).notes.faults.quoted_setting = "archive_command";
  CHECK(cluster.forecast().is_in_doubt);
}

TEST_CASE("a standby that may still get its WAL counts, and is not cloned at once") {
  Followers cluster;
  cluster.strand(3);
  SUBCASE("it has an archive") {
    cluster.at(3).notes.has_restore_command = true;
  }
  SUBCASE("it only lags") {
    cluster.at(3).lag.streaming = true;
  }
  SUBCASE("it replays the WAL on its disk") {
    cluster.at(3).replication.received.reset();
  }
  CHECK(cluster.forecast().losses == 1U);
  const std::vector<Step> steps = cluster.status().steps;
  CHECK((steps.empty() || steps.front().command.empty()));
}

TEST_CASE("a manual failover needs no repmgrd, but a standby without its WAL cannot be followed") {
  Followers cluster;
  for (Node_Status& node : cluster.nodes) node.conf.automatic = node.notes.repmgrd_runs = false;
  CHECK(cluster.forecast().candidates.size() == 2);
  cluster.strand(3);
  CHECK(cluster.forecast().candidates.empty());
}

TEST_CASE("a standby that is never promoted may have higher limits than the others") {
  Followers cluster;
  SUBCASE("its priority is 0") {
    cluster.at(3).row.priority = 0;
  }
  SUBCASE("it is cascading") {
    cluster.at(3).row.upstream = 2;
    cluster.at(1).replication.standbys.pop_back();
  }
  cluster.at(3).notes.limits = "500 8 10 0 64";
  CHECK(cluster.screen().starts_with("HEALTHY"));
}

TEST_CASE("a cascading standby follows if its upstream does") {
  Followers cluster(5);
  const auto is_left_behind = [&] {
    return find_follow_obstacle(cluster.nodes, cluster.at(4), cluster.at(2)).has_value();
  };
  cluster.at(4).row.upstream = 3;
  cluster.at(4).notes.repmgrd_runs = false;
  CHECK_FALSE(is_left_behind());
  cluster.at(3).notes.repmgrd_runs = false;
  CHECK(is_left_behind());
  cluster.at(3).row.upstream = 4;
  CHECK_FALSE(is_left_behind());
}

TEST_CASE("two sites have the same voters as soon as one node reports consensus = cluster") {
  Followers cluster;
  cluster.at(2).row.site = "remote";
  CHECK(have_same_voters(cluster.nodes, cluster.at(1), cluster.at(3)));
  CHECK_FALSE(have_same_voters(cluster.nodes, cluster.at(1), cluster.at(2)));
  cluster.at(3).consensus = "cluster";
  CHECK(have_same_voters(cluster.nodes, cluster.at(1), cluster.at(2)));
}

TEST_CASE("a missing fallback is a warning, and only where a standby's vote is needed") {
  Followers cluster;
  for (Node_Status& node : cluster.nodes) node.conf.lacks_follow_fallback = true;
  const auto findings = [&] {
    return checks::print_findings(checks::check_answers(cluster.status(), cluster.status(), true),
                                  {});
  };
  CHECK(cluster.screen().starts_with("HEALTHY"));
  CHECK(count(cluster.screen(), "follow_command on n1, n2 and n3") == 1);
  CHECK(count(findings(), "WARNING  If the primary fails in the middle of a WAL record") == 1);

  SUBCASE("failover is manual") {
    for (Node_Status& node : cluster.nodes) node.conf.automatic = false;
  }
  SUBCASE("a witness completes the quorum") {
    cluster.at(3).row.type = "witness";
    cluster.at(3).decision.state = State::unknown;
    cluster.at(3).failover.reset();
  }
  SUBCASE("enough other standbys have it") {
    cluster = Followers(5);
    cluster.at(3).conf.lacks_follow_fallback = true;
  }
  CHECK(count(cluster.screen() + findings(), "--prepare-follow") == 0);
}

TEST_CASE("--status asks for repmgr_conf if only the daemon finds the file") {
  for (const bool needs_vote : {true, false}) {
    Followers cluster(needs_vote ? 3 : 5);
    cluster.at(3).conf.is_hidden_from_commands = cluster.at(3).conf.lacks_follow_fallback = true;
    const std::string screen = cluster.screen();
    CHECK(count(screen, "On n3, only the daemon finds repmgr.conf") == 1);
    CHECK(count(screen, "Set repmgr_conf in /etc/primgr.conf") == 1);
    CHECK(count(screen, "writes stay down") == (needs_vote ? 1 : 0));
    CHECK(count(screen, "needs two calls") == 0);
    for (int id = 1; id <= (needs_vote ? 3 : 5); ++id) cluster.at(id).conf.automatic = false;
    CHECK(count(cluster.screen(), "Set repmgr_conf in /etc/primgr.conf") == 1);
    cluster.at(3).conf_path = "/home/postgres/repmgr.conf";
    cluster.at(3).conf.user.clear();
    CHECK(count(cluster.screen(), "ProtectHome=read-only") == 1);
  }
}

TEST_CASE("the forecast says that a fallback around a script relies on its exit status") {
  Followers cluster;
  const auto warnings = [&] {
    return checks::count_level(checks::check_answers(cluster.status(), cluster.status(), true),
                               checks::Level::warning);
  };
  const auto before = warnings();
  CHECK(count(cluster.screen(), "exit status") == 0);
  cluster.at(3).conf.has_fallback_around_script = true;
  CHECK(cluster.screen().starts_with("HEALTHY"));
  CHECK(count(cluster.screen(), "On n3, the fallback of follow_command relies on") == 1);
  CHECK(warnings() == before);
}

TEST_CASE("standbys that are inactive and without repmgrd are not said to take over") {
  Followers cluster;
  for (const std::size_t id : {2U, 3U}) {
    cluster.at(id).row.active = false;
    cluster.at(id).notes.repmgrd_runs = false;
  }
  CHECK(cluster.forecast().summary ==
        "If n1 fails: no node takes over, because repmgr.nodes has n2 and n3 as inactive.");
  CHECK(cluster.forecast().losses == 0U);
}

TEST_SUITE_END();
