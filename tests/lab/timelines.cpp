// Votes never go back in time, on a real cluster of two nodes and a witness.

#include <doctest/doctest.h>

#include "tests/lab/lab.hpp"
#include "tests/lab/row_writers.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// What repmgrd on the witness writes when it finds that node as the primary.
void witness_names(const Lab& lab, const std::string& primary) {
  lab.sql("w3", "UPDATE repmgr.nodes SET type = CASE node_name WHEN '" + primary +
                    "' THEN 'primary' ELSE 'standby' END, active = (node_name = '" + primary +
                    "') WHERE type <> 'witness'");
}

}  // namespace

TEST_CASE("a witness whose database goes back to the old primary deposes nobody") {
  if (!lab_possible("timelines")) return;
  const Lab lab("--nodes 2 --witness --no-repmgrd --state-file");
  REQUIRE(lab.answers("n1", 200));
  REQUIRE(lab.answers("w3", 200, "/primary"));
  lab.run("write 'CREATE TABLE written (n bigint PRIMARY KEY)'");
  const Row_Writers writers(lab.hub());
  lab.run("cut n1 n2");
  lab.run("cut n1 w3");
  lab.run("promote n2");
  witness_names(lab, "n2");
  REQUIRE(lab.answers("n1", 509));
  REQUIRE(lab.answers("n2", 200));
  const double promoted = seconds_now();
  REQUIRE(
      eventually(20, [&] { return writers.first_after(lab.address("n2"), promoted).has_value(); }));
  // A voter learns that timeline when it asks n2 for its state, once a second.
  REQUIRE(eventually(
      20, [&] { return lab.ask("w3", "/realPrimary").body == R"({"realPrimary":"n2"})"; }));

  const Watcher n1(lab, "n1"), n2(lab, "n2");
  witness_names(lab, "n1");
  lab.run("heal");
  CHECK(lab.logs("w3",
                 "the database names n1 as primary, but its WAL is on a timeline older than 2"));
  const auto looks_more = [&](const std::string& node, double looks) {
    const double enough = lab.metric(node, "primgr_refresh_seconds_count") + looks;
    return eventually(60,
                      [&] { return lab.metric(node, "primgr_refresh_seconds_count") >= enough; });
  };
  const auto check = [&] {
    CHECK(looks_more("n1", 50));
    INFO("the nodes:\n", lab.attempt("status").output);
    INFO("/node of n1: ", lab.ask("n1", "/node").body);
    INFO("/node of n2: ", lab.ask("n2", "/node").body);
    INFO("the log of w3:\n", lab.log("w3"));
    CHECK_FALSE(n1.ever(200));
    for (const int status : {202, 503, 509}) {
      CAPTURE(status);
      CHECK_FALSE(n2.ever(status));
    }
  };
  check();
  // The witness is booted: it knows what it has voted for.
  lab.run("primgr w3 restart");
  check();
  CHECK(stale_rows(writers.rows()).empty());

  // The Primary is gone: n1 is no replacement for it.
  lab.run("kill n2");
  lab.run("primgr n2 kill");
  CHECK(lab.logs("w3",
                 "n1 gets no vote: its WAL is on timeline 1, and this node has voted for a "
                 "Primary on timeline 2"));
  CHECK(looks_more("n1", 50));
  CHECK_FALSE(n1.ever(200));
  // Unless the operator says so.
  CHECK(lab.run_primgr("w3", "--forget-timeline n1").status == 64);
  const Ran told = lab.run_primgr("w3", "--forget-timeline");
  CHECK_MESSAGE(told.status == 0, told.output);
  CHECK(lab.logs("w3", "this node may vote again for a Primary on a timeline before 2"));
  // n1 has seen for itself that n2 was Primary.
  CHECK(eventually(20, [&] { return at(lab.node_document("n1"), "cause") == "superseded"; }));
  CHECK_FALSE(n1.ever(200));
  CHECK(lab.run_primgr("n1", "--forget-timeline").status == 0);
  CHECK(lab.answers("n1", 200));
}

TEST_CASE("a primary that returns waits for a pending promotion, and then overtakes it for good") {
  if (!lab_possible("one history")) return;
  const Lab lab("--nodes 2 --witness --no-repmgrd --no-haproxy --state-file");
  REQUIRE(lab.answers("n1", 200));
  // The daemons are superusers that do without the schema, and its function that shows a promotion.
  lab.sql("n1", "DROP FUNCTION primgr.nodes(), primgr.faults(), primgr.pending_promotion()");
  REQUIRE(
      eventually(20, [&] { return lab.sql("n2", "SELECT to_regproc('primgr.nodes')").empty(); }));
  for (const std::string node : {"n1", "n2"}) {
    const std::string conninfo = lab.setting(node, "primgr_conf", "conninfo");
    lab.configure(node, "primgr_conf", "conninfo", conninfo + " user=repmgr");
    lab.run("primgr " + node + " restart");
  }
  REQUIRE(lab.answers("n1", 200));
  lab.run("stop n1");
  const std::string startup =
      lab.sql("n2", "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'");
  lab.run("exec-node n2 kill -STOP " + startup);
  lab.sql("n2", "SELECT pg_promote(false)");
  REQUIRE(eventually(20, [&] {
    return at(at(lab.node_document("n2"), "replication"), "promotionPending") == true;
  }));
  const Steady::time_point started = Steady::now();
  lab.run("start n1");
  CHECK(eventually(20, [&] { return at(lab.node_document("n1"), "cause") == "awaitsPromotion"; }));
  REQUIRE(lab.answers("n1", 200, "/state", 40));
  CHECK(Steady::now() - started >= 15s);
  REQUIRE(lab.logs("w3", "the promotion of n2 is void"));

  const Watcher n2(lab, "n2");
  lab.run("exec-node n2 kill -CONT " + startup);
  REQUIRE(lab.answers("n2", 509));
  lab.sql("n2",
          "UPDATE repmgr.nodes SET type = CASE node_name WHEN 'n2' THEN 'primary' ELSE 'standby'"
          " END WHERE type <> 'witness'");
  lab.run("stop n1");
  witness_names(lab, "n2");
  lab.run("primgr w3 restart");
  CHECK(eventually(20, [&] {
    return dump(at(lab.node_document("n2"), "votes")).find("\"overtaken\"") != std::string::npos;
  }));
  lab.run("start n1");
  CHECK(lab.answers("n1", 200));
  CHECK_FALSE(n2.ever(200));

  lab.run("stop n1");
  REQUIRE(lab.answers("n1", 503));
  for (const char* voter : {"n2", "w3"}) {
    // A voter that still takes n1 for the Primary rightly records the void promotion again.
    REQUIRE(lab.answers(voter, 503, "/realPrimary"));
    CHECK(lab.run_primgr(voter, "--forget-timeline").status == 0);
  }
  CHECK(lab.answers("n2", 200));
}

TEST_CASE("a standby that reads from an archive alone is fresh again soon after a promotion") {
  if (!lab_possible("an archive")) return;
  const Lab lab(
      "--no-repmgrd --no-haproxy --state-file --postgres-set 'archive_mode = on'"
      " --postgres-set \"archive_command = 'mkdir -p %d/../archive && cp %p %d/../archive/%f'\""
      // No restartpoint is made during the test.
      " --postgres-set 'checkpoint_timeout = 1h' --postgres-set 'max_wal_size = 100GB'"
      " --postgres-set \"restore_command = 'cp %d/../archive/%f %p'\"");
  REQUIRE(lab.answers("n3", 202));
  lab.sql("n3", "ALTER SYSTEM SET primary_conninfo = ''");
  lab.sql("n3", "SELECT pg_reload_conf()");
  const auto is_fresh = [&](const std::string& primary) {
    return eventually(60, [&] {
      lab.sql(primary, "SELECT pg_switch_wal()");
      return lab.ask("n3", "/replica?delay=20s").status == 200;
    });
  };
  CHECK(is_fresh("n1"));
  lab.run("stop n1");
  lab.run("takeover n2 only");
  // n3 names n2 when it has replayed that.
  REQUIRE(eventually(60, [&] {
    lab.sql("n2", "SELECT pg_switch_wal()");
    return lab.ask("n2").status == 200;
  }));
  // The last restartpoint is of the timeline before, and the next one may be minutes away.
  CHECK(is_fresh("n2"));
  INFO(lab.ask("n3", "/replica?delay=20s").body);
  CHECK(lab.sql("n3", "SELECT timeline_id FROM pg_control_checkpoint()") == "1");
  CHECK(lab.sql("n3", "SELECT count(*) FROM pg_stat_wal_receiver") == "0");

  // Not streaming is a problem, unless the standby holds back WAL from the archive on purpose.
  const auto has_problems = [&] {
    return !primgr::list_at(lab.node_document("n3"), "problems").empty();
  };
  CHECK(has_problems());
  lab.sql("n3", "ALTER SYSTEM SET recovery_min_apply_delay = '1h'");
  lab.sql("n3", "SELECT pg_reload_conf()");
  lab.sql("n2", "CREATE TABLE held_back ()");
  lab.sql("n2", "SELECT pg_switch_wal()");
  CHECK(eventually(30, [&] { return !has_problems(); }));
  lab.sql("n3", "ALTER SYSTEM SET recovery_min_apply_delay = '1ms'");
  lab.sql("n3", "SELECT pg_reload_conf()");
  CHECK(eventually(30, has_problems));
}

TEST_SUITE_END();
