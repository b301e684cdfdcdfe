// Plans a repair on this host. A planner tests the preconditions and adds actions. It does no I/O
// except through Host, and changes nothing.

#pragma once

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "cluster/guards/evidence.hpp"
#include "ops/host/actions/plan.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

// What a repair is planned from. All of it must outlive the plan.
struct Repair_Context {
  const Host& host;
  const Cluster_View& view;
  const Advice& advice;      // `on` is this node
  const Evidence& evidence;  // empty unless consults_servers()
};

// Throws Plan_Error if a precondition does not hold.
Plan plan_repair(const Repair_Context& context);

}  // namespace primgr::ops
