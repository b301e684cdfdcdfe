#include "ops/host/system/units.hpp"

#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <map>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

bool consists_of(const std::string& text, std::string_view besides_alphanumerics) {
  return !text.empty() && text.size() <= 200 && std::ranges::all_of(text, [&](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || besides_alphanumerics.contains(c);
  });
}

// The unit of an init script is enabled by a link such as /etc/rc3.d/S01NAME.
bool is_init_script_enabled(const std::string& name) {
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/etc/rc3.d", error)) {
    const std::string link = entry.path().filename();
    if (link.size() > 3 && link.front() == 'S' && link.substr(3) == name) return true;
  }
  return false;
}

}  // namespace

bool has_systemd() {
  return access("/run/systemd/system", F_OK) == 0;
}

bool is_safe_unit_name(const std::string& name) {
  return consists_of(name, "_.@-") && std::isalnum(static_cast<unsigned char>(name.front()));
}

// To sudoers, a name in capital letters is an alias.
bool is_safe_user_name(const std::string& name) {
  return consists_of(name, "_.-") &&
         (std::islower(static_cast<unsigned char>(name.front())) || name.front() == '_');
}

bool is_safe_path(const std::string& path) {
  return consists_of(path, "/_.@+-") && path.front() == '/';
}

std::string full_unit_name(const std::string& name) {
  return name.ends_with(".timer") ? name : name + ".service";
}

Unit inspect_unit(const std::string& name) {
  if (!is_safe_unit_name(name)) return {};
  if (!has_systemd()) return {name};
  const Program_Result shown = ask_system({"systemctl", "show",
                                           "--property=LoadState,ActiveState,UnitFileState,MainPID,"
                                           "User,ExecStart,Restart,Job,DropInPaths,FragmentPath",
                                           full_unit_name(name)});
  if (!shown.succeeded()) {
    if (geteuid() != 0) return {.name = name, .is_unknown = true};
    throw std::runtime_error(formatted("systemctl cannot show the unit {}: {}: {}", name,
                                       shown.error, one_line(shown.output)));
  }
  std::map<std::string, std::string> properties;
  for (const std::string& line : split(shown.output, '\n')) {
    const std::size_t equals = line.find('=');
    if (equals != line.npos) properties[line.substr(0, equals)] = line.substr(equals + 1);
  }
  const std::string& state = properties["UnitFileState"];
  const std::string& drop_ins = properties["DropInPaths"];
  return {
      .name = name,
      .exists = properties["LoadState"] != "not-found",
      .active = properties["ActiveState"] == "active",
      // A static unit has no [Install] section, so it cannot be enabled.
      .enabled = state == "generated" ? is_init_script_enabled(name)
                                      : state == "enabled" || state == "static",
      .main_pid = whole_number(properties["MainPID"]).value_or(0),
      .user = properties["User"],
      .command = properties["ExecStart"],
      .restarts = properties["Restart"] == "always" || properties["Restart"] == "on-failure",
      .is_failing =
          properties["ActiveState"] == "failed" || properties["ActiveState"] == "activating",
      .is_pending = whole_number(properties["Job"]).value_or(0) != 0 ||
                    properties["ActiveState"] == "activating" ||
                    properties["ActiveState"] == "deactivating",
      .drop_ins = drop_ins.empty() ? Strings() : split(drop_ins, ' '),
      .file = properties["FragmentPath"],
      .is_invalid = properties["LoadState"] == "bad-setting" || properties["LoadState"] == "error"};
}

Unit unit_of_process(int pid) {
  constexpr std::string_view suffix = ".service";
  std::ifstream groups("/proc/" + std::to_string(pid) + "/cgroup");
  for (std::string line; has_systemd() && std::getline(groups, line);) {
    // The first service is the system's. Those below it are named by whoever runs that service.
    for (const std::string& part : split(line, '/')) {
      if (!part.ends_with(suffix)) continue;
      Unit unit = inspect_unit(part.substr(0, part.size() - suffix.size()));
      if (unit.is_unknown) unit.exists = unit.active = true;  // the process proves that much
      return unit;
    }
  }
  return {};
}

}  // namespace primgr::ops
