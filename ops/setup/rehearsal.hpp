// The rehearsal: the requirements on which a failover or a restart depends, as far as they concern
// this node and need no root. A timer runs it once a minute.

#pragma once

#include "cluster/reports/rehearsal.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// Judges the probes of the inputs. With the output of other programs, which may quote a secret, the
// result must stay on this host.
Rehearsal judge_rehearsal(const Inputs& inputs, bool with_output = false);

// The row `rehearsal`, and its part of --remove.
void compare_rehearsal_timer(const Inputs& inputs, Plan& plan);
void plan_rehearsal_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
