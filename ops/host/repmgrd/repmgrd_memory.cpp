#include "ops/host/repmgrd/repmgrd_memory.hpp"

#include "base/text.hpp"
#include "ops/host/inspection/logins.hpp"

namespace primgr::ops {

namespace {

// repmgrd's own limit for a login.
constexpr Time memory_query_limit = 2s;

// $1: the node_id. An election skips a node only if its repmgrd was stopped cleanly. After the
// crash of a backend, the postmaster creates the shared memory and the checkpointer anew. A role
// without pg_read_all_stats sees neither the checkpointer nor the status of the WAL receiver.
// Its mere row proves a connection only before PostgreSQL 19.
constexpr const char* repmgrd_state_sql = R"(
SELECT n.node_name, p.node_name, pg_is_in_recovery(), n.type = 'witness',
  n.type = 'standby' AND n.upstream_node_id IN
    (SELECT node_id FROM repmgr.nodes WHERE type = 'standby'),
  pg_is_in_recovery() AND n.priority > 0 AND n.upstream_node_id = p.node_id
    AND repmgr.get_repmgrd_pid() > 0,
  repmgr.repmgrd_is_running(), repmgr.repmgrd_is_paused(),
  EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'
    OR status IS NULL AND current_setting('server_version_num')::int < 190000),
  nullif(repmgr.get_new_primary(), -1), nullif(repmgr.get_upstream_last_seen(), -1),
  extract(epoch FROM now() - greatest(pg_postmaster_start_time(),
    (SELECT max(backend_start) FROM pg_stat_activity WHERE backend_type = 'checkpointer')))::int,
  pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), p.node_id
FROM repmgr.nodes AS n LEFT JOIN repmgr.nodes AS p ON p.type = 'primary' AND p.active
WHERE n.node_id = $1)";
constexpr std::size_t repmgrd_state_columns = 15;

std::optional<Repmgrd_State> parse_repmgrd_state(const Rows& rows) {
  if (rows.empty() || rows[0].size() != repmgrd_state_columns) return std::nullopt;
  const Strings& row = rows[0];
  const std::optional<int> unseen = whole_number(row[10]);
  return Repmgrd_State{.name = row[0],
                       .primary = row[1],
                       .primary_id = whole_number(row[14]).value_or(0),
                       .in_recovery = row[2] == "t",
                       .is_witness = row[3] == "t",
                       .is_cascading = row[4] == "t",
                       .is_candidate = row[5] == "t",
                       .runs = row[6] == "t",
                       .is_paused = row[7] == "t",
                       .has_wal_receiver = row[8] == "t",
                       .notice = whole_number(row[9]),
                       .unseen = unseen ? std::optional<Time>(*unseen * 1s) : std::nullopt,
                       .uptime = whole_number(row[11]).value_or(0) * 1s,
                       .received = parse_lsn(row[12]).value_or(0),
                       .replayed = parse_lsn(row[13]).value_or(0)};
}

}  // namespace

std::vector<Registered_Node> read_other_nodes(const Host& host, const Login& own) {
  const Query query{own,
                    "SELECT node_id, node_name, type, conninfo FROM repmgr.nodes"
                    " WHERE active AND node_id <> $1",
                    {std::to_string(host.repmgr.conf.node_id)}};
  std::vector<Registered_Node> nodes;
  for (const Strings& row : host.try_query(query, memory_query_limit).rows) {
    nodes.push_back(
        {{.id = whole_number(row.at(0)).value_or(0), .name = row.at(1), .type = row.at(2)},
         row.at(3)});
  }
  return nodes;
}

std::optional<Repmgrd_State> read_repmgrd_state(const Host& host, const Login& own) {
  const Query query{own, repmgrd_state_sql, {std::to_string(host.repmgr.conf.node_id)}};
  return parse_repmgrd_state(host.try_query(query, memory_query_limit).rows);
}

std::optional<Repmgrd_State> Repmgrd_Reader::read(const Host& host) try {
  // No timeout cancels a query that waits for a hanging disk, so each new attempt would leave one
  // more session behind.
  constexpr Time patience = 1min;
  if (!session_ || session_->has_ended()) {
    login_ = local_login(host);
    session_.emplace(login_, [] { return memory_query_limit; });
  }
  return parse_repmgrd_state(
      session_->run({{}, repmgrd_state_sql, {std::to_string(host.repmgr.conf.node_id)}}, patience));
} catch (const std::runtime_error&) {
  close();
  return std::nullopt;
}

std::vector<Repmgrd_State> read_repmgrd_states(const Host& host,
                                               const std::vector<Registered_Node>& nodes) {
  std::vector<Query> queries;
  queries.reserve(nodes.size());
  for (const Registered_Node& node : nodes)
    queries.push_back(
        {login_by(host, node.conninfo), repmgrd_state_sql, {std::to_string(node.id)}});
  std::vector<Repmgrd_State> states;
  for (const Query_Result& result : host.queries(queries, memory_query_limit)) {
    if (const auto state = parse_repmgrd_state(result.rows)) states.push_back(*state);
  }
  return states;
}

bool withdraw_notice(const Host& host, const Login& own, int notice) {
  const int monitor = read_times(host.repmgr.conf.settings).monitor;
  const Query query{own,
                    "SELECT repmgr.reset_voting_status() WHERE repmgr.get_new_primary() = $1"
                    " AND repmgr.get_upstream_last_seen() BETWEEN 0 AND $2",
                    {std::to_string(notice), std::to_string(monitor)}};
  return !host.try_query(query, memory_query_limit).rows.empty();
}

bool send_rerun_notice(const Host& host, const Login& own) {
  const std::vector<Registered_Node> others = read_other_nodes(host, own);
  if (!can_hold_election(read_repmgrd_states(host, others), others.size() + 1)) return false;
  const Query query{own,
                    "SELECT repmgr.notify_follow_primary($1) WHERE repmgr.get_new_primary() = -1",
                    {std::to_string(rerun_notice)}};
  return !host.try_query(query, memory_query_limit).rows.empty();
}

}  // namespace primgr::ops
