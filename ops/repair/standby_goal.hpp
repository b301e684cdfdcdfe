// The goal of follow, rejoin and clone: this node is a standby of the primary.
//
// The goal is a table of rows. Each row plans what is missing for it to hold, and its actions are
// safe to repeat, so a repair that was interrupted is completed by running it again. The three
// repairs differ only in how far they may go to make the data fit the primary's history.

#pragma once

#include "ops/repair/upstream.hpp"

namespace primgr::ops {

struct Standby_Goal {
  const Repair_Context& context;
  const Upstream upstream;
};

void plan_standby(const Repair_Context& context, Plan& plan);

// The two ways of changing the data. Both leave a stopped server.
void fit_data_by_rewind(const Standby_Goal& goal, Plan& plan);
void fit_data_by_clone(const Standby_Goal& goal, Plan& plan);

}  // namespace primgr::ops
