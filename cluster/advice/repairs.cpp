#include "cluster/advice/repairs.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

bool accepts_count(Targets targets, std::size_t count) {
  switch (targets) {
    case Targets::none:
      return count == 0;
    case Targets::optional:
    case Targets::value:
      return count <= 1;
    case Targets::one:
      return count == 1;
    case Targets::several:
      return count >= 1;
  }
  return false;
}

bool is_plain_conf_path(std::string_view path) {
  return path.ends_with(".conf") && is_word(path, "_-./") && !path.contains("..");
}

}  // namespace

const Repair_Definition* find_repair(Repair repair) {
  const auto* found = std::ranges::find(repair_definitions, repair, &Repair_Definition::repair);
  return found == std::end(repair_definitions) ? nullptr : found;
}

const Repair_Definition* find_repair(std::string_view name) {
  const auto* found = std::ranges::find(repair_definitions, name, &Repair_Definition::name);
  return found == std::end(repair_definitions) ? nullptr : found;
}

bool is_plain_name(std::string_view name) {
  return is_word(name) && name.front() != '-';
}

bool is_system_config(std::string_view path) {
  return path.starts_with("/etc/primgr") && is_plain_conf_path(path);
}

bool is_system_repmgr_conf(std::string_view path) {
  return path.starts_with("/etc/repmgr") && is_plain_conf_path(path);
}

Address parse_server_address(const std::string& text) {
  Address address = parse_address(text, false);
  if (is_word(address.host, "_-.:") && address.host.front() != '-') return address;
  throw Input_Error("\"" + text + "\" is not one host name or IP address");
}

bool is_server_address(const std::string& text) try {
  parse_server_address(text);
  return true;
} catch (const Input_Error&) {
  return false;
}

std::string build_command(const Repair_Definition& repair, const std::vector<std::string>& targets,
                          const std::string& address, const std::string& config) {
  if (!accepts_count(repair.targets, targets.size())) return {};
  const auto is_plain = [&](const std::string& target) {
    const bool is_list = repair.repair == Repair::set_max_loss;
    return std::ranges::all_of(is_list ? split(target, ',') : std::vector{target}, is_plain_name);
  };
  if (!std::ranges::all_of(targets, is_plain)) return {};
  const bool has_place_for_address = takes_address(repair.repair) && !targets.empty();
  if (!address.empty() && !(has_place_for_address && is_server_address(address))) return {};
  if (!config.empty() && !is_system_config(config)) return {};
  std::string command =
      repair.is_planned_on_host() ? std::string("primgr --repair ") + repair.name : repair.command;
  for (const std::string& target : targets) command += " " + target;
  // To a shell, the brackets of an IPv6 address are a pattern.
  if (!address.empty()) command += address.starts_with('[') ? " '" + address + "'" : " " + address;
  return config.empty() ? command : command + " --config " + config;
}

std::string build_timeouts_command(const std::string& repmgr_conf, const std::string& config) {
  const std::string restart = build_command(*find_repair(Repair::restart_repmgrd), {}, "", config);
  if (restart.empty() || !is_system_repmgr_conf(repmgr_conf)) return {};
  const std::string edit = "sed -i \"/keepalives/b; /^conninfo/s/'/'" +
                           std::string(conninfo_timeouts) + " /\" " + repmgr_conf;
  // A repmgrd without a unit has to be restarted by hand, which must not prevent the registration.
  return edit + " && " + restart + "; " +
         build_command(*find_repair(Repair::register_node), {}, "", config);
}

}  // namespace primgr
