// When --validate-failover waits, vetoes and approves, apart from --max-loss.

#include "cluster/failover/validation.hpp"

#include <doctest/doctest.h>

#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("repmgrd");

namespace {

constexpr const char* was_in_use =
    "n1 was in use until recently, and may return with commits that n2 lacks";

// n2 has won an election with --outage 15s. Its repmgrd saw n1 last at the time zero.
struct Won_Election {
  Won_Election() {
    evidence.self = {.name = "n2", .primary = "n1", .in_recovery = true, .runs = true};
    evidence.self.is_candidate = true;
    evidence.self.received = evidence.self.replayed = 100;
    evidence.siblings = {evidence.self};
    sibling().name = "n3";
    evidence.registered = 3;
    for (Json& node : nodes.documents) node["uptimeSeconds"] = 9000;
    nodes.at(1)["lastPosition"] = "0/3000000";
  }
  Repmgrd_State& sibling() { return evidence.siblings.front(); }
  void primary_is(const char* server, bool was_shut_down = false) {
    nodes.down(1, server);
    nodes.at(1)["shutDown"] = was_shut_down;
    nodes.at(1)["stateSeconds"] = 2;  // the first judgement comes that long after the failure
    const bool listens = std::string_view(server) != "stopped";
    evidence.primary = listens ? Primary_Answer::rejects : Primary_Answer::none;
  }
  void has_transactions(int id, int xmin, int xmax) {
    nodes.at(id)["transactions"] = {{"xmin", xmin}, {"xmax", xmax}};
  }
  // "approved", "pending", or the reason for the veto.
  std::string at(Time now) {
    evidence.self.unseen = std::chrono::floor<std::chrono::seconds>(now);
    sibling().unseen = sibling_sees_primary ? 0s : evidence.self.unseen;
    if (has_daemon) evidence.reports = nodes.told();
    last = judge.judge(evidence, now);
    if (last.result == Validation::Result::vetoed) return last.reason;
    return last.result == Validation::Result::approved ? "approved" : "pending";
  }

  Nodes nodes;
  Election_Evidence evidence;
  bool has_daemon = true, sibling_sees_primary = false;
  Election_Judge judge{times_for(15s).value()};
  Validation last;
};

}  // namespace

TEST_CASE("the veto waits through all phases of a restart, and vetoes when the primary is back") {
  Won_Election election;
  SUBCASE("with the daemons' reports") {}
  SUBCASE("without them") {
    election.has_daemon = false;
  }
  election.primary_is("stopping", true);
  CHECK(election.at(2s) == "pending");
  election.primary_is("stopped", true);
  CHECK(election.at(8s) == "pending");
  election.primary_is("starting", true);
  CHECK(election.at(11500ms) == "pending");
  election.evidence.primary = Primary_Answer::writes;
  CHECK(election.at(12s) == "n1 is running");
}

TEST_CASE("a login that fails in another way during a restart does not end the wait") {
  for (const char* server : {"refuses", "silent"}) {
    for (const bool was_shut_down : {false, true}) {
      Won_Election election;
      election.primary_is("starting", was_shut_down);
      CHECK(election.at(2s) == "pending");
      election.primary_is(server, was_shut_down);
      election.evidence.primary = Primary_Answer::none;
      CHECK(election.at(5s) == "pending");
      CHECK(election.at(12500ms) == "approved");
    }
  }
}

TEST_CASE("a restart that does not end fails over as soon as the loss of the host would") {
  for (const char* server : {"stopping", "stopped", "starting"}) {
    Won_Election election;
    election.primary_is(server, true);
    CHECK(election.at(2900ms) == "pending");
    CHECK(election.at(12s) == "pending");
    CHECK(election.at(12500ms) == "approved");
  }
}

TEST_CASE("a dead server, a lost host and a server that keeps crashing get no time") {
  Won_Election election;
  SUBCASE("the postmaster was killed") {
    election.primary_is("stopped");
  }
  SUBCASE("the host is lost") {
    election.nodes.gone(1);
  }
  SUBCASE("nothing is known") {
    election.has_daemon = false;
  }
  SUBCASE("the recovery has failed") {
    election.primary_is("starting");
    CHECK(election.at(2s) == "pending");
    election.primary_is("stopped");
  }
  SUBCASE("the host is turned off after the shutdown") {
    election.primary_is("stopping", true);
    CHECK(election.at(2s) == "pending");
    election.evidence.primary = Primary_Answer::none;
    election.nodes.gone(1);
  }
  SUBCASE("it is the third crash") {
    election.primary_is("starting");
    election.nodes.at(1)["earlierCrashSeconds"] = {60, 4000};
    CHECK(election.at(2s) == "pending");
    election.nodes.at(1)["earlierCrashSeconds"] = {60, 120};
  }
  CHECK(election.at(3s) == "approved");
}

TEST_CASE("the veto waits for systemd to restart a crashed server, but not for long") {
  Won_Election election;
  election.primary_is("stopped");
  election.nodes.at(1)["restartsAfterCrash"] = true;
  CHECK(election.at(2s) == "pending");
  SUBCASE("it recovers") {
    election.primary_is("starting");
    election.nodes.at(1)["stateSeconds"] = 9;
    CHECK(election.at(9s) == "pending");
    election.evidence.primary = Primary_Answer::writes;
    CHECK(election.at(10s) == "n1 is running");
  }
  SUBCASE("it does not start") {
    election.nodes.at(1)["stateSeconds"] = 5;
    CHECK(election.at(5s) == "approved");
  }
  SUBCASE("its second crash is awaited like the first, but not its third") {
    election.nodes.at(1)["earlierCrashSeconds"] = {3};
    CHECK(election.at(3s) == "pending");
    election.nodes.at(1)["earlierCrashSeconds"] = {3, 6};
    CHECK(election.at(3s) == "approved");
  }
  SUBCASE("its unit has a delay") {
    election.nodes.at(1).update({{"restartDelaySeconds", 6}, {"stateSeconds", 10}});
    CHECK(election.at(10s) == "pending");
    election.nodes.at(1)["stateSeconds"] = 11;
    CHECK(election.at(11s) == "approved");
  }
  SUBCASE("that delay is longer than a restart may take") {
    election.nodes.at(1)["restartDelaySeconds"] = 30;
    CHECK(election.at(3s) == "approved");
  }
}

TEST_CASE("the loss is judged only by the reports of a daemon that knows the nodes") {
  Won_Election election;
  CHECK(find_lack_of_reports(election.evidence) == "primgr does not answer on n2");
  election.evidence.reports = election.nodes.told();
  CHECK(find_lack_of_reports(election.evidence) == "");
  election.evidence.reports.at(1).nodes.clear();
  CHECK(find_lack_of_reports(election.evidence) == "primgr on n2 has not read repmgr.nodes");
}

TEST_CASE("a standby that has lost only its own connection is not promoted") {
  Won_Election election;
  election.sibling_sees_primary = true;
  SUBCASE("the primary's daemon answers") {}
  SUBCASE("repmgrd is paused, which hides no sign of use") {
    election.evidence.self.is_paused = true;
  }
  SUBCASE("only the other standby reaches the primary") {
    election.nodes.gone(1);
    election.nodes.claimed = {1};
  }
  SUBCASE("no daemon can be asked") {
    election.has_daemon = false;
  }
  CHECK(election.at(10s) == "pending");
  CHECK(election.at(12100ms) == "n1 still has a quorum and admits clients");
}

TEST_CASE("a primary that others see is replaced if it has no quorum, or admits no clients") {
  Won_Election election;
  election.sibling_sees_primary = true;
  SUBCASE("no quorum") {
    election.nodes.gone(1);
  }
  SUBCASE("a minority sees it") {
    election.has_daemon = false;
    election.evidence.registered = 5;
  }
  SUBCASE("its postmaster hangs") {
    election.nodes.at(1)["clientsBlocked"] = "new clients hang";
  }
  SUBCASE("the report of its quorum is a moment old") {
    CHECK(election.at(9s) == "pending");
    election.primary_is("stopped");
  }
  CHECK(election.at(10s) == "approved");
}

TEST_CASE("a primary that admits no clients is kept while its open sessions send WAL") {
  Won_Election election;
  SUBCASE("its postmaster hangs") {
    election.nodes.at(1)["clientsBlocked"] = "new clients hang";
  }
  SUBCASE("a smart shutdown waits, and its daemon has not noticed that yet") {
    election.evidence.primary = Primary_Answer::rejects;
  }
  election.evidence.since_new_wal = 200ms;
  CHECK(election.at(13s) == "pending");
  CHECK(election.at(15100ms) == "n1 still has a quorum and sends new WAL");
  CHECK(election.last.cause == Veto_Cause::primary_in_use);
  election.evidence.since_new_wal = 2s;
  CHECK(election.at(17s) == "approved");
}

TEST_CASE("a primary that admits no clients is kept while it has a transaction that n2 lacks") {
  Won_Election election;
  election.nodes.at(1)["clientsBlocked"] = "max_connections is used up";
  election.has_transactions(2, 700, 705);
  SUBCASE("a new transaction") {
    election.has_transactions(1, 700, 706);
  }
  SUBCASE("a long transaction that has ended last") {
    election.has_transactions(1, 705, 705);
  }
  CHECK(election.at(13s) == "pending");
  CHECK(election.at(15100ms) == "n1 still has a quorum and transactions that n2 lacks");
  CHECK(election.last.cause == Veto_Cause::primary_in_use);
  CHECK(election.at(1h) == "n1 still has a quorum and transactions that n2 lacks");
}

TEST_CASE("transactions delay no promotion if the winner has them, or without a quorum") {
  Won_Election election;
  election.nodes.at(1)["clientsBlocked"] = "new clients hang";
  election.has_transactions(1, 705, 705);
  election.has_transactions(2, 700, 700);
  SUBCASE("the primary has only written WAL") {
    election.has_transactions(2, 705, 705);
    election.nodes.at(1)["position"] = "0/9000000";
  }
  SUBCASE("the winner has received them, but a query blocks its replay") {
    election.nodes.at(1)["lastPosition"] = print_lsn(election.evidence.self.received);
  }
  SUBCASE("no quorum") {
    election.nodes.writes(1, "Unknown", 1);
  }
  SUBCASE("a crash") {
    election.primary_is("stopped");
  }
  SUBCASE("the primary has not reported its transactions") {
    election.nodes.at(1).erase("transactions");
  }
  SUBCASE("the winner has not") {
    election.nodes.at(2).erase("transactions");
  }
  CHECK(election.at(13s) == "approved");
}

TEST_CASE("a restart gets its time after a veto has stood, counted from the shutdown") {
  Won_Election election;
  election.primary_is("stopped", true);
  const auto after = [&](int seconds) {
    election.nodes.at(1)["stateSeconds"] = seconds;
    // While a veto is prolonged, each second has a judge of its own.
    election.judge = Election_Judge(times_for(15s).value());
    return election.at(10min + seconds * 1s);
  };
  CHECK(after(0) == "pending");
  CHECK(after(11) == "pending");
  CHECK(after(12) == "approved");
}

TEST_CASE("a shutdown that waits for standbys which are cut off does not end the veto") {
  Won_Election election;
  election.has_transactions(1, 705, 705);
  election.has_transactions(2, 700, 700);
  const auto after = [&](int seconds, const char* server) {
    election.primary_is(server, true);
    election.nodes.at(1)["stateSeconds"] = seconds;
    election.evidence.since_in_use = seconds * 1s;
    return election.at(10min + seconds * 1s);
  };
  CHECK(after(50, "stopping") == was_in_use);
  CHECK(after(65, "stopped") == was_in_use);
  SUBCASE("a pause does not end it either") {
    election.evidence.self.is_paused = true;
    CHECK(after(66, "stopped") == "repmgrd is paused");
    CHECK(election.last.keeps_record);
  }
  SUBCASE("it does not return") {
    CHECK(after(73, "stopped") == "approved");
  }
  SUBCASE("the winner has caught up") {
    election.has_transactions(2, 705, 705);
    CHECK(after(66, "stopped") == "approved");
  }
}

TEST_CASE("a shutdown with transactions that n2 lacks begins one veto when the patience ends") {
  Won_Election election;
  election.has_transactions(1, 705, 705);
  election.has_transactions(2, 700, 700);
  election.primary_is("stopped", true);
  const auto after = [&](int seconds) {
    election.nodes.at(1)["stateSeconds"] = seconds;
    if (seconds > 14) election.evidence.since_in_use = (seconds - 14) * 1s;
    return election.at(seconds * 1s);
  };
  CHECK(after(12) == "pending");
  election.evidence.self.is_paused = true;
  CHECK(after(13) == "repmgrd is paused");
  election.evidence.self.is_paused = false;
  CHECK(after(14) == "n1 was shut down with transactions that n2 lacks");
  CHECK(election.last.cause == Veto_Cause::primary_in_use);
  CHECK_FALSE(election.last.keeps_record);
  for (const bool is_paused : {true, false}) {
    election.evidence.self.is_paused = is_paused;
    CHECK(after(15) == (is_paused ? "repmgrd is paused" : was_in_use));
    CHECK(election.last.keeps_record);
  }
  CHECK(after(86) == was_in_use);
  CHECK(after(87) == "approved");
}

TEST_CASE("a shutdown that still sends WAL is kept without a daemon, and earns no standing veto") {
  Won_Election election;
  election.has_daemon = false;
  election.evidence.primary = Primary_Answer::rejects;
  election.evidence.since_new_wal = 500ms;
  CHECK(election.at(13s) == "n1 is still sending WAL to n2");
  CHECK(election.last.cause == Veto_Cause::other);
  election.evidence.since_new_wal = 5s;
  SUBCASE("everything has arrived") {}
  SUBCASE("a backlog stands still") {
    election.evidence.has_wal_backlog = true;
    CHECK(election.at(18s) == "n1 is still sending WAL to n2");
    election.evidence.since_new_wal = 1min;
  }
  CHECK(election.at(73s) == "approved");
}

TEST_CASE("a daemon that restarts does not end a standing veto") {
  Won_Election election;
  SUBCASE("the winner's") {
    election.has_daemon = false;
  }
  SUBCASE("the primary's") {
    election.nodes.gone(1, Cause::refused);
  }
  SUBCASE("the primary's, which has no votes yet") {
    election.nodes.writes(1, "Unknown", 1);
    election.nodes.at(1)["uptimeSeconds"] = 1;
    for (const int id : {1, 2}) election.has_transactions(id, 700, 700);
  }
  election.evidence.since_in_use = 11s;
  CHECK(election.at(10min) == "pending");
  election.evidence.since_in_use = 13s;
  CHECK(election.at(10min + 2s) == was_in_use);
  election.evidence.since_in_use = 73s;
  CHECK(election.at(11min + 2s) == "approved");
}

TEST_CASE("the veto against another standby stands until that standby reaches a primary") {
  Won_Election election;
  election.nodes.gone(1, Cause::refused);
  Json& repmgr = election.nodes.at(3)["repmgr"];
  repmgr["veto"] = {{"reason", "n1 is in use"}, {"cause", "primaryInUse"}, {"agoSeconds", 30}};
  repmgr["primarySeenSeconds"] = 600;
  CHECK(election.at(10min) == was_in_use);
  SUBCASE("it has seen n1 since") {
    repmgr["primarySeenSeconds"] = 20;
  }
  SUBCASE("it has another primary") {
    election.nodes.at(3)["primary"] = "n4";
  }
  CHECK(election.at(10min) == "approved");
}

TEST_CASE("a crash and a lost host get no time after a veto has stood") {
  Won_Election election;
  SUBCASE("a crash") {
    election.primary_is("stopped");
  }
  SUBCASE("a lost host") {
    election.nodes.gone(1);
  }
  election.evidence.since_in_use = 1s;
  CHECK(election.at(10min) == "approved");
}

TEST_CASE("a server that has just started gets a moment to regain its quorum") {
  Won_Election election;
  election.nodes.writes(1, "Unknown", 1);
  election.nodes.at(1)["stateSeconds"] = 1;
  Json& history = election.nodes.at(1)["history"];
  SUBCASE("its voters have not answered yet") {
    history = {{{"from", "Primary"}, {"to", "Down"}}};
    CHECK(election.at(10min) == "pending");
  }
  SUBCASE("they refuse it") {
    history = {{{"from", "Down"}, {"to", "Unknown"}}};
    CHECK(election.at(10min) == "pending");
    election.nodes.at(1)["stateSeconds"] = 5;
    CHECK(election.at(10min + 4s) == "approved");
  }
  SUBCASE("it has rebooted, and waits for its own long leases") {
    history = {{{"from", "Down"}, {"to", "Unknown"}}};
    election.nodes.at(1)["timing"] = {{"voteLeaseSeconds", 14}};
    election.nodes.at(1)["stateSeconds"] = 14;
    CHECK(election.at(10min) == "pending");
    election.nodes.at(1)["stateSeconds"] = 15;
    CHECK(election.at(10min + 1s) == "approved");
  }
  SUBCASE("it has lost its quorum without a restart") {
    history = {{{"from", "Primary"}, {"to", "Unknown"}}};
    CHECK(election.at(10min) == "approved");
  }
}

TEST_CASE("WAL from a primary without a quorum delays no promotion") {
  Won_Election election;
  election.nodes.gone(1);
  election.evidence.since_new_wal = 0s;
  CHECK(election.at(10s) == "approved");
}

TEST_CASE("after a wait, a standby that could win and has more WAL comes first") {
  Won_Election election;
  election.primary_is("stopping", true);
  CHECK(election.at(2s) == "pending");
  election.sibling().received = 200;
  CHECK(election.at(13s) == "n3 has received more WAL by now");
  election.sibling().is_candidate = false;
  CHECK(election.at(13s) == "approved");
}

TEST_CASE("a standby that was promoted meanwhile is followed, unless it lacks commits and votes") {
  Won_Election election;
  election.primary_is("stopped");
  election.sibling().in_recovery = false;
  CHECK(election.at(3s) == "n3 has been promoted already");
  CHECK(election.last.has_successor);
  election.sibling().is_candidate = false;
  election.sibling().replayed = 50;
  CHECK(election.at(3s) == "approved");
  election.nodes.writes(3, "Primary", 3);
  CHECK(election.at(3s) == "n3 has been promoted already");
}

TEST_CASE("a notice to repeat the election neither shortens repmgrd's wait nor overrides a pause") {
  Won_Election election;
  election.primary_is("stopped");
  election.evidence.self.notice = rerun_notice;
  CHECK(election.at(1s) == "pending");
  CHECK(election.at(2s) == "approved");
  election.evidence.self.is_paused = true;
  CHECK(election.at(2s) == "repmgrd is paused");
}

TEST_SUITE_END();
