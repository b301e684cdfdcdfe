#include "ops/setup/database_access.hpp"

#include <stdexcept>

#include "base/text.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

constexpr const char* role_script =
#include "primgr.sql.inc"
    ;

// Whether the role and the schema are as deploy/primgr.sql leaves them. A standby cannot run that
// script, and can do with a primgr.faults() that lacks its SET clause.
constexpr const char* role_is_complete_sql = R"(
SELECT r.rolcanlogin AND obj_description(n.oid, 'pg_namespace') = 'primgr schema version 1'
  AND has_database_privilege(r.oid, current_database(), 'CONNECT')
  AND has_schema_privilege(r.oid, n.oid, 'USAGE')
  AND has_function_privilege(r.oid, 'pg_ls_waldir()', 'EXECUTE')
  AND (SELECT bool_and(has_function_privilege(r.oid, p.oid, 'EXECUTE') AND p.proowner = coalesce(
           (SELECT min(proowner) FROM pg_proc
            WHERE pronamespace = 'repmgr'::regnamespace AND proname = p.proname
              AND proname IN ('repmgrd_is_running', 'repmgrd_is_paused', 'get_repmgrd_pid',
                              'get_upstream_last_seen', 'get_new_primary')),
           (SELECT relowner FROM pg_class WHERE oid = 'repmgr.nodes'::regclass AND relname = p.proname),
           n.nspowner))
         AND bool_or(p.proname = 'get_new_primary')
         AND (pg_is_in_recovery() OR bool_or('log_min_messages=fatal' = ANY (p.proconfig)))
       FROM pg_proc AS p WHERE p.pronamespace = n.oid AND p.prosecdef)
  AND (SELECT count(*) = 2 FROM pg_class AS c WHERE c.relnamespace = n.oid AND c.relispopulated
       AND c.relname IN ('cluster_keys', 'settings') AND has_table_privilege(r.oid, c.oid, 'SELECT'))
  AND NOT EXISTS (SELECT FROM pg_class AS c, aclexplode(c.relacl) WHERE c.relnamespace = n.oid
                  AND c.relname = 'cluster_keys' AND grantee NOT IN (r.oid, n.nspowner))
FROM pg_roles AS r, pg_namespace AS n
WHERE r.rolname = 'primgr' AND n.nspname = 'primgr' AND n.nspowner = 10)";

// Whether deploy/primgr.sql would change nothing more: the role has none of the privileges that it
// revokes, and the schema is that of this version. A superuser's REVOKE acts in the name
// of the owner, and from PostgreSQL 16 on, for a membership, in that of the bootstrap superuser.
constexpr const char* role_is_current_sql = R"(
SELECT NOT EXISTS (SELECT FROM pg_namespace, aclexplode(nspacl)
                   WHERE nspname = 'repmgr' AND grantee = r.oid AND grantor = nspowner)
  AND NOT EXISTS (SELECT FROM pg_auth_members
                  WHERE roleid = 'pg_read_all_stats'::regrole AND member = r.oid
                    AND (grantor = 10 OR current_setting('server_version_num')::int < 160000))
  AND EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('primgr.settings') AND relpersistence = 'u')
  AND EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('primgr.pending_restart()')
              AND prosrc LIKE '%pg_file_settings%')
FROM pg_roles AS r WHERE rolname = 'primgr')";

// The same privileges from any other role: that role, the objects, and what revokes them. The table
// comes before the schema, to which the grantor still needs access.
constexpr const char* foreign_grants_sql = R"(
SELECT pg_get_userbyid(grantor) AS grantor_name, string_agg(object, ' and ' ORDER BY place),
  format('SET ROLE %I; ', pg_get_userbyid(grantor)) ||
    string_agg('REVOKE ' || privilege || ' FROM primgr', '; ' ORDER BY place)
FROM (SELECT grantor, grantee, 1, 'repmgr.nodes', 'ALL ON repmgr.nodes'
      FROM pg_class, aclexplode(relacl) WHERE oid = 'repmgr.nodes'::regclass AND grantor <> relowner
      UNION SELECT grantor, grantee, 2, 'the schema repmgr', 'ALL ON SCHEMA repmgr'
      FROM pg_namespace, aclexplode(nspacl) WHERE nspname = 'repmgr' AND grantor <> nspowner
      UNION SELECT grantor, member, 3, 'pg_read_all_stats', 'pg_read_all_stats'
      FROM pg_auth_members WHERE roleid = 'pg_read_all_stats'::regrole AND grantor <> 10
        AND current_setting('server_version_num')::int >= 160000)
  AS grants (grantor, grantee, place, object, privilege)
WHERE grantee = to_regrole('primgr') GROUP BY grantor ORDER BY 1)";

constexpr const char* can_create_key_sql =
    "SELECT NOT pg_is_in_recovery() AND current_setting('is_superuser')::boolean";
constexpr const char* has_key_sql = "SELECT EXISTS (SELECT FROM primgr.cluster_keys)";
constexpr const char* create_key_sql = "SELECT primgr.create_key()";
// Tells whether two databases have the same keys, without reading them.
constexpr const char* key_digest_sql =
    "SELECT sha256(convert_to(string_agg(key, ' ' ORDER BY generation), 'UTF8')) "
    "FROM primgr.cluster_keys";
constexpr const char* read_keys_sql = "SELECT json_agg(k) FROM primgr.cluster_keys AS k";
constexpr const char* replace_keys_sql = "SELECT primgr.store_keys($1::json)";

// On the primary: who receives its data from another host without encryption. $1: this node.
constexpr const char* unencrypted_clients_sql = R"(
SELECT DISTINCT CASE WHEN pid = pg_backend_pid() THEN $1 ELSE application_name END
FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) LEFT JOIN pg_stat_gssapi USING (pid)
WHERE (backend_type = 'walsender' OR pid = pg_backend_pid()) AND NOT ssl AND encrypted IS NOT TRUE
  AND NOT client_addr <<= '127.0.0.0/8' AND client_addr <> '::1' ORDER BY 1)";

bool holds(const Host& host, const Login& login, const char* sql) {
  return host.query({login, sql}) == Rows{{"t"}};
}

// `missing`: the subject of a sentence.
Task task_for_primary(const Inputs& inputs, const std::string& missing) {
  const std::string& self = inputs.host.name();
  Task task{.description = missing + " is missing on " + self +
                           ". It is replicated from the primary, so run --setup there.",
            .commands = {setup_command(inputs)}};
  if (inputs.database().setting("recovery_min_apply_delay") != "0") {
    task.description +=
        " If you have done so already, wait for the recovery_min_apply_delay of " + self + ".";
  }
  if (const Registered_Node* primary = inputs.primary()) task.nodes = {primary->name};
  return task;
}

// A witness has a database of its own, which replication does not reach. It logs in to the primary
// as repmgr does. If the primary is not set up yet, the key is created there first, so that the
// hosts can be set up in any order. Throws std::runtime_error if the primary cannot be used.
void plan_key_copy(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Login& local = inputs.database().superuser;
  const Login remote = inputs.primary_login();
  const Registered_Node* const primary = inputs.primary();
  if (!holds(host, remote, can_create_key_sql)) {
    throw std::runtime_error(primary->name +
                             " is in recovery, or repmgr's role is not a superuser");
  }
  const bool primary_has_schema = has_complete_role(host, remote);
  const bool primary_has_key = primary_has_schema && holds(host, remote, has_key_sql);
  if (primary_has_key && inputs.probes.has_role &&
      host.query({remote, key_digest_sql}) == host.query({local, key_digest_sql})) {
    return;
  }
  if (!primary_has_schema) {
    plan.add(Action{"Create the database role primgr and its schema on " + primary->name,
                    host.postgres.owner,
                    Run_Sql{.query = {remote, role_script}, .script = "primgr.sql"}});
  }
  if (!primary_has_key) {
    plan.add(Action{"Create the cluster key on " + primary->name, host.postgres.owner,
                    Run_Sql{{remote, create_key_sql}}});
  }
  plan.add(Action{"Copy the cluster key from " + primary->name, host.postgres.owner,
                  Copy_Value{{remote, read_keys_sql}, {local, replace_keys_sql}}});
}

}  // namespace

bool has_complete_role(const Host& host, const Login& superuser) {
  return holds(host, superuser, role_is_complete_sql);
}

void compare_database_role(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  const bool has_role = inputs.probes.has_role;
  if (database.in_recovery) {
    if (!has_role)
      plan.add(task_for_primary(inputs, "The database role primgr, or one of its privileges,"));
    return;
  }
  for (const Strings& row : host.query({database.superuser, foreign_grants_sql})) {
    plan.add(Task{.description = "The role " + row.at(0) + " has given the role primgr access to " +
                                 row.at(1) +
                                 ", which primgr does not need. Only the grantor can revoke that.",
                  .commands = {psql_command(host, row.at(2))}});
  }
  if (has_role && holds(host, database.superuser, role_is_current_sql)) return;
  plan.add(Action{has_role ? "Update the schema primgr, and revoke what the role does not need"
                           : "Create the database role primgr, and grant its privileges",
                  host.postgres.owner,
                  Run_Sql{.query = {database.superuser, role_script}, .script = "primgr.sql"}});
}

void compare_cluster_key(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  if (!host.agent.config.cluster_key_file.empty()) return plan.skip("the key is in a file");
  const bool has_schema = inputs.probes.has_role;
  if (inputs.is_witness()) {
    try {
      plan_key_copy(inputs, plan);
    } catch (const std::runtime_error& error) {
      plan.add(Task{.description = "The cluster key cannot be compared with the primary's: " +
                                   and_then(error.what(),
                                            "Run primgr --setup here again when the primary can "
                                            "be reached, or use cluster_key_file on all nodes."),
                    .commands = {setup_command(inputs)}});
    }
  } else if (has_schema && holds(host, database.superuser, has_key_sql)) {
    // The key is there.
  } else if (!database.in_recovery) {
    plan.add(Action{"Create the cluster key", host.postgres.owner,
                    Run_Sql{{database.superuser, create_key_sql}}});
  } else if (has_schema) {
    plan.add(task_for_primary(inputs, "The cluster key"));
  }
}

void compare_key_encryption(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  if (!host.agent.config.cluster_key_file.empty()) return plan.skip("the key is in a file");
  if (inputs.probes.registrations.empty())
    return plan.add(Unchecked{"the primary cannot be queried"});
  const Query_Result clients =
      host.try_query({inputs.primary_login(), unencrypted_clients_sql, {host.name()}});
  if (!clients.error.empty()) plan.add(Unchecked{without_passwords(clients.error)});
  if (clients.rows.empty()) return;
  Strings names;
  for (const Strings& row : clients.rows) names.push_back(row.at(0));
  plan.warnings.push_back("The cluster key reaches " + joined(names) +
                          " unencrypted, so anyone who reads the traffic can learn it. Enable SSL "
                          "in PostgreSQL and then rotate the key, or use cluster_key_file.");
}

}  // namespace primgr::ops
