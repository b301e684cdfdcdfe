#include "ops/setup/primgr_unit.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

namespace {

constexpr const char* shipped_unit =
#include "primgr.service.inc"
    ;

// Adds --config to a line of the unit that runs primgr, and gives it another program. The default
// file is not named, because it need not exist.
std::string with_config(const std::string& line, const std::string& program,
                        const std::string& config_path) {
  const std::size_t at = line.find(copied_program);
  if (!line.starts_with("Exec") || at == line.npos) return line;
  return std::string(line).replace(at, std::string_view(copied_program).size(), program) +
         (config_path == default_config_path ? "" : " --config " + config_path);
}

}  // namespace

std::string unit_path(const Agent& agent) {
  return std::string("/etc/systemd/system/primgr") + (agent.instance.empty() ? "" : "@") +
         ".service";
}

std::string unit_text(const Agent& agent, const std::string& user) {
  Strings shipped = split(shipped_unit, '\n');
  std::ranges::replace(shipped, std::string("User=") + primgr_name, "User=" + user);
  if (agent.instance.empty()) return joined(shipped, "\n");
  Strings lines = {"# One of several primgr on a host, with /etc/primgr/NAME.conf."};
  for (const std::string& line : shipped) {
    if (line.starts_with('#')) continue;  // the comments name the paths of primgr.service
    const bool is_directory = line.ends_with("Directory=primgr");
    lines.push_back(is_directory ? line + "/%i"
                                 : with_config(line, copied_program, "/etc/primgr/%i.conf"));
  }
  return joined(lines, "\n");
}

std::string make_install_unit_path(const Agent& agent) {
  return "/usr/local/lib" + unit_path(agent).substr(std::string_view("/etc").size());
}

std::string drop_in_directory(const Agent& agent) {
  return "/etc/systemd/system/" + agent.unit.name + ".service.d";
}

bool has_usual_config(const Agent& agent) {
  return agent.config_path ==
         (agent.instance.empty() ? default_config_path : "/etc/primgr/" + agent.instance + ".conf");
}

std::string arguments_drop_in(const Agent& agent, const Strings& arguments) {
  std::string text = "[Service]\nExecStart=\nExecReload=\n";
  for (const std::string& line : split(shipped_unit, '\n')) {
    if (!line.starts_with("Exec")) continue;
    Strings words = {with_config(line, agent.program, agent.config_path)};
    if (line.starts_with("ExecStart=")) words.append_range(arguments);
    text += joined(words, " ") + "\n";
  }
  return text;
}

std::string look_command(const Host& host, const std::string& program) {
  return quote_command(host.primgr_command({"--look"}, program));
}

}  // namespace primgr::ops
