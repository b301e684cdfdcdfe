#include "ops/setup/unit_changes.hpp"

#include <algorithm>
#include <filesystem>
#include <map>
#include <optional>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "config/unit_file.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/primgr_unit.hpp"

namespace primgr::ops {

namespace {

struct Daemon_Arguments {
  std::string config = {};  // the value of --config; empty: there is none
  Strings others = {};
};

// Recognizes only primgr itself with the daemon's options, in words that mean nothing to systemd.
std::optional<Daemon_Arguments> parse_daemon_arguments(const std::string& command) {
  const Strings names = {"--config",    "-c", "--listen",     "-l",
                         "--log-level", "-L", "--log-format", "-F"};
  Strings words = split(one_line(command), ' ');
  const auto is_plain = [](const std::string& word) { return is_word(word, "/_.@+-=:*[]"); };
  if (!std::ranges::all_of(words, is_plain) || !words[0].starts_with('/') ||
      !words[0].ends_with("/primgr")) {
    return std::nullopt;
  }
  Daemon_Arguments arguments;
  for (std::size_t i = 1; i < words.size(); ++i) {
    Strings option = words[i].starts_with("--") ? split(words[i], '=') : Strings{words[i]};
    if (option.size() == 1 && ++i < words.size()) option.push_back(words[i]);
    if (option.size() != 2 || !std::ranges::contains(names, option[0])) return std::nullopt;
    if (option[0] != "--config" && option[0] != "-c") {
      arguments.others.append_range(option);
    } else if (is_safe_path(option[1])) {
      arguments.config = std::filesystem::path(option[1]).lexically_normal();
    } else {
      return std::nullopt;
    }
  }
  return arguments;
}

std::string arguments_drop_in_path(const Agent& agent) {
  return drop_in_directory(agent) + "/config.conf";
}

// The unit file in force, unless it is a package's. Ours overrides that of `make install`.
std::string find_present_unit(const Host& host) {
  const std::string own = unit_path(host.agent), other = make_install_unit_path(host.agent);
  return host.agent.is_packaged || host.file({}, own).exists ? own : other;
}

// The ExecStart that is in force.
struct Start_Line {
  std::string file = {};  // empty: it is that of a package, or there is none
  std::optional<Daemon_Arguments> arguments = Daemon_Arguments();  // none: it is not recognized
};

// From the files, because systemd prints the command without its quotes, and has not yet loaded
// what an interrupted run has written.
Start_Line find_start_line(const Host& host) {
  const Agent& agent = host.agent;
  // systemd applies drop-ins in the order of their names.
  std::map<std::string, std::string> files = {{"", find_present_unit(host)},
                                              {"config.conf", arguments_drop_in_path(agent)}};
  for (const std::string& path : agent.unit.drop_ins)
    files.emplace(std::filesystem::path(path).filename(), path);
  Start_Line start;
  for (const auto& [name, path] : files) {
    for (auto [key, value] : list_unit_settings(host.file({}, path).text.value_or(""))) {
      if (key != "ExecStart") continue;
      if (const std::size_t at = value.find("/%i."); at != value.npos)
        value.replace(at + 1, 2, agent.instance);
      start = {path, parse_daemon_arguments(value)};
    }
  }
  return start;
}

// Whether a login or the access to a key may depend on the setting. primgr's own units have none.
bool may_carry_credentials(const Unit_Setting& setting) {
  const std::string& key = setting.first;
  return key.contains("Environment") || key.contains("Credential") || key == "SupplementaryGroups";
}

// Other values may contain a secret.
std::string print_unit_setting(const Unit_Setting& setting) {
  return setting.first + "=" + (is_word(setting.second, "/_.-") ? setting.second : "...");
}

}  // namespace

void require_config_of_service(const Host& host) {
  const Agent& agent = host.agent;
  const auto [file, arguments] = find_start_line(host);
  const std::string config = arguments ? arguments->config : "";
  if (!has_usual_config(agent) || config.empty() || config == agent.config_path) return;
  const std::filesystem::path own = agent.config_path;
  if ((own.parent_path() / host.file({}, own).link).lexically_normal() == config) return;
  // With --config, a file in that directory would be taken for another cluster's.
  const bool can_be_named = !config.starts_with("/etc/primgr/");
  throw Input_Error(
      "the service reads " + config + ", as ExecStart in " + file + " says, and not " +
      agent.config_path + ". " +
      (can_be_named ? "Run this command with --config " + config + ", or make " : "Make ") +
      agent.config_path + " a symbolic link to that file");
}

bool plan_unit_arguments(const Host& host, bool is_replaced, Plan& plan) {
  const Agent& agent = host.agent;
  const auto [file, arguments] = find_start_line(host);
  const std::string own_file = arguments_drop_in_path(agent), unit_file = find_present_unit(host);
  const bool reads_config =
      has_usual_config(agent) ||
      (arguments ? arguments->config == agent.config_path
                 : agent.unit.command.contains(" " + agent.config_path + " "));
  if (reads_config && (file != unit_file || !is_replaced)) return true;

  if (!file.empty() && file != unit_file && file != own_file) {
    throw Input_Error(
        formatted("ExecStart in {} does not name {}. Give it the argument --config {}", file,
                  agent.config_path, agent.config_path));
  }
  // The unit of several clusters passes its arguments to all of them.
  const bool is_shared = file == unit_file && !agent.instance.empty();
  if (!arguments || (is_shared && !arguments->others.empty())) {
    throw Input_Error(formatted(
        "the arguments of ExecStart in {} would be lost, so nothing was changed. Run `systemctl "
        "edit {}`, and put an empty `ExecStart=` and then that line into the section [Service], "
        "with {} as the program. Or delete the file, if you do not need it",
        file, is_shared ? "primgr@" : agent.unit.name, agent.program));
  }
  if (has_usual_config(agent) && arguments->others.empty()) return true;
  return plan.add(Action{arguments->others.empty()
                             ? "Let the service read " + agent.config_path
                             : "Keep the arguments of the service in a drop-in",
                         {},
                         Write_File{own_file, arguments_drop_in(agent, arguments->others)},
                         {Follow_Up::reload_systemd, Follow_Up::restart_primgr}});
}

void require_no_lost_variables(const Host& host, const Plan& plan) {
  for (const Action& action : plan.actions()) {
    std::string path = summarize(action.operation).file;
    if (!path.starts_with("/etc/systemd/system/primgr")) continue;
    const std::filesystem::path unit = path.substr(0, path.find(".service"));
    if (path == unit_path(host.agent)) path = find_present_unit(host);
    const auto settings = list_unit_settings(host.file({}, path).text.value_or(""));
    const auto* written = std::get_if<Write_File>(&action.operation);
    const auto kept = list_unit_settings(written ? written->contents : "");
    const auto lost = std::ranges::find_if(settings, [&](const Unit_Setting& setting) {
      return may_carry_credentials(setting) && !std::ranges::contains(kept, setting);
    });
    if (lost == settings.end()) continue;
    throw Input_Error(
        formatted("{} has {}=, which would be lost, so nothing was changed. Move each such line "
                  "into the section [Service] of a drop-in, with `systemctl edit {}`",
                  path, lost->first, unit.filename().string()));
  }
}

void note_lost_unit_settings(const Host& host, Plan& plan) {
  const auto list_compared = [](const std::string& text) {
    std::vector<Unit_Setting> settings = list_unit_settings(text);
    std::erase_if(settings, [](const Unit_Setting& setting) {
      return setting.first == "User" || setting.first == "ExecStart" ||
             (setting.first == "ExecReload" && setting.second.contains(" --check-config"));
    });
    return settings;
  };
  const std::string path = find_present_unit(host);
  const auto present = list_compared(host.file({}, path).text.value_or(""));
  const auto shipped = list_compared(unit_text(host.agent));
  if (present.empty() || present == shipped) return;
  Strings lost;
  for (const Unit_Setting& setting : present) {
    if (!std::ranges::contains(shipped, setting)) lost.push_back(print_unit_setting(setting));
  }
  plan.note(formatted(
      "Warning: {} has been edited, or is that of another version, and is replaced{}. Put your own "
      "changes into a drop-in, with `systemctl edit {}`.",
      path, lost.empty() ? "" : " by a unit without " + listed(lost), host.agent.unit.name));
}

}  // namespace primgr::ops
