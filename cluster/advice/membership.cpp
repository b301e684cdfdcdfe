// repmgr.nodes, or a node's idea of the membership, does not match the cluster.

#include <algorithm>

#include "cluster/advice/situations.hpp"

namespace primgr::situations {

namespace {

Advices wrong_row_of(const Cluster_View& view, const Node_Status& node) {
  const Node_Status& primary = *view.primary;
  const auto register_again = [&](std::string_view why) {
    return Advices{{Repair::register_node, node, primary, why}};
  };
  if (std::ranges::contains(primary.elsewhere, node.row.name, &Elsewhere::name)) {
    return {Advice(Repair::register_node, node, primary,
                   "Register {node} again: repmgr.nodes has another host for it.")
                .with_symptom(Symptom::wrong_host)};
  }
  if (!node.consensus.empty() && node.consensus != common_consensus(view)) {
    return {{Repair::set_consensus, node,
             "The setting consensus on {node} differs from the other nodes, so two nodes could "
             "have a quorum at once."}};
  }
  const Node* row = find_node(primary.nodes, node.row.name);
  if (!row || !node.is_up()) return {};
  if (!row->active && (&node == &primary || !node.writes())) {
    return register_again(
        "Register {node} again: repmgr.nodes has it as inactive, so repmgrd does not count it.");
  }
  // Its repmgrd watches the node of its row, and must confirm that the primary is gone.
  if (node.is_witness() && row->upstream != 0 && row->upstream != primary.row.id) {
    return register_again(
        "Register the witness {node} again: repmgr.nodes has a former primary as its upstream, "
        "which would delay a failover.");
  }
  if (!node.is_standby()) return {};
  if (row->type == "primary" || std::ranges::contains(primary.primary_rows, row->name)) {
    return register_again("Register {node} again: it is a standby, but is listed as a primary.");
  }
  // repmgrd elects only among the nodes that have the same upstream.
  if (is_attached(node, primary) && row->upstream != primary.row.id) {
    return {
        Advice(
            Repair::follow, node, primary,
            "{node} streams from {other}, but repmgr.nodes does not say so, and a failover would "
            "not count it.")
            .with_symptom(Symptom::wrong_upstream)};
  }
  // A primary withdraws such a declaration by itself.
  for (const std::string& name : node.lost) {
    const Node_Status* lost = view.find(name);
    if (!lost || !lost->answered) continue;
    return {
        {Repair::withdraw_lost, node, *lost, "{other} is declared lost on {node}, but answers."}};
  }
  return {};
}

// A registered node that no other node reaches. `declared_lost`: one that --lost has named, or one
// that it has not. Null: there is none.
const Node_Status* find_gone_node(const Cluster_View& view, bool declared_lost) {
  const Node_Status& primary = *view.primary;
  const Node_Status* gone = nullptr;
  for (const Node_Status& node : view.all) {
    const bool is_lost = std::ranges::contains(primary.lost, node.row.name);
    if (node.answered || is_lost != declared_lost) continue;
    if (is_reached(view.all, node)) continue;
    // repmgr does not unregister a node that is the upstream of another.
    if (!gone || std::ranges::contains(primary.nodes, gone->row.id, &Node::upstream)) gone = &node;
  }
  return gone;
}

}  // namespace

std::string common_consensus(const Cluster_View& view) {
  // With `cluster`, there is never more than one primary.
  const auto for_cluster = std::ranges::count_if(view.all, &Node_Status::votes_for_cluster);
  const auto known = std::ranges::count_if(
      view.all, [](const Node_Status& node) { return !node.consensus.empty(); });
  return view.primary->votes_for_cluster() || 2 * for_cluster > known ? "cluster" : "site";
}

Advices nodes_table_is_locked(const Cluster_View& view) {
  for (const Node_Status* node : view.up_first) {
    if (node->nodes_problem.cause() != Cause::locked &&
        node->decision.reason.cause() != Cause::locked) {
      continue;
    }
    // A standby replays the primary's locks.
    const bool is_local = !view.primary || view.primary->nodes_problem.empty();
    return {{Repair::unlock_nodes, is_local ? *node : *view.primary,
             "A session on {node} has held a lock on repmgr.nodes for a long time."}};
  }
  return {};
}

Advices wrong_rows(const Cluster_View& view) {
  if (!view.primary) return {};
  if (view.primary->nodes_problem.cause() == Cause::no_primary_row) {
    return {register_as_primary(*view.primary)};
  }
  for (const Node_Status& node : view.all) {
    if (Advices advices = wrong_row_of(view, node); !advices.empty()) return advices;
  }
  return {};
}

Advices lost_node_is_registered(const Cluster_View& view) {
  const Node_Status* gone = view.primary ? find_gone_node(view, true) : nullptr;
  if (!gone) return {};
  return {{Repair::unregister_node, *view.primary, *gone,
           "Unregister {other}: it was declared lost, and would count as a voter again if it "
           "answered."}};
}

Advices node_is_gone(const Cluster_View& view) {
  const Node_Status* gone = view.primary ? find_gone_node(view, false) : nullptr;
  if (!gone) return {};
  return or_else(
      {{Repair::by_hand, *gone, "Start the host of {node}, or repair the network to it."}},
      if_gone_for_good,
      {{Repair::unregister_node, *view.primary, *gone,
        "Unregister {other}, so that its vote is no longer needed."}});
}

}  // namespace primgr::situations
