#include "cluster/status/cluster_status.hpp"

#include <algorithm>
#include <utility>

#include "node/database/conninfo.hpp"

namespace primgr {

std::vector<const Cluster_Node*> Cluster_Status::nodes() const {
  std::vector<const Cluster_Node*> all;
  for (const Site_Status& site : sites) {
    for (const Cluster_Node& node : site.nodes) all.push_back(&node);
  }
  return all;
}

std::vector<Node_Status> Cluster_Status::diagnosed_nodes() const {
  std::vector<Node_Status> all;
  std::vector<Node> own_rows;
  for (const Cluster_Node* member : nodes()) {
    Node_Status& node = all.emplace_back(*member);
    const std::string& name = node.row.name;
    node.is_claimant =
        !node.answered && (name == real_primary || std::ranges::contains(claimants, name));
    if (name == from) own_rows = node.nodes;
  }
  if (all.empty()) return all;
  combine_reports(all, own_rows);
  for (Node_Status& node : all) node.row.host = conninfo_host(node.row.reached_by).host;
  std::ranges::stable_sort(
      all, {}, [](const Node_Status& node) { return std::pair(node.row.id == 0, node.row.id); });
  return all;
}

}  // namespace primgr
