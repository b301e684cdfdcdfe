#include "cluster/advice/yielding.hpp"

#include <algorithm>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/reports/leases.hpp"
#include "node/rules/precedence.hpp"

namespace primgr {

namespace {

Advice let_it_lead(const Node_Status& writer) {
  return Advice(Repair::forget_timeline, writer,
                "Let {node} become the primary in place of {value}, which must stay stopped.")
      .with_value(writer.yields_to)
      .with_warning("The commits that {value} has acknowledged and {node} lacks are lost.");
}

// `other` has stopped. No repair starts it beside a server that accepts writes.
Advice bring_back(const Node_Status& other, const Node_Status& writer) {
  if (!other.answered) return start_host_of_better_primary(other, writer);
  if (is_safe_to_start(other)) {
    return {Repair::start, other, writer,
            "Start the standby {node}: it has been the primary, and may have commits that {other} "
            "lacks."};
  }
  return {Repair::by_hand, other, writer,
          "Stop PostgreSQL on {other}, and then start it on {node}, which has been the primary, "
          "and may have commits that {other} lacks."};
}

Advice await_other_site(const Cluster_View& view, const Node_Status& writer) {
  const Time limit = time_until_void({.vote_lease = wait_for_leases(view.all, writer)});
  return wait_until(
      Advice(Repair::wait, writer,
             "Wait: {node} has been promoted, but {value} is still the primary of another site. "
             "Unless {value} stops within seconds, the promotion becomes void.")
          .with_value(writer.yields_to),
      writer.time_in_state, 2 * limit + 10s,
      "{node} has been promoted, but {value} was the primary of another site a moment ago. Repair "
      "the network to {value}, and run primgr --status there.");
}

}  // namespace

bool is_yielding(const Node_Status& node) {
  const Cause cause = node.decision.reason.cause();
  return cause == Cause::superseded || cause == Cause::other_site || cause == Cause::void_promotion;
}

bool yields_to_earlier_primary(const Cluster_View& view, const Node_Status& writer) {
  const Node_Status* other = view.find(writer.yields_to);
  return is_yielding(writer) && other && writer.reigned() && writer.reigned() < other->reigned();
}

Advice start_host_of_better_primary(const Node_Status& better, const Node_Status& writer) {
  return {Repair::by_hand, better, writer,
          "Start the host of {node}, or repair the network to it: it has been the primary, and "
          "may have commits that {other} lacks."};
}

Advices resolve_yielding(const Cluster_View& view, const Node_Status& writer) {
  if (!is_yielding(writer)) return {};
  if (writer.decision.reason.cause() == Cause::other_site) return {await_other_site(view, writer)};
  const Node_Status* other = view.find(writer.yields_to);
  if (other && other->server == Server::starting) {
    return {wait_for_recovery({Repair::wait, *other, writer,
                               "Wait: PostgreSQL on {node} is starting, and may have commits that "
                               "{other} lacks."})};
  }
  if (!other || other->is_up()) return {let_it_lead(writer)};
  if (!yields_to_earlier_primary(view, writer)) return {bring_back(*other, writer)};
  return or_else({let_it_lead(writer)}, "To keep {node} instead", {bring_back(*other, writer)});
}

Advices with_override(const Cluster_View& view, Advices steps) {
  const auto found = std::ranges::find_if(view.writers, [&](const Node_Status* node) {
    return is_yielding(*node) && !steps.empty() &&
           (steps.front().on == node || steps.front().other == node);
  });
  if (found == view.writers.end()) return steps;
  const Node_Status& writer = **found;
  const auto has = [&](Repair repair, const Node_Status* node) {
    return std::ranges::any_of(
        steps, [&](const Advice& step) { return step.repair == repair && step.on == node; });
  };
  const Node_Status* other = view.primary ? view.primary : view.find(writer.yields_to);
  if (has(Repair::forget_timeline, &writer) || has(Repair::stop, other)) return steps;
  if (other && other->writes()) {
    return or_else(
        std::move(steps), "Only if {other} is to be the primary instead",
        {situations::stop_in_favour_of(
            *other, writer, "Stop {node}, then run primgr --forget-timeline on {other}.")});
  }
  return or_else(std::move(steps), "Only if {value} is stopped, and its commits may be given up",
                 {let_it_lead(writer)});
}

}  // namespace primgr
