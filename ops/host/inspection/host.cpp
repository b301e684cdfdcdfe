#include "ops/host/inspection/host.hpp"

#include <algorithm>
#include <filesystem>

#include "base/address.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

Node with_address(Node row, const std::string& conninfo) {
  const Node address = conninfo_host(conninfo);
  row.host = address.host;
  row.hostaddr = address.hostaddr;
  row.port = address.port;
  return row;
}

std::string Database_Facts::setting(const std::string& name) const {
  const auto found = settings.find(name);
  return found == settings.end() ? "" : found->second.value;
}

bool lists_repmgr(const std::string& libraries) {
  return std::ranges::any_of(split(libraries, ','), [](std::string name) {
    std::erase(name, '"');
    return std::filesystem::path(trimmed(name)).stem() == "repmgr";
  });
}

Query_Result Host::try_query(const Query& asked, Time limit) const {
  return queries({asked}, limit).front();
}

Rows Host::query(const Query& asked) const {
  const Query_Result result = try_query(asked);
  if (!result.error.empty()) throw std::runtime_error(result.error);
  return result.rows;
}

bool Host::is_config_hidden_from_owner() const {
  const File_State config = file(postgres.owner, agent.config_path);
  return config.exists && !config.text;
}

bool Host::is_hidden_from_service(const std::string& path) const {
  return has_systemd &&
         std::ranges::any_of(Strings{"/home/", "/root/", "/tmp/", "/var/tmp/"},
                             [&](const std::string& hidden) { return path.starts_with(hidden); });
}

std::string Host::describe_other_conf() const {
  if (repmgrd.other_conf.empty()) return {};
  return formatted(
      "repmgrd reads {}, but primgr uses {}. Set repmgr_conf in {} to the file of repmgrd and "
      "restart primgr, or restart repmgrd with {}",
      quote_word(repmgrd.other_conf), repmgr.conf_path, agent.config_path, repmgr.conf_path);
}

int count_addresses_as(const User& user, const Node& node) {
  const auto count = [&] { return Strings{std::to_string(count_addresses(targets_of(node)))}; };
  const Strings result = call_all({{user, count}}, 2s).front().values;
  return result.empty() ? 1 : whole_number(result.front()).value_or(1);
}

int Host::most_addresses() const {
  int most = 1;
  if (!postgres.database) return most;
  for (const Registered_Node& node : postgres.database->nodes) {
    if (node.active && node.type != "witness" && &node != row())
      most = std::max(most, addresses(postgres.owner, node));
  }
  return most;
}

Loss_Limit Host::loss_limit() const {
  return read_validation_command(repmgr.conf.value(validation_key)).limit;
}

const std::string& Host::server_program(const std::string& program) const {
  const auto found = postgres.programs.find(program);
  if (found != postgres.programs.end()) return found->second;
  throw Plan_Error("The program " + program + " was not found. Set pg_bindir in " +
                   repmgr.conf_path + ".");
}

const Registered_Node* Host::row() const {
  if (!postgres.database) return nullptr;
  const auto& nodes = postgres.database->nodes;
  const auto found = std::ranges::find(nodes, repmgr.conf.node_id, &Registered_Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

Strings Host::repmgr_command(const Strings& arguments) const {
  Strings command = {repmgr.program, "-f", repmgr.conf_path};
  command.append_range(arguments);
  return command;
}

Strings Host::primgr_command(const Strings& arguments, const std::string& program) const {
  Strings command = {program};
  if (agent.config_path != default_config_path) command = {program, "--config", agent.config_path};
  command.append_range(arguments);
  return command;
}

}  // namespace primgr::ops
