// The limit on data loss: how it is stored, the veto, and what --status makes of both.

#include <doctest/doctest.h>

#include "cluster/evidence.hpp"
#include "cluster/failover_loss.hpp"
#include "prove/loss.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("repair");

namespace {

constexpr Lsn megabyte = 1 << 20;

// n2 is to replace n1, and both standbys have all of its WAL.
Election level_election() {
  return {{"n2", 100, 100, "n1"},
          {{"n3", 100, 100, "n1"}},
          {1, {"n1", "n2", "n3"}},
          Primary_Position{"n1", 100, 3s}};
}

Nodes nodes_with_limit(Lsn limit) {
  Nodes nodes;
  for (Json& node : nodes.documents) {
    node["repmgr"]["user"] = "postgres";
    node["repmgr"]["maxLossBytes"] = limit;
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

bool has_part(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE(
    "the limit is read back from failover_validation_command, and nothing else is taken for one") {
  for (const std::string limit : {"0", "1000", "16MB", "3TB"}) {
    for (const std::string own : {"", "check %n || exit 1"}) {
      const std::string command = Validation_Command{parse_loss_limit(limit), own}.print("primgr");
      CAPTURE(command);
      CHECK(print_loss_limit(read_validation_command(command).limit) == limit);
      CHECK(read_validation_command(command).operators_own == own);
    }
  }
  for (const std::string other :
       {"", "check", "primgr --validate-failover 0", "primgr --validate-failover x || exit 1",
        "exit 0; primgr --validate-failover 0 || exit 1",
        "primgr --validate-failover 0 || exit 1 &"}) {
    CAPTURE(other);
    CHECK_FALSE(read_validation_command(other).limit.has_value());
    CHECK(read_validation_command(other).operators_own == other);
  }
}

TEST_CASE("a size is compared with the last known position, and an unknown one is a veto") {
  Election election = level_election();
  election.primary_position->position = 100 + 16 * megabyte;
  CHECK(find_veto(16 * megabyte, election) == "");
  election.others[0].received = 100 + 48 * megabyte;
  CHECK(find_veto(16 * megabyte, election) ==
        "n2 lacks 48 MB of the WAL that n1 had when it was last seen, 3.0 s ago, and --max-loss is "
        "16MB");
  election = level_election();
  election.primary_position.reset();
  CHECK(has_part(find_veto(16 * megabyte, election), "no node knows"));
}

TEST_CASE("with 0, only standbys of the same primary count, and only if they are listed by name") {
  CHECK(find_veto(0, level_election()) == "");
  Election election = level_election();
  election.others[0].primary = "n4";
  CHECK(has_part(find_veto(0, election), "may exist only on n3"));
  for (const char* setting : {"", "ANY 1 (*)"}) {
    election = level_election();
    election.synchronous = parse_synchronous(setting);
    CHECK(has_part(find_veto(0, election), "does not name the standbys"));
  }
}

TEST_CASE("with --max-loss 0, no order of events loses an acknowledged commit") {
  for (const prove::Loss_Scope& scope :
       {prove::Loss_Scope{3, 0, 2}, {3, 1, 2}, {4, 1, 1}, {5, 0, 1}}) {
    const prove::Loss_Search found = prove::search_loss(scope);
    INFO(scope.data_nodes, " nodes, ", scope.witnesses, " witnesses: ", found.states, " states");
    CHECK(found.violation == "");
    CHECK(found.quorums > 0);
  }
}

TEST_CASE("without any one rule of --max-loss 0, an acknowledged commit is lost") {
  using Rule = prove::Loss_Rule;
  for (const Rule rule :
       {Rule::enough_standbys_answer, Rule::none_has_more, Rule::none_hears_primary,
        Rule::replayed_counts_too, Rule::replaying_standby_does_not_count,
        Rule::commits_wait_for_quorum, Rule::follower_keeps_received_wal}) {
    CAPTURE(static_cast<int>(rule));
    const bool needs_five = rule == Rule::commits_wait_for_quorum;
    CHECK(prove::search_loss({needs_five ? 5U : 3U, 0, needs_five ? 1U : 2U, rule}).violation !=
          "");
  }
}

TEST_CASE("--status names the amount of a veto, and both ways out") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  nodes.gone(1);
  nodes.at(3)["primaryPosition"] = {{"name", "n1"}, {"position", "0/6000000"}, {"ageSeconds", 9}};
  const std::vector<std::string> steps = nodes.steps();
  REQUIRE(steps.size() == 2);
  CHECK(has_part(steps[0], "n2 lacks 48 MB"));
  CHECK(has_part(steps[0], "Start the host of n1"));
  CHECK(steps[1] == "root@n2 primgr --repair promote --yes");

  nodes.at(3)["primaryPosition"]["position"] = "0/3000100";
  CHECK_FALSE(has_part(nodes.next(), "vetoes"));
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
}

TEST_CASE("a node that would weaken the promise is reported, with the command that corrects it") {
  CHECK(nodes_with_limit(0).next() == "");
  Nodes nodes = nodes_with_limit(0);
  nodes.at(3)["repmgr"]["maxLossBytes"] = nullptr;
  CHECK(nodes.next() == "root@n3 primgr --setup --max-loss 0");
  nodes = nodes_with_limit(0);
  nodes.at(1)["synchronousStandbyNames"] = "ANY 1 (n1, n2, n3, n4)";
  CHECK(nodes.next() == "root@n1 primgr --setup --max-loss 0");
  nodes = nodes_with_limit(0);
  nodes.at(1)["nodes"][2]["upstream"] = 2;
  nodes.at(1)["standbys"].erase(1);
  CHECK(has_part(nodes.next(), "--max-loss 0 does not fit these nodes: n3 streams from"));
}

TEST_CASE("the loss of a failover is estimated while the primary runs") {
  Nodes nodes = nodes_with_limit(16 * megabyte);
  for (Json& standby : nodes.at(1)["standbys"]) standby["flushLagBytes"] = 20 * megabyte;
  const std::vector<Node_Status> statuses = nodes.told();
  CHECK(foresee_loss(statuses[0], statuses[1]).sentence ==
        "A failover now would lose 20 MB of WAL that n2 has not received (--max-loss 16MB).");
  CHECK(Cluster_View(statuses).promotion.why_not == "n2 lacks more WAL than --max-loss allows");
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
