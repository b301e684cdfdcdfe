#include "ops/repair/election.hpp"

#include <stdexcept>

#include "base/text.hpp"
#include "config/repmgrd_times.hpp"
#include "ops/host/logins.hpp"
#include "ops/host/plan_error.hpp"

namespace primgr::ops {

namespace {

// repmgrd sets no limit, and writes wait meanwhile. A standby that is too slow counts as missing.
constexpr Time standby_limit = 2s;

// A WAL receiver remains for up to wal_receiver_timeout after the primary's host is lost, and an
// idle primary sends it nothing. So repmgrd's last sight of the primary counts as a sign of life
// too. The parameter is the number of seconds for which such a sign counts.
constexpr const char* standby_wal_sql = R"(
SELECT pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(),
  (SELECT min(node_name) FROM repmgr.nodes WHERE type = 'primary' AND active),
  EXISTS (SELECT FROM pg_stat_wal_receiver
          WHERE least(extract(epoch FROM clock_timestamp() - last_msg_receipt_time),
                      nullif(repmgr.get_upstream_last_seen(), -1)) < $1::int),
  current_setting('synchronous_standby_names')
WHERE pg_is_in_recovery())";

// None: the server is no standby, or has not answered.
std::optional<Standby_Wal> read_standby_wal(const std::string& name, const Rows& rows) {
  if (rows.size() != 1 || rows[0].size() != 5) return std::nullopt;
  const Strings& row = rows[0];
  return Standby_Wal{name, parse_lsn(row[0]), parse_lsn(row[1]).value_or(0), row[2], row[3] == "t"};
}

}  // namespace

Election gather_election(const Host& host) {
  const Login own_login = login_by(host, host.repmgr.conf.conninfo);
  const Strings recent = {std::to_string(2 * read_times(host.repmgr.conf.settings).monitor)};
  // An old primary that has not rejoined is a `primary` that is not active.
  const Rows standbys = host.query({own_login,
                                    "SELECT node_name, conninfo FROM repmgr.nodes"
                                    " WHERE type = 'standby' AND node_name <> $1",
                                    {host.name()}});
  std::vector<Query> queries = {{own_login, standby_wal_sql, recent}};
  for (const Strings& standby : standbys)
    queries.push_back({login_by(host, standby.at(1)), standby_wal_sql, recent});
  const std::vector<Query_Result> results = host.queries(queries, standby_limit);

  const Query_Result& own = results.at(0);
  const std::optional<Standby_Wal> candidate = read_standby_wal(host.name(), own.rows);
  if (!candidate) {
    throw std::runtime_error(own.error.empty() ? "the server of " + host.name() + " is no standby"
                                               : without_passwords(own.error));
  }
  Election election{*candidate, {}, parse_synchronous(own.rows[0][4])};
  for (std::size_t i = 0; i < standbys.size(); ++i) {
    if (const auto other = read_standby_wal(standbys[i].at(0), results.at(i + 1).rows))
      election.others.push_back(*other);
  }
  return election;
}

}  // namespace primgr::ops
