#include "ops/host/logins.hpp"

#include "base/text.hpp"
#include "ops/host/server.hpp"

namespace primgr::ops {

Environment repmgr_environment(const Host& host) {
  Environment environment = host.passwords;
  for (const auto& variable : host.repmgrd.environment) {
    if (variable.first.starts_with("PG")) environment.insert(variable);
  }
  return environment;
}

std::vector<Login> socket_logins(const Host& host, const Conninfo_Values& socket) {
  Login as_owner{host.postgres.owner, socket, host.passwords};
  as_owner.conninfo["dbname"] = host.repmgr.database;
  Login as_repmgr = as_owner;
  as_owner.conninfo["user"] = host.postgres.owner.name;
  for (const auto& [keyword, value] : conninfo_values(host.repmgr.conf.conninfo)) {
    if (keyword == "user" || keyword.starts_with("pass")) as_repmgr.conninfo[keyword] = value;
  }
  return {as_owner, as_repmgr};
}

Login local_login(const Host& host) {
  if (host.postgres.database) return host.postgres.database->superuser;
  // Without a socket, libpq would choose one, which may be that of another server.
  if (const Conninfo_Values socket = find_socket(host); !socket.empty()) {
    Login as_owner = socket_logins(host, socket).front();
    if (host.try_query({as_owner}).logged_in) return as_owner;
  }
  return login_by(host, host.repmgr.conf.conninfo);
}

Login login_by(const Host& host, const std::string& conninfo) {
  Login login{host.postgres.owner, conninfo_values(conninfo), repmgr_environment(host)};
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
