// --status --nagios.

#include "cli/status_plugin.hpp"

#include <doctest/doctest.h>

#include "tests/settled_nodes.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("status");

TEST_CASE("--status --nagios is CRITICAL only for what Prometheus pages on") {
  Settled_Nodes nodes;
  const auto says = [&](int status, const std::string& text) {
    const checks::Plugin_Result result = rate_for_nagios(nodes.status());
    INFO(result.line);
    CHECK(result.status == status);
    CHECK(result.line.contains(text));
  };
  SUBCASE("all is well") {
    nodes.at(2)["replication"]["replayLagBytes"] = 64;
    says(0, "PRIMGR OK - n1 accepts writes");
    says(0, " | primaries=1;;;0 reachable_nodes=3;;;0;3 streaming_standbys=2;;;0 replay_lag=64B");
  }
  SUBCASE("a standby is off") {
    nodes.gone(3);
    says(1, "PRIMGR WARNING - n1 accepts writes, but");
  }
  SUBCASE("there is no primary") {
    nodes.down(1, "stopped");
    says(2, "primaries=0");
  }
  SUBCASE("there are two") {
    nodes.writes(2, "Primary", 2);
    says(2, "primaries=2");
  }
  SUBCASE("a standby admits no clients") {
    nodes.at(2).update({{"clientsBlocked", "it is full"}, {"clientsBlockedCause", "connections"}});
    says(2, "On n2, it is full.");
  }
  SUBCASE("a certificate expires") {
    nodes.at(3)["certificateSeconds"] = 4 * 86400;
    CHECK(rate_for_nagios(nodes.status()).status < 2);
    nodes.at(3)["certificateSeconds"] = 86400;
    says(2, "The TLS certificate of n3 expires in ");
  }
  CHECK(rate_for_nagios({}).status == 3);
}

TEST_SUITE_END();
