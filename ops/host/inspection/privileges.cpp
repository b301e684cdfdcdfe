#include "ops/host/inspection/privileges.hpp"

#include "base/text.hpp"

namespace primgr::ops {

namespace {

constexpr const char* denied_functions_sql = R"(
SELECT signature FROM pg_roles, unnest(string_to_array($2, ';')) AS signature
WHERE rolname = coalesce(nullif($1, '')::name, current_user)
  AND NOT has_function_privilege(oid, signature, 'EXECUTE'))";

constexpr const char* denied_checkpoint_sql = R"(
SELECT rolname FROM pg_roles WHERE rolname = coalesce(nullif($1, '')::name, current_user)
  AND NOT rolsuper AND pg_has_role(oid, to_regrole('pg_checkpoint')::oid, 'USAGE') IS NOT TRUE)";

}  // namespace

Strings rewind_functions() {
  return {"pg_ls_dir(text, boolean, boolean)", "pg_stat_file(text, boolean)",
          "pg_read_binary_file(text)", "pg_read_binary_file(text, bigint, bigint, boolean)"};
}

Strings partial_record_functions() {
  return {"pg_switch_wal()", "pg_ls_archive_statusdir()",
          "pg_read_binary_file(text, bigint, bigint, boolean)"};
}

Strings find_denied_functions(const Host& host, const Login& login, const std::string& role,
                              const Strings& functions) {
  Strings denied;
  for (const Strings& row :
       host.query({login, denied_functions_sql, {role, joined(functions, ";")}})) {
    denied.push_back(row.at(0));
  }
  return denied;
}

bool may_run_checkpoint(const Host& host, const Login& login, const std::string& role) {
  return host.query({login, denied_checkpoint_sql, {role}}).empty();
}

}  // namespace primgr::ops
