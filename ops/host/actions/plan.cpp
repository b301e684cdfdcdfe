#include "ops/host/actions/plan.hpp"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/error.hpp"
#include "base/format.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/setting_files.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

namespace {

// At SIGHUP, repmgrd 5.2 to 5.5.2 copies the list of that setting onto its own end, for ever.
bool survives_reload(const Host& host) {
  return host.repmgr.conf.value("tablespace_mapping").empty();
}

// The unit that this file or drop-in defines. Empty: it is none of a unit.
std::string find_unit_of_file(const Host& host, const std::string& path) {
  constexpr std::string_view directory = "/etc/systemd/system/";
  if (!path.starts_with(directory)) return {};
  std::filesystem::path name = split(path.substr(directory.size()), '/').front();
  if (name.extension() == ".d") name = name.stem();
  if (name.extension() == ".service") name = name.stem();
  return name == "primgr@" ? host.agent.unit.name : name.string();
}

}  // namespace

Task Task::with_output() const {
  Task task = *this;
  if (joined(lines).contains(secret_mask))
    task.description += " Keep your own values in place of the stars.";
  if (!output.empty())
    task.description +=
        " The error is: " + without_passwords(output) + (output.ends_with('.') ? "" : ".");
  task.output.clear();
  return task;
}

Unchecked Unchecked::with_output() const {
  return {output.empty() ? reason : reason + ": " + without_passwords(output), requirement, kind};
}

Plan::Plan(const Host& host, Follow_Ups pending, Strings kept)
    : host_(host),
      due_(std::move(pending)),
      kept_(std::move(kept)),
      repmgr_settings_(host.repmgr.conf.settings) {}

bool Plan::is_kept(const std::string& path) const {
  return std::ranges::any_of(kept_, [&](const std::string& kept) {
    std::error_code error;
    return kept == path || kept == std::filesystem::path(path).filename() ||
           (kept.starts_with('/') && std::filesystem::equivalent(kept, path, error));
  });
}

bool Plan::add(Action action) {
  const Operation_Summary summary = summarize(action.operation);
  if (!summary.file.empty()) {
    const File_State file = host_.file(action.user, summary.file);
    if (!is_needed(action.operation, file)) return true;
    const bool edits_text = static_cast<bool>(edit_of(action.operation));
    if (edits_text && !file.error.empty()) {
      omission_ = file.error + ".";
      add(Unchecked{file.error});
      return false;
    }
    const bool is_left = is_kept(summary.file);
    if (is_left || (edits_text && !file.replaceable)) {
      Task task{action.description + ". " +
                    (is_left ? "The file is named with --keep, so make this change yourself."
                             : "The user " + action.user.name +
                                   " may not change the file, so make this change yourself."),
                {},
                summary.file,
                summary.lines};
      if (!summary.command.empty()) task.commands = {{action.user.name, summary.command}};
      omission_ = summary.file + ": " + task.description;
      add(std::move(task));
      return false;
    }
    const std::string unit = edits_text ? find_unit_of_file(host_, summary.file) : "";
    // The row server-start reports a unit that was invalid before.
    const bool was_invalid = unit == host_.postgres.unit.name && host_.postgres.unit.is_invalid;
    if (!unit.empty() && !was_invalid) unit_changes_.push_back({unit, summary.file, file.text});
  }
  due_.insert(action.needs.begin(), action.needs.end());
  if (action.completes) due_.erase(*action.completes);
  action.requirement = requirement_;
  actions_.push_back(std::move(action));
  return true;
}

void Plan::add(Task task) {
  task.requirement = requirement_;
  const auto on_other_nodes = std::ranges::find_if(tasks_, [&](const Task& other) {
    return !other.nodes.empty() && !task.nodes.empty() && other.description == task.description;
  });
  if (on_other_nodes == tasks_.end()) return tasks_.push_back(std::move(task));
  on_other_nodes->nodes.append_range(task.nodes);
}

void Plan::add(Unchecked unchecked) {
  unchecked.requirement = requirement_;
  unchecked_.push_back(std::move(unchecked));
}

void Plan::forget_never_tried() {
  std::erase_if(unchecked_, [](const Unchecked& unchecked) {
    return unchecked.kind == Unchecked::Kind::never_tried;
  });
}

void Plan::reload_systemd() {
  if (!is_due(Follow_Up::reload_systemd) || !host_.has_systemd) return;
  add(Action{"Reload the units of systemd",
             {},
             Control_Unit{.verb = {"daemon-reload"}, .changes = std::exchange(unit_changes_, {})},
             {},
             Follow_Up::reload_systemd});
}

void Plan::reload_postgres() {
  if (!is_due(Follow_Up::reload_postgres) || !host_.postgres.database) return;
  add(Action{"Reload the configuration of PostgreSQL",
             host_.postgres.owner,
             Run_Sql{{host_.postgres.database->superuser, "SELECT pg_reload_conf()"}},
             {},
             Follow_Up::reload_postgres});
}

void Plan::reload_repmgrd() {
  if (!is_due(Follow_Up::restart_repmgrd) || host_.repmgrd.pid == 0) return;
  if (!survives_reload(host_))
    return restart_repmgrd(host_.repmgrd.unit.exists && !host_.repmgrd.is_stray);
  add(Action{"Reload the configuration of repmgrd",
             host_.postgres.owner,
             Reload_Process{host_.repmgrd.pid},
             {},
             Follow_Up::restart_repmgrd});
}

void Plan::restart_repmgrd(bool has_unit) {
  const Repmgrd& repmgrd = host_.repmgrd;
  const User& owner = host_.postgres.owner;
  const auto restarts = [](const Action& action) {
    return action.completes == Follow_Up::restart_repmgrd;
  };
  if (std::ranges::any_of(actions_, restarts)) return;
  if (!has_unit) {
    const std::string pid = std::to_string(repmgrd.pid);
    const std::string stop = "kill " + pid + " && tail -f /dev/null --pid=" + pid + "; ";
    const std::string program =
        repmgrd.program.empty() ? host_.postgres.bindir + "/repmgrd" : repmgrd.program;
    add(Task{.description =
                 "No service manages repmgrd. Start or restart it now, and start it at each boot.",
             .commands = {{owner.name, (repmgrd.pid ? stop : "") +
                                           quote_command({program, "-f", host_.repmgr.conf_path,
                                                          "--daemonize"})}}});
    return;
  }
  if (repmgrd.is_stray) {
    add(Action{"Stop the repmgrd that was started outside its service",
               owner,
               End_Process{repmgrd.pid},
               {Follow_Up::restart_repmgrd}});
  }
  add(Action{repmgrd.pid ? "Restart repmgrd" : "Start repmgrd",
             {},
             Control_Unit{{"restart"}, repmgrd.unit.name},
             {},
             Follow_Up::restart_repmgrd});
  add(Action{"Wait until repmgrd is running", owner, Wait_For_Repmgrd{}});
}

void Plan::set_server_setting(const std::string& description, const std::string& name,
                              const std::string& value, const Follow_Ups& needs) {
  const Postgres& postgres = host_.postgres;
  if (!postgres.database || postgres.database->allows_alter_system()) {
    add(Action{description, postgres.owner,
               Alter_System{local_login(host_), postgres.data_directory, name, value}, needs});
    return;
  }
  const std::string file = auto_conf_path(postgres.data_directory);
  add(Action{description, postgres.owner, Set_Keys{file, Syntax::repmgr, {{name, value}}}, needs});
}

void Plan::reset_server_settings(const Settings& defaults) {
  for (const auto& [path, key] : find_overrides(host_, defaults)) {
    add(Action{"Remove " + key + ", so that its default applies", host_.postgres.owner,
               Remove_Key{path, Syntax::repmgr, key}});
  }
}

bool Plan::set_repmgr_keys(const std::string& description,
                           const std::vector<std::pair<std::string, std::string>>& settings) {
  const Repmgr& repmgr = host_.repmgr;
  std::map<std::string, std::vector<std::pair<std::string, std::string>>> by_file;
  for (const auto& [key, value] : settings) {
    if (repmgr.conf.value(key) == value) continue;
    const auto source = repmgr.conf.files.find(key);
    const std::string& path = source == repmgr.conf.files.end() ? repmgr.conf_path : source->second;
    if (value.size() > longest_repmgr_value) {
      throw Input_Error(
          formatted("{} in {} would have {} bytes with primgr's part, and repmgr accepts only {}. "
                    "Nothing was "
                    "changed. Shorten the value, for example by moving a command into a script",
                    key, path, value.size(), longest_repmgr_value));
    }
    by_file[path].emplace_back(key, value);
  }
  bool are_all_set = true;
  for (const auto& [path, keys] : by_file) {
    const bool is_set = add(Action{description,
                                   repmgr.editor,
                                   Set_Keys{path, Syntax::repmgr, keys},
                                   {Follow_Up::restart_repmgrd}});
    are_all_set = are_all_set && is_set;
    if (!is_set) continue;
    for (const auto& [key, value] : keys) repmgr_settings_[key] = value;
  }
  return are_all_set;
}

std::string describe_repmgrd_reload(const Host& host) {
  return survives_reload(host)
             ? "reload repmgrd"
             : "restart repmgrd (with tablespace_mapping, a reload makes it take all memory)";
}

Typed_Command psql_command(const Host& host, const std::string& statement) {
  Strings arguments = {"psql", "-X", "-q", "-d", host.repmgr.database};
  const Conninfo_Values& socket = host.postgres.socket;
  if (!socket.empty() &&
      socket != Conninfo_Values{{"host", "/var/run/postgresql"}, {"port", "5432"}}) {
    arguments.insert(arguments.end(), {"-h", socket.at("host"), "-p", socket.at("port")});
  }
  arguments.insert(arguments.end(), {"-c", statement});
  return {host.postgres.owner.name, quote_command(arguments)};
}

}  // namespace primgr::ops
