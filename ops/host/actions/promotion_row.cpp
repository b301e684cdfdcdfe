#include "ops/host/actions/promotion_row.hpp"

#include <string>

#include "config/repmgrd_times.hpp"
#include "ops/host/inspection/logins.hpp"

namespace primgr::ops {

void await_registration(const Host& host, int node_id) {
  // Empty if the query fails.
  const auto read_row = [&](const std::string& conninfo, const std::string& column) {
    const Query query{login_by(host, conninfo),
                      "SELECT " + column + " FROM repmgr.nodes WHERE node_id = $1",
                      {std::to_string(node_id)}};
    const Rows rows = run_queries({query}).front().rows;
    return rows.empty() ? std::string() : rows.front().at(0);
  };
  const std::string conninfo = read_row(host.repmgr.conf.conninfo, "conninfo");
  const std::string is_pending = "type <> 'primary' AND NOT pg_is_in_recovery()";
  if (conninfo.empty() || read_row(conninfo, is_pending) != "t") return;
  // That node's promote_check_interval is not known here, and probably the same.
  const Time patience = read_times(host.repmgr.conf.settings).promote_sleep * 1s + 10s;
  holds_within(patience, [&] { return read_row(conninfo, is_pending) == "f"; });
}

}  // namespace primgr::ops
