#include "ops/repair/gather.hpp"

#include "base/text.hpp"
#include "node/database/database.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/actions/partial_record.hpp"
#include "ops/host/actions/promotion_row.hpp"
#include "ops/host/actions/replay_conflict.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/saved_nodes.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// The control file may lag behind the timeline that a standby receives.
constexpr const char* timeline_sql = R"(
CASE WHEN pg_is_in_recovery() THEN (
  SELECT greatest(timeline_id, min_recovery_end_timeline,
                  (SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'))
  FROM pg_control_checkpoint(), pg_control_recovery())
ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END)";

std::string is_held_back_sql() {
  return std::string(
             "CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused()"
             " OR current_setting('recovery_min_apply_delay') <> '0'"
             " OR EXISTS (SELECT FROM pg_stat_activity WHERE ") +
         replay_waits_sql + ") END";
}

// Takes 2 s if it is so, and no time on a healthy server.
constexpr const char* is_stalled_sql = R"(
DO $$ DECLARE flushed pg_lsn := pg_current_wal_flush_lsn(); BEGIN
  FOR attempt IN 1..20 LOOP
    PERFORM pg_stat_clear_snapshot();
    IF pg_current_wal_flush_lsn() > flushed OR NOT EXISTS (
      SELECT FROM pg_stat_activity WHERE wait_event ~* '^wal(init)?(write|sync)$') THEN RETURN;
    END IF;
    PERFORM pg_sleep(0.1);
  END LOOP;
  PERFORM set_config('primgr.is_stalled', 't', false);
END $$; SELECT current_setting('primgr.is_stalled', true))";

// The statements are separate, because repmgr's role may lack the privileges for some of them.
enum { status_query, history_query, promotion_query, rows_query, queries_per_server };

void add_queries(const Login& login, std::vector<Query>& queries) {
  const std::string timeline = timeline_sql;
  queries.push_back(
      {login, "SELECT pg_is_in_recovery(), system_identifier, " + timeline +
                  ", CASE WHEN pg_is_in_recovery()"
                  " THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())"
                  " ELSE pg_current_wal_flush_lsn() END,"
                  " EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),"
                  " pg_last_wal_replay_lsn(), " +
                  is_held_back_sql() + " FROM pg_control_system()"});
  queries.push_back({login,
                     "SELECT CASE WHEN t > 1 THEN pg_read_file('pg_wal/' ||"
                     " upper(lpad(to_hex(t), 8, '0')) || '.history') END FROM (SELECT " +
                         timeline + ") AS present (t)"});
  queries.push_back({login, promotion_sql()});
  queries.push_back({login,
                     "SELECT node_id, node_name, type, location, conninfo, active"
                     " FROM repmgr.nodes ORDER BY node_id LIMIT " +
                         std::to_string(max_nodes)});
}

// The first row, if it has that many columns. The rows may come from another host.
const Strings* first_row(const Query_Result& result, std::size_t columns) {
  return result.rows.empty() || result.rows[0].size() != columns ? nullptr : result.rows.data();
}

void read_results(const Query_Result* results, Server_Evidence& server) {
  const Strings* status = first_row(results[status_query], 7);
  server.error = without_passwords(results[status ? promotion_query : status_query].error);
  if (!status) return;
  server.role =
      (*status)[0] == "t" ? Server_Evidence::Role::standby : Server_Evidence::Role::writer;
  server.system_identifier = (*status)[1];
  server.timeline = whole_number((*status)[2]).value_or(0);
  server.wal_end = parse_lsn((*status)[3]).value_or(0);
  server.is_streaming = (*status)[4] == "t";
  server.replayed = parse_lsn((*status)[5]).value_or(0);
  server.is_held_back = (*status)[6] == "t";
  if (const Strings* history = first_row(results[history_query], 1)) {
    server.ancestors = parse_timeline_history(history->front());
  }
  if (const Strings* waits_for = first_row(results[promotion_query], 1)) {
    server.is_promoting = !waits_for->front().empty();
  }
  if (!first_row(results[rows_query], 6)) return;
  for (const Strings& row : results[rows_query].rows) {
    const Node node{.id = whole_number(row[0]).value_or(0),
                    .name = row[1],
                    .site = row[3],
                    .type = row[2],
                    .active = row[5] == "t"};
    server.rows.push_back(with_address(node, row[4]));
  }
}

// For a repmgr role that may not read files. The WAL receiver gets the history in the same way.
void read_history_by_replication(const Host& host, Server_Evidence& server) {
  if (server.timeline == 1) {
    server.ancestors.emplace();
    return;
  }
  const Query_Result user =
      host.try_query({login_at(host, server.node),
                      "SELECT repluser FROM repmgr.nodes WHERE node_name = $1",
                      {server.node.name}});
  if (!first_row(user, 1)) return;
  const Login login =
      redirected(replication_login(host, host.repmgr.conf.conninfo, user.rows[0][0]), server.node);
  const Query_Result history =
      host.try_query({login, "TIMELINE_HISTORY " + std::to_string(server.timeline)});
  if (const Strings* file = first_row(history, 2))
    server.ancestors = parse_timeline_history(file->back());
}

std::vector<Server_Evidence> ask_servers(const Host& host, const std::vector<Node>& nodes) {
  std::vector<Query> queries;
  for (const Node& node : nodes) add_queries(login_at(host, node), queries);
  const std::vector<Query_Result> results = host.queries(queries, inspection_limit);
  std::vector<Server_Evidence> servers;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Server_Evidence& server = servers.emplace_back(Server_Evidence{nodes[i]});
    read_results(&results[i * queries_per_server], server);
    if (server.role == Server_Evidence::Role::writer && !server.ancestors)
      read_history_by_replication(host, server);
  }
  return servers;
}

// The nodes that were added, or have moved, since this host last heard of them.
std::vector<Node> find_new_addresses(const Evidence& evidence) {
  std::vector<Node> nodes;
  for (const Server_Evidence& server : evidence.others) {
    for (const Node& row : server.rows) {
      const Server_Evidence* asked = evidence.find(row.name);
      const bool has_moved = asked && asked != &evidence.self &&
                             asked->role == Server_Evidence::Role::silent &&
                             std::tie(row.host, row.hostaddr, row.port) !=
                                 std::tie(asked->node.host, asked->node.hostaddr, asked->node.port);
      if ((!asked || has_moved) && !find_node(nodes, row.name)) nodes.push_back(row);
    }
  }
  return nodes;
}

// Without --setup, a stopped standby knows only the address of its upstream, which has the others.
std::vector<Node> ask_upstream_for_nodes(const Host& host) {
  if (!host.postgres.has_standby_signal || !host.postgres.programs.contains("postgres")) return {};
  const Node upstream = with_address({}, read_server_setting(host, "primary_conninfo"));
  if (upstream.host.empty() && upstream.hostaddr.empty()) return {};
  return ask_servers(host, {upstream}).front().rows;
}

// Replaces what an earlier attempt has found at another address.
void add_server(Server_Evidence server, Evidence& evidence) {
  std::erase_if(evidence.others, [&](const Server_Evidence& asked) {
    return names_equal(asked.node.name, server.node.name);
  });
  evidence.others.push_back(std::move(server));
}

// Asks these nodes, and then those that they list.
void add_servers(const Host& host, std::vector<Node> nodes, Evidence& evidence) {
  std::erase_if(nodes, [&](const Node& node) { return names_equal(node.name, host.name()); });
  for (Server_Evidence& server : ask_servers(host, nodes)) add_server(std::move(server), evidence);
  for (Server_Evidence& server : ask_servers(host, find_new_addresses(evidence)))
    add_server(std::move(server), evidence);
}

// A typed address may be that of another node than the named one, so its server is only asked for
// repmgr.nodes. If it gives none, the evidence keeps the reason.
void add_servers_listed_by(const Host& host, Node typed, Evidence& evidence) {
  if (typed.port == 0) typed.port = conninfo_host(host.repmgr.conf.conninfo).port;
  Server_Evidence server = ask_servers(host, {typed}).front();
  if (server.rows.empty()) return add_server(std::move(server), evidence);
  add_servers(host, server.rows, evidence);
}

// Whether another server has that node in its repmgr.nodes.
bool is_listed(const std::string& name, const Evidence& evidence) {
  return std::ranges::any_of(evidence.others, [&](const Server_Evidence& server) {
    return find_node(server.rows, name) != nullptr;
  });
}

void read_own_history(const Host& host, Server_Evidence& self) {
  const File_State history =
      host.file(host.postgres.owner,
                host.postgres.data_directory + "/pg_wal/" + history_file_name(self.timeline));
  self.ancestors.reset();
  if (history.text || self.timeline == 1) {
    self.ancestors = parse_timeline_history(history.text.value_or(""));
  }
}

// A server in recovery, or one that is stopped, shows the timeline of its WAL only in pg_wal.
void read_own_files(const Host& host, Server_Evidence& self) {
  const std::optional<Control_Data>& control = host.postgres.data.control;
  if (!control) return;
  self.system_identifier = control->system_identifier;
  self.timeline = std::max(self.timeline, control->timeline);
  const Wal_Segments wal = host.own_wal();
  if (!wal.empty()) {
    self.timeline = std::max(self.timeline, wal.back().timeline);
    // A standby that was restarted has not received what it has on its disk.
    self.wal_end = std::max(self.wal_end, wal.back().begin);
  }
  read_own_history(host, self);
}

void read_own_server(const Host& host, Server_Evidence& self) {
  if (host.postgres.pid == 0) {
    self.role = Server_Evidence::Role::stopped;
  } else if (host.avoids_own_server) {
    self.role = Server_Evidence::Role::silent;
    self.error = host.postgres.database_error;
  } else {
    const Login login = local_login(host);
    std::vector<Query> queries;
    add_queries(login, queries);
    read_results(host.queries(queries, inspection_limit).data(), self);
    const Query_Result stall = self.role == Server_Evidence::Role::writer
                                   ? host.try_query({login, is_stalled_sql})
                                   : Query_Result();
    self.is_stalled = stall.rows == Rows{{"t"}};
    // A hanging disk may block this query alone, which must not pass for a healthy server.
    if (!stall.error.empty()) {
      self.role = Server_Evidence::Role::silent;
      self.error = without_passwords(stall.error);
    }
  }
  // A server that is silent may have to be stopped because its disk hangs.
  try {
    if (self.role != Server_Evidence::Role::writer) {
      read_own_files(host, self);
    } else if (!self.ancestors && !self.is_stalled) {
      read_own_history(host, self);  // repmgr's role may not read files
    }
  } catch (const std::runtime_error&) {
    if (self.role != Server_Evidence::Role::silent) throw;
  }
}

Evidence gather_evidence_after_registration(const Host& host) {
  Evidence evidence = gather_evidence(host);
  const Server_Evidence* writer = find_only_writer(evidence);
  if (!writer || names_as_primary(*writer, *writer)) return evidence;
  await_registration(host, writer->node.id);
  return gather_evidence(host);
}

}  // namespace

Evidence gather_evidence(const Host& host, const Node& typed) {
  const Postgres& postgres = host.postgres;
  Evidence evidence{.self = {{.name = host.name()}},
                    .has_standby_signal = postgres.has_standby_signal,
                    .votes_for_cluster = host.agent.config.node.consensus_cluster,
                    .control = postgres.data.control,
                    .has_backup_label =
                        host.file(postgres.owner, postgres.data_directory + "/backup_label").exists,
                    .has_interrupted_rewind = postgres.data.has_interrupted_rewind,
                    .has_files_aside = postgres.data.has_files_aside};
  std::vector<Node> nodes = find_known_nodes(host);
  const std::vector<Node> saved = read_saved_nodes(host);
  if (const Node* row = find_node(saved, typed.name); row && !find_node(nodes, typed.name)) {
    nodes.push_back(*row);
  }
  if (nodes.empty() && typed.name.empty()) nodes = ask_upstream_for_nodes(host);
  add_servers(host, nodes, evidence);
  const Server_Evidence* named = evidence.find(typed.name);
  const bool is_reached = named && named->role != Server_Evidence::Role::silent;
  // The saved list lacks the nodes that were added since the last --setup.
  const bool tries_name = !typed.name.empty() && (nodes.empty() || !postgres.database) &&
                          !find_node(nodes, typed.name) && !is_listed(typed.name, evidence);
  if ((!typed.host.empty() || tries_name) && !is_reached)
    add_servers_listed_by(host, typed, evidence);
  // This server comes last, so that a standby which keeps up with it does not seem to be ahead.
  read_own_server(host, evidence.self);
  return evidence;
}

Evidence gather_evidence_after_promotion(const Host& host) {
  Evidence evidence = gather_evidence_after_registration(host);
  const Server_Evidence* writer = find_only_writer(evidence);
  const Server_Evidence& self = evidence.self;
  if (writer && self.role == Server_Evidence::Role::standby && !self.is_held_back &&
      self.replayed < writer->replayed) {
    await_replay(local_login(host), writer->replayed);
    read_own_server(host, evidence.self);
  }
  return evidence;
}

}  // namespace primgr::ops
