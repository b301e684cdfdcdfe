// Whether the load balancers send writes to the primary, as far as they report it.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr::situations {

// A load balancer reports that it has no server for writes, and no other one may have one.
Advices writes_are_not_routed(const Cluster_View& view);
// The same, whatever the other load balancers do.
Advices one_route_fails(const Cluster_View& view);

}  // namespace primgr::situations
