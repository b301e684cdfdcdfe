// The timing differs between the nodes or from a node's file, or does not suit a load balancer.
//
// A vote counts for the voter's vote_lease, less the candidate's check_delay. So every vote_lease
// is raised before any check_delay, and lowered after it. Raising is always safe. Lowering is safe
// only if the load balancers check fast enough.

#include <algorithm>

#include "base/text.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/reports/leases.hpp"
#include "config/timing.hpp"

namespace primgr::situations {

namespace {

enum class Direction { raise, lower };

// Lines of primgr.conf, and the nodes that lack them.
struct Timing_Edit {
  std::string lines;
  std::vector<std::string> nodes = {};
};

std::string print_setting(const std::string& key, Time value) {
  return "`" + key + " = " + print_duration(value) + "`";
}

// The edits that give the voters of `model` its timing, in their order.
std::vector<Timing_Edit> find_timing_edits(const Cluster_View& view, const Node_Status& model,
                                           Direction direction) {
  const Timing wanted = model.timing.value_or(default_timing);
  const auto needs = [&](Time present, Time value) {
    return direction == Direction::raise ? present < value : present > value;
  };
  Timing_Edit lease{print_setting("vote_lease", wanted.vote_lease)};
  Timing_Edit switchover_delay{print_setting("switchover_delay", wanted.switchover_delay)};
  Timing_Edit both_delays{print_setting("check_delay", wanted.check_delay) + " and " +
                          switchover_delay.lines};
  for (const Node_Status& node : view.all) {
    if (!node.timing || !have_same_voters(view.all, model, node)) continue;
    if (needs(node.timing->vote_lease, wanted.vote_lease)) lease.nodes.push_back(node.row.name);
    if (needs(node.timing->check_delay, wanted.check_delay)) {
      both_delays.nodes.push_back(node.row.name);
    } else if (needs(node.timing->switchover_delay, wanted.switchover_delay)) {
      switchover_delay.nodes.push_back(node.row.name);
    }
  }
  if (direction == Direction::raise) return {lease, both_delays, switchover_delay};
  return {switchover_delay, both_delays, lease};
}

// `why` has {other} for `model`. REQUIRES: `model` reports its timing.
Advice adopt_timing(const Cluster_View& view, const Node_Status& node, const Node_Status& model,
                    Direction direction, std::string_view why) {
  std::vector<std::string> edits;
  for (const auto& [lines, nodes] : find_timing_edits(view, model, direction)) {
    if (!nodes.empty()) edits.push_back(lines + " on " + listed(nodes));
  }
  Advice advice(Repair::by_hand, node, model, why);
  advice.remark = "In " + config_file_of(node) + ", set " + joined(edits, ", then ") +
                  ". Change one node at a time, and restart its primgr after each change.";
  return advice;
}

Advice raise_lease(const Cluster_View& view, const Node_Status& voter, const Node_Status& winner) {
  return adopt_timing(view, voter, winner, Direction::raise,
                      "The vote_lease of {node} is too short for the check_delay of {other}, so "
                      "its vote does not count for {other}.");
}

// Whether a load balancer that sends writes to the primary checks too slowly for this node's
// timing.
bool is_checked_too_slowly(const Cluster_View& view, const Node_Status& node) {
  return std::ranges::any_of(view.primary->balancers, [&](const Load_Balancer& balancer) {
    return node.timing && balancer.state && balancer.is_recent() &&
           checks_too_slowly(balancer, *node.timing);
  });
}

// The node lacks a timing which suits the load balancers, and which another node has.
Advices raise_delays(const Cluster_View& view, const Node_Status& node) {
  if (!is_checked_too_slowly(view, node)) return {};
  const auto model = std::ranges::find_if(view.all, [&](const Node_Status& other) {
    return other.timing && !is_checked_too_slowly(view, other) &&
           have_same_voters(view.all, node, other);
  });
  if (model == view.all.end()) return {};
  return {adopt_timing(view, node, *model, Direction::raise,
                       "Give {node} the timing of {other}. A load balancer checks too slowly for "
                       "that of {node}, and could send writes to two nodes after a failover.")};
}

}  // namespace

Advices votes_do_not_count(const Cluster_View& view) {
  if (view.primary) return {};
  for (const Node_Status* writer : view.writers) {
    // Its own vote may still be bound by its lease to the old primary.
    std::size_t votes = std::max<std::size_t>(writer->votes.counted, 1);
    for (const Voter& vote : writer->voters) {
      if (vote.why.cause() != Cause::short_lease) continue;
      const Node_Status* voter = view.find(vote.name);
      if (!voter || !has_too_short_lease(view.all, *voter, *writer)) continue;
      if (++votes >= writer->votes.needed) return {raise_lease(view, *voter, *writer)};
    }
  }
  return {};
}

Advices checks_are_too_slow(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status& primary = *view.primary;
  const auto slow = std::ranges::find_if(primary.balancers, [](const Load_Balancer& balancer) {
    return balancer.is_too_slow && balancer.is_recent();
  });
  if (slow == primary.balancers.end()) return {};
  if (Advices advices = raise_delays(view, primary); !advices.empty()) return advices;
  const Timing timing = primary.timing.value_or(default_timing);
  Advice advice(Repair::by_hand, primary,
                "Shorten the health check interval of the load balancer {value}, because it could "
                "send writes to two nodes after a failover.");
  advice.value = describe_balancer(*slow);
  const bool is_tolerant = timing.check_delay >= 7s && timing.switchover_delay >= 1s;
  advice.remark = std::string("In HAProxy, give the servers `") +
                  (is_tolerant ? "inter 500ms fastinter 40ms downinter 150ms fall 11"
                               : "inter 150ms fastinter 100ms fall 3") +
                  "`. To keep slower checks, " + describe_longer_timing(timing) + ".";
  return {advice};
}

Advices timing_differs(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status& primary = *view.primary;
  for (const Node_Status& voter : view.all) {
    if (has_too_short_lease(view.all, voter, primary)) return {raise_lease(view, voter, primary)};
  }
  for (const auto& [kind, voter, winner, why] : find_decisive_obstacles(view.all)) {
    if (kind != Follow_Obstacle::Kind::short_lease) continue;
    Advices raise = {raise_lease(view, *voter, *winner)};
    if (!primary.timing || !have_same_voters(view.all, primary, *winner)) return raise;
    // The load balancers have to suit the primary's timing already.
    return or_else({adopt_timing(view, *winner, primary, Direction::lower,
                                 "{node} would get no quorum, because its check_delay is too long "
                                 "for the vote_lease of its voters. Give {node} the timing of "
                                 "{other}, provided that the load balancer's checks suit it.")},
                   "If the cluster is to have the timing of {other}", raise);
  }
  for (const Node_Status* standby : view.standbys) {
    if (Advices advices = raise_delays(view, *standby); !advices.empty() && is_electable(*standby))
      return advices;
  }
  return {};
}

// Only a reload shows the file. A change of the timing edits it and restarts, without a reload.
Advices restart_changes_timing(const Cluster_View& view) {
  if (!view.primary) return {};
  for (const Node_Status& node : view.all) {
    if (!node.timing || !node.reloaded_timing) continue;
    const Timing& running = *node.timing;
    if (is_same_timing(running, *node.reloaded_timing)) continue;
    Advice restore(Repair::by_hand, node,
                   "The next restart of primgr on {node} would change its timing, which can stop "
                   "writes.");
    // All three lines, because the default of switchover_delay depends on check_delay.
    restore.remark = "It runs with " + describe_timing(running) + ", but its file has " +
                     describe_timing(*node.reloaded_timing) + ". In " + config_file_of(node) +
                     ", set " +
                     listed({print_setting("vote_lease", running.vote_lease),
                             print_setting("check_delay", running.check_delay),
                             print_setting("switchover_delay", running.switchover_delay)}) +
                     ", and reload primgr.";
    return or_else({restore}, "If the change is intended",
                   {{Repair::by_hand, node,
                     "Restart primgr on {node} only in the order of \"Change the timing\" in the "
                     "manual's loadbalancer.md."}});
  }
  return {};
}

}  // namespace primgr::situations
