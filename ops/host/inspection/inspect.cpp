// inspect_host(), and its part about primgr itself.

#include "ops/host/inspection/inspect.hpp"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <set>

#include "base/error.hpp"
#include "base/text.hpp"
#include "config/installation.hpp"
#include "ops/host/inspection/logins.hpp"

namespace primgr::ops {

namespace {

std::string config_path_of(const std::string& config_file) {
  return config_file.empty() ? default_config_path
                             : std::filesystem::absolute(config_file).lexically_normal().string();
}

std::string make_stamp() {
  std::string stamp = print_time().substr(0, std::string_view("2026-12-25T21:51:53").size());
  std::erase_if(stamp, [](char c) { return c == '-' || c == ':'; });
  return stamp;
}

// Whether primgr.service belongs to another cluster than that of `host`.
bool default_unit_serves_other_cluster(const Host& host) try {
  return inspect_configuration("").repmgr.conf_path != host.repmgr.conf_path;
} catch (const std::runtime_error&) {
  return false;  // it has no cluster
}

bool is_instance_config(const std::filesystem::path& path) {
  return path.parent_path() == "/etc/primgr" && path.extension() == ".conf";
}

// /etc/primgr/NAME.conf belongs to primgr@NAME. A file in another place belongs to primgr.service
// if that already uses it, or if it is for the same cluster; else to an instance of its name.
std::string find_instance(const Host& host) {
  const std::filesystem::path path = host.agent.config_path;
  if (path == default_config_path) return {};
  if (is_instance_config(path)) return path.stem();
  const bool is_in_use = inspect_unit(primgr_name).command.contains(" " + path.string() + " ");
  if (is_in_use) return {};
  const bool has_own_port = host.agent.config.listen.port != Config().listen.port;
  return has_own_port || default_unit_serves_other_cluster(host) ? path.stem() : "";
}

Strings find_other_units(const std::string& own) {
  Strings names;
  std::error_code error;
  for (const auto& entry :
       std::filesystem::directory_iterator("/etc/systemd/system/multi-user.target.wants", error)) {
    const std::string name = entry.path().stem();
    if (name != own && (name == primgr_name || name.starts_with("primgr@"))) names.push_back(name);
  }
  return names;
}

// systemd is asked only if the file exists.
Unit inspect_own_unit(const std::string& stem, const std::string& instance,
                      const std::string& suffix) {
  const std::string name = stem + (instance.empty() ? "" : "-" + instance) + suffix;
  const bool has_file = access(("/etc/systemd/system/" + full_unit_name(name)).c_str(), F_OK) == 0;
  return has_file ? inspect_unit(name) : Unit{name};
}

std::optional<User> find_daemon_user(const Agent& agent) {
  if (agent.unit.exists) return find_user(agent.unit.user.empty() ? "root" : agent.unit.user);
  // A daemon that is started by hand owns its state. Only root's configuration may name another
  // user in this way, since the daemon's login is tried as that user.
  const Config& config = agent.config;
  const std::string& state =
      config.state_directory.empty() ? config.state_file : config.state_directory;
  const uid_t owner = state.empty() ? 0 : control_of(state).owner;
  if (owner != 0 && (agent.config_editor.is_root() || agent.config_editor.uid == owner)) {
    return user_with_id(owner);
  }
  return find_user(primgr_name);
}

// The unit of a package or of `make install` names the user primgr, whether or not the server
// admits that user.
bool has_only_package_user(const Host& host) {
  const Agent& agent = host.agent;
  const std::optional<Database_Facts>& database = host.postgres.database;
  const std::string own_unit = agent.instance.empty() ? "/etc/systemd/system/primgr.service"
                                                      : "/etc/systemd/system/primgr@.service";
  const bool is_shipped = agent.is_packaged || access(own_unit.c_str(), F_OK) != 0;
  return is_shipped && agent.unit.user == primgr_name && !agent.config.has_conninfo && database &&
         !database->has_daemon_role;
}

// The state directories of a host's clusters are nested, so their daemons have to share a user.
User choose_health_check_user(const Host& host) {
  const Agent& agent = host.agent;
  for (const std::string& name : agent.unit.active ? Strings() : agent.other_units) {
    const Unit other = inspect_unit(name);
    if (const auto user = other.active ? find_user(other.user) : std::nullopt) return *user;
  }
  const bool keeps_user = agent.unit.exists && agent.daemon_user && !has_only_package_user(host);
  return keeps_user ? *agent.daemon_user : host.postgres.owner;
}

// Until the daemon's user exists, nobody stands in.
bool daemon_can_read(const Host& host) {
  const std::string& path = host.repmgr.conf_path;
  if (host.is_hidden_from_service(path)) return false;
  // --setup moves the daemon of the health check to its own user.
  const Agent& agent = host.agent;
  const bool keeps_user =
      host.installs_health_check || !agent.unit.exists ||
      (has_been_set_up(agent.config_path) && agent.unit.user != host.postgres.owner.name);
  const User reader =
      (keeps_user ? agent.daemon_user : find_user(primgr_name)).value_or(user_with_id(nobody));
  return call_all({{reader, [&] { return Strings{read_repmgr_conf(path).node_name}; }}})
      .front()
      .error.empty();
}

// The directories that ProtectHome= hides.
bool is_conf_in_home(const Host& host) {
  std::set<std::string> paths = {host.repmgr.conf_path};
  for (const auto& [key, file] : host.repmgr.conf.files) paths.insert(file);
  const auto is_in_home = [](const std::string& path) {
    return path.starts_with("/home/") || path.starts_with("/root/");
  };
  return std::ranges::any_of(paths, [&](const std::string& path) {
    return is_in_home(path) || is_in_home(resolve_links(host.postgres.owner, path));
  });
}

void inspect_beyond_configuration(Host& host) {
  host.stamp = make_stamp();
  host.has_systemd = has_systemd();
  host.systemctl = find_program("systemctl", true);
  host.has_sudo = !find_program("sudo", true).empty() && !find_program("visudo", true).empty();
  host.has_dpkg = !find_program("dpkg", true).empty();
  inspect_postgres(host);
  inspect_data_directory(host);
  inspect_repmgr_programs(host);
  inspect_agent(host);
  inspect_repmgrd(host);
  // While repmgrd is stopped, the password of its role may be only in its unit.
  if (host.postgres.refuses_repmgr && repmgr_environment(host) != host.passwords) {
    host.postgres.refuses_repmgr = false;
    inspect_postgres(host);
    inspect_repmgrd(host);
  }
}

}  // namespace

Config inspect_config(const std::string& config_file) {
  const std::string path = config_path_of(config_file);
  const File_State file = inspect_file(controller_of(path), path);
  if (!file.exists && config_file.empty()) return {};
  if (!file.exists) throw Input_Error(path + ": cannot read it: No such file or directory");
  if (!file.text) throw Input_Error(file.error);
  Config config = parse_config(*file.text, path);
  config.file = path;
  return config;
}

std::string find_agent_unit(const std::string& config_file) {
  const std::filesystem::path path = config_path_of(config_file);
  const std::string instance = "primgr@" + path.stem().string();
  const bool is_enabled =
      path != default_config_path && std::ranges::contains(find_other_units(""), instance);
  return (is_instance_config(path) || is_enabled) && is_safe_unit_name(instance) ? instance
                                                                                 : primgr_name;
}

void inspect_agent(Host& host) {
  Agent& agent = host.agent;
  agent.instance = find_instance(host);
  const std::string unit = agent.instance.empty() ? primgr_name : "primgr@" + agent.instance;
  agent.unit = inspect_unit(unit);
  agent.other_units = find_other_units(unit);
  agent.rejoin_timer = inspect_own_unit("primgr-rejoin", agent.instance, ".timer");
  agent.rehearsal_timer = inspect_own_unit("primgr-rehearsal", agent.instance, ".timer");
  agent.has_system_user = find_user(primgr_name).has_value();
  agent.daemon_user = find_daemon_user(agent);
  for (const std::string directory : {"/usr/lib", "/lib"}) {
    const File_State file = inspect_file({}, directory + "/systemd/system/primgr.service");
    for (const std::string& line : split(file.text.value_or(""), '\n')) {
      if (!line.starts_with("ExecStart=")) continue;
      agent.is_packaged = true;
      agent.program = line.substr(line.find('=') + 1);
    }
  }
  if (host.installs_health_check) agent.daemon_user = choose_health_check_user(host);
  if (host.is_rehearsal) return;  // the rest is only for --setup
  agent.watch_service = inspect_own_unit("primgr-watch", agent.instance, "");
  std::error_code error;
  agent.own_program = std::filesystem::read_symlink("/proc/self/exe", error);
  agent.is_in_private_directory =
      control_of(std::filesystem::path(agent.own_program).parent_path()).root_only;
  agent.is_installed = have_same_contents("/proc/self/exe", agent.program);
  const int pid = agent.unit.main_pid;
  agent.runs_old_program =
      pid != 0 && !have_same_contents("/proc/" + std::to_string(pid) + "/exe", agent.program);
  host.repmgr.is_readable_by_daemon = daemon_can_read(host);
  host.repmgr.is_in_home = is_conf_in_home(host);
}

Host inspect_configuration(const std::string& config_file) {
  Host host;
  host.agent.config_path = config_path_of(config_file);
  host.agent.config = inspect_config(config_file);
  host.agent.config_editor = controller_of(host.agent.config_path);
  host.is_root = geteuid() == 0;
  for (const char* name : {"PGPASSWORD", "PGPASSFILE"}) {
    if (const char* value = getenv(name)) host.passwords[name] = value;
  }
  inspect_repmgr_conf(host);
  return host;
}

Host inspect_host(const std::string& config_file, bool is_rehearsal) {
  Host host = inspect_configuration(config_file);
  host.is_rehearsal = is_rehearsal;
  inspect_beyond_configuration(host);
  return host;
}

Host inspect_host_without_login(const std::string& config_file) {
  Host host = inspect_configuration(config_file);
  host.avoids_own_server = true;
  inspect_beyond_configuration(host);
  return host;
}

Host inspect_host_for_health_check(const std::string& config_file) {
  Host host = inspect_configuration(config_file);
  host.installs_health_check = true;
  inspect_beyond_configuration(host);
  return host;
}

}  // namespace primgr::ops
