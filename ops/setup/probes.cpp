#include "ops/setup/probes.hpp"

#include <unistd.h>

#include <algorithm>

#include "base/text.hpp"
#include "ops/host/abandoned_timeline.hpp"
#include "ops/host/logins.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/setup/database_access.hpp"

namespace primgr::ops {

namespace {

// repmgrd reads the row of its upstream node when it starts, and when it gets another upstream.
// The primary stamps all events with its own clock.
constexpr const char* registrations_sql = R"(
SELECT node.node_id, node.conninfo,
  CASE WHEN registered > coalesce(changed, '-infinity')
    THEN (extract(epoch FROM now() - registered) * 1000)::bigint END,
  started < registered AND started > coalesce(stopped, '-infinity')
FROM repmgr.nodes AS node, LATERAL (
  SELECT
    max(event_timestamp) FILTER (WHERE node_id = node.upstream_node_id
      AND event IN ('primary_register', 'standby_register', 'primgr_conninfo')) AS registered,
    max(event_timestamp) FILTER (WHERE node_id = node.node_id AND event = 'repmgrd_start')
      AS started,
    max(event_timestamp) FILTER (WHERE node_id = node.node_id AND event = 'repmgrd_shutdown')
      AS stopped,
    max(event_timestamp) FILTER (WHERE node_id = node.upstream_node_id AND event = 'standby_promote'
      OR node_id = node.node_id AND event IN
        ('repmgrd_shutdown', 'repmgrd_failover_follow', 'standby_follow', 'node_rejoin')) AS changed
  FROM repmgr.events WHERE successful) AS latest
WHERE NOT pg_is_in_recovery())";

// Every role may read these columns.
constexpr const char* server_sql = R"(
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE 'primgr' IN (usename::text, application_name)),
  string_agg(slot_name, ' '),
  string_agg(slot_name, ' ') FILTER (WHERE to_jsonb(s)->>'failover' = 'true'),
  string_agg(slot_name, ' ') FILTER (WHERE to_jsonb(s)->>'synced' = 'true'),
  (SELECT string_agg(current_setting(name), ' ') FROM unnest(string_to_array($1, ' ')) AS name),
  CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END
FROM pg_replication_slots AS s
WHERE slot_type = 'logical' AND NOT temporary AND wal_status IS DISTINCT FROM 'lost')";

Query server_query(const Login& login) {
  return {login, server_sql, {joined({std::begin(standby_limits), std::end(standby_limits)}, " ")}};
}

std::optional<Server_Probe> read_server(const Query_Result& result) {
  if (result.rows.size() != 1 || result.rows[0].size() != 6) return std::nullopt;
  const Strings& row = result.rows[0];
  const auto read_names = [](const std::string& text) {
    const Strings names = text.empty() ? Strings() : split(text, ' ');
    return std::set(names.begin(), names.end());
  };
  Server_Probe server{row[0] == "t", read_names(row[1]), read_names(row[2]), read_names(row[3])};
  const Strings limits = split(row[4], ' ');
  for (std::size_t i = 0; i < std::min(limits.size(), std::size(standby_limits)); ++i)
    server.limits[standby_limits[i]] = whole_number(limits[i]).value_or(0);
  server.timeline = whole_number(row[5], 16).value_or(0);
  return server;
}

Daemon_Login probe_daemon_login(const Host& host) {
  const std::optional<User>& user = host.agent.daemon_user;
  if (!user) return {.error = "the user that runs primgr is not known"};
  if (geteuid() != 0 && geteuid() != user->uid) {
    return {.error = "only root can try the login of the user " + user->name};
  }
  const auto read_logins = [&] {
    const Config config = load_config(host.agent.config.file);
    Strings found = {config.node.conninfo};
    found.insert(found.end(), config.node.other_users.begin(), config.node.other_users.end());
    return found;
  };
  const Call_Result configured = call_all({{*user, read_logins}}).front();
  Daemon_Login result{.was_tried = true, .error = configured.error};
  for (std::size_t i = 0; i < configured.values.size(); ++i) {
    Login login{*user, conninfo_values(configured.values.front())};
    if (i > 0) login.conninfo["user"] = configured.values[i];
    const Query_Result answer = run_queries({{login, "SELECT session_user"}}).front();
    if (!answer.rows.empty()) return {.was_tried = true, .role = answer.rows.front().at(0)};
    if (i == 0) result.error = answer.error;
  }
  return result;
}

// repmgrd does not have the operator's password, and a probe must not wait for a lost host.
Login as_repmgrd(const Host& host, Login login) {
  login.environment = host.repmgrd.environment;
  login.conninfo["connect_timeout"] = "3";
  return login;
}

Login repmgr_login(const Host& host, const Registered_Node& node) {
  return as_repmgrd(host, login_by(host, node.conninfo));
}

// `repmgr standby follow` does not use the password in conninfo for this login.
Login follower_login(const Host& host, const Registered_Node& node) {
  Login login = as_repmgrd(host, replication_login(host, node.conninfo, node.replication_user));
  login.conninfo.erase("password");
  return login;
}

void read_registrations(const Query_Result& result, Probes& probes) {
  for (const Strings& row : result.rows) {
    Registration& registration = probes.registrations[whole_number(row.at(0)).value_or(0)];
    registration.conninfo = row.at(1);
    // Limited, so that a wrong clock cannot make the duration overflow.
    constexpr long long ten_years = 10LL * 365 * 24 * 3600 * 1000;
    if (const auto milliseconds = whole_number<long long>(row.at(2))) {
      registration.upstream_registered =
          std::chrono::milliseconds(std::clamp(*milliseconds, 0LL, ten_years));
    }
    registration.repmgrd_started_before = row.at(3) == "t";
  }
  if (!result.rows.empty()) return;
  probes.primary_error = result.error.empty()
                             ? "the node that repmgr.nodes lists as the primary is a standby"
                             : without_passwords(result.error);
}

void probe_nodes(const Host& host, Probes& probes) {
  const Database_Facts& database = *host.postgres.database;
  const Registered_Node* const self = host.row();
  const bool replicates = self && self->type != "witness";
  // The queries run in parallel, and each has a function that takes its result.
  std::vector<Query> queries;
  std::vector<std::function<void(const Query_Result&)>> takers;
  const auto ask = [&](Query query, std::function<void(const Query_Result&)> take) {
    queries.push_back(std::move(query));
    takers.push_back(std::move(take));
  };
  probes.primary_error = "repmgr.nodes lists no active primary";
  probes.nodes.reserve(database.nodes.size());  // the takers keep references
  ask(server_query(database.superuser),
      [&](const Query_Result& result) { probes.own_server = read_server(result); });
  for (const Registered_Node& node : database.nodes) {
    if (!node.active) continue;
    if (node.type == "primary") {
      ask({&node == self ? database.superuser : repmgr_login(host, node), registrations_sql},
          [&](const Query_Result& result) { read_registrations(result, probes); });
    }
    if (&node == self) continue;
    Node_Probe& probe = probes.nodes.emplace_back(Node_Probe{node});
    ask(hba_query(repmgr_login(host, node), primgr_name), [&probe](const Query_Result& result) {
      if (!result.logged_in) probe.login_error = without_passwords(result.error);
      if (result.error.empty()) probe.hba = read_hba(result.rows, primgr_name);
    });
    if (node.type == "witness") continue;
    ask(server_query(repmgr_login(host, node)),
        [&probe](const Query_Result& result) { probe.server = read_server(result); });
    if (!replicates) continue;
    ask({follower_login(host, node)}, [&probe](const Query_Result& result) {
      probe.replication_error = without_passwords(result.error);
    });
  }
  const std::vector<Query_Result> results = run_queries(queries);
  for (std::size_t i = 0; i < results.size(); ++i) takers[i](results[i]);
}

// Tells a server that refuses a login from one that is not there.
void ping_failed_nodes(const Host& host, Probes& probes) {
  std::vector<Node_Probe*> failed;
  std::vector<Login> logins;
  for (Node_Probe& probe : probes.nodes) {
    if (probe.login_error.empty() && probe.replication_error.empty()) continue;
    failed.push_back(&probe);
    logins.push_back(repmgr_login(host, probe.node));
  }
  const std::vector<bool> answers = ping_servers(logins);
  for (std::size_t i = 0; i < failed.size(); ++i) failed[i]->accepts_connections = answers.at(i);
}

// Only repmgrd refreshes a witness's copy of repmgr.nodes, and it needs that copy to log in.
void retry_primary_on_witness(const Host& host, Probes& probes) {
  if (!host.row() || host.row()->type != "witness" || !probes.registrations.empty()) return;
  for (const Node_Probe& probe : probes.nodes) {
    if (probe.node.type != "primary" || !probe.accepts_connections) continue;
    const Query query{as_repmgrd(host, login_at(host, probe.node)), registrations_sql};
    read_registrations(host.try_query(query), probes);
    probes.has_outdated_primary_row = !probes.registrations.empty();
  }
}

// While several servers accept writes, or none does, nobody knows which timeline is abandoned.
void probe_timelines(const Host& host, Probes& probes) {
  const Postgres& postgres = host.postgres;
  const Database_Facts& database = *postgres.database;
  if (!database.in_recovery || database.setting("recovery_target_timeline") != "latest") return;
  std::vector<int> timelines;
  for (const Node_Probe& probe : probes.nodes) {
    if (probe.server && probe.server->timeline != 0) timelines.push_back(probe.server->timeline);
  }
  if (timelines.size() != 1) return;
  const std::string name = history_file_name(timelines.front() + 1);
  try {
    if (host.file(postgres.owner, postgres.data_directory + "/pg_wal/" + name).exists ||
        archive_has_history(host, database.setting("restore_command"), name)) {
      probes.abandoned_history = name;
    }
  } catch (const std::runtime_error& error) {
    probes.history_error = error.what();
  }
}

// Like a promotion, this parses repmgr.conf, logs in with its conninfo, and compares repmgr's
// version with that of its extension. It also compares data_directory with the server's.
std::string probe_repmgr(const Host& host) {
  const Program_Result result = host.run(
      host.postgres.owner,
      host.repmgr_command({"--log-level=ERROR", "node", "check", "--data-directory-config"}),
      host.repmgrd.environment, inspection_limit);
  if (result.succeeded()) return {};
  return one_line(last_lines(result.output.empty() ? result.error : result.output));
}

}  // namespace

Probes probe_host(const Host& host) {
  Probes probes{probe_daemon_login(host)};
  probe_nodes(host, probes);
  ping_failed_nodes(host, probes);
  retry_primary_on_witness(host, probes);
  probe_own_server(host, probes);
  probe_timelines(host, probes);
  probes.repmgr_error = probe_repmgr(host);
  probes.has_role = has_complete_role(host, host.postgres.database->superuser);
  Strings keys = {"service_start_command", "service_stop_command", "service_restart_command",
                  "service_reload_command", "service_promote_command"};
  if (host.repmgr.conf.value("failover") == "automatic") {
    keys.insert(keys.begin(), {"promote_command", "follow_command"});
  }
  for (const std::string& key : keys) {
    const std::string command = host.repmgr.conf.value(key);
    if (!command.empty()) probes.commands.push_back(probe_command(host, key, command));
  }
  return probes;
}

}  // namespace primgr::ops
