#include "cluster/advice/waits.hpp"

#include <algorithm>
#include <utility>

namespace primgr {

namespace {

// Whether the operator would do the same for both. Without a command, only a symptom shows that.
bool is_same_step(const Advice& one, const Advice& other) {
  if (one.repair == Repair::by_hand) return one.symptom != Symptom::other && one.is_same_as(other);
  return one.on == other.on && one.repair == other.repair && one.targets() == other.targets();
}

// For a node that reports no progress, because it is starting or is no standby.
Time longest_possible_wait(const Advice& wait) {
  const Node_Status& node = *wait.on;
  if (node.server == Server::starting) return node.time_starting.value_or(node.time_in_state);
  // It may have been a standby for days. The wait began when the other node took its role, or when
  // the primary was lost.
  if (wait.other != wait.on) return std::min(node.time_in_state, wait.other->time_in_state);
  return node.notes.upstream_seen ? node.time_without_upstream() : node.time_in_state;
}

}  // namespace

Advice wait_until(Advice wait, Time waited, Time limit, std::string_view overdue) {
  if (waited < limit) return wait;
  wait.repair = Repair::by_hand;
  wait.why = overdue;
  wait.is_overdue = true;
  return wait;
}

Advice wait_for_recovery(const Advice& wait, std::string_view overdue) {
  const Node_Status& node = *wait.on;
  if (node.replay_idle) return wait_until(wait, *node.replay_idle, longest_replay_pause, overdue);
  return wait_until(wait, longest_possible_wait(wait), longest_start, overdue);
}

Advice wait_for_recovery(const Advice& wait) {
  if (wait.on->server == Server::starting) {
    return wait_for_recovery(
               wait,
               "The start of PostgreSQL on {node} is overdue. Check in its log whether its "
               "recovery still advances.")
        .with_symptom(Symptom::slow_start);
  }
  return wait_for_recovery(
             wait,
             "WAL replay on {node} should have finished, and is overdue. Check in its log "
             "what it waits for.")
      .with_symptom(Symptom::slow_replay);
}

bool is_overdue(const Advices& advices) {
  return !advices.empty() && advices.front().is_overdue;
}

bool Step_Choice::offer(Advices advices) {
  if (advices.empty()) return false;
  const Advice& step = advices.front();
  const bool is_final = !step.is_overdue;
  if (is_final && step.repair != Repair::wait && step.risk().empty()) std::swap(steps_, advices);
  // The same wait, or the same way out of it, can arise in several situations.
  std::erase_if(advices, [&](const Advice& later) {
    return std::ranges::any_of(steps_,
                               [&](const Advice& shown) { return is_same_step(shown, later); });
  });
  for (Advice& advice : advices) {
    if (!steps_.empty() && advice.when.empty()) advice.when = "Besides";
    steps_.push_back(std::move(advice));
  }
  return is_final;
}

}  // namespace primgr
