// `follow`: a running standby streams from the primary again, with its data as they are.

#include "ops/repair/planners.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

void plan_follow(const Repair_Context& context, Plan& plan) {
  const Upstream upstream = connect_upstream(context, plan);
  if (context.evidence.self.timeline != upstream.timeline) {
    if (context.evidence.find(upstream.name)->ancestors) {
      plan.checks.push_back("the timeline of " + upstream.name + " continues that of " +
                            context.host.name());
    } else {
      plan.add(Unchecked{"the timeline history of " + upstream.name +
                         ", which repmgr's role cannot read"});
    }
  }
  add_attachment(context, upstream, add_reload, plan);
}

}  // namespace primgr::ops
