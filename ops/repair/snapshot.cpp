#include "ops/repair/snapshot.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cluster/guards/guards.hpp"

namespace primgr::ops {

namespace {

Local_Server describe_local_server(const Host& host) {
  const Postgres& postgres = host.postgres;
  Local_Server server{.state = postgres.pid ? Server::starting : Server::stopped,
                      .has_standby_signal = postgres.has_standby_signal};
  if (!postgres.database) return server;
  constexpr const char* receivers = "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'";
  const Query_Result streaming = host.try_query({postgres.database->superuser, receivers});
  if (!streaming.error.empty()) return server;
  server.state = Server::up;
  server.is_streaming = !streaming.rows.empty();
  server.in_recovery = postgres.database->in_recovery;
  for (const Registered_Node& row : postgres.database->nodes) {
    if (row.type == "primary" && row.active) server.primary = row.name;
  }
  return server;
}

}  // namespace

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
