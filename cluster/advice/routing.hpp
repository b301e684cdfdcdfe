// Whether the load balancers send writes to the primary, as far as they report it.

#pragma once

#include <string>
#include <vector>

#include "base/address.hpp"
#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr {

// What the nodes that answer know of the absence of load balancers.
struct Lack_Of_Checks {
  // Since the last check of any database node. Zero: one is being checked, or none answers.
  Time duration{};
  bool is_since_start = false;  // no daemon has ever been checked
};

Lack_Of_Checks find_lack_of_checks(const std::vector<Node_Status>& nodes);

// The command for HAProxy's host that brings its servers in step with what that daemon knows.
// REQUIRES: the daemon's host is one word for a shell.
std::string print_haproxy_command(const Url& daemon);

}  // namespace primgr

namespace primgr::situations {

// A load balancer reports that it has no server for writes, or two, or those that had one have
// stopped; and no other one may have one.
Advices writes_are_not_routed(const Cluster_View& view);
// A load balancer reports that it has no server for writes, whatever the other ones do.
Advices one_route_fails(const Cluster_View& view);
// Beside the primary, a section for writes has a server up that no node reports.
Advices second_server_is_up(const Cluster_View& view);
// An HAProxy does not check a standby for writes that may be promoted.
Advices standby_is_left_out(const Cluster_View& view);

}  // namespace primgr::situations
