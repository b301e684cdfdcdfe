// What --status says if the lease is long, or the timing differs between the nodes.

#include "tests/settled_nodes.hpp"

TEST_SUITE_BEGIN("timing");

namespace {

struct Timed_Nodes : Settled_Nodes {
  explicit Timed_Nodes(const Timing& timing) {
    for (const int id : {1, 2, 3}) set_timing(id, timing);
  }

  void set_timing(int id, const Timing& timing, const char* field = "timing") {
    at(id)[field] = {{"voteLeaseSeconds", in_seconds(timing.vote_lease)},
                     {"checkDelaySeconds", in_seconds(timing.check_delay)},
                     {"switchoverDelaySeconds", in_seconds(timing.switchover_delay)}};
  }
  void check_every(Time interval, bool is_too_slow) {
    at(1)["loadBalancers"] = {{{"up", true},
                               {"name", "lb"},
                               {"server", "write/n1"},
                               {"forWrites", true},
                               {"ageSeconds", 0},
                               {"intervalSeconds", in_seconds(interval)},
                               {"tooSlow", is_too_slow}}};
  }
  // n3 follows n2, which has only its own vote.
  void promote_n2() {
    writes(2, "Unknown", 1);
    at(2)["votes"]["voters"][0]["counts"] = false;
    promoted(2);
    follows(3, "n2");
    at(3)["timeline"] = 2;
  }

  bool is_healthy() const { return status().verdict.value().health == Health::healthy; }
  Site_Failover forecast() const { return status().sites.at(0).failover; }
  bool only_waits() const { return steps().size() == 1 && next().starts_with("Wait: "); }
};

constexpr const char* raise_on_n3 =
    "set `vote_lease = 14s` on n3, then `check_delay = 7s` and `switchover_delay = 1s` on n3.";

}  // namespace

TEST_CASE("a standby with a longer timing than the cluster gets the cluster's") {
  Timed_Nodes nodes(default_timing);
  nodes.set_timing(2, tolerant_timing);
  CHECK_FALSE(nodes.is_healthy());
  CHECK(nodes.forecast().candidates == std::vector<std::string>{"n3"});
  CHECK(count(nodes.step().why,
              "set `check_delay = 1s` and `switchover_delay = 1s` on n2, then `vote_lease = 4s` on "
              "n2.") == 1);
  CHECK(count(nodes.alternative(), "set `vote_lease = 14s` on n1 and n3, then `check_delay") == 1);
}

TEST_CASE("a standby with a shorter timing than the cluster gets the cluster's") {
  Timed_Nodes nodes(tolerant_timing);
  nodes.set_timing(3, default_timing);
  CHECK(nodes.forecast().candidates == std::vector<std::string>{"n3"});
  CHECK(count(nodes.step().why, raise_on_n3) == 1);
}

TEST_CASE("no state of a change of the timing in the right order raises an alarm") {
  Timed_Nodes nodes(default_timing);
  nodes.check_every(150ms, false);
  for (const Timing& timing : {Timing{{14s, 1s}, 1s}, tolerant_timing}) {
    for (const int id : {3, 1, 2}) {
      nodes.set_timing(id, timing);
      CHECK(nodes.is_healthy());
    }
  }
}

TEST_CASE("a reloaded file with another timing is reported before a restart applies it") {
  Timed_Nodes nodes(tolerant_timing);
  nodes.set_timing(2, tolerant_timing, "reloadedTiming");
  CHECK(nodes.is_healthy());
  nodes.set_timing(2, default_timing, "reloadedTiming");
  CHECK_FALSE(nodes.is_healthy());
  CHECK(nodes.step().why ==
        "The next restart of primgr on n2 would change its timing, which can stop writes. It runs "
        "with the tolerant timing, but its file has the fast timing. In /etc/primgr.conf, set "
        "`vote_lease = 14s`, `check_delay = 7s` and `switchover_delay = 1s`, and reload primgr.");
  CHECK(count(nodes.alternative(), "Change the timing") == 1);
}

TEST_CASE("a node whose delays are too short for the load balancer gets those of the others") {
  for (const int id : {1, 3}) {
    Timed_Nodes nodes(tolerant_timing);
    nodes.set_timing(id, {{14s, 1s}, 1s});
    nodes.check_every(500ms, id == 1);
    CHECK(count(nodes.step().why, "set `check_delay = 7s` and `switchover_delay = 1s` on n" +
                                      std::to_string(id)) == 1);
  }
}

TEST_CASE("during the outage, a lease that is too short is raised, and no node is declared lost") {
  Timed_Nodes nodes(tolerant_timing);
  nodes.set_timing(3, default_timing);
  nodes.gone(1);
  nodes.promote_n2();
  nodes.at(2)["votes"]["voters"][2].update({{"error", "too short"}, {"cause", "shortLease"}});
  REQUIRE(nodes.steps().size() == 1);
  CHECK(count(nodes.next(), raise_on_n3) == 1);
}

TEST_CASE("a successor is left to wait for as long as the old leases can last") {
  for (const Timing& timing : {default_timing, tolerant_timing, Timing{{24s, 21s}, 21s}}) {
    Timed_Nodes nodes(timing);
    nodes.gone(1);
    nodes.promote_n2();
    nodes.at(3)["primaryPosition"] = {{"name", "n1"}, {"ageSeconds", 100}};
    // Since the promotion, since the voter's boot, and since it has followed the old primary.
    for (Json* age : {&nodes.at(2)["stateSeconds"], &nodes.at(3)["uptimeSeconds"],
                      &nodes.at(3)["primaryPosition"]["ageSeconds"]}) {
      *age = in_seconds(timing.vote_lease + 1s);
      CHECK(nodes.only_waits());
      *age = in_seconds(timing.vote_lease + 2s);
      CHECK(nodes.alternative() == "root@n2 primgr --lost n1");
    }
  }
}

TEST_CASE("a long lease delays no step that a voter needs in order to follow") {
  Timed_Nodes nodes(tolerant_timing);
  nodes.gone(1);
  nodes.promote_n2();
  nodes.down(3, "stopped");
  nodes.at(2)["stateSeconds"] = 6;
  CHECK(nodes.next() == "root@n3 primgr --repair start");
}

TEST_CASE("the missing vote of a node that has booted gets a wait that covers the lease") {
  Timed_Nodes nodes(tolerant_timing);
  nodes.at(1)["problems"] = {"n3 is not voting"};
  nodes.at(3)["uptimeSeconds"] = 15;
  CHECK(nodes.step().why.starts_with("Wait: primgr on n3 has just started."));
  nodes.at(3)["uptimeSeconds"] = 20;
  CHECK(nodes.step().why.starts_with("On n1, n3 is not voting."));
}

TEST_CASE("the forecast is at least check_delay for a crash, and vote_lease for a lost host") {
  const auto forecast_with = [](const Timing& timing) {
    Timed_Nodes nodes(timing);
    nodes.at(1)["nodes"][0]["tcpUserTimeout"] = 2;
    return nodes.forecast();
  };
  CHECK(forecast_with(default_timing).promotion_seconds == 4);
  CHECK(forecast_with(default_timing).lost_host_seconds == 12);
  CHECK(forecast_with({{24s, 21s}, 1s}).promotion_seconds == 21);
  CHECK(forecast_with({{24s, 21s}, 1s}).lost_host_seconds == 24);
}

TEST_SUITE_END();
