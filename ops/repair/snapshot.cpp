#include "ops/repair/snapshot.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

bool is_named_as_primary(const Json& cluster, const std::string& name) {
  const Json& claimants = list_at(cluster, "claimants");
  return text_at(cluster, "realPrimary") == name ||
         std::find(claimants.begin(), claimants.end(), Json(name)) != claimants.end();
}

void describe_from_host(Node_Status& self, const Host& host) {
  const Postgres& postgres = host.postgres;
  self.answered = self.can_repair = true;
  self.error = {};
  self.time_in_state = 1min;
  self.server = postgres.database ? Server::up : postgres.pid ? Server::starting : Server::stopped;
  self.in_recovery = postgres.database && postgres.database->in_recovery;
  self.decision.state = !postgres.database ? State::down
                        : self.in_recovery ? State::standby
                                           : State::unknown;
  Reported_Change change;
  change.from = postgres.has_standby_signal ? State::standby : State::unknown;
  change.to = self.decision.state;
  self.history = {change};
  if (!postgres.database) return;
  for (const Registered_Node& row : postgres.database->nodes) {
    if (row.type == "primary" && row.active) self.primary = row.name;
  }
  const Rows streaming =
      host.query({postgres.database->superuser,
                  "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'"});
  self.lag.streaming = !streaming.empty();
}

}  // namespace

std::vector<Node_Status> read_cluster_nodes(const Json& cluster) {
  std::vector<Node_Status> nodes;
  std::vector<Node> own_rows;
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& entry : list_at(site, "nodes")) {
      Node row;
      row.id = static_cast<int>(std::clamp(number_at(entry, "id").value_or(0), 0.0, 2147483647.0));
      row.name = text_at(entry, "name");
      row.site = text_at(entry, "site");
      row.type = text_at(entry, "role");
      Node_Status& node = nodes.emplace_back(read_node_status(row, entry));
      if (at(entry, "reachable") != true) {
        node.error = Reason{text_at(entry, "error"), parse_cause(text_at(entry, "cause"))};
      }
      node.is_claimant = !node.answered && is_named_as_primary(cluster, row.name);
      if (row.name == text_at(cluster, "from")) own_rows = node.nodes;
    }
  }
  if (nodes.empty()) return nodes;
  use_newest_rows(nodes, own_rows);
  for (Node_Status& node : nodes) node.row.host = conninfo_host(node.row.reached_by).host;
  std::ranges::stable_sort(
      nodes, {}, [](const Node_Status& node) { return std::pair(node.row.id == 0, node.row.id); });
  return nodes;
}

std::size_t locate_self(std::vector<Node_Status>& nodes, const Host& host, bool daemon_answered) {
  auto self = std::ranges::find_if(
      nodes, [&](const Node_Status& node) { return names_equal(node.row.name, host.name()); });
  if (self == nodes.end()) {
    self = nodes.emplace(nodes.end());
    self->row.name = host.name();
  }
  if (!daemon_answered && !self->answered) describe_from_host(*self, host);
  return static_cast<std::size_t>(self - nodes.begin());
}

}  // namespace primgr::ops
