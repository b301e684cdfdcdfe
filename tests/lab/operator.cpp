// What an operator says and asks afterwards: --drain, --history.

#include <doctest/doctest.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/json.hpp"
#include "tests/lab/lab.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// Waits until a load balancer's reads go to nobody but that node.
void check_reads(const Lab& lab, const std::string& node) {
  std::string got;
  const bool only = eventually(10, [&] {
    got.clear();
    for (int i = 0; i < 4; ++i) got += lab.server("read") + " ";
    return got == node + " " + node + " " + node + " " + node + " ";
  });
  CHECK_MESSAGE(only, "reads go to " << got);
}

void check_drain(const Lab& lab) {
  Ran ran = lab.run_primgr("n1", "--drain");
  CHECK_MESSAGE((ran.status == 69 && ran.output.find("this node is Primary") != ran.output.npos),
                ran.output);
  CHECK(lab.answers("n1", 200, "/read-only"));

  ran = lab.run_primgr("n2", "--drain a new disk");
  CHECK_MESSAGE(ran.status == 0, ran.output);
  for (const char* path : {"/replica", "/read-only", "/readiness"}) {
    const Answer answer = lab.ask("n2", path);
    CAPTURE(answer.body);
    CHECK(answer.status == 503);
    CHECK(answer.body.find(": a new disk\"") != std::string::npos);
  }
  CHECK(lab.answers("n2", 202));
  CHECK(lab.metric("n2", "primgr_drained") == 1);
  CHECK(eventually(20, [&] {
    return lab.run_primgr("n3", "--status").output.find("n2: drained since ") != std::string::npos;
  }));
  check_reads(lab, "n3");
  // It votes as before, and knows that it is drained from its first answer on.
  lab.run("primgr n2 kill");
  lab.run("primgr n2 start");
  CHECK(lab.answers("n2", 202));
  CHECK(lab.ask("n2", "/replica").status == 503);
  lab.run("primgr n3 stop");
  // Until the lease of n3 has expired, n1 would be Primary without the vote of n2.
  CHECK(eventually(20, [&] {
    const Json primary = lab.node_document("n1");
    return at(primary, "state") == "Primary" && at(at(primary, "votes"), "counted") == 2 &&
           std::ranges::any_of(list_at(at(primary, "votes"), "voters"), [](const Json& voter) {
             return at(voter, "name") == "n2" && at(voter, "counts") == true;
           });
  }));
  lab.run("primgr n3 start");
  CHECK(lab.answers("n3", 200, "/replica"));

  CHECK(lab.run_primgr("n2", "--undrain").status == 0);
  CHECK(lab.answers("n2", 200, "/replica"));
  const Json node = lab.node_document("n2");
  CAPTURE(node.dump());
  CHECK((node.contains("drain") && node["drain"].is_null()));
}

// Of nobody's: only root and the daemon's user may.
void check_rights(const Lab& lab) {
  const Ran ran = lab.attempt("exec-node n2 setpriv --reuid=nobody --clear-groups " +
                              lab.primgr_command("n2") + " --drain");
  CHECK_MESSAGE(ran.status == 69, ran.output);
  CHECK(ran.output.find("as root, or as the user of the daemon") != std::string::npos);
  CHECK(lab.answers("n2", 200, "/replica"));
}

}  // namespace

TEST_CASE("a drained standby takes no reads; the history outlives restarts and kills") {
  if (!lab_possible("the drain and the history")) return;
  const Lab lab("--no-repmgrd --state-file");
  check_drain(lab);
  check_rights(lab);

  // n2 was killed once; n3 was ended in order.
  const Json killed = lab.node_document("n2")["history"],
             ended = lab.node_document("n3")["history"];
  CAPTURE(killed.dump());
  CAPTURE(ended.dump());
  const auto ends = [](const Json& history) {
    std::vector<std::string> reasons;
    for (const Json& change : history) {
      if (change["to"].is_null()) reasons.push_back(change["reason"]);
    }
    return reasons;
  };
  REQUIRE(ends(killed).size() == 1);
  CHECK(ends(killed)[0].starts_with("primgr stopped unexpectedly"));
  CHECK(ends(ended) == std::vector<std::string>{"primgr was stopped"});
  CHECK(killed.back()["to"] == "Standby");
  CHECK(killed.back()["from"].is_null());

  lab.run("takeover n2");
  CHECK(lab.answers("n2", 200));
  Ran shown;
  const bool has_failover = eventually(20, [&] {
    shown = lab.run_primgr("n3", "--history");
    return shown.output.find("until n2 became the primary") != std::string::npos;
  });
  CAPTURE(shown.output);
  CHECK(has_failover);
  CHECK(shown.status == 0);
  CHECK(shown.output.find("| no primary |") < shown.output.find("until n2 became the primary"));
  CHECK(shown.output.find("| (end) ") != std::string::npos);
  CHECK(lab.run_primgr("n3", "--history --json").output.starts_with("{\"from\":\"n3\""));
  lab.run("primgr n3 stop");
  CHECK(lab.run_primgr("n3", "--history").status == 69);
}

TEST_SUITE_END();
