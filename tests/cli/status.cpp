// What --status and --history print.

#include "cli/status.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/file.hpp"
#include "base/text.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("status");

namespace {

const Terminal eighty_columns{80, false};

Json cluster_after_failover() {
  return Json::parse(R"json({
    "from": "n2", "at": "2026-01-31T12:00:00.000Z", "realPrimary": "n2", "oldPrimaries": ["n1"],
    "verdict": {"health": "degraded",
                "summary": "n2 accepts writes, but one more failure could stop them."},
    "steps": [{"node": "n1", "user": "root", "repair": "rejoin", "targets": ["n2"],
               "why": "Rejoin n1 as a standby of n2.",
               "risk": "This discards any commits that exist only on n1. The repair counts them first."},
              {"when": "Only if that host is gone for good", "why": "Unregister n1.",
               "node": "n2", "user": "postgres", "repair": "unregister", "targets": ["n1"]}],
    "loadBalancers": [{"name": "lb1", "section": "postgres_write", "request": "OPTIONS /state",
                       "up": ["n2"], "sessions": 4, "intervalSeconds": 0.15}],
    "sites": [{
      "site": "default",
      "failover": {"summary": "If n2 fails: no node can take over."},
      "withoutPrimary": [{"at": "2026-01-31T11:59:40.000Z", "agoSeconds": 20, "seconds": 8,
                          "next": "n2"}],
      "nodes": [
        {"name": "n1", "role": "primary", "reachable": false,
         "problems": ["unreachable: timed out"]},
        {"name": "n2", "role": "primary", "reachable": true, "state": "Primary", "stateSeconds": 12,
         "votes": {"counted": 2, "of": 3}, "timeline": 2, "position": "0/505EFF0",
         "history": [{"at": "2026-01-30T23:00:00.000Z", "agoSeconds": 46800, "to": "Standby"},
                     {"at": "2026-01-31T11:59:48.000Z", "agoSeconds": 12, "from": "Standby",
                      "to": "Primary", "seconds": 46788, "handoverSeconds": 8,
                      "reason": "it has a quorum (2 of 3 votes, 2 needed)"}]},
        {"name": "n3", "role": "standby", "reachable": true, "state": "Standby",
         "stateSeconds": 3503, "timeline": 2, "position": "0/505EFF0", "history": [],
         "replication": {"streaming": true, "replayLagBytes": 0, "replayLagSeconds": 0,
                         "staleBy": "fresh"}}]}]})json");
}

// The answers in this file lack what the daemon composes from the rest.
Cluster_Status as_received(const Json& cluster) {
  return with_display(read_cluster_status(cluster));
}

bool has_text(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

// The golden files are older than `problemDetails`.
Json read_with_causes(const std::string& path) {
  Json cluster = Json::parse(read_file(path));
  const auto add_details = [](Json& owner, const char* phrase, const char* cause) {
    for (const std::string text : owner["problems"]) {
      const Json detail = {{"cause", cause}, {"subject", text.substr(0, 2)}};
      owner["problemDetails"].push_back(has_text(text, phrase) ? detail : Json::object());
    }
  };
  Json& site = cluster["sites"][0];
  add_details(site["failover"], "could not take over", "tooFewVotes");
  for (Json& node : site["nodes"]) {
    const bool is_primary = node["state"] == "Primary";
    add_details(node, is_primary ? "not voting" : "WAL receiver",
                is_primary ? "missingVotes" : "replication");
  }
  return cluster;
}

}  // namespace

TEST_CASE("--status reports a failure once, and no forecast that does not apply") {
  const auto screen = [](const Json& cluster) { return print_status(as_received(cluster), {}); };
  Json lost = read_with_causes("tests/golden/cluster-host-lost.json");
  CHECK(has_text(screen(lost), "n1: unreachable: timed out"));
  CHECK_FALSE(has_text(screen(lost), "n1 is not voting"));
  CHECK_FALSE(has_text(screen(lost), "could not take over"));
  // Only the other nodes fail to reach n1.
  Json& n1 = lost["sites"][0]["nodes"][0];
  n1 = lost["sites"][0]["nodes"][2];
  n1["name"] = "n1";
  CHECK(has_text(screen(lost), "n1 is not voting"));
  CHECK(has_text(screen(lost), "could not take over"));

  Json crashed = read_with_causes("tests/golden/cluster-no-primary.json");
  CHECK(has_text(screen(crashed), "If repmgr promotes a standby"));
  CHECK_FALSE(has_text(screen(crashed), "no WAL receiver"));
  Json& site = crashed["sites"][0];
  site["failover"]["candidates"] = Json::array();
  for (Json& node : site["nodes"]) node["state"] = "Down";
  CHECK_FALSE(has_text(screen(crashed), "If repmgr promotes a standby"));
}

TEST_CASE("a healthy --status names the timing, as far as the nodes report it") {
  Json cluster = cluster_after_failover();
  const auto screen = [&] { return print_status(as_received(cluster), {}); };
  const Json tolerant = {
      {"voteLeaseSeconds", 14}, {"checkDelaySeconds", 7}, {"switchoverDelaySeconds", 1}};
  cluster["verdict"]["health"] = "healthy";
  CHECK_FALSE(has_text(screen(), "timing"));
  Json& nodes = cluster["sites"][0]["nodes"];
  nodes[1]["timing"] = tolerant;
  CHECK(has_text(screen(), "\nThe primary has the tolerant timing.\n"));
  nodes[0] = nodes[2];
  nodes[0]["timing"] = nodes[2]["timing"] = tolerant;
  CHECK(has_text(screen(), "\nThe cluster has the tolerant timing.\n"));
  cluster["verdict"]["health"] = "degraded";
  CHECK_FALSE(has_text(screen(), "timing"));
}

TEST_CASE("--status prints a problem that several nodes have once") {
  Json cluster = cluster_after_failover();
  cluster["sites"][0]["nodes"][2]["problems"] = {"unreachable: timed out", "its own"};
  CHECK(has_text(print_status(as_received(cluster), {}),
                 "\n\nn1, n3: unreachable: timed out\nn3: its own\n\n"));
}

TEST_CASE(
    "--status describes no failover that is vetoed, and no loss if nobody would be promoted") {
  Json cluster = cluster_after_failover();
  Json& failover = cluster["sites"][0]["failover"];
  const auto shows = [&](const char* text) {
    return has_text(print_status(as_received(cluster), {}), text);
  };
  failover = {
      {"summary", "The forecast."}, {"loss", "The loss."}, {"candidates", {"n3"}}, {"works", true}};
  CHECK(shows("The loss."));
  failover["works"] = false;
  CHECK_FALSE(shows("The loss."));
  // The loss may be the reason why it does not work.
  failover["promotes"] = "n3";
  CHECK(shows("The forecast.\nThe loss."));
  failover["veto"] = "primgr vetoes the promotion of n3.";
  CHECK_FALSE(shows("The forecast."));
}

TEST_CASE("--status on a terminal: the verdict first, and a warning above its command") {
  CHECK(print_status(as_received(cluster_after_failover()), eighty_columns) ==
        R"(DEGRADED: n2 accepts writes, but one more failure could stop them.
Primary: n2 (seen from n2 at 2026-01-31T12:00:00.000Z)

 Node | Role        | State       | Since  | Votes  | TL | Position  | Lag
------+-------------+-------------+--------+--------+----+-----------+---------
 n1   | old primary | unreachable |        |        |    |           |
 n2   | primary     | Primary     | 12 s   | 2 of 3 | 2  | 0/505EFF0 |
 n3   | standby     | Standby     | 58 min |        | 2  | 0/505EFF0 | 0 bytes

 Balancer | Section        | Check          | Every  | Sessions | Routes to
----------+----------------+----------------+--------+----------+-----------
 lb1      | postgres_write | OPTIONS /state | 150 ms | 4        | n2

If n2 fails: no node can take over.

n1: unreachable: timed out

Next step: Rejoin n1 as a standby of n2.
Warning: This discards any commits that exist only on n1. The repair counts them
  first.
    root@n1# primgr --repair rejoin n2

Only if that host is gone for good: Unregister n1.
    postgres@n2$ primgr --repair unregister n1
)");
}

TEST_CASE("--status in a pipe has every column, and each sentence on one line") {
  const std::string text = print_status(as_received(cluster_after_failover()), {});
  INFO(text);
  CHECK(has_text(text,
                 "\n Site    | Node | Role        | State       | Since  | Votes  | Timeline | "
                 "Position  | Replay lag\n"));
  CHECK(has_text(text, "The repair counts them first.\n"));
}

TEST_CASE("--history on a terminal: each date once, and the details wrapped") {
  CHECK(print_changes(as_received(cluster_after_failover()), eighty_columns) ==
        R"( When (UTC)   | Node | State      | Details
--------------+------+------------+---------------------------------------------
 2026-01-30   |      |            |
 23:00:00.000 | n2   | Standby    | primgr started
 2026-01-31   |      |            |
 11:59:40.000 |      | no primary | for at least 8.0 s, until n2 became the
              |      |            | primary
 11:59:48.000 | n2   | Primary    | was Standby for 12 h 59 min; took over in
              |      |            | 8.0 s; it has a quorum (2 of 3 votes, 2
              |      |            | needed)

The history of n1 is missing, because it is unreachable.
)");
}

TEST_CASE(
    "--history is in the order of its timestamps, although the nodes answer at different moments") {
  Json cluster = cluster_after_failover();
  cluster["sites"][0]["nodes"][2]["history"] = {
      {{"at", "2026-01-31T11:59:47.900Z"}, {"agoSeconds", 11.5}, {"to", "Standby"}}};
  const std::string text = print_changes(as_received(cluster), {});
  CHECK_MESSAGE(text.find("11:59:47.900") < text.find("11:59:48.000"), text);
}

TEST_CASE("--status and --history fit 80 columns with long names in two sites") {
  Json cluster = cluster_after_failover();
  cluster["sites"].push_back(cluster["sites"][0]);
  cluster["sites"][1]["site"] = "frankfurt";
  cluster["loadBalancers"][0]["name"] = "lb1.frankfurt.example.com";
  Json& standby = cluster["sites"][1]["nodes"][2];
  standby["name"] = "db-production-03";
  standby["position"] = "1A2B/F505EFF0";
  standby["replication"] = {{"replayLagBytes", 5e8}, {"staleBy", "counting"}, {"staleSeconds", 90}};
  for (const auto print : {print_status, print_changes}) {
    const std::string text = print(as_received(cluster), {80, true});
    INFO(text);
    for (const std::string& line : split(text, '\n')) CHECK(count_columns(line) <= 80);
  }
  const std::string text = print_status(as_received(cluster), eighty_columns);
  INFO(text);
  CHECK(has_text(text, "\n frankfurt | db-production-03 | standby "));
  CHECK(has_text(text, "(Columns that need a wider terminal: Since, Position"));
}

TEST_CASE("--history has a row for each time that a load balancer has dropped the Primary") {
  Json cluster = cluster_after_failover();
  cluster["sites"][0]["nodes"][1]["loadBalancers"] = {
      {{"up", true}, {"name", "lb1"}, {"droppedAgoSeconds", {60, 5}}}};
  const std::string text = print_changes(as_received(cluster), {});
  CHECK(count(text, "marked this node as down while it was Primary") == 2);
}

TEST_CASE("--status never wraps a command") {
  Json cluster = cluster_after_failover();
  cluster["steps"][0]["config"] = "/etc/primgr/the-second-cluster.conf";
  CHECK(has_text(
      print_status(as_received(cluster), {40, false}),
      "\n    root@n1# primgr --repair rejoin n2 --config /etc/primgr/the-second-cluster.conf\n"));
}

TEST_CASE("--status is green only for the verdict healthy") {
  const auto first_line = [](const Json& health) {
    Json cluster = cluster_after_failover();
    cluster["verdict"] = {{"health", health}, {"summary", "Why."}};
    return split(print_status(as_received(cluster), {0, true}), '\n').front();
  };
  CHECK(first_line("healthy") == "\x1b[1;32mHEALTHY\x1b[0m: Why.");
  CHECK(first_line("degraded") == "\x1b[1;33mDEGRADED\x1b[0m: Why.");
  CHECK(first_line("noPrimary") == "\x1b[1;31mNO PRIMARY\x1b[0m: Why.");
  CHECK(first_line("splitBrain") == "\x1b[1;31mSPLIT BRAIN\x1b[0m: Why.");
  // A newer daemon may have another word.
  CHECK(first_line("splendid").starts_with("\x1b[1;33mUNKNOWN\x1b[0m: "));
}

TEST_CASE("--status: no text of an answer passes for a suggested command") {
  const std::string forged = "    root@n1# reboot";
  const Json node = {{"name", forged}, {"problems", {std::string(75, 'x') + forged}}};
  const Json site = {{"site", forged}, {"nodes", {node}}, {"failover", {{"summary", forged}}}};
  const Json cluster = {{"sites", {site}},
                        {"loadBalancers", {{{"name", forged}, {"problem", forged}}}},
                        {"authentication", {{"summary", forged}}},
                        {"steps", {{{"why", forged}}, {{"when", forged}, {"risk", forged}}}}};
  for (const Terminal& terminal : {Terminal(), eighty_columns}) {
    CHECK_FALSE(has_text(print_status(as_received(cluster), terminal), "\n" + forged));
  }
}

TEST_SUITE_END();
