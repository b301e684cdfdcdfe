// The parts of inspect_host() about repmgr: its configuration, its program, and repmgrd.

#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/inspection/inspect.hpp"
#include "ops/host/inspection/repmgrd_process.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/host/server_files/edits.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/host/system/unit_environment.hpp"

namespace primgr::ops {

namespace {

// The user who is to read a repmgr.conf: the server's owner, who runs repmgr. If the file belongs
// to root, only the line with the data directory is looked at in order to find that user.
User find_conf_reader(const std::string& path) {
  uid_t owner = control_of(path).owner;
  if (owner == 0) {
    const File_State file = inspect_file({}, path);
    const std::string value =
        find_setting(file.text.value_or(""), Syntax::repmgr, "data_directory").value_or("");
    std::string_view quoted = value;
    if (value.starts_with('\'')) owner = control_of(take_quoted(quoted, true)).owner;
  }
  if (owner != 0) return user_with_id(owner);
  if (const std::optional<User> usual = find_user("postgres")) return *usual;
  throw Input_Error(path +
                    ": its data_directory belongs to no user but root, so it is no server's");
}

Repmgr_Conf read_conf_as(const User& reader, const std::string& path) {
  const Strings values = call_as(reader, [&] {
    const Repmgr_Conf conf = read_repmgr_conf(path);
    Strings triples;
    for (const auto& [key, value] : conf.settings) {
      triples.insert(triples.end(), {key, value, conf.files.at(key)});
    }
    return triples;
  });
  Repmgr_Conf conf;
  for (std::size_t i = 0; i + 2 < values.size(); i += 3) {
    conf.settings[values[i]] = values[i + 1];
    conf.files[values[i]] = values[i + 2];
  }
  conf.copy_named_settings();
  return conf;
}

// Whoever controls primgr.conf or repmgr.conf chooses what is run as the server's owner.
void check_control(const Host& host) {
  const std::string& path = host.repmgr.conf_path;
  const User& owner = host.postgres.owner;
  const uid_t data_owner = control_of(host.repmgr.conf.data_directory).owner;
  if (data_owner != 0 && data_owner != owner.uid) {
    const std::string name = user_with_id(data_owner).name;
    throw Input_Error(
        formatted("{} is controlled by {}, but its data_directory by {}: give the file and its "
                  "directory to root or to {}",
                  path, owner.name, name, name));
  }
  const uid_t config_owner = control_of(host.agent.config_path).owner;
  if (config_owner != 0 && config_owner != owner.uid &&
      !std::ranges::contains(find_repmgr_confs(), path)) {
    throw Input_Error(host.agent.config_path + " sets repmgr_conf, but is controlled by " +
                      user_with_id(config_owner).name + ": give it to root");
  }
}

// Root may change the files only if nobody else could have named one of them in an include.
User find_conf_editor(const Host& host) {
  const bool belongs_to_root = control_of(host.repmgr.conf_path).root_only &&
                               std::ranges::all_of(host.repmgr.conf.files, [](const auto& entry) {
                                 return control_of(entry.second).root_only;
                               });
  return belongs_to_root ? User() : host.postgres.owner;
}

std::string pgdg_bindir(const Host& host) {
  return "/usr/pgsql-" + std::to_string(host.postgres.version) + "/bin";
}

// Two hard links count as two files, because a change replaces only one of them.
std::string find_other_conf(const Host& host, int pid) {
  const std::string named = read_repmgrd_conf(pid);
  if (named.empty() || named == host.repmgr.conf_path) return {};
  const User& owner = host.postgres.owner;
  const std::string resolved = resolve_links(owner, named);
  return resolved.empty() || resolved == resolve_links(owner, host.repmgr.conf_path) ? "" : named;
}

void read_repmgrd_process(Host& host) {
  const std::optional<Database_Facts>& database = host.postgres.database;
  if (!database) return;
  const int pid = database->repmgrd_pid;
  const auto process = inspect_process_of(host.postgres.owner, pid);
  if (!process || process->name != "repmgrd") return;
  Repmgrd& repmgrd = host.repmgrd;
  repmgrd.pid = pid;
  repmgrd.age = process->age;
  repmgrd.other_conf = find_other_conf(host, pid);
  repmgrd.environment = read_process_environment(host.postgres.owner, pid);
}

// What a stopped repmgrd would get, without the values that only a shell could work out.
// `defaults`: the text of /etc/default/repmgrd.
void read_configured_environment(Repmgrd& repmgrd, const std::string& defaults) {
  Unit_Environment of_unit = read_unit_environment(repmgrd.unit);
  repmgrd.environment = std::move(of_unit.variables);
  repmgrd.is_environment_incomplete = of_unit.is_incomplete;
  if (repmgrd.origin != Repmgrd::Origin::debian) return;
  constexpr std::string_view keyword = "export ";
  for (const std::string& line : split(defaults, '\n')) {
    if (!line.starts_with(keyword)) continue;
    const std::string name(trimmed(line.substr(0, line.find('=')).substr(keyword.size())));
    if (const auto value = shell_variable(defaults, name)) repmgrd.environment[name] = *value;
  }
}

// A unit of the administrator's that starts repmgrd, with this repmgr.conf unless it names none.
std::string find_administrators_unit(const Host& host) {
  std::error_code error;
  std::string found;
  for (const auto& entry : std::filesystem::directory_iterator("/etc/systemd/system", error)) {
    if (entry.path().extension() != ".service" || entry.is_symlink(error)) continue;
    for (const std::string& line : split(inspect_file({}, entry.path()).text.value_or(""), '\n')) {
      if (!line.starts_with("ExecStart=") || !line.contains("/repmgrd")) continue;
      if (line.contains(host.repmgr.conf_path)) return entry.path().stem();
      if (host.agent.instance.empty() && !line.contains(".conf")) {
        found = entry.path().stem();
      }
    }
  }
  return found;
}

// A packaged unit runs one repmgrd. It belongs to the cluster that it is configured for; if there
// is none, to that of primgr.service.
bool is_for_this_cluster(const Host& host, const std::string& configured) {
  std::error_code error;
  if (std::filesystem::equivalent(configured, host.repmgr.conf_path, error)) return true;
  return host.agent.instance.empty() && !std::filesystem::exists(configured, error);
}

}  // namespace

Repmgr_Conf read_repmgr_conf_as_owner(const std::string& path) {
  const std::string absolute = std::filesystem::absolute(path);
  if (geteuid() != 0) return read_repmgr_conf(path);
  // A file of root that the server's owner cannot read is not in use by repmgr.
  const bool is_roots = control_of(absolute).owner == 0;
  if (is_roots &&
      (!find_user("postgres") || !inspect_file(find_conf_reader(absolute), absolute).text)) {
    return read_repmgr_conf(path);
  }
  return read_conf_as(find_conf_reader(absolute), absolute);
}

void inspect_repmgr_conf(Host& host) {
  const Config& config = host.agent.config;
  const bool is_configured = !config.repmgr_conf.empty();
  Strings reasons;
  for (const std::string& path :
       is_configured ? Strings{config.repmgr_conf} : find_repmgr_confs()) {
    try {
      const User reader = find_conf_reader(path);
      Repmgr_Conf conf = read_conf_as(reader, std::filesystem::absolute(path));
      if (!is_configured && config.has_conninfo &&
          is_server_of(conf, config.node.conninfo) == false) {
        continue;
      }
      host.postgres.owner = reader;
      host.repmgr.conf_path = std::filesystem::absolute(path);
      host.repmgr.conf = std::move(conf);
      break;
    } catch (const Input_Error& error) {
      reasons.emplace_back(error.what());
    }
  }
  if (host.repmgr.conf_path.empty()) {
    const Strings in_use = list_confs_of_repmgrd();
    throw Input_Error("found no repmgr.conf with a node_name" +
                      (reasons.empty() ? "" : " (" + joined(reasons, "; ") + ")") +
                      (in_use.empty() ? "" : ", but repmgrd runs with " + listed(in_use)) +
                      ": set repmgr_conf in " + host.agent.config_path +
                      " to the file with which this node is registered in repmgr");
  }
  check_control(host);
  host.postgres.data_directory = host.repmgr.conf.data_directory;
  host.repmgr.editor = find_conf_editor(host);
  host.repmgr.database = conninfo_values(local_conninfo(host.repmgr.conf.conninfo))["dbname"];
}

void inspect_repmgr_programs(Host& host) {
  Repmgr& repmgr = host.repmgr;
  repmgr.pgdg_program = find_program(pgdg_bindir(host) + "/repmgr", true);
  const std::string in_path = find_program("repmgr", false);
  repmgr.is_in_path = !in_path.empty();
  // With PGDG's RPMs each version has its own program, and the PATH may lead to another one.
  repmgr.program = !repmgr.pgdg_program.empty() ? repmgr.pgdg_program
                   : repmgr.is_in_path          ? in_path
                                                : host.postgres.bindir + "/repmgr";
  if (!host.is_rehearsal) {
    const Program_Result version = run_program(host.postgres.owner, {repmgr.program, "--version"});
    if (version.succeeded()) repmgr.version = split(one_line(version.output), ' ').back();
  }
  host.repmgrd.program = find_program(pgdg_bindir(host) + "/repmgrd", true);
  if (host.repmgrd.program.empty()) host.repmgrd.program = find_program("repmgrd", true);
}

void inspect_repmgrd(Host& host) {
  using Origin = Repmgrd::Origin;
  read_repmgrd_process(host);
  Repmgrd& repmgrd = host.repmgrd;
  if (!host.has_systemd) return;

  Unit running = repmgrd.pid ? unit_of_process(repmgrd.pid) : Unit();
  // The server's owner chooses that process, and could choose one in any unit.
  const bool is_its_process =
      running.main_pid == repmgrd.pid || running.user == host.postgres.owner.name;
  if (!is_its_process || !running.command.contains("repmgrd")) running = {};

  const std::string version = std::to_string(host.postgres.version), pgdg = "repmgr-" + version;
  const auto exists = [](const std::string& path) { return access(path.c_str(), F_OK) == 0; };
  const std::string defaults = inspect_file({}, "/etc/default/repmgrd").text.value_or("");
  // Recent versions of systemd no longer run init scripts.
  const bool runs_init_scripts =
      !host.has_systemd || exists("/lib/systemd/system-generators/systemd-sysv-generator");
  const bool has_init_script = runs_init_scripts && exists("/etc/init.d/repmgrd") &&
                               !exists("/etc/systemd/system/repmgrd.service") &&
                               !exists("/lib/systemd/system/repmgrd.service");
  const std::string pgdg_conf = "/etc/repmgr/" + version + "/repmgr.conf";

  std::string name = running.name.empty() ? find_administrators_unit(host) : running.name;
  if (!name.empty() && name != pgdg && !(name == "repmgrd" && has_init_script)) {
    repmgrd.origin = Origin::administrator;
  } else if (exists("/usr/lib/systemd/system/" + pgdg + ".service") &&
             (name == pgdg || host.agent.instance.empty() || host.repmgr.conf_path == pgdg_conf)) {
    repmgrd.origin = Origin::pgdg;
    name = pgdg;
  } else if (has_init_script &&
             is_for_this_cluster(host, shell_variable(defaults, "REPMGRD_CONF").value_or(""))) {
    repmgrd.origin = Origin::debian;
    name = "repmgrd";
  } else if (name.empty()) {
    const bool is_first = host.agent.instance.empty();
    name = !is_first         ? "repmgrd-" + host.agent.instance
           : has_init_script ? "repmgrd-primgr"
                             : "repmgrd";
  }
  repmgrd.unit = running.name == name ? running : inspect_unit(name);
  if (repmgrd.origin == Origin::none && repmgrd.unit.exists) repmgrd.origin = Origin::administrator;
  if (repmgrd.pid == 0) read_configured_environment(repmgrd, defaults);

  // Debian's init script knows its process by a file.
  const bool is_in_pid_file =
      repmgrd.origin == Origin::debian && repmgrd.unit.active &&
      inspect_file({}, "/run/repmgrd.pid").text == std::to_string(repmgrd.pid) + "\n";
  repmgrd.is_stray = repmgrd.pid != 0 && running.name.empty() && !is_in_pid_file;
}

}  // namespace primgr::ops
