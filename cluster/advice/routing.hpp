// Whether the load balancers send writes to the primary, as far as they report it.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr::situations {

// A load balancer reports that it has no server for writes, or those that had one have stopped; and
// no other one may have one.
Advices writes_are_not_routed(const Cluster_View& view);
// A load balancer reports that it has no server for writes, whatever the other ones do.
Advices one_route_fails(const Cluster_View& view);

}  // namespace primgr::situations
