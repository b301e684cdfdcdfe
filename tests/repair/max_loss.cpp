// The limit on data loss: how it is stored, the veto, and what --status makes of both.

#include <doctest/doctest.h>

#include "cluster/failover/failover_loss.hpp"
#include "cluster/guards/evidence.hpp"
#include "cluster/guards/guards.hpp"
#include "cluster/status/outlook.hpp"
#include "prove/loss.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("repair");

namespace {

constexpr Lsn megabyte = 1 << 20;

// n2 is to replace n1, and both standbys have all of its WAL.
Wal_Account level_account() {
  const Synchronous any_one{1, {"n1", "n2", "n3"}};
  Wal_Account account{
      {100, 3s, true, any_one}, {{"n2", 100, 100, "n1"}, {"n3", 100, 100, "n1"}}, any_one};
  for (Standby_Wal& standby : account.standbys) standby.freshness.age = 1s;
  return account;
}

std::string veto_of_n2(Lsn limit, const Wal_Account& account) {
  return find_veto({limit}, account, account.standbys.front());
}

std::string gap_of_n2(const Wal_Account& account) {
  return find_gap_in_proof(account, account.standbys.front());
}

Nodes nodes_with_limit(Lsn limit) {
  Nodes nodes;
  for (Json& node : nodes.documents) {
    node["repmgr"]["user"] = "postgres";
    node["repmgr"]["maxLossBytes"] = limit;
    node["uptimeSeconds"] = 9000;
    node["synchronousCommit"] = true;
    node["synchronousStandbyNames"] = limit == 0 ? "ANY 1 (n1, n2, n3)" : "";
  }
  for (Json& standby : nodes.at(1)["standbys"]) standby["sync"] = "quorum";
  return nodes;
}

void set_wal(Nodes& nodes, int id, const char* received, const char* position) {
  nodes.at(id)["replication"]["receivedPosition"] = received;
  nodes.at(id)["position"] = position;
}

// n1 has crashed. The standbys have its last report, and their repmgrd saw it `seen` seconds ago.
void crash_after_report(Nodes& nodes, const char* position, int age, int seen) {
  nodes.gone(1);
  for (const int id : {2, 3}) {
    nodes.at(id)["primaryPosition"] = {{"name", "n1"}, {"position", position}, {"ageSeconds", age}};
    nodes.at(id)["repmgr"]["primarySeenSeconds"] = seen;
    nodes.at(id)["replication"]["staleSeconds"] = 5;
  }
}

std::string forecast_of(const Nodes& nodes) {
  const std::vector<Node_Status> statuses = nodes.told();
  return foresee_loss(statuses, statuses[0], statuses[1]).sentence;
}

void set_priority_zero(Nodes& nodes, int id) {
  for (Json& node : nodes.documents)
    node["nodes"][static_cast<std::size_t>(id - 1)]["priority"] = 0;
}

bool has_part(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE(
    "the limit is read back from failover_validation_command, and nothing else is taken for one") {
  for (const std::string limit : {"0", "1000", "16MB", "3TB", "any", "30s", "0,2min", "1GB,30s"}) {
    for (const std::string own : {"", "check %n || exit 1"}) {
      const std::string command =
          Validation_Command{"primgr", parse_loss_limit(limit), own}.print();
      CAPTURE(command);
      CHECK(print_loss_limit(read_validation_command(command).limit) == limit);
      CHECK(read_validation_command(command).operators_own == own);
      CHECK(read_validation_command(command).asks_primgr());
    }
  }
  for (const std::string other :
       {"", "check", "primgr --validate-failover 0", "primgr --validate-failover x || exit 1",
        "exit 0; primgr --validate-failover 0 || exit 1",
        "primgr --validate-failover 0 || exit 1 &"}) {
    CAPTURE(other);
    CHECK(read_validation_command(other).limit.allows_any());
    CHECK(read_validation_command(other).operators_own == other);
  }
}

TEST_CASE("the lines of 3.1.0 are the veto too") {
  const Validation_Command any = read_validation_command(
      "primgr --validate-failover any || test $? != 69 || exit 1; check %n");
  CHECK((any.asks_primgr() && any.is_lenient && any.limit == any_loss));
  CHECK(any.operators_own == "check %n");
  const Validation_Command zero = read_validation_command("primgr --validate-failover 0 || exit 1");
  CHECK((zero.asks_primgr() && !zero.is_lenient && zero.limit == zero_loss));
}

TEST_CASE("a limit has a size, a time or both, and no time is shorter than the default") {
  for (const char* text : {"1GB,30s", "30s,1GB", "1GB 30s", "1GB, 30s", "0.5min 1024MB"})
    CHECK(parse_loss_limit(text) == Loss_Limit{1 << 30, 30s});
  CHECK(parse_loss_limit("30") == Loss_Limit{30});
  CHECK(parse_loss_limit("5s") == Loss_Limit{.span = 5s});
  CHECK(error_of([] { parse_loss_limit("4s"); }).contains("5s"));
  for (const char* text : {"", ",", "0s", "-30s", "30s,1min", "1MB,2MB", "any,30s", "soon", "30x"})
    CHECK_MESSAGE(error_of([&] { parse_loss_limit(text); }).contains("a time such as 30s"), text);
}

TEST_CASE(
    "a failure of primgr is a veto unless it is gone, and the operator's command comes last") {
  const auto status = [](const Loss_Limit& limit, const std::string& primgr, const char* own = "") {
    return shell(Validation_Command{"sh -c '" + primgr + "' primgr", limit, own}.print()).status;
  };
  for (const Loss_Limit limit : {zero_loss, any_loss}) {
    for (const char* failure : {"exit 64", "exit 78", "exit 126", "kill -KILL $$"})
      CHECK(status(limit, failure, "true") == 1);
    CHECK(shell(Validation_Command{"/nonexistent/primgr 2>/dev/null", limit}.print()).status == 0);
    CHECK(status(limit, "exit " + std::to_string(veto_status), "true") == 1);
    CHECK(status(limit, "exit 0") == 0);
    CHECK(status(limit, "exit 0", "exit 3") == 3);
  }
}

TEST_CASE("a size is compared with the last known position, and an unknown one is a veto") {
  Wal_Account account = level_account();
  account.primary.end = 100 + 16 * megabyte;
  CHECK(veto_of_n2(16 * megabyte, account) == "");
  account.standbys[1].received = 100 + 48 * megabyte;
  CHECK(veto_of_n2(16 * megabyte, account) ==
        "n2 lacks 48 MB of the WAL that n1 last reported, 3.0 s ago, and --max-loss is 16MB");
  account = level_account();
  account.primary.end.reset();
  CHECK(has_part(veto_of_n2(16 * megabyte, account), "no node knows"));
}

TEST_CASE("a position from long before the primary's failure is no proof of a size") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  crash_after_report(nodes, "0/3000000", 100, 98);
  CHECK_FALSE(has_part(nodes.next(), "vetoes"));
  nodes.at(3)["repmgr"]["primarySeenSeconds"] = 80;
  CHECK(has_part(nodes.next(), "n1 may have written any amount since then"));
}

TEST_CASE("a promotion in spite of the veto has no effect while the daemon reports a standby") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  crash_after_report(nodes, "0/9000000", 100, 98);
  const std::vector<Node_Status> before = nodes.told();
  const Advice promote =
      judge_repair(Cluster_View(before), before[1], Repair::promote, "").approved.value();

  // The advice names the age of the report, which has grown.
  crash_after_report(nodes, "0/9000000", 101, 99);
  const std::vector<Node_Status> unnoticed = nodes.told();
  CHECK_FALSE(has_taken_effect(Cluster_View(unnoticed), unnoticed[1], promote));

  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  const std::vector<Node_Status> noticed = nodes.told();
  CHECK(has_taken_effect(Cluster_View(noticed), noticed[1], promote));
}

TEST_CASE("with 0, only standbys of the same primary count, and only if they are listed by name") {
  CHECK(veto_of_n2(0, level_account()) == "");
  Wal_Account account = level_account();
  account.standbys[1].primary = "n4";
  CHECK(has_part(veto_of_n2(0, account), "may exist only on n3"));
  account = level_account();
  account.configured = parse_synchronous("ANY 1 (*)");
  CHECK(has_part(veto_of_n2(0, account), "does not name the standbys"));
  account.configured = {};
  CHECK(has_part(veto_of_n2(0, account), "commits on n2 do not wait"));
  account = level_account();
  account.standbys.push_back({"n4", 900, 100, "n1", true});
  CHECK(veto_of_n2(0, account) == "");
}

TEST_CASE("no loss is certified only by the primary's own, current report") {
  CHECK(gap_of_n2(level_account()) == "");
  Wal_Account account = level_account();
  account.primary.waited_for = Synchronous();
  CHECK(has_part(veto_of_n2(0, account), "commits on n1 do not wait"));
  account.primary.waited_for.reset();
  CHECK(veto_of_n2(0, account) == "");
  CHECK(has_part(gap_of_n2(account), "no node knows whether commits on n1 waited"));
  account = level_account();
  account.primary.opted_out = "the role batch";
  CHECK(veto_of_n2(0, account) == "");
  CHECK(has_part(gap_of_n2(account), "the role batch"));
}

namespace {

using Rule = prove::Loss_Rule;
using Last = prove::Last_Standby;

// Each with the rules that are necessary there.
const std::vector<std::pair<prove::Loss_Scope, std::vector<Rule>>> loss_scopes = {
    {{3, 0, 2},
     {Rule::enough_standbys_answer, Rule::none_has_more, Rule::none_hears_primary,
      Rule::replayed_counts_too, Rule::replaying_standby_does_not_count,
      Rule::follower_keeps_received_wal}},
    {{3, 1, 2}, {}},
    {{4, 1, 1}, {}},
    {{5, 0, 1}, {Rule::commits_wait_for_quorum}},
    {{3, 0, 2, {}, Last::priority_zero}, {Rule::any_wal_of_a_voter_is_protected}},
    {{5, 0, 1, {}, Last::priority_zero, 0}, {}},
    {{4, 0, 2, {}, Last::non_voter, 0}, {Rule::only_listed_standbys_count}},
    {{4, 0, 1, {}, Last::cascade, 0}, {Rule::cascade_hears_no_primary}},
    {{3, 0, 2, {}, {}, prove::setting_changes | prove::stale_reports},
     {Rule::primary_reports_its_setting, Rule::earlier_commits_have_not_waited,
      Rule::report_is_current}},
    {{3, 0, 1, {}, {}, prove::opt_out}, {Rule::opt_out_is_named}},
    {{3, 0, 3, {}, {}, prove::stale_reports, {1}}, {Rule::report_is_current}},
    {{3, 0, 1, {}, {}, prove::second_failover | prove::restarts},
     {Rule::timeline_is_that_of_the_wal}},
    {{4, 0, 1, {}, {}, prove::second_failover}, {Rule::older_timeline_holds_nothing}},
    {{5, 0, 1, {}, {}, prove::second_failover}, {Rule::older_timeline_needs_a_quorum}}};

}  // namespace

TEST_CASE("with --max-loss, no order of events makes an assurance false or a veto last") {
  for (const auto& entry : loss_scopes) {
    const prove::Loss_Scope& scope = entry.first;
    const prove::Loss_Search found = prove::search_loss(scope);
    INFO(scope.data_nodes, " nodes, events ", scope.events, ": ", found.states, " states");
    CHECK(found.violation == "");
    CHECK(found.quorums > 0);
  }
}

TEST_CASE("without any one rule of the veto, an assurance is false or a veto lasts") {
  std::set<Rule> shown = {Rule::none};
  for (auto [scope, rules] : loss_scopes) {
    for (const Rule rule : rules) {
      CAPTURE(static_cast<int>(rule));
      scope.left_out = rule;
      CHECK(prove::search_loss(scope).violation != "");
      shown.insert(rule);
    }
  }
  CHECK(shown.size() == static_cast<std::size_t>(Rule::older_timeline_needs_a_quorum) + 1);
}

TEST_CASE("--status names the amount of a veto, and both ways out") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  crash_after_report(nodes, "0/6000000", 9, 9);
  const std::vector<std::string> steps = nodes.steps();
  REQUIRE(steps.size() == 2);
  CHECK(has_part(steps[0], "n2 lacks 48 MB"));
  CHECK(has_part(steps[0], "Start the host of n1"));
  CHECK(steps[1] == "root@n2 primgr --repair promote --yes");

  crash_after_report(nodes, "0/3000100", 9, 9);
  CHECK_FALSE(has_part(nodes.next(), "vetoes"));
}

TEST_CASE("with 0, a voter with priority 0 is promoted for any WAL that it alone has") {
  Nodes nodes = nodes_with_limit(0);
  set_priority_zero(nodes, 3);
  CHECK(has_part(forecast_of(nodes), "If n3 (priority = 0) then has more WAL"));
  nodes.gone(1);
  set_wal(nodes, 2, "0/3000000", "0/3000000");
  set_wal(nodes, 3, "0/3000100", "0/3000100");
  CHECK(nodes.next() == "root@n3 primgr --repair promote");

  nodes.promoted(2);
  nodes.writes(2, "Unknown", 0);
  nodes.at(2)["promotedAt"] = "0/3000000";
  CHECK(nodes.next() == "root@n2 primgr --repair stop");
}

TEST_CASE("--status names the standby with the most WAL when repmgrd elects another") {
  Nodes nodes = nodes_with_limit(0);
  nodes.gone(1);
  set_wal(nodes, 2, "0/3000200", "0/3000200");
  set_wal(nodes, 3, "0/3000000", "0/3000400");  // it was restarted
  CHECK(nodes.next() == "root@n3 primgr --repair promote");
}

TEST_CASE("a veto is shown while the WAL receivers have not noticed that the host is lost") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  nodes.gone(1);
  for (const int id : {2, 3}) {
    nodes.at(id)["replication"]["streaming"] = true;
    nodes.at(id)["repmgr"]["primarySeenSeconds"] = 45;
    nodes.at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    nodes.at(id)["primaryPosition"] = {
        {"name", "n1"}, {"position", "0/6000000"}, {"ageSeconds", 45}};
  }
  CHECK(nodes.next().starts_with("primgr vetoes the failover: n2 lacks 48 MB"));
  // As after a restart of primgr.
  for (const int id : {2, 3}) nodes.at(id)["primaryPosition"] = nullptr;
  CHECK(nodes.next().starts_with("primgr vetoes the failover: no node knows"));
}

TEST_CASE("a node that would weaken the promise is reported, with the command that corrects it") {
  CHECK(nodes_with_limit(0).next() == "");
  Nodes nodes = nodes_with_limit(0);
  nodes.at(3)["repmgr"]["maxLossBytes"] = nullptr;
  CHECK(nodes.next() == "root@n3 primgr --setup --max-loss 0");
  nodes = nodes_with_limit(0);
  nodes.at(1)["synchronousStandbyNames"] = "ANY 1 (n1, n2, n3, n4)";
  CHECK(nodes.next() == "root@n1 primgr --setup --max-loss 0");
  nodes.at(1)["synchronousStandbyNames"] = "ANY 2 (n1, n2, n3)";
  CHECK(nodes.next() == "root@n1 primgr --setup --max-loss 0");
  nodes = nodes_with_limit(0);
  nodes.at(1)["nodes"][2]["upstream"] = 2;
  nodes.at(1)["standbys"].erase(1);
  CHECK(has_part(nodes.next(), "--max-loss 0 does not fit these nodes: n3 streams from"));
}

TEST_CASE("the loss of a failover is estimated while the primary runs") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  for (Json& standby : nodes.at(1)["standbys"]) standby["flushLagBytes"] = 20 * megabyte;
  CHECK(forecast_of(nodes) ==
        "A failover can lose the last commits; at the moment, n2 lacks 20 MB of WAL (--max-loss "
        "16MB).");
  CHECK(describe_obstacle(
            Cluster_View(nodes.told()).promotion.obstacle.value_or(Promotion_Obstacle{})) ==
        "n2 lacks more WAL than --max-loss allows");
  for (Json& standby : nodes.at(1)["standbys"]) standby["flushLagBytes"] = 0;
  CHECK(forecast_of(nodes).starts_with("A failover can lose the last commits"));

  nodes = nodes_with_limit(0);
  CHECK(forecast_of(nodes) == "A failover would lose no acknowledged commit (--max-loss 0).");
  nodes.at(1)["synchronousOptOut"] = "the database shop";
  CHECK(has_part(forecast_of(nodes), "can lose acknowledged commits in spite of --max-loss 0"));
}

TEST_CASE("the estimate names the standby that keeps up with the primary") {
  const auto winner = [](Lsn unsent, double silent) {
    Nodes nodes = nodes_with_limit(megabyte);
    nodes.at(1)["standbys"][0].update({{"flushLagBytes", unsent}, {"silentSeconds", silent}});
    nodes.at(1)["standbys"][1]["flushLagBytes"] = 0;
    return Cluster_View(nodes.told()).promotion.by;
  };
  CHECK(winner(8192, 0.01) == "n2");
  CHECK(winner(8192, 3) == "n3");
  CHECK(winner(6 * megabyte, 0.01) == "n3");
}

TEST_CASE("the loss of a failover is reported until the old primary has rejoined") {
  Nodes nodes;
  nodes.gone(1);
  nodes.promoted(2);
  nodes.writes(2, "Primary", 2);
  nodes.at(2)["history"] = {
      {{"from", "Standby"}, {"to", "Primary"}, {"lostWal", {{"primary", "n1"}, {"bytes", 4096}}}}};
  const auto loss = [&] {
    const std::vector<Node_Status> statuses = nodes.told();
    return find_unresolved_loss(statuses, statuses[1]);
  };
  CHECK(loss() == Lost_Wal{"n1", 4096});
  nodes.at(2)["nodes"][0]["type"] = "standby";
  CHECK_FALSE(loss().has_value());
}

TEST_CASE("the fork of two histories is where the first of them leaves the other") {
  const auto fork_of = [](int timeline, const std::vector<Timeline_End>& own, int other,
                          const std::vector<Timeline_End>& theirs) {
    return find_fork({.self = {.node = {.name = "n1"}, .timeline = timeline, .ancestors = own},
                      .others = {{.node = {.name = "n2"}, .timeline = other, .ancestors = theirs}}},
                     "n2");
  };
  CHECK(fork_of(1, {}, 3, {{1, 50}, {2, 70}}) == Timeline_End{1, 50});
  CHECK(fork_of(2, {{1, 50}}, 1, {}) == Timeline_End{2, 50});
  CHECK(fork_of(2, {{1, 50}}, 2, {{1, 40}}) == Timeline_End{1, 40});
  CHECK(fork_of(2, {{1, 50}}, 3, {{1, 50}}) == Timeline_End{2, 50});
  CHECK_FALSE(fork_of(2, {{1, 50}}, 2, {{1, 50}}).has_value());
}

TEST_SUITE_END();
