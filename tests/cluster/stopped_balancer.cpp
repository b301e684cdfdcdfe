// The verdict after the load balancers that routed writes have stopped.

#include <doctest/doctest.h>

#include "cluster/advice/routing.hpp"
#include "daemon/api/balancer_tracker.hpp"
#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("load_balancers");

TEST_CASE("a section for writes is remembered for an hour, once it has been listed") {
  Load_Balancers table;
  const Params no_parameters;
  Time now = 5h;
  const auto check = [&](const std::string& section, Check_For purpose, int times) {
    const std::string state = "UP; name=" + section + "/n1; node=lb1; weight=1/1; scur=0/0";
    for (int i = 0; i < times; ++i)
      table.checked({"GET", "/", no_parameters, "10.0.0.9", false, state}, purpose, 200, now += 1s);
  };
  check("read", Check_For::reads, 20);
  check("write", Check_For::writes, 5);
  CHECK_FALSE(table.time_since_write_report(now).has_value());
  check("write", Check_For::writes, 10);
  check("read", Check_For::reads, 120);
  CHECK(table.time_since_write_report(now) == 2min);
  check("renamed", Check_For::writes, 1);
  CHECK(table.time_since_write_report(now + 59min) == 59min);
  CHECK_FALSE(table.time_since_write_report(now + 1h).has_value());

  Load_Balancers after_boot;
  after_boot.restore_write_report(5min, 20s);
  CHECK(after_boot.time_since_write_report(80s) == 6min);
  CHECK_FALSE(after_boot.time_since_write_report(56min).has_value());
}

TEST_CASE("a node gets writes while it is the only server of its section, or has sessions") {
  Load_Balancers table;
  const Params no_parameters;
  Time now = 5h;
  const auto routes = [&](const std::string& state, Check_For purpose = Check_For::writes) {
    const std::string field = state + "; name=write/n1; node=lb1";
    for (int i = 0; i < 15; ++i)
      table.checked({"GET", "/", no_parameters, "10.0.0.9", false, field}, purpose, 200, now += 1s);
    return table.last_routed_write() == now;
  };
  CHECK(routes("UP; weight=1/1; scur=0/0"));
  CHECK(routes("UP; weight=1/2; scur=3/3"));
  CHECK_FALSE(routes("UP; weight=1/2; scur=0/3"));
  CHECK_FALSE(routes("DOWN; weight=1/1; scur=0/0"));
  CHECK_FALSE(routes("UP; weight=1/1; scur=0/0", Check_For::reads));
}

TEST_CASE("clients cannot write after all sections for writes have stopped") {
  Nodes nodes;
  const auto is_unrouted = [&] {
    const std::vector<Node_Status> reports = nodes.told();
    return !situations::writes_are_not_routed(Cluster_View(reports)).empty();
  };
  CHECK_FALSE(is_unrouted());
  // The daemon of n1 has restarted since.
  nodes.at(2)["writeSectionSeconds"] = nodes.at(3)["writeSectionSeconds"] = 600;
  CHECK(is_unrouted());
  CHECK(nodes.next().starts_with("Start HAProxy"));

  SUBCASE("HAProxy is only being restarted") {
    nodes.at(3)["writeSectionSeconds"] = 4;
  }
  SUBCASE("its checks are far apart") {
    nodes.at(3)["loadBalancers"] = {{{"server", "write/n3"},
                                     {"up", false},
                                     {"totalWeight", 1},
                                     {"forWrites", true},
                                     {"intervalSeconds", 300},
                                     {"ageSeconds", 600}}};
  }
  SUBCASE("the standbys have stored that long before they were switched on again") {
    nodes.at(1)["uptimeSeconds"] = 86400;
  }
  SUBCASE("another load balancer has taken its place") {
    nodes.at(1)["loadBalancers"] = {{{"status", 200}, {"ageSeconds", 1}}};
  }
  CHECK_FALSE(is_unrouted());
}

TEST_CASE("a new primary does not hide that the sections for writes have stopped") {
  Nodes nodes;
  nodes.at(1)["stateSeconds"] = 2;
  nodes.at(1)["writeSectionSeconds"] = nodes.at(1)["uncheckedSeconds"] = 16;
  CHECK(nodes.next().starts_with("Start HAProxy"));
  nodes.at(1)["uncheckedSeconds"] = 0.2;  // by a load balancer that is not listed yet
  CHECK_FALSE(nodes.next().starts_with("Start HAProxy"));
}

TEST_SUITE_END();
