// The part of inspect_host() about PostgreSQL: its data directory, its unit and its database.

#include <algorithm>
#include <filesystem>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/inspection/inspect.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/rehearsal_marks.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/host/server_files/edits.hpp"
#include "ops/host/server_files/rewind_files.hpp"
#include "ops/host/system/session.hpp"
#include "ops/host/system/unit_environment.hpp"

namespace primgr::ops {

namespace {

// The lines of a file in the data directory; none if it cannot be read.
Strings data_file_lines(const Postgres& postgres, const char* name) {
  const File_State file = inspect_file(postgres.owner, postgres.data_directory + "/" + name);
  return file.text ? split(*file.text, '\n') : Strings();
}

void read_links(Postgres& postgres) {
  namespace fs = std::filesystem;
  const Strings targets = call_as(postgres.owner, [&] {
    const fs::path data = postgres.data_directory;
    std::error_code error;
    Strings found = {is_mount_point(data / "pg_wal") ? "pg_wal"
                                                     : fs::read_symlink(data / "pg_wal", error)};
    for (const auto& entry : fs::directory_iterator(data / "pg_tblspc", error)) {
      if (entry.is_symlink(error)) found.push_back(fs::read_symlink(entry, error));
    }
    return found;
  });
  postgres.wal_directory = targets.at(0);
  postgres.tablespaces.assign(targets.begin() + 1, targets.end());
  std::ranges::sort(postgres.tablespaces);
}

// postmaster.opts has the command line of the last start: the program, then each argument in double
// quotes.
void read_last_command_line(Postgres& postgres) {
  constexpr std::string_view config_option = "config_file=";
  const Strings lines = data_file_lines(postgres, "postmaster.opts");
  if (lines.empty()) return;
  const Strings parts = split(lines.front(), '"');
  postgres.bindir = std::filesystem::path(trimmed(parts.front())).parent_path();
  postgres.config_file = postgres.data_directory + "/postgresql.conf";
  for (const std::string& part : parts) {
    if (part.starts_with(config_option)) postgres.config_file = part.substr(config_option.size());
  }
}

// A server whose disk hangs must still be found, so that it can be stopped.
void read_data_directory(Postgres& postgres) {
  try {
    read_links(postgres);
  } catch (const std::runtime_error& error) {
    postgres.data.error = error.what();
    return;
  }
  const Strings version = data_file_lines(postgres, "PG_VERSION");
  if (!version.empty()) postgres.version = parse_pg_version(version.front());
  postgres.has_standby_signal =
      inspect_file(postgres.owner, postgres.data_directory + "/standby.signal").text.has_value();
  read_last_command_line(postgres);
}

// An empty, rewound or cloned data directory has no postmaster.opts. The packages' layouts still
// tell the version, the programs and the configuration file.
void complete_from_layout(Postgres& postgres) {
  namespace fs = std::filesystem;
  if (!postgres.bindir.empty()) return;
  std::error_code error;
  for (const auto& version : fs::directory_iterator("/etc/postgresql", error)) {
    for (const auto& cluster : fs::directory_iterator(version, error)) {
      const std::string file = cluster.path() / "postgresql.conf";
      const std::string text = inspect_file(postgres.owner, file).text.value_or("");
      if (find_setting(text, Syntax::repmgr, "data_directory") !=
          "'" + postgres.data_directory + "'") {
        continue;
      }
      postgres.config_file = file;
      postgres.version = whole_number(version.path().filename().string()).value_or(0);
    }
  }
  const Strings parts = split(postgres.data_directory, '/');
  if (postgres.version == 0 && postgres.data_directory.starts_with("/var/lib/pgsql/")) {
    postgres.version = whole_number(parts.at(4)).value_or(0);
  }
  const std::string version = std::to_string(postgres.version);
  for (const std::string& bindir :
       {"/usr/lib/postgresql/" + version + "/bin", "/usr/pgsql-" + version + "/bin"}) {
    if (fs::exists(bindir + "/postgres", error)) postgres.bindir = bindir;
  }
}

// The server logs each refused login, so a rehearsal begins with the one that has worked before.
Login find_superuser(const Host& host) {
  const std::string mark = "superuser", known = read_mark(host, mark);
  std::vector<Login> logins = socket_logins(host, host.postgres.socket);
  if (!known.empty() && known == logins.back().conninfo["user"]) std::ranges::reverse(logins);
  std::string why;
  for (Login& login : logins) {
    const Query_Result result = host.try_query({login, "SHOW is_superuser"});
    if (result.rows == Rows{{"on"}}) {
      write_mark(host, mark, login.conninfo["user"]);
      return login;
    }
    if (why.empty()) why = result.error.empty() ? "the role is not a superuser" : result.error;
  }
  throw std::runtime_error(
      formatted("the user {} cannot log in to the database {} as a superuser: {}",
                host.postgres.owner.name, host.repmgr.database, why));
}

// In the order of the daemon, and last as repmgr itself logs in.
Login find_reader_of_nodes(const Host& host) {
  std::vector<Login> logins = socket_logins(host, host.postgres.socket);
  logins.push_back(login_by(host, host.repmgr.conf.conninfo));
  std::string why;
  for (const Login& login : logins) {
    why = host.try_query({login, "SELECT count(*) FROM repmgr.nodes"}).error;
    if (why.empty()) return login;
  }
  throw Login_Error(
      formatted("the user {} cannot read repmgr.nodes, not even with the conninfo of {}: {}",
                host.postgres.owner.name, host.repmgr.conf_path, why));
}

Hba read_server_hba(const Host& host, const Database_Facts& facts) {
  // The server would read a FIFO or a device without end.
  const File_State hba = inspect_file(host.postgres.owner, facts.setting("hba_file"));
  if (!hba.text) {
    throw std::runtime_error(hba.exists ? hba.error
                                        : facts.setting("hba_file") + " does not exist");
  }
  return read_hba(run_query(hba_query(facts.superuser, primgr_name, host.is_rehearsal)),
                  primgr_name);
}

Database_Facts read_database(const Host& host) {
  Database_Facts facts{host.installs_health_check ? find_reader_of_nodes(host)
                                                  : find_superuser(host)};
  const Login& login = facts.superuser;
  const std::vector<Query_Result> results = run_queries(
      {{login, "SELECT pg_is_in_recovery(), to_regrole('primgr') IS NOT NULL"},
       {login, "SELECT name, setting, source = 'default' FROM pg_settings"},
       {login,
        "SELECT node_id, node_name, type, location, conninfo, repluser, upstream_node_id, active, "
        "priority FROM repmgr.nodes ORDER BY node_id"}});
  if (results[1].error.empty() && !results[2].logged_in) {
    throw Login_Error("cannot read repmgr.nodes: " + results[2].error);
  }
  for (const Query_Result& result : results) {
    if (!result.error.empty()) throw std::runtime_error("cannot query the server: " + result.error);
  }
  facts.in_recovery = results[0].rows.at(0).at(0) == "t";
  facts.has_daemon_role = results[0].rows.at(0).at(1) == "t";
  for (const Strings& row : results[1].rows) {
    facts.settings[row.at(0)] = {row.at(1), row.at(2) == "t"};
  }
  for (const Strings& row : results[2].rows) {
    const Node node{.id = whole_number(row.at(0)).value_or(0),
                    .name = row.at(1),
                    .site = row.at(3),
                    .type = row.at(2),
                    .active = row.at(7) == "t",
                    .priority = whole_number(row.at(8)).value_or(0),
                    .upstream = whole_number(row.at(6)).value_or(0)};
    facts.nodes.push_back({with_address(node, row.at(4)), row.at(4), row.at(5)});
  }
  if (!host.installs_health_check) facts.hba = read_server_hba(host, facts);
  // Only a privileged role sees shared_preload_libraries. Without the library, this finds no row.
  if (facts.preloads_repmgr() || !facts.settings.contains("shared_preload_libraries")) {
    const Rows rows =
        run_query({login, "SELECT repmgr.get_repmgrd_pid() WHERE repmgr.repmgrd_is_running()"});
    facts.repmgrd_pid = rows.empty() ? 0 : whole_number(rows[0].at(0)).value_or(0);
  }
  return facts;
}

// Debian keeps the configuration of a cluster in /etc/postgresql/VERSION/NAME.
std::string find_debian_cluster(const Postgres& postgres) {
  const Strings parts = split(postgres.config_file, '/');
  const bool is_cluster =
      parts.size() == 6 && postgres.config_file.starts_with("/etc/postgresql/") &&
      parts[3] == std::to_string(postgres.version) && is_safe_unit_name(parts[4]);
  if (!is_cluster) return {};
  // Another user's cluster is none that this owner may control.
  const uid_t owner = control_of(postgres.config_file).owner;
  return owner == postgres.owner.uid || owner == 0 ? parts[3] + "/" + parts[4] : "";
}

// The server's owner writes postmaster.pid, and so could name its process in any unit.
bool starts_postgres(const Unit& unit) {
  constexpr std::string_view prefix = "{ path=";
  if (!unit.command.starts_with(prefix)) return false;
  const std::string program = split(unit.command.substr(prefix.size()), ' ').front();
  const Strings names = {"postgres", "postmaster", "pg_ctl", "pg_ctlcluster"};
  return std::ranges::contains(names, std::filesystem::path(program).filename().string()) &&
         !find_program(program, true).empty();
}

// Red Hat's units take the data directory from PGDATA, which the administrator may override.
bool starts_this_server(const Unit& unit, const Postgres& postgres) {
  if (!starts_postgres(unit) || unit.user != postgres.owner.name) return false;
  const Strings words = split(unit.command, ' ');
  const auto option = std::ranges::find(words, "-D");
  const bool has_path = words.end() - option >= 2 && std::next(option)->starts_with('/');
  const std::string data =
      has_path ? *std::next(option) : read_unit_environment(unit).variables["PGDATA"];
  std::error_code is_missing;
  return std::filesystem::equivalent(data, postgres.data_directory, is_missing);
}

Unit find_server_unit(const Postgres& postgres) {
  Unit running = postgres.pid != 0 ? unit_of_process(postgres.pid) : Unit();
  if (running.main_pid == postgres.pid && starts_postgres(running)) return running;
  const std::string version = std::to_string(postgres.version);
  std::string name;
  if (!postgres.debian_cluster.empty()) {
    name = "postgresql@" + joined(split(postgres.debian_cluster, '/'), "-");
  } else if (postgres.data_directory == "/var/lib/pgsql/" + version + "/data") {
    name = "postgresql-" + version;
  } else {
    for (const std::string& usual : Strings{"postgresql-" + version, "postgresql"}) {
      if (Unit unit = inspect_unit(usual); starts_this_server(unit, postgres)) return unit;
    }
  }
  const Unit packaged = running.name == name ? running : inspect_unit(name);
  return packaged.exists ? packaged : Unit();
}

}  // namespace

void inspect_postgres(Host& host) {
  Postgres& postgres = host.postgres;
  while (postgres.data_directory.size() > 1 && postgres.data_directory.ends_with('/')) {
    postgres.data_directory.pop_back();
  }
  read_data_directory(postgres);
  complete_from_layout(postgres);
  postgres.pid = find_postmaster(host);
  if (postgres.pid != 0 && postgres.data.error.empty()) postgres.socket = find_socket(host);

  if (!postgres.data.error.empty()) {
    postgres.database_error =
        "the data directory " + postgres.data_directory + " cannot be read: " + postgres.data.error;
  } else if (postgres.pid == 0) {
    postgres.database_error = "no PostgreSQL runs in the data_directory of " +
                              host.repmgr.conf_path + " (" + postgres.data_directory + ")";
  } else if (host.avoids_own_server) {
    postgres.database_error = "PostgreSQL is not queried, because it must write no WAL";
  } else if (postgres.socket.empty()) {
    postgres.database_error = "PostgreSQL has no Unix socket: set unix_socket_directories";
  } else {
    try {
      postgres.database = read_database(host);
      postgres.config_file = postgres.database->setting("config_file");
    } catch (const Login_Error& error) {
      postgres.database_error = error.what();
      postgres.refuses_repmgr = true;
    } catch (const std::runtime_error& error) {
      postgres.database_error = error.what();
    }
  }
  postgres.debian_cluster = find_debian_cluster(postgres);
  postgres.unit = find_server_unit(postgres);
  postgres.environment = find_server_environment(postgres);

  // The database could name any file. Root changes only one that is what it is said to be.
  const std::filesystem::path hba = postgres.database ? postgres.database->setting("hba_file") : "";
  const bool belongs_to_root = hba.filename() == "pg_hba.conf" && control_of(hba).root_only;
  postgres.hba_editor = belongs_to_root ? User() : postgres.owner;
}

}  // namespace primgr::ops
