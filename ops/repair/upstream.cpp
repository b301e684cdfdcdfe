#include "ops/repair/upstream.hpp"

#include <filesystem>

#include "base/text.hpp"
#include "ops/host/saved_nodes.hpp"
#include "ops/host/shell_words.hpp"

namespace primgr::ops {

namespace {

constexpr const char* upstream_facts =
    "SELECT node_id, conninfo, repluser, (SELECT system_identifier FROM pg_control_system()),"
    " current_setting('server_version_num')::int / 10000,"
    " left(pg_walfile_name(pg_current_wal_lsn()), 8),"
    " EXISTS (SELECT FROM repmgr.nodes WHERE node_id = $2::int AND node_name = $3)"
    " FROM repmgr.nodes WHERE node_name = $1 AND type = 'primary' AND active";

// The WAL that is written while a base backup runs, at the least.
constexpr std::uintmax_t wal_for_backup = 48 << 20;

std::string user_of(const Login& login) {
  const auto user = login.conninfo.find("user");
  return user == login.conninfo.end() ? login.user.name : user->second;
}

// repmgr builds primary_conninfo from the upstream's row.
Login replication_login(const Host& host, const std::string& conninfo, const std::string& user) {
  Login login{host.postgres.owner, conninfo_values(conninfo), repmgr_environment(host)};
  login.conninfo.erase("passfile");
  login.conninfo.erase("application_name");
  login.conninfo["user"] = user;
  login.conninfo["replication"] = "true";
  // So that libpq finds the same line of a password file as the WAL receiver.
  login.conninfo["dbname"] = "replication";
  if (const std::string passfile = host.repmgr.conf.value("passfile"); !passfile.empty()) {
    login.conninfo["passfile"] = passfile;
  }
  return login;
}

// Where this host keeps a tablespace that has that location on the primary.
std::string local_tablespace(const Host& host, const std::string& oid, const std::string& source) {
  const std::string link = host.postgres.data_directory + "/pg_tblspc/" + oid;
  std::string existing = inspect_file(host.postgres.owner, link).link;
  if (!existing.empty()) return existing;
  const std::string mapping = host.repmgr.conf.value("tablespace_mapping");
  return mapping.starts_with(source + "=") ? mapping.substr(source.size() + 1) : source;
}

// Empty: the WAL is in the data directory.
std::string local_wal_directory(const Host& host) {
  const Postgres& postgres = host.postgres;
  if (!postgres.wal_directory.empty()) {
    return std::filesystem::path(postgres.data_directory) / postgres.wal_directory;
  }
  const auto options = split_commands(host.repmgr.conf.value("pg_basebackup_options"));
  for (const Strings& words : options.value_or(std::vector<Strings>())) {
    for (std::size_t i = 0; i < words.size(); ++i) {
      if (words[i].starts_with("--waldir=")) return words[i].substr(words[i].find('=') + 1);
      if (words[i] == "--waldir" && i + 1 < words.size()) return words[i + 1];
    }
  }
  return {};
}

void add_sizes(const Upstream& upstream, Data_Areas& areas, Repair_Plan& plan) {
  constexpr const char* sql = "SELECT oid, pg_tablespace_size(oid) FROM pg_tablespace";
  const Query_Result sizes = run_queries({{upstream.login, sql}}, 10min).front();
  if (!sizes.error.empty()) plan.unchecked.push_back("the size of the data: " + sizes.error);
  for (const Strings& row : sizes.rows) {
    const auto own = std::ranges::find(areas, row.at(0), &Data_Area::oid);
    Data_Area& area = own == areas.end() ? areas.front() : *own;
    area.needed += whole_number<std::uintmax_t>(row.at(1)).value_or(0);
  }
  const auto wal = std::ranges::find(areas, Data_Area::Kind::wal, &Data_Area::kind);
  (wal == areas.end() ? areas.front() : *wal).needed += wal_for_backup;
}

}  // namespace

Login login_to(const Repair_Context& context, const Node_Status& node) {
  const Host& host = context.host;
  if (const Server_Evidence* server = context.evidence.find(node.row.name)) {
    return login_at(host, server->node);
  }
  throw Repair_Error("No server that " + host.name() + " can reach lists " + node.row.name +
                     " in repmgr.nodes, so its address is not known. If that node is right, add "
                     "it to " +
                     saved_nodes_path(host.agent) + ".");
}

Upstream connect_upstream(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Node_Status& node = *context.advice.other;
  Upstream upstream{node.row.name};
  const std::string& name = upstream.name;
  upstream.login = login_to(context, node);
  const std::string hint = ". Check pg_hba.conf on " + name + ", and the password in ~" +
                           host.postgres.owner.name + "/.pgpass on " + host.name() + ".";

  const Query_Result role = run_queries({{upstream.login, "SELECT pg_is_in_recovery()"}}).front();
  if (!role.error.empty()) {
    throw Repair_Error("Cannot log in to " + name + " as " + user_of(upstream.login) + ": " +
                       role.error + hint);
  }
  if (role.rows != Rows{{"f"}}) throw Repair_Error("The server of " + name + " is a standby.");
  const Rows rows = run_query({upstream.login,
                               upstream_facts,
                               {name, std::to_string(host.repmgr.conf.node_id), host.name()}});
  if (rows.size() != 1) {
    throw Repair_Error("repmgr.nodes on " + name + " does not name it as the primary.");
  }
  const Strings& row = rows.front();
  upstream.id = row.at(0);
  upstream.replication = replication_login(host, row.at(1), row.at(2));
  upstream.system_identifier = row.at(3);
  upstream.version = whole_number(row.at(4)).value_or(0);
  upstream.timeline = whole_number(row.at(5), 16).value_or(0);
  upstream.lists_this_node = row.at(6) == "t";

  const Query_Result replication = run_queries({{upstream.replication}}).front();
  if (!replication.logged_in) {
    throw Repair_Error("Cannot log in to " + name + " for replication as " + row.at(2) + ": " +
                       replication.error + hint);
  }
  plan.checks.push_back(name + (node.is_primary() ? " is the primary and has a quorum"
                                                  : " accepts writes, and needs this node's vote"));
  plan.checks.push_back("login to " + name + " as " + user_of(upstream.login) +
                        ", and for replication as " + row.at(2));
  return upstream;
}

Data_Areas find_data_areas(const Host& host, const Upstream& upstream, Repair_Plan& plan) {
  Data_Areas areas = {{Data_Area::Kind::data, host.postgres.data_directory}};
  if (const std::string wal = local_wal_directory(host); !wal.empty()) {
    areas.push_back({Data_Area::Kind::wal, wal});
  }
  constexpr const char* tablespaces =
      "SELECT oid, location FROM pg_tablespace, pg_tablespace_location(oid) AS location"
      " WHERE location LIKE '/%' ORDER BY oid";
  for (const Strings& row : run_query({upstream.login, tablespaces})) {
    areas.push_back({Data_Area::Kind::tablespace, local_tablespace(host, row.at(0), row.at(1)),
                     row.at(0), row.at(1), "PG_" + std::to_string(upstream.version) + "_"});
  }
  const Strings problem =
      call_as(host.postgres.owner, [&] { return Strings{find_unusable_area(areas)}; });
  if (!problem.at(0).empty()) {
    throw Repair_Error("This host cannot take the data of " + upstream.name + ": " + problem.at(0) +
                       ".");
  }
  Strings names;
  for (const Data_Area& area : areas) names.push_back(area.directory);
  plan.checks.push_back(host.postgres.owner.name + " can write to " + joined(names));
  add_sizes(upstream, areas, plan);
  return areas;
}

std::string conninfo_argument(const Login& login) {
  Strings settings;
  for (const auto& [keyword, value] : login.conninfo) {
    if (keyword.ends_with("password") || keyword.ends_with("secret")) continue;
    if (keyword == "replication" || value.empty()) continue;
    const std::string escaped = joined(split(joined(split(value, '\\'), "\\\\"), '\''), "\\'");
    settings.push_back(keyword + "=" + (is_word(value, "_-./,:") ? value : "'" + escaped + "'"));
  }
  return joined(settings, " ");
}

Environment environment_of(const Login& login) {
  Environment environment = login.environment;
  const auto password = login.conninfo.find("password");
  if (password != login.conninfo.end()) environment["PGPASSWORD"] = password->second;
  return environment;
}

}  // namespace primgr::ops
