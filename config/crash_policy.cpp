#include "config/crash_policy.hpp"

#include <algorithm>
#include <filesystem>
#include <tuple>

#include "base/error.hpp"
#include "base/file.hpp"
#include "config/config.hpp"
#include "config/unit_file.hpp"

namespace primgr {

namespace {

constexpr std::string_view heading_start = "# Written by primgr for ";

// Empty if it cannot be read, as a drop-in that is masked by a link to /dev/null.
std::string read_unit_file(const std::string& path) try {
  return read_file(path);
} catch (const Input_Error&) {
  return {};
}

struct Server_Unit {
  std::string name;
  bool is_named_for_us = false, is_active = false;
};

// The units that have primgr's drop-in, except those of this host's other clusters. The drop-in of
// 3.1.0 has no heading, and a major upgrade leaves that of the old server behind.
std::vector<Server_Unit> list_server_units(const std::string& config_path,
                                           const std::string& root) {
  namespace fs = std::filesystem;
  std::vector<Server_Unit> units;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(root + "/etc/systemd/system", error)) {
    if (!fs::exists(entry.path() / crash_drop_in_name, error)) continue;
    const std::string text = read_unit_file(entry.path() / crash_drop_in_name);
    const bool has_heading = text.starts_with(heading_start);
    const std::string named =
        has_heading ? text.substr(0, text.find('\n')).substr(heading_start.size()) : "";
    if (has_heading && named != config_path && !fs::equivalent(named, config_path, error)) continue;
    const fs::path service = entry.path().stem();
    // systemd keeps this link for the journal while the unit is active.
    const bool is_active =
        fs::is_symlink(root + "/run/systemd/units/invocation:" + service.string(), error);
    units.push_back({service.stem(), has_heading, is_active});
  }
  return units;
}

}  // namespace

std::optional<Time> Crash_Policy::restart_delay() const {
  constexpr Time default_delay = 100ms;
  if (restart != Restart::after_crash || is_oneshot) return std::nullopt;
  return delay.value_or(default_delay);
}

Crash_Policy parse_crash_policy(const std::vector<std::string>& texts) {
  using enum Crash_Policy::Restart;
  std::vector<Unit_Setting> settings;
  for (const std::string& text : texts) settings.append_range(list_unit_settings(text));
  Crash_Policy policy;
  std::string restart;
  bool is_forced = false, is_prevented = false, has_stop_command = false;
  for (const auto& [key, value] : settings) {
    // These lists add up, and an empty value resets them.
    const auto extend = [&](bool& list, bool is_listed) {
      list = !value.empty() && (list || is_listed);
    };
    if (key == "RestartForceExitStatus") extend(is_forced, value.contains("KILL"));
    if (key == "RestartPreventExitStatus") extend(is_prevented, value.contains("KILL"));
    if (key == "ExecStop") extend(has_stop_command, !value.starts_with('-'));
    if (key == "Restart") restart = value;
    if (key == "RestartSec" && parse_time_span(value)) policy.delay = parse_time_span(value);
    if (key == "OOMPolicy") policy.sets_oom_policy = true;
    if (key == "Type") policy.is_oneshot = value == "oneshot";
  }
  // In systemd's order of precedence.
  if (restart == "no" || restart == "on-success" || restart == "on-watchdog")
    policy.restart = never;
  if (restart == "always" || restart == "on-failure" || is_forced) policy.restart = after_crash;
  if (is_prevented) policy.restart = never;
  // The postmaster ends with status 0, but ExecStop= then finds no server, and fails.
  policy.undoes_stop = restart == "always" || (restart == "on-failure" && has_stop_command);
  return policy;
}

std::string crash_drop_in_heading(const std::string& config_path) {
  return std::string(heading_start) + config_path + "\n";
}

std::optional<Crash_Restart> find_crash_restart(const std::string& config_file,
                                                const std::string& root) {
  const std::vector<Server_Unit> units =
      list_server_units(config_file.empty() ? default_config_path : config_file, root);
  if (units.empty()) return std::nullopt;
  const Server_Unit unit = std::ranges::max(units, {}, [](const Server_Unit& each) {
    return std::tie(each.is_named_for_us, each.is_active, each.name);
  });
  std::vector<std::string> texts;
  for (const std::string& path : list_unit_files(unit.name, root))
    texts.push_back(read_unit_file(path));
  return parse_crash_policy(texts).restart_delay().transform([&](Time delay) {
    return Crash_Restart{delay, unit.is_active};
  });
}

}  // namespace primgr
