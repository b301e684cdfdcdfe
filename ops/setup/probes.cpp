#include "ops/setup/probes.hpp"

#include <unistd.h>

#include <algorithm>

#include "base/text.hpp"
#include "cluster/reports/rehearsal.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgr_commands.hpp"
#include "config/repmgrd_times.hpp"
#include "node/database/server_socket.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/setup/database_access.hpp"
#include "ops/setup/follow_command.hpp"

namespace primgr::ops {

namespace {

// A node that does not answer must leave the rehearsal the time for the rest.
constexpr Time probe_limit = 5s;

// repmgrd reads the row of its upstream node when it starts, and when it gets another upstream.
// The primary stamps all events with its own clock.
constexpr const char* registrations_sql = R"(
SELECT node.node_id, node.conninfo,
  CASE WHEN registered > coalesce(changed, '-infinity')
    THEN (extract(epoch FROM now() - registered) * 1000)::bigint END
FROM repmgr.nodes AS node, LATERAL (
  SELECT
    max(event_timestamp) FILTER (WHERE node_id = node.upstream_node_id
      AND event IN ('primary_register', 'standby_register', 'primgr_conninfo')) AS registered,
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
  CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END,
  current_setting('is_superuser'), current_setting('data_checksums')
FROM pg_replication_slots AS s
WHERE slot_type = 'logical' AND NOT temporary AND wal_status IS DISTINCT FROM 'lost')";

Query server_query(const Login& login) {
  return {login, server_sql, {joined({std::begin(standby_limits), std::end(standby_limits)}, " ")}};
}

std::optional<Server_Probe> read_server(const Query_Result& result) {
  if (result.rows.size() != 1 || result.rows[0].size() != 8) return std::nullopt;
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
  server.is_superuser = row[6] == "on";
  server.has_checksums = row[7] == "on";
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
    const std::string& data_directory = config.node.data_directory;
    Strings found = {config.node.conninfo};
    if (!data_directory.empty()) {  // the daemon looks for the socket in the same way
      const Conninfo_Values place = locate_server(conninfo_values(found[0]), data_directory);
      found[0] =
          local_conninfo(found[0], place) + (config.file.empty() ? no_password_option() : "");
    }
    found.append_range(config.node.other_users);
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

// `repmgr standby follow` uses neither the password in conninfo for this login, nor the key
// passfile of repmgr.conf. primgr's fallback in follow_command does use that key.
Login follower_login(const Host& host, const Registered_Node& node, const Environment& assigned) {
  Login login = as_repmgrd(host, replication_login(host, node.conninfo, node.replication_user));
  login.conninfo.erase("password");
  if (!has_follow_fallback(host.repmgr.conf.value("follow_command"))) {
    login.conninfo.erase("passfile");
    login.conninfo.insert(conninfo_values(node.conninfo).extract("passfile"));
  }
  for (const auto& [name, value] : assigned) login.environment[name] = value;
  return login;
}

// The WAL receiver has the password in conninfo, but not the variables of follow_command. repmgr
// also leaves passfile and servicefile out of primary_conninfo, and adds its own key passfile.
Login receiver_login(const Host& host, const Registered_Node& node) {
  Login login = as_repmgrd(host, replication_login(host, node.conninfo, node.replication_user));
  login.environment = host.postgres.environment;
  if (host.repmgr.conf.value("passfile").empty()) login.conninfo.erase("passfile");
  login.conninfo.erase("servicefile");
  return login;
}

Node_Probe::Receiver_Secret find_receiver_secret(const Host& host, const Registered_Node& node,
                                                 const Probes& probes) {
  using Secret = Node_Probe::Receiver_Secret;
  const Repmgr_Conf& conf = host.repmgr.conf;
  Conninfo_Values values = conninfo_values(node.conninfo);
  if (!values["password"].empty())
    return values["user"] == node.replication_user ? Secret::none : Secret::other_roles_password;
  const bool gets_password = probes.saves_follow_password ||
                             (setting_is_on(conf.settings, "use_primary_conninfo_password") &&
                              host.repmgrd.environment.contains("PGPASSWORD"));
  return gets_password || values["passfile"] == conf.value("passfile") ? Secret::none
                                                                       : Secret::other_passfile;
}

void read_registrations(const Host& host, const Query_Result& result, Probes& probes) {
  for (const Strings& row : result.rows) {
    const int node_id = whole_number(row.at(0)).value_or(0);
    probes.registrations[node_id] = row.at(1);
    const auto milliseconds = whole_number<long long>(row.at(2));
    if (node_id != host.repmgr.conf.node_id || !milliseconds) continue;
    // Limited, so that a wrong clock cannot make the duration overflow.
    constexpr long long ten_years = 10LL * 365 * 24 * 3600 * 1000;
    probes.upstream_changed = std::chrono::milliseconds(std::clamp(*milliseconds, 0LL, ten_years));
  }
  if (!result.rows.empty()) return;
  probes.has_primary_login = result.logged_in && !result.error.empty();
  probes.primary_error = result.error.empty()
                             ? "the node that repmgr.nodes lists as the primary is a standby"
                             : result.error;
}

// A node that is registered again may keep its conninfo. The mark has the conninfo that the last
// rehearsal saw, after a line with the latest time since boot at which it can have changed. That
// line is empty if the registration came before the first rehearsal, as it may after a boot.
void apply_upstream_mark(const Host& host, Probes& probes) {
  const auto upstream = probes.registrations.find(host.row()->upstream);
  if (upstream == probes.registrations.end()) return;
  const std::string path = upstream_mark_path(host.name(), host.agent.config.listen.port);
  const std::string unsure = "\n" + upstream->second;
  const std::string mark = host.file(host.postgres.owner, path).text.value_or(unsure);
  const std::size_t line_end = mark.find('\n');
  const Time now = kernel_boottime();
  const auto marked = whole_number<long long>(mark.substr(0, line_end));
  std::optional<Time>& age = probes.upstream_changed;
  if (age && marked && mark.substr(line_end + 1) == upstream->second)
    age = std::max(*age, now - from_seconds(static_cast<double>(*marked) / 1000));
  const bool is_rehearsed = host.is_rehearsal || host.agent.rehearsal_timer.active;
  probes.is_upstream_change_unsure =
      is_rehearsed && mark == unsure && age && host.repmgrd.age > *age;
  const Time changed = std::max(now - age.value_or(now), Time::zero());
  probes.upstream_mark = (probes.is_upstream_change_unsure ? "" : print_milliseconds(changed)) +
                         "\n" + upstream->second;
}

// Queries that run in parallel. Each has a function that takes its result.
class Query_Batch {
 public:
  void add(Query query, std::function<void(const Query_Result&)> take) {
    queries_.push_back(std::move(query));
    takers_.push_back(std::move(take));
  }
  void run() const {
    const std::vector<Query_Result> results = run_queries(queries_, probe_limit);
    for (std::size_t i = 0; i < results.size(); ++i) takers_[i](results[i]);
  }

 private:
  std::vector<Query> queries_;
  std::vector<std::function<void(const Query_Result&)>> takers_;
};

// `repmgr standby follow --dry-run` cannot replace these logins: it tries only the present primary,
// and fails for reasons that a failover removes, such as a sibling's position.
void probe_nodes(const Host& host, Probes& probes) {
  const Database_Facts& database = *host.postgres.database;
  const Registered_Node& self = *host.row();
  Query_Batch batch;
  bool may_follow_sibling = false;
  const std::optional<Environment> assigned = find_follow_variables(host);
  probes.knows_follow_password = assigned.has_value();
  probes.saves_follow_password =
      setting_is_on(host.repmgr.conf.settings, "use_primary_conninfo_password") &&
      (!assigned || assigned->contains("PGPASSWORD"));
  // Without such variables or another secret, repmgr's login stands for that of the WAL receiver.
  const bool tries_receiver =
      assigned != Environment() && !(host.is_rehearsal && probes.saves_follow_password);
  probes.primary_error = "repmgr.nodes lists no active primary";
  probes.nodes.reserve(database.nodes.size());  // the batch keeps references
  batch.add(server_query(database.superuser),
            [&](const Query_Result& result) { probes.own_server = read_server(result); });
  for (const Registered_Node& node : database.nodes) {
    if (!node.active) continue;
    if (node.type == "primary") {
      batch.add({&node == &self ? database.superuser : repmgr_login(host, node), registrations_sql},
                [&](const Query_Result& result) { read_registrations(host, result, probes); });
    }
    if (&node == &self) continue;
    Node_Probe& probe = probes.nodes.emplace_back(Node_Probe{node});
    batch.add(server_query(repmgr_login(host, node)), [&probe](const Query_Result& result) {
      if (!result.logged_in) probe.login_error = result.error;
      probe.server = read_server(result);
    });
    if (self.type == "witness" || !(may_be_primary(node) || node.id == self.upstream)) continue;
    probe.receiver_secret = find_receiver_secret(host, node, probes);
    if (tries_receiver || probe.receiver_secret != Node_Probe::Receiver_Secret::none) {
      batch.add({receiver_login(host, node)},
                [&probe](const Query_Result& result) { probe.receiver_error = result.error; });
    }
    if (!assigned) continue;
    may_follow_sibling |= node.type == "standby";
    batch.add({follower_login(host, node, *assigned)},
              [&probe](const Query_Result& result) { probe.replication_error = result.error; });
  }
  if (may_follow_sibling && database.in_recovery) {
    Registered_Node own = self;
    own.conninfo = host.repmgr.conf.conninfo;
    batch.add({follower_login(host, own, *assigned)},
              [&](const Query_Result& result) { probes.own_replication_error = result.error; });
  }
  batch.run();
}

// Any other role would leave an error in that server's log.
void probe_rules_as_superuser(const Host& host, Probes& probes) {
  Query_Batch batch;
  for (Node_Probe& probe : probes.nodes) {
    if (!probe.server || !probe.server->is_superuser) continue;
    batch.add(hba_query(repmgr_login(host, probe.node), primgr_name, host.is_rehearsal),
              [&probe](const Query_Result& result) {
                if (result.error.empty()) probe.hba = read_hba(result.rows, primgr_name);
              });
  }
  batch.run();
}

// Tells a server that refuses a login from one that is not there.
void ping_failed_nodes(const Host& host, Probes& probes) {
  std::vector<Node_Probe*> failed;
  std::vector<Login> logins;
  for (Node_Probe& probe : probes.nodes) {
    if (probe.login_error.empty() && probe.replication_error.empty() &&
        probe.receiver_error.empty())
      continue;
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
    read_registrations(host, host.try_query(query), probes);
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
    if (probe.node.type != "witness" && probe.server && probe.server->timeline != 0)
      timelines.push_back(probe.server->timeline);
  }
  if (timelines.size() != 1) {
    probes.knows_timeline = false;
    return;
  }
  // If the next number is free, a promotion takes it, and the standbys then find the one after it.
  for (const int timeline : {timelines.front() + 1, timelines.front() + 2}) {
    const std::string name = history_file_name(timeline);
    if (!host.file(postgres.owner, postgres.data_directory + "/pg_wal/" + name).exists) {
      const auto history = fetch_history(host, database.setting("restore_command"), timeline);
      if (!history) {
        probes.history_error = "restore_command does not answer in time";
        return;
      }
      if (history->empty()) continue;
    }
    probes.abandoned_history = name;
    return;
  }
}

// Like a promotion, this parses repmgr.conf and logs in with its conninfo. repmgr also compares
// data_directory with the server's, unless it would take a link for another directory.
std::string probe_repmgr(const Host& host) {
  const char* const check = has_other_data_path(host) ? "--role" : "--data-directory-config";
  const Program_Result result = host.run(
      host.postgres.owner, host.repmgr_command({"--log-level=ERROR", "node", "check", check}),
      host.repmgrd.environment, inspection_limit);
  if (result.succeeded()) return {};
  return one_line(last_lines(result.output.empty() ? result.error : result.output));
}

// A rehearsal leaves out what no failover runs on this node.
void probe_commands(const Host& host, Probes& probes) {
  const Repmgr_Conf& conf = host.repmgr.conf;
  // Returns whether the command fails.
  const auto probe = [&](const std::string& key, bool is_needed) {
    if (conf.value(key).empty() || (host.is_rehearsal && !is_needed)) return false;
    Command_Probe& result = probes.commands.emplace_back(probe_command(host, key, conf.value(key)));
    result.is_needed = is_needed;
    return result.verdict == Command_Probe::Verdict::fails;
  };
  const bool follows = host.row()->type != "witness", is_candidate = may_be_primary(*host.row());
  if (conf.value("failover") == "automatic") {
    probe("promote_command", is_candidate);
    probe(validation_key, is_candidate);
    probe("follow_command", follows);
  }
  probe("service_promote_command", is_candidate);
  // repmgr follows with a reload, and with a restart if that fails.
  const bool reloads = follows && !setting_is_on(conf.settings, "standby_follow_restart");
  const bool reload_fails = probe("service_reload_command", reloads);
  const std::size_t reload = probes.commands.size() - 1;
  const bool restarts = follows && (!reloads || reload_fails);
  // Without a command for that, it stops and starts the server.
  const bool stops = restarts && conf.value("service_restart_command").empty();
  bool restart_fails = probe("service_restart_command", restarts);
  for (const char* key : {"service_start_command", "service_stop_command"})
    restart_fails |= probe(key, stops) && stops;
  if (reload_fails && !restart_fails) probes.commands[reload].is_needed = false;
  for (const char* key : {"event_notification_command", "child_nodes_disconnect_command"})
    probe(key, false);
}

}  // namespace

bool may_be_primary(const Registered_Node& node) {
  return node.type == "primary" || (node.type == "standby" && node.priority > 0);
}

Probes probe_host(const Host& host) {
  Probes probes{probe_daemon_login(host)};
  probe_nodes(host, probes);
  probe_rules_as_superuser(host, probes);
  ping_failed_nodes(host, probes);
  retry_primary_on_witness(host, probes);
  apply_upstream_mark(host, probes);
  probe_own_server(host, probes);
  probe_timelines(host, probes);
  probes.repmgr_error = probe_repmgr(host);
  probes.has_role =
      !host.is_rehearsal && has_complete_role(host, host.postgres.database->superuser);
  probe_commands(host, probes);
  return probes;
}

}  // namespace primgr::ops
