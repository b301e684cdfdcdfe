#include "ops/repair/server.hpp"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <thread>

#include "base/text.hpp"
#include "ops/repair/data_files.hpp"
#include "ops/repair/logs.hpp"

namespace primgr::ops {

namespace {

// The lines of postmaster.pid, as in PostgreSQL's pidfile.h.
constexpr std::size_t port_line = 3;
constexpr std::size_t socket_line = 4;
constexpr std::size_t status_line = 7;

std::string pid_file_of(const Host& host) {
  return host.postgres.data_directory + "/postmaster.pid";
}

Strings read_pid_file(const Host& host) {
  return split(inspect_file(host.postgres.owner, pid_file_of(host)).text.value_or(""), '\n');
}

// Whether systemd is to start and stop the server. It is not if repmgr.conf has a command of the
// administrator's that does something else.
bool is_controlled_by_unit(const Host& host) {
  const Unit& unit = host.postgres.unit;
  const std::string command = host.repmgr.conf.value("service_start_command");
  const bool is_equivalent = command.empty() || command.find(unit.name) != std::string::npos ||
                             command.find("pg_ctlcluster") != std::string::npos;
  return geteuid() == 0 && unit.exists && is_equivalent;
}

std::vector<int> children_of(int pid) {
  std::vector<int> children;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", error)) {
    const auto child = whole_number(entry.path().filename().string());
    if (!child) continue;
    std::ifstream status(entry.path() / "status");
    for (std::string line; std::getline(status, line);) {
      if (line == "PPid:\t" + std::to_string(pid)) children.push_back(*child);
    }
  }
  return children;
}

// Sent as the owner, who chose the process ID by writing postmaster.pid.
void signal_server(const Host& host, int pid, int signal) {
  do_as(host.postgres.owner, [&] {
    if (signal == SIGKILL) {
      for (const int child : children_of(pid)) kill(child, signal);
    }
    kill(pid, signal);
  });
}

// A server that had to be killed leaves the same traces as one that crashed. This empty file tells
// them apart. It has the modification time of postmaster.opts, which every start rewrites, so it
// applies to one run of the server, whoever starts the next.
std::string stop_mark_of(const Host& host) {
  return host.postgres.data_directory + "/primgr-stopped";
}

std::filesystem::file_time_type last_start_of(const Host& host) {
  return std::filesystem::last_write_time(host.postgres.data_directory + "/postmaster.opts");
}

// A failure is ignored: a disk that hangs must not prevent the stop, and prevents a rewind anyway.
void mark_stop(const Host& host) {
  const auto mark = [&] {
    std::ofstream(stop_mark_of(host)).close();
    std::filesystem::last_write_time(stop_mark_of(host), last_start_of(host));
    return Strings();
  };
  call_all({{host.postgres.owner, mark}}, 3s);
}

bool has_stop_mark(const Host& host) {
  const auto compare = [&] {
    const bool is_marked =
        std::filesystem::exists(stop_mark_of(host)) &&
        std::filesystem::last_write_time(stop_mark_of(host)) == last_start_of(host);
    return is_marked ? Strings{"marked"} : Strings();
  };
  return !call_as(host.postgres.owner, compare).empty();
}

// A fast shutdown, then an immediate one, then SIGKILL. `patience`: for the fast shutdown.
void stop_server(const Host& host, Time patience) {
  const int pid = find_postmaster(host);
  if (pid == 0) return;
  mark_stop(host);
  // The unit is stopped first, so that systemd does not restart the server. Its own timeout may be
  // infinite, so this does not wait for it.
  if (geteuid() == 0 && host.postgres.unit.exists) {
    run_program({}, {"systemctl", "stop", "--no-block", host.postgres.unit.name + ".service"});
  }
  for (const auto& [signal, limit] :
       {std::pair<int, Time>(SIGINT, patience), std::pair<int, Time>(SIGQUIT, 7s),
        std::pair<int, Time>(SIGKILL, 30s)}) {
    signal_server(host, pid, signal);
    if (holds_within(limit, [&] { return !inspect_process(pid); })) return;
  }
  throw Repair_Error("PostgreSQL does not end even after SIGKILL, so its disk probably hangs.");
}

bool accepts_connections(const Host& host) {
  const Strings lines = read_pid_file(host);
  if (lines.size() <= status_line) return false;
  const std::string_view status = trimmed(lines[status_line]);
  return status == "ready" || status == "standby";
}

// Why a server that has just ended may have done so, as far as this host can see it.
std::string explain_failed_start(const Host& host) {
  const auto find_full_directory = [&] {
    constexpr std::uintmax_t wal_segment = 16 << 20;
    const std::string& data = host.postgres.data_directory;
    for (const std::string& directory : {data, data + "/pg_wal"}) {
      std::error_code error;
      const std::uintmax_t available = std::filesystem::space(directory, error).available;
      if (!error && available < wal_segment) return Strings{directory};
    }
    return Strings();
  };
  const Strings full = call_as(host.postgres.owner, find_full_directory);
  if (full.empty()) return "PostgreSQL does not start; the end of its log says why.";
  return "PostgreSQL does not start, and the file system of " + full.front() +
         " is full. Enlarge it or free some space, but delete nothing in pg_wal.";
}

void start_server(const Host& host, const User& user, const Strings& command) {
  // Crash recovery may take long, and a start command may give up before it has finished.
  constexpr Time longest_start = 1h;
  do_as(host.postgres.owner, [&] { std::filesystem::remove(stop_mark_of(host)); });
  const Program_Result started = run_program(user, command, {}, longest_start);
  const bool has_settled = holds_within(
      longest_start, [&] { return find_postmaster(host) == 0 || accepts_connections(host); });
  if (has_settled && find_postmaster(host) != 0) return;
  const std::string log = server_log(host);
  fail_with_log(
      has_settled ? explain_failed_start(host) : "PostgreSQL is still starting after an hour.",
      log.empty() ? last_lines(started.output) : log);
}

// The real path and the owner of the first file or directory near the top of the data directory
// that another user owns. Empty if there is none.
Strings find_foreign_file(const std::string& data, uid_t owner) {
  for (const char* name :
       {"", "/PG_VERSION", "/base", "/global", "/global/pg_control", "/pg_wal"}) {
    std::error_code error;
    const std::string path = std::filesystem::canonical(data + name, error);
    struct stat status {};
    if (!error && stat(path.c_str(), &status) == 0 && status.st_uid != owner) {
      return {path, std::to_string(status.st_uid)};
    }
  }
  return {};
}

}  // namespace

std::optional<Control_Data> parse_control_data(const std::string& output) {
  std::map<std::string, std::string> fields;
  for (const std::string& line : split(output, '\n')) {
    const std::size_t colon = line.find(':');
    if (colon != std::string::npos) fields[line.substr(0, colon)] = trimmed(line.substr(colon + 1));
  }
  Control_Data control;
  control.system_identifier = fields["Database system identifier"];
  if (control.system_identifier.empty()) return std::nullopt;
  const std::string& state = fields["Database cluster state"];
  if (state.starts_with("shut down")) control.shutdown = Control_Data::Shutdown::clean;
  control.was_in_recovery = state == "in archive recovery" || state == "shut down in recovery";
  // Until the first checkpoint after a promotion, only the second field has the new timeline.
  control.timeline =
      std::max(whole_number(fields["Latest checkpoint's TimeLineID"]).value_or(0),
               whole_number(fields["Min recovery ending loc's timeline"]).value_or(0));
  control.can_be_rewound = fields["wal_log_hints setting"] == "on" ||
                           whole_number(fields["Data page checksum version"]).value_or(0) != 0;
  return control;
}

std::optional<Control_Data> read_control_data(const Host& host) {
  const Program_Result result =
      run_program(host.postgres.owner,
                  {server_program(host, "pg_controldata"), "-D", host.postgres.data_directory},
                  {{"LC_ALL", "C"}});
  return result.succeeded() ? parse_control_data(result.output) : std::nullopt;
}

bool has_crashed(const Host& host) {
  const auto control = read_control_data(host);
  if (!control || control->shutdown == Control_Data::Shutdown::clean) return false;
  if (has_stop_mark(host)) return false;
  // An immediate shutdown is not clean either, but it removes postmaster.pid and exits with 0.
  // Debian's unit also removes that file after a crash.
  if (const Strings lines = read_pid_file(host); !lines.front().empty()) {
    // systemd kills a server whose shutdown takes too long.
    return lines.size() <= status_line || trimmed(lines[status_line]) != "stopping";
  }
  if (!host.postgres.unit.exists) return false;
  const Program_Result shown = ask_system({"systemctl", "show", "--property=ExecMainStatus",
                                           "--value", host.postgres.unit.name + ".service"});
  return whole_number(one_line(shown.output)).value_or(0) != 0;
}

std::string server_program(const Host& host, const std::string& name) {
  const std::string directories = host.postgres.bindir + ":" + host.repmgr.conf.value("pg_bindir");
  std::string path = find_program(name, false, directories);
  if (path.empty()) {
    throw Repair_Error("The program " + name + " was not found. Set pg_bindir in " +
                       host.repmgr.conf_path + ".");
  }
  return path;
}

int find_postmaster(const Host& host) {
  const int pid = whole_number(read_pid_file(host).front()).value_or(0);
  return pid > 1 && is_postmaster(host.postgres.owner, pid) ? pid : 0;
}

Login local_login(const Host& host) {
  if (host.postgres.database) return host.postgres.database->superuser;
  Login login{host.postgres.owner,
              {{"dbname", host.repmgr.database}, {"user", host.postgres.owner.name}}};
  if (const Strings lines = read_pid_file(host); lines.size() > socket_line) {
    login.conninfo["host"] = lines[socket_line];
    login.conninfo["port"] = lines[port_line];
  }
  if (run_queries({{login}}).front().logged_in) return login;
  // pg_hba.conf may not admit the owner itself.
  login.conninfo = conninfo_values(host.repmgr.conf.conninfo);
  return login;
}

void check_data_ownership(const Host& host, Repair_Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.data_directory.empty()) {
    throw Repair_Error(host.repmgr.conf_path + " has no data_directory.");
  }
  const Strings foreign = call_as(postgres.owner, [&] {
    return find_foreign_file(postgres.data_directory, postgres.owner.uid);
  });
  const std::string& owner = postgres.owner.name;
  // The server's owner chooses this path, and may replace any part of it with a link. So root does
  // not change its owner, and no command is suggested that would.
  if (!foreign.empty()) {
    const User other = user_with_id(whole_number<uid_t>(foreign.at(1)).value_or(0));
    throw Repair_Error(
        foreign.at(0) + " belongs to " + other.name + ", so PostgreSQL, which runs as " + owner +
        ", cannot use it. If these really are the server's files, make " + owner + " their owner.");
  }
  plan.checks.push_back(postgres.data_directory + " belongs to " + owner);
}

bool has_interrupted_rewind(const Host& host) {
  const auto look = [&] {
    const Work_Directory work(host.postgres.data_directory);
    return work.has_interrupted_rewind() ? Strings{"interrupted"} : Strings();
  };
  return !call_as(host.postgres.owner, look).empty();
}

void check_configuration(const Host& host, Repair_Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.config_file.empty()) {
    plan.unchecked.push_back("the configuration of PostgreSQL, because its file is not known");
    return;
  }
  const Program_Result parsed = run_program(
      postgres.owner, {server_program(host, "postgres"), "-C", "port", "-D",
                       postgres.data_directory, "-c", "config_file=" + postgres.config_file});
  if (!parsed.succeeded()) {
    fail_with_log("PostgreSQL rejects its configuration (" + postgres.config_file +
                      ", or a file that it includes).",
                  last_lines(parsed.output));
  }
  plan.checks.push_back("PostgreSQL accepts " + postgres.config_file);
}

void add_stop(const Host& host, Repair_Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (find_postmaster(host) != 0) {
    // A server that does not answer would not finish a fast shutdown either.
    const Time patience = run_queries({{local_login(host)}}).front().logged_in ? 2min : Time(3s);
    plan.stops_server = true;
    plan.steps.emplace_back(Procedure{"Stop PostgreSQL, by force if it does not shut down",
                                      postgres.owner,
                                      [&host, patience] { stop_server(host, patience); }});
    return;
  }
  const Strings stale =
      call_as(postgres.owner, [&] { return Strings{host.repmgr.conf.stale_pid_file()}; });
  if (stale.at(0).empty()) return;
  const auto remove = [&host] {
    if (find_postmaster(host) != 0) throw Repair_Error("PostgreSQL has been started meanwhile.");
    do_as(host.postgres.owner, [&] { std::filesystem::remove(pid_file_of(host)); });
  };
  plan.steps.emplace_back(Procedure{"Remove postmaster.pid, which names an unrelated process",
                                    postgres.owner,
                                    remove,
                                    {"rm", pid_file_of(host)}});
}

void add_immediate_stop(const Host& host, Repair_Plan& plan) {
  const auto stop = [&host] {
    // The signal comes first, because stopping the unit would begin a fast shutdown.
    if (const int pid = find_postmaster(host); pid != 0) signal_server(host, pid, SIGQUIT);
    stop_server(host, 7s);
  };
  plan.stops_server = true;
  plan.steps.emplace_back(
      Procedure{"Stop PostgreSQL immediately, without a checkpoint", host.postgres.owner, stop});
}

void add_stop_again(const Host& host, Repair_Plan& plan) {
  plan.steps.emplace_back(
      Procedure{"Stop PostgreSQL", host.postgres.owner, [&host] { stop_server(host, 2min); }});
}

void add_start(const Host& host, Repair_Plan& plan) {
  const bool by_unit = is_controlled_by_unit(host);
  const User user = by_unit ? User() : host.postgres.owner;
  // `start` would do nothing if systemd still takes the unit for active.
  const Strings command = by_unit ? Strings{"systemctl", "restart", host.postgres.unit.name}
                                  : host.repmgr_command({"node", "service", "--action=start"});
  plan.steps.emplace_back(Procedure{"Start PostgreSQL", user,
                                    [&host, user, command] { start_server(host, user, command); },
                                    command});
}

bool holds_within(Time limit, const std::function<bool()>& condition) {
  const Deadline deadline = std::chrono::steady_clock::now() + limit;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(200ms);
  }
  return true;
}

}  // namespace primgr::ops
