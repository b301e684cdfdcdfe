#include "ops/host/inspection/logins.hpp"

#include "base/text.hpp"
#include "ops/host/inspection/repmgrd_process.hpp"
#include "ops/host/inspection/server.hpp"

namespace primgr::ops {

namespace {

// Keeps the values that `environment` has already.
void add_libpq_variables(const Environment& source, Environment& environment) {
  for (const auto& variable : source) {
    if (variable.first.starts_with("PG")) environment.insert(variable);
  }
}

bool names_same_role(Conninfo_Values one, Conninfo_Values other) {
  return one["user"] == other["user"] && one["service"] == other["service"];
}

}  // namespace

Environment repmgr_environment(const Host& host) {
  Environment environment = host.passwords;
  add_libpq_variables(host.repmgrd.environment, environment);
  return environment;
}

std::vector<Login> socket_logins(const Host& host, const Conninfo_Values& socket) {
  Login as_owner{host.postgres.owner, socket, host.passwords};
  as_owner.conninfo["dbname"] = host.repmgr.database;
  Login as_repmgr = as_owner;
  as_owner.conninfo["user"] = host.postgres.owner.name;
  const Login by_conninfo = login_by(host, host.repmgr.conf.conninfo);
  for (const auto& [keyword, value] : by_conninfo.conninfo) {
    if (keyword == "user" || keyword.starts_with("pass")) as_repmgr.conninfo[keyword] = value;
  }
  as_repmgr.has_repmgrs_role = as_repmgr.conninfo.contains("user");

  // pg_hba.conf must admit the conninfo, but may refuse that role on the socket, and log that.
  std::vector<Login> substitutes = {by_conninfo};
  if (as_repmgr.has_repmgrs_role) substitutes.push_back(as_repmgr);
  // The password may be in repmgrd's environment, and its process ID takes such a login.
  as_owner.substitutes = as_repmgr.substitutes = [substitutes, path = host.repmgr.conf_path] {
    std::vector<Login> logins = substitutes;
    const Environment of_repmgrd = find_repmgrd_environment(logins.front().user, path);
    for (Login& login : logins) add_libpq_variables(of_repmgrd, login.environment);
    return logins;
  };
  return {as_owner, as_repmgr};
}

Login local_login(const Host& host) {
  if (host.postgres.database) return host.postgres.database->superuser;
  // Without a socket, libpq would choose one, which may be that of another server.
  if (const Conninfo_Values socket = find_socket(host); !socket.empty()) {
    Login as_owner = socket_logins(host, socket).front();
    if (host.try_query({as_owner}).logged_in) return as_owner;
  }
  Login as_repmgr = login_by(host, host.repmgr.conf.conninfo);
  as_repmgr.is_provisional = true;
  return as_repmgr;
}

Login login_by(const Host& host, const std::string& conninfo) {
  Login login{host.postgres.owner, conninfo_values(conninfo), repmgr_environment(host)};
  login.has_repmgrs_role =
      names_same_role(login.conninfo, conninfo_values(host.repmgr.conf.conninfo));
  // Without these, a client that waits for data from a lost host waits for two hours.
  login.conninfo.insert({{"keepalives_idle", "10"}, {"keepalives_interval", "2"}});
  return login;
}

Login login_at(const Host& host, const Node& address) {
  return redirected(login_by(host, host.repmgr.conf.conninfo), address);
}

Login redirected(Login login, const Node& address) {
  login.conninfo["host"] = address.host.empty() ? address.name : address.host;
  login.conninfo["port"] = std::to_string(address.port);
  login.conninfo.erase("hostaddr");
  if (!address.hostaddr.empty()) login.conninfo["hostaddr"] = address.hostaddr;
  return login;
}

Login replication_login(const Host& host, const std::string& conninfo, const std::string& user) {
  Login login = login_by(host, conninfo);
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

Query slot_creation(const Login& replication, const std::string& slot) {
  return {replication, "CREATE_REPLICATION_SLOT \"" + joined(split(slot, '"'), "\"\"") +
                           "\" PHYSICAL RESERVE_WAL"};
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
