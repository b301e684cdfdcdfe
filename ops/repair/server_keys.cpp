#include "ops/repair/server_keys.hpp"

#include <algorithm>

#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/saved_nodes.hpp"

namespace primgr::ops {

namespace {

// Any role that may create a schema could have put a key of its own there, or a view with its code.
constexpr const char* keys_sql = R"(
DO $$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_class JOIN pg_roles AS r ON r.oid = relowner
                 WHERE pg_class.oid = 'primgr.cluster_keys'::regclass AND rolsuper) THEN
    RAISE 'primgr.cluster_keys does not belong to a superuser';
  END IF;
END $$;
SELECT key FROM primgr.cluster_keys ORDER BY generation DESC LIMIT 3)";

}  // namespace

Strings read_keys_of_other_servers(const Host& host) {
  std::vector<Query> queries;
  for (const Node& node : find_known_nodes(host)) {
    if (!names_equal(node.name, host.name())) queries.push_back({login_at(host, node), keys_sql});
  }
  Strings keys;
  for (const Query_Result& result : host.queries(queries, inspection_limit)) {
    for (const Strings& row : result.rows) {
      const std::string& key = row.at(0);
      if (key.size() >= shortest_key && !std::ranges::contains(keys, key)) keys.push_back(key);
    }
  }
  return keys;
}

}  // namespace primgr::ops
