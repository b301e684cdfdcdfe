// Every step that says "Wait" has an end. Its clock is the time since the last progress that a node
// reports, or else since the wait began, and the node that reports it is one that answers.
//
// Most waits are short, and their situation simply gives the next step afterwards. The functions
// here are for the others, where nothing but a loss of commits or the operator's judgement is left.
// prove/operator.cpp checks both kinds: if nothing changes, no "Wait" remains the first step.

#pragma once

#include <string_view>

#include "cluster/advice/advice.hpp"

namespace primgr {

// A standby that replays WAL advances many times a second, unless one record is very large.
constexpr Time longest_replay_pause = 20s;
// A server that is starting admits no login, so its crash recovery shows no progress.
constexpr Time longest_start = 5min;

// `wait` while `waited` is less than `limit`. Afterwards, a step for the operator that has the
// sentence `overdue`: what was expected, and where to look.
Advice wait_until(Advice wait, Time waited, Time limit, std::string_view overdue);

// The same for a wait on `wait.on`, whose server is starting or is replaying WAL.
Advice wait_for_recovery(const Advice& wait, std::string_view overdue);
Advice wait_for_recovery(const Advice& wait);

bool is_overdue(const Advices& advices);

// Chooses among steps that do not depend on each other, which are offered in the order of urgency.
// An overdue wait hides no other step: it gives its place to the next one, and remains below it
// with its alternatives. A step that can lose something stays below the overdue wait, because a
// deadline alone justifies no loss.
class Step_Choice {
 public:
  // Returns whether the choice is made, so that nothing more needs to be offered.
  bool offer(Advices advices);
  // Empty: nothing was offered.
  const Advices& steps() const { return steps_; }

 private:
  Advices steps_;
};

}  // namespace primgr
