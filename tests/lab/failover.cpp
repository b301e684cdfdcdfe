// What is known before a failover: whether another node could take over, and what load balancers
// do.

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/json.hpp"
#include "tests/lab/lab.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// What /cluster of n1 says of the site n1 is in, as text: the summary and the problems.
std::string outlook(const Lab& lab) {
  const Json cluster = parse_json(lab.ask("n1", "/cluster").body, 9);
  const Json& sites = at(cluster, "sites");
  return sites.is_array() && !sites.empty() ? at(sites[0], "failover").dump() : "no answer";
}

// Waits until the outlook contains the text.
void check_outlook(const Lab& lab, const std::string& expected) {
  std::string last;
  const bool found = eventually(20, [&] {
    last = outlook(lab);
    return last.find(expected) != last.npos;
  });
  CHECK_MESSAGE(found, "not \"" << expected << "\" but " << last);
}

// So that no repmgrd is missed.
void promote_by_hand(const Lab& lab) {
  for (const std::string& node : lab.nodes()) {
    lab.configure(node, "repmgr_conf", "failover", "manual");
  }
}

}  // namespace

TEST_CASE("what keeps a standby from taking over is known before the failover" *
          doctest::test_suite("lab-long")) {
  if (!lab_possible("the outlook of a failover")) return;
  const Lab lab("--no-repmgrd --state-file");
  promote_by_hand(lab);
  check_outlook(
      lab, "If n1 fails: n2 and n3 can take over. The cluster tolerates the loss of any one node.");
  const Ran well = lab.run_primgr("n2", "--check-cluster");
  CHECK_MESSAGE(well.status == 0, well.output);

  // A firewall between the two standbys: all is well today, and nobody could be Primary.
  lab.run("cut n2 n3");
  check_outlook(lab, "If n1 fails: no node can take over");
  CHECK(lab.answers("n1", 200));
  const Ran cut = lab.run_primgr("n2", "--check-cluster");
  CAPTURE(cut.output);
  CHECK(cut.status == 2);
  CHECK(cut.output.find("n2 does not reach n3") != std::string::npos);
  CHECK(lab.metric("n2", "primgr_failover_votes") == 1);
  lab.run("heal");
  check_outlook(lab, "n2 and n3 can take over");

  // n3 answers, and its lag is 0. But it could not vote for n2.
  lab.sql("n3", "SELECT pg_wal_replay_pause()");
  check_outlook(lab, "n3: it would see a promotion");
  lab.sql("n3", "SELECT pg_wal_replay_resume()");
  check_outlook(lab, "n2 and n3 can take over");
  const std::string file = lab.setting("n3", "primgr_conf", "state_file");
  REQUIRE(shell("rm " + file + " && mkdir " + file).status == 0);
  check_outlook(lab, "n3: it is not voting for any node");
  REQUIRE(shell("rmdir " + file).status == 0);
  check_outlook(lab, "n2 and n3 can take over");

  // The vote of a standby that replays late comes late.
  lab.sql("n3", "ALTER SYSTEM SET recovery_min_apply_delay = '1h'");
  lab.sql("n3", "SELECT pg_reload_conf()");
  check_outlook(lab, "n3: it would see a promotion 1 h 0 min late");
  lab.run("takeover n2");
  std::string reason;
  const bool named = eventually(10, [&] {
    reason = text_at(lab.node_document("n2"), "reason");
    return reason.find("it is lagging, and sees a promotion late") != reason.npos;
  });
  CHECK_MESSAGE(named, reason);
}

TEST_CASE("a standby that is late on purpose has no vote in a location of its own") {
  if (!lab_possible("a standby that is late")) return;
  const Lab lab("--witness --no-repmgrd --state-file");
  promote_by_hand(lab);
  lab.configure("n3", "repmgr_conf", "location", "late");
  lab.run("repmgr n3 standby register --force");
  REQUIRE(lab.logs("n1", "the voters are now n1, n2, w4"));
  lab.sql("n3", "ALTER SYSTEM SET recovery_min_apply_delay = '1h'");
  lab.sql("n3", "SELECT pg_reload_conf()");
  check_outlook(lab, "If n1 fails: n2 can take over");
  lab.run("cut n1");
  lab.run("takeover n2");
  CHECK(lab.answers("n2", 200));
}

TEST_CASE("two voters and a witness in another location survive no loss, and are told so") {
  if (!lab_possible("a witness in another location")) return;
  const Lab lab("--site default:2 --witness elsewhere --no-repmgrd --no-haproxy");
  check_outlook(lab, "add a witness in this location");
  const Json cluster = parse_json(lab.ask("n1", "/cluster").body, 9);
  CAPTURE(cluster.dump());
  CHECK(cluster["sites"][1]["failover"].dump().find("only witnesses") != std::string::npos);
}

TEST_CASE("HAProxy reports how long it used a node after its last 200") {
  if (!lab_possible("what HAProxy reports")) return;
  const Lab lab("--no-repmgrd --state-file");
  const auto balancers = [&](const std::string& node) {
    return lab.node_document(node)["loadBalancers"].dump();
  };
  CHECK(eventually(20, [&] {
    return balancers("n1").find(R"("server":"postgres_write/n1")") != std::string::npos;
  }));
  lab.run("takeover n2");
  REQUIRE(lab.answers("n2", 200));
  CHECK(lab.logs("n1", "stopped sending writes here", 10));
  CHECK(lab.logs("n2", "sends writes here", 10));
  const std::string history = lab.run_primgr("n2", "--history").output;
  CHECK_MESSAGE(history.find("after the last successful health check") != std::string::npos,
                history);
  CHECK(lab.metric("n1", "primgr_load_balancer_problems") == 0);
}

TEST_SUITE_END();
