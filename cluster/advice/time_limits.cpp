#include "cluster/advice/time_limits.hpp"

#include <algorithm>

namespace primgr {

namespace {

// repmgrd reads the row of its upstream only when it starts, so the upstream comes first. A witness
// precedes the standbys, because its own row alone does not bring the advice back.
Node_Pointers find_nodes_without_time_limits(const Cluster_View& view) {
  Node_Pointers nodes;
  for (const Node_Status& node : view.all) {
    if (lacks_time_limits(node.row)) nodes.push_back(&node);
  }
  std::ranges::stable_sort(nodes, {}, [&](const Node_Status* node) {
    if (node == view.primary) return 0;
    if (node->is_witness()) return 1;
    return node->row.upstream == view.primary->row.id ? 2 : 3;
  });
  return nodes;
}

bool can_be_edited(const Node_Status* node) {
  return node->conf.has_plain_conninfo && is_system_repmgr_conf(node->conf_path);
}

bool is_in_its_role(const Cluster_View& view, const Node_Status& node) {
  return &node == view.primary || (node.is_standby() && node.lag.streaming) ||
         (node.is_witness() && node.is_up());
}

// The node that its repmgrd watches; null: none.
const Node_Status* find_watched_node(const Cluster_View& view, const Node_Status& node) {
  if (&node == view.primary) return nullptr;
  const auto upstream = std::ranges::find_if(
      view.all, [&](const Node_Status& other) { return other.row.id == node.row.upstream; });
  return upstream == view.all.end() ? view.primary : &*upstream;
}

}  // namespace

bool lacks_time_limits(const Node& conninfo) {
  return conninfo.user_timeout == 0 || (conninfo.user_timeout > 0 && conninfo.keepalives_idle == 0);
}

Advices advise_time_limits(const Cluster_View& view, const std::string& why) {
  const Node_Pointers nodes = find_nodes_without_time_limits(view);
  Advices advices = {Advice(Repair::by_hand, *nodes.front(), "{value}").with_value(why)};
  if (std::ranges::all_of(nodes, can_be_edited)) {
    advices.front().repair = Repair::register_node;
    for (const Node_Status* node : nodes) {
      if (node != nodes.front())
        advices.emplace_back(Repair::register_node, *node, "Do the same on {node}.").when = "Then";
      advices.back().timeouts_in = node->conf_path;
    }
  }
  if (nodes.front() == view.primary && nodes.size() < view.all.size()) {
    advices.emplace_back(Repair::by_hand, *view.primary, "Restart repmgrd on the other nodes.");
    advices.back().when = "Then";
  }
  return advices;
}

Advice apply_time_limits(Repair repair, const Node_Status& node) {
  return Advice(repair, node, "Put the timeouts in the conninfo of {node} into effect.")
      .with_symptom(Symptom::lacks_time_limits);
}

bool is_due_for_time_limits(const Cluster_View& view, const Node_Status& node, Repair repair) {
  if (repair != Repair::restart_repmgrd && repair != Repair::register_node) return false;
  if (!view.primary || view.lacks_wal == view.primary) return false;
  const Node_Status* upstream = find_watched_node(view, node);
  return lacks_time_limits(node.row) && is_in_its_role(view, node) &&
         (!upstream || is_in_its_role(view, *upstream));
}

const Node_Status* find_upstream_without_time_limits(const Cluster_View& view,
                                                     const Node_Status& node) {
  const Node_Status* upstream = find_watched_node(view, node);
  return upstream && lacks_time_limits(upstream->row) ? upstream : nullptr;
}

}  // namespace primgr
