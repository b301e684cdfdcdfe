#include "ops/host/repmgrd/election.hpp"

#include <algorithm>
#include <stdexcept>

#include "base/text.hpp"
#include "cluster/reports/veto_record.hpp"
#include "config/repmgrd_times.hpp"
#include "node/database/wal_timeline.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// repmgrd sets no limit, and writes wait meanwhile. A standby that is too slow counts as missing.
constexpr Time standby_limit = 2s;

// A WAL receiver remains for up to wal_receiver_timeout after the primary's host is lost, and an
// idle primary sends it nothing. So repmgrd's last sight of the primary counts as a sign of life
// too. `recent`: the number of seconds for which such a sign counts.
//
// The timeline is that of the newest file with the last byte of its WAL. repmgr's role may lack the
// privilege to list these files.
//
// PostgreSQL 19 also shows a WAL receiver that is only connecting, with the start of the attempt as
// its last message. The join leaves it out, because it has received nothing.
std::string standby_wal_sql(int recent) {
  const std::string timeline =
      wal_timeline_sql("greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/1'");
  return R"(
DO $$ BEGIN
  PERFORM set_config('primgr.timeline', ()" +
         timeline + R"(), false);
EXCEPTION WHEN insufficient_privilege THEN NULL;
END $$;
SELECT pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(),
  (SELECT min(node_name) FROM repmgr.nodes WHERE type = 'primary' AND active),
  least(extract(epoch FROM clock_timestamp() - last_msg_receipt_time),
        nullif(repmgr.get_upstream_last_seen(), -1)) < )" +
         std::to_string(recent) + R"( AND pid IS NOT NULL,
  sender_host, sender_port, current_setting('primgr.timeline', true),
  current_setting('synchronous_standby_names')
FROM pg_is_in_recovery() AS is_standby
LEFT JOIN pg_stat_wal_receiver ON status IS DISTINCT FROM 'connecting' WHERE is_standby)";
}

constexpr std::size_t standby_wal_columns = 8;

// None: the server is no standby, or has not answered. `standbys`: the addresses of all of them.
std::optional<Standby_Wal> read_standby_wal(const std::string& name, const Rows& rows,
                                            const std::vector<Node>& standbys) {
  if (rows.size() != 1 || rows[0].size() != standby_wal_columns) return std::nullopt;
  const Strings& row = rows[0];
  const auto is_sender = [&](const Node& node) {
    return node.host == row[4] && std::to_string(node.port) == row[5];
  };
  return Standby_Wal{.name = name,
                     .received = parse_lsn(row[0]),
                     .replayed = parse_lsn(row[1]).value_or(0),
                     .primary = row[2],
                     .hears_upstream = row[3] == "t",
                     .is_cascading = std::ranges::any_of(standbys, is_sender),
                     .timeline = whole_number(row[6], 16).value_or(0)};
}

// Each difference is taken on one clock: that of this standby since the last message, and that of
// the sender between the last advance of its WAL and that message. While this standby lags, every
// message brings WAL.
//
// A sender that shuts down also puts keepalives between its WAL, and these set latest_end_lsn back
// until the next message. An idle connection has a keepalive only after half of either timeout. The
// backlog then shows in where the WAL ends: a sender that has more cuts its messages at a page. The
// end of a segment does not count, because a shutdown may switch segments before a long checkpoint.
constexpr const char* wal_arrival_sql = R"(
SELECT (1000 * extract(epoch FROM clock_timestamp() - last_msg_receipt_time +
    CASE WHEN lags OR quiet < timeout / 2 THEN '0' ELSE quiet END))::bigint,
  lags OR quiet > '0' AND quiet < timeout / 2 AND is_cut
FROM pg_stat_wal_receiver, LATERAL (
  SELECT flushed_lsn < latest_end_lsn AS lags, last_msg_send_time - latest_end_time AS quiet,
    least(nullif(current_setting('wal_receiver_timeout')::interval, '0'),
          nullif(current_setting('wal_sender_timeout')::interval, '0'), '1 min') AS timeout,
    (flushed_lsn - '0/0'::pg_lsn) % current_setting('wal_block_size')::int = 0 AND
    (flushed_lsn - '0/0'::pg_lsn) % pg_size_bytes(current_setting('wal_segment_size')) <> 0 AS is_cut
  ) AS stream
WHERE status = 'streaming')";

void read_wal_arrival(const Host& host, const Login& own, Election_Evidence& evidence) {
  const Rows rows = host.try_query({own, wal_arrival_sql}, standby_limit).rows;
  const auto milliseconds = rows.empty() ? std::nullopt : whole_number(rows[0].at(0));
  if (!milliseconds) return;
  evidence.since_new_wal = *milliseconds * 1ms;
  evidence.has_wal_backlog = rows[0].at(1) == "t";
}

// A server that hangs or is lost must not cost another connect_timeout. One that is only slow is
// still found by `repmgr standby promote`.
Primary_Answer ask_primary(const Host& host, const Registered_Node& primary,
                           const Node_Status* report) {
  if (report && report->server == Server::silent) return Primary_Answer::none;
  const Login login = login_by(host, primary.conninfo);
  const Ping ping = ping_server(login, 500ms);
  if (ping == Ping::rejects) return Primary_Answer::rejects;
  const bool writes =
      ping == Ping::accepts &&
      host.try_query({login, "SELECT pg_is_in_recovery()"}, standby_limit).rows == Rows{{"f"}};
  return writes ? Primary_Answer::writes : Primary_Answer::none;
}

}  // namespace

Wal_Account gather_account(const Host& host, const Wal_Account& reported,
                           const std::vector<Node_Status>& reports) {
  const Login own_login = login_by(host, host.repmgr.conf.conninfo);
  const std::string sql = standby_wal_sql(2 * read_times(host.repmgr.conf.settings).monitor);
  std::vector<Query> queries = {{own_login, sql}};
  Strings names = {host.name()};
  std::vector<Node> addresses;
  // An old primary is a `primary` that is not active until its rejoin registers it, which comes
  // after it has begun to stream and to confirm commits.
  for (const Strings& row : host.query({own_login,
                                        "SELECT node_name, conninfo, type FROM repmgr.nodes WHERE"
                                        " type = 'standby' OR type = 'primary' AND NOT active"})) {
    if (row.at(2) == "standby") addresses.push_back(conninfo_host(row.at(1)));
    if (row.at(0) == host.name()) continue;
    // The host of an old primary may be lost for good, and would delay every later failover.
    if (row.at(2) == "primary" && is_host_silent(reports, row.at(0))) continue;
    names.push_back(row.at(0));
    queries.push_back({login_by(host, row.at(1)), sql});
  }
  const std::vector<Query_Result> results = host.queries(queries, standby_limit);

  Wal_Account account{reported.primary};
  for (std::size_t i = 0; i < names.size(); ++i) {
    std::optional<Standby_Wal> standby = read_standby_wal(names[i], results.at(i).rows, addresses);
    if (!standby) continue;
    if (const Standby_Wal* known = reported.find(names[i])) standby->freshness = known->freshness;
    account.standbys.push_back(*standby);
  }
  const Query_Result& own = results.at(0);
  if (!account.find(host.name())) {
    throw std::runtime_error(own.error.empty() ? "the server of " + host.name() + " is no standby"
                                               : without_passwords(own.error));
  }
  account.configured = parse_synchronous(own.rows[0].back());
  return account;
}

Election_Evidence gather_election(const Host& host, std::vector<Node_Status> reports) {
  const Login own = login_by(host, host.repmgr.conf.conninfo);
  const std::optional<Repmgrd_State> self = read_repmgrd_state(host, own);
  if (!self) throw std::runtime_error("the server of " + host.name() + " does not answer");
  std::vector<Registered_Node> others = read_other_nodes(host, own);
  Election_Evidence evidence{.self = *self, .registered = others.size() + 1};
  std::erase_if(others, [&](const Node& node) { return is_host_silent(reports, node.name); });
  const auto primary = std::ranges::find(others, self->primary, &Node::name);
  if (primary != others.end()) {
    evidence.primary = ask_primary(host, *primary, find_status(reports, primary->name));
    others.erase(primary);
  }
  evidence.siblings = read_repmgrd_states(host, others);
  // The failover after a crash or the loss of a host saves this query.
  const Node_Status* report = find_status(reports, self->primary);
  if (evidence.primary == Primary_Answer::rejects || (report && report->is_primary()))
    read_wal_arrival(host, own, evidence);
  const auto veto = read_veto(veto_path(host.name(), host.agent.config.listen.port));
  if (veto && veto->cause == Veto_Cause::primary_in_use) evidence.since_in_use = veto->ago;
  evidence.last_veto = veto;
  evidence.reports = std::move(reports);
  return evidence;
}

}  // namespace primgr::ops
