#include "ops/repair/snapshot.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "cluster/guards.hpp"

namespace primgr::ops {

namespace {

bool is_named_as_primary(const Json& cluster, const std::string& name) {
  const Json& claimants = list_at(cluster, "claimants");
  return text_at(cluster, "realPrimary") == name ||
         std::find(claimants.begin(), claimants.end(), Json(name)) != claimants.end();
}

Local_Server describe_local_server(const Host& host) {
  const Postgres& postgres = host.postgres;
  Local_Server server{.state = postgres.pid ? Server::starting : Server::stopped,
                      .has_standby_signal = postgres.has_standby_signal};
  if (!postgres.database) return server;
  server.state = Server::up;
  server.in_recovery = postgres.database->in_recovery;
  for (const Registered_Node& row : postgres.database->nodes) {
    if (row.type == "primary" && row.active) server.primary = row.name;
  }
  constexpr const char* receivers = "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'";
  server.is_streaming = !host.query({postgres.database->superuser, receivers}).empty();
  return server;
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
  self->lacks_daemon = !daemon_answered;
  self->was_stopped_on_purpose = host.postgres.pid == 0 && !host.postgres.data.has_crashed;
  if (!daemon_answered && !self->answered)
    describe_without_daemon(*self, describe_local_server(host));
  return static_cast<std::size_t>(self - nodes.begin());
}

}  // namespace primgr::ops
