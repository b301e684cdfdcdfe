#include "ops/repair/upstream.hpp"

#include <filesystem>
#include <ranges>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/steps.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/repair/basebackup_options.hpp"

namespace primgr::ops {

namespace {

constexpr const char* upstream_facts =
    "SELECT node_id, conninfo, repluser, (SELECT system_identifier FROM pg_control_system()),"
    " current_setting('server_version_num')::int / 10000,"
    " left(pg_walfile_name(pg_current_wal_lsn()), 8),"
    " EXISTS (SELECT FROM repmgr.nodes WHERE node_id = $2::int AND node_name = $3),"
    " (SELECT rolsuper OR rolreplication FROM pg_roles WHERE rolname = current_user),"
    " current_setting('data_checksums')"
    " FROM repmgr.nodes WHERE node_name = $1 AND type = 'primary' AND active";

// Where this host keeps a tablespace that has that location on the primary.
std::string local_tablespace(const Host& host, const std::string& oid, const std::string& source) {
  const std::string link = host.postgres.data_directory + "/pg_tblspc/" + oid;
  std::string existing = host.file(host.postgres.owner, link).link;
  if (!existing.empty()) return existing;
  const std::string old_part = joined(split(source, '='), "\\=") + "=";
  for (std::string mapping : split(host.repmgr.conf.value("tablespace_mapping"), '\n')) {
    if (!mapping.starts_with(old_part)) continue;
    for (std::size_t at = 0; (at = mapping.find("\\=", old_part.size())) != std::string::npos;)
      mapping.erase(at, 1);
    return mapping.substr(old_part.size());
  }
  return source;
}

// Empty: the WAL is in the data directory.
std::string local_wal_directory(const Host& host) {
  const Postgres& postgres = host.postgres;
  if (!postgres.wal_directory.empty()) {
    return std::filesystem::path(postgres.data_directory) / postgres.wal_directory;
  }
  return read_basebackup_options(host.repmgr.conf).wal_directory;
}

// The sentence that tells the operator how to give that repair the address of its target.
std::string ask_for_address(const Advice& advice) {
  const Step step = make_step(advice);
  if (!step.address.empty()) return "Run `" + step.command + "`.";
  return advice.fill("Name {other} and the HOST:PORT of its PostgreSQL after --repair ") +
         find_repair(advice.repair)->name + ".";
}

}  // namespace

std::string user_of(const Login& login) {
  const auto user = login.conninfo.find("user");
  return user == login.conninfo.end() ? login.user.name : user->second;
}

Login login_to(const Repair_Context& context, const Node_Status& node) {
  const Host& host = context.host;
  if (const Server_Evidence* server = context.evidence.find(node.row.name)) {
    return login_at(host, server->node);
  }
  const Advice& advice = context.advice;
  const bool can_be_typed = takes_address(advice.repair) && &node == advice.other;
  throw Plan_Error(formatted(
      "No server that {} can reach lists {} in repmgr.nodes, so its address is not known.{}",
      host.name(), node.row.name, can_be_typed ? " " + ask_for_address(advice) : ""));
}

Upstream connect_upstream(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Node_Status& node = *context.advice.other;
  Upstream upstream{node.row.name};
  const std::string& name = upstream.name;
  upstream.login = login_to(context, node);

  const Query_Result role = host.try_query({upstream.login, "SELECT pg_is_in_recovery()"});
  if (!role.error.empty()) {
    const bool is_guess = context.evidence.find(name)->node.host.empty() &&
                          !make_step(context.advice).address.empty();
    throw Plan_Error(formatted("Cannot log in to {} as {}: {}.{}", name, user_of(upstream.login),
                               role.error, is_guess ? " " + ask_for_address(context.advice) : ""));
  }
  if (role.rows != Rows{{"f"}}) throw Plan_Error("The server of " + name + " is a standby.");
  const Rows rows = host.query({upstream.login,
                                upstream_facts,
                                {name, std::to_string(host.repmgr.conf.node_id), host.name()}});
  if (rows.size() != 1) {
    throw Plan_Error("repmgr.nodes on " + name + " does not name it as the primary.");
  }
  const Strings& row = rows.front();
  upstream.id = row.at(0);
  upstream.replication = replication_login(host, row.at(1), row.at(2));
  upstream.conninfo_user = user_of(login_by(host, row.at(1)));
  upstream.system_identifier = row.at(3);
  upstream.version = whole_number(row.at(4)).value_or(0);
  upstream.timeline = whole_number(row.at(5), 16).value_or(0);
  upstream.lists_this_node = row.at(6) == "t";
  upstream.may_manage_slots = row.at(7) == "t";
  upstream.has_checksums = row.at(8) == "on";

  const Query_Result replication = host.try_query({upstream.replication});
  if (!replication.logged_in) {
    throw Plan_Error(formatted("Cannot log in to {} for replication as {}: {}.", name, row.at(2),
                               replication.error));
  }
  plan.checks.push_back(name + (node.is_primary() ? " is the primary and has a quorum"
                                                  : " accepts writes, and needs this node's vote"));
  plan.checks.push_back(formatted("login to {} as {}, and for replication as {}", name,
                                  user_of(upstream.login), row.at(2)));
  return upstream;
}

void warn_of_lost_checksums(const Host& host, const Upstream& upstream, Plan& plan) {
  const std::optional<Control_Data>& control = host.postgres.data.control;
  if (!control || !control->has_checksums || upstream.has_checksums) return;
  plan.warnings.push_back("This turns data checksums off on " + host.name() + ", because " +
                          upstream.name + " has none.");
}

Data_Areas find_data_areas(const Host& host, const Upstream& upstream) {
  Data_Areas areas = {{Data_Area::Kind::data, host.postgres.data_directory}};
  if (const std::string wal = local_wal_directory(host); !wal.empty()) {
    areas.push_back({Data_Area::Kind::wal, wal});
  }
  constexpr const char* tablespaces =
      "SELECT oid, location FROM pg_tablespace, pg_tablespace_location(oid) AS location"
      " WHERE location LIKE '/%' ORDER BY oid";
  for (const Strings& row : host.query({upstream.login, tablespaces})) {
    areas.push_back({Data_Area::Kind::tablespace, local_tablespace(host, row.at(0), row.at(1)),
                     row.at(0), row.at(1), "PG_" + std::to_string(upstream.version) + "_"});
  }
  return areas;
}

Area_Survey check_data_areas(const Host& host, const Upstream& upstream, const Data_Areas& areas,
                             const Keep_Request& request, Plan& plan) {
  const User& owner = host.postgres.owner;
  Area_Survey survey = host.survey(owner, areas, request);
  if (!survey.unusable.empty()) {
    throw Plan_Error("This host cannot take the data of " + upstream.name + ": " + survey.unusable +
                     ".");
  }
  if (survey.needs_spare_home) {
    const std::string spare = spare_home(owner.uid);
    if (!host.is_root) {
      throw Plan_Error(owner.name +
                       " has no directory outside the server's data in which the repair "
                       "can keep files. Run it as root, which creates " +
                       spare + ".");
    }
    plan.add(Action{
        "Create a directory for the files that the repair keeps",
        {},
        Run_Program{{"install", "-d", "-m", "700", "-o", std::to_string(owner.uid), spare}}});
  }
  const auto names =
      areas | std::views::transform(&Data_Area::directory) | std::ranges::to<Strings>();
  plan.checks.push_back(host.postgres.owner.name + " can write to " + joined(names));
  return survey;
}

}  // namespace primgr::ops
