// Applies a plan, for --setup and for --repair. The caller holds ops::lock_host().

#pragma once

#include <cstddef>

#include "cluster/guards/consent.hpp"
#include "ops/host/actions/plan.hpp"

namespace primgr {

enum class Outcome { done, planned, not_needed, refused, declined, failed };

// The operator's side of a run.
class Reporter {
 public:
  virtual ~Reporter() = default;

  // For Consent::ask: first the question, then whether the plan has outlasted the wait for its
  // answer.
  virtual bool operator_agrees_to(const ops::Plan& /*plan*/) { return false; }
  virtual bool is_still_right(const ops::Plan& /*plan*/) { return false; }
  // `number` counts from 1.
  virtual void begin_action(const ops::Plan& plan, std::size_t number) = 0;
};

// Returns `done`, or why nothing was changed: `planned` without consent, `declined`, or `refused`
// if the plan is no longer right. Throws ops::Plan_Error at the first action that fails.
Outcome run_plan(const ops::Plan& plan, Consent consent, Reporter& reporter);

}  // namespace primgr
