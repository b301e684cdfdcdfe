// What the watch does for repmgrd if the primary has several addresses, or longer timeouts.

#include "cli/watch_repmgrd.hpp"

#include <doctest/doctest.h>

#include "base/address.hpp"
#include "config/loss_limit.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("repmgrd");

TEST_CASE("the watch repeats no election while repmgrd still tries to reach the primary") {
  ops::Host host;
  host.repmgr.conf.settings = settings_for_outage(15s, {});
  host.repmgr.conf.settings[validation_key] = Validation_Command{"primgr"}.print();
  host.queries = [](const std::vector<ops::Query>& /*queries*/, Time /*limit*/) {
    const ops::Rows others = {{"1", "n1", "primary", "host=dual-stack"},
                              {"3", "n3", "standby", "host=n3"},
                              {"4", "n4", "standby", "host=n4 connect_timeout=10"}};
    return std::vector<ops::Query_Result>{{true, "", others}};
  };
  int look_ups = 0;
  host.addresses = [&](const ops::User& /*user*/, const Node& node) {
    ++look_ups;
    return node.host == "dual-stack" ? 2 : 1;
  };
  const auto assistance = [&](int primary, Time unseen) {
    const Repmgrd_State state{
        .primary_id = primary, .in_recovery = true, .runs = true, .unseen = unseen};
    return choose_assistance(host, {}, state, 0s);
  };

  CHECK(assistance(1, 10s) == Assistance::none);
  CHECK(look_ups == 0);
  CHECK(assistance(3, 20s) == Assistance::rerun_election);
  CHECK(assistance(1, 20s) == Assistance::none);
  CHECK(assistance(1, 30s) == Assistance::rerun_election);
  // repmgrd connects with the timeouts of the primary's row, not with those of its own conninfo.
  CHECK(assistance(4, 30s) == Assistance::none);
  CHECK(assistance(4, 90s) == Assistance::rerun_election);
}

TEST_CASE("the addresses of all hosts of a conninfo are counted, and at least one") {
  CHECK(count_addresses("127.0.0.1") == 1);
  CHECK(count_addresses("127.0.0.1,127.0.0.2") == 2);
  CHECK(count_addresses("") == 1);
}

TEST_SUITE_END();
