#include "ops/host/inspection/crash_policy.hpp"

#include <algorithm>

namespace primgr::ops {

namespace {

Crash_Policy read_crash_policy(const Host& host, const Strings& paths) {
  using enum Crash_Policy::Restart;
  Crash_Policy policy;
  std::string restart;
  bool is_forced = false, is_prevented = false;
  for (const std::string& path : paths) {
    for (const auto& [key, value] : list_unit_settings(host.file({}, path).text.value_or(""))) {
      // These two lists add up, and an empty value resets them.
      const auto lists_kill = [&](bool before) {
        return !value.empty() && (before || value.contains("KILL"));
      };
      if (key == "RestartForceExitStatus") is_forced = lists_kill(is_forced);
      if (key == "RestartPreventExitStatus") is_prevented = lists_kill(is_prevented);
      if (key == "Restart") restart = value;
      if (key == "RestartSec") policy.sets_delay = true;
      if (key == "OOMPolicy") policy.sets_oom_policy = true;
    }
  }
  // In systemd's order of precedence.
  if (restart == "no" || restart == "on-success" || restart == "on-watchdog")
    policy.restart = never;
  if (restart == "always" || restart == "on-failure" || is_forced) policy.restart = after_crash;
  if (is_prevented) policy.restart = never;
  return policy;
}

Strings list_operators_files(const Unit& unit) {
  Strings paths = unit.drop_ins;
  std::erase(paths, crash_drop_in_path(unit));
  if (!unit.file.empty()) paths.insert(paths.begin(), unit.file);
  return paths;
}

}  // namespace

std::string crash_drop_in_path(const Unit& unit) {
  return "/etc/systemd/system/" + full_unit_name(unit.name) + ".d/00-primgr-crash.conf";
}

Crash_Policy read_operators_crash_policy(const Host& host) {
  return read_crash_policy(host, list_operators_files(host.postgres.unit));
}

bool restarts_after_crash(const Host& host) {
  return host.postgres.unit.active && unit_undoes_kill(host);
}

bool unit_undoes_kill(const Host& host) {
  const Unit& unit = host.postgres.unit;
  // A user who cannot ask systemd for the drop-ins still finds this one.
  Strings paths = list_operators_files(unit);
  paths.insert(paths.begin(), crash_drop_in_path(unit));
  return read_crash_policy(host, paths).restart == Crash_Policy::Restart::after_crash;
}

}  // namespace primgr::ops
