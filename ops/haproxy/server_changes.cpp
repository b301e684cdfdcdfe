#include "ops/haproxy/server_changes.hpp"

#include <algorithm>
#include <initializer_list>
#include <ranges>
#include <set>

#include "base/format.hpp"
#include "base/text.hpp"
#include "config/haproxy_lines.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops::haproxy {

namespace {

// Each of these keywords has one value.
Strings without_options(const Strings& options, std::initializer_list<std::string_view> keywords) {
  Strings kept;
  for (std::size_t i = 0; i < options.size(); ++i) {
    if (std::ranges::contains(keywords, options[i])) {
      ++i;
    } else {
      kept.push_back(options[i]);
    }
  }
  return kept;
}

Strings without_address(const Strings& options) {
  return without_options(options, {"addr", "port", "init-addr"});
}

// What a line's options would mean for another server.
Strings without_identity(Strings options) {
  std::erase(options, "disabled");
  return without_options(without_address(options), {"id", "cookie", "guid"});
}

// The runtime API refuses the options that concern DNS.
Strings without_resolution(const Strings& options) {
  return without_options(
      options, {"init-addr", "resolvers", "resolve-prefer", "resolve-opts", "resolve-net"});
}

Strings written_options(const Server& server) {
  return {server.line.written.begin() + 3, server.line.written.end()};
}

// For each node, its line; null: it has none.
std::vector<const Server*> match_lines(const std::vector<Server>& lines, const Known_Nodes& nodes) {
  const auto is_named = [](const Known_Node& node, const Server& line) {
    return node.server.name == line.name();
  };
  const auto has_name_of_node = [&](const Server& line) {
    return std::ranges::any_of(nodes.all, [&](auto& node) { return is_named(node, line); });
  };
  std::vector<const Server*> matched(nodes.all.size());
  const auto match = [&](const auto& fits) {
    for (auto&& [node, found] : std::views::zip(nodes.all, matched)) {
      for (const Server& line : lines) {
        if (!found && !std::ranges::contains(matched, &line) && fits(node, line)) found = &line;
      }
    }
  };
  match(
      [&](auto& node, auto& line) { return is_named(node, line) && nodes.is_checked(node, line); });
  // The name of another node stays with that node, which may need it for a new line.
  match([&](auto& node, auto& line) {
    return nodes.is_checked(node, line) && !has_name_of_node(line);
  });
  match(is_named);
  return matched;
}

// The port that all lines have instead of PostgreSQL's; 0: there is none.
int find_pooler_port(const std::vector<const Server*>& matched, const Known_Nodes& nodes) {
  std::set<int> ports;
  for (const auto& [node, line] : std::views::zip(nodes.all, matched)) {
    if (!line || !node.server.database) continue;
    if (line->address.port == node.server.database->port) return 0;
    ports.insert(line->address.port);
  }
  return ports.size() == 1 ? *ports.begin() : 0;
}

bool is_up_to_date(const Server& line, const Known_Node& node, const Known_Nodes& nodes) {
  const Haproxy_Server& server = node.server;
  const std::string fallback = split(value_after(line.options, "init-addr"), ',').back();
  const bool has_old_fallback = parse_bind_address(fallback) && !node.addresses.empty() &&
                                !std::ranges::contains(node.addresses, fallback);
  return nodes.is_at(node, line.address.host) && line.address.port == server.database->port &&
         (line.check_port == 0 || line.check_port == server.check_port) && !has_old_fallback &&
         (server.check_address.empty() ||
          value_after(line.options, "addr") == server.check_address);
}

std::string print_server_line(const Haproxy_Server& server, Strings options, const Server& model) {
  if (server.resolved.empty()) {
    throw Plan_Error(
        formatted("The host {} of {} resolves neither here nor on the node. Correct "
                  "that first.",
                  server.database->host, server.name));
  }
  options.insert_range(options.begin(),
                       Strings{"server", server.name, print_address(*server.database)});
  return joined(options, " ") + print_address_options(server, model.default_check_port);
}

std::string print_runtime_options(const Haproxy_Server& server, const Server& model,
                                  const Strings& own_options) {
  Strings options = model.default_options;
  options.append_range(own_options);
  return joined(without_resolution(options), " ") + " port " + std::to_string(server.check_port);
}

bool is_in_place(const Running_Server& running, const Known_Node& node) {
  const Haproxy_Server& server = node.server;
  return std::ranges::contains(node.addresses, running.address.host) &&
         running.address.port == server.database->port &&
         (running.check.port == 0 || running.check.port == server.check_port) &&
         (server.check_address.empty() || running.check.host == server.check_address);
}

}  // namespace

Section_Update update_section(const Section& section, const Known_Nodes& nodes) {
  std::vector<Server> lines = find_servers(section);
  if (const auto found = section.find("server-template"); !found.empty()) {
    throw Plan_Error(found.front().place() +
                     ": primgr cannot update a `server-template`. Write a `server` line instead.");
  }
  const std::vector<const Server*> matched = match_lines(lines, nodes);
  const int pooler_port = find_pooler_port(matched, nodes);
  // A new line gets the options of the plainest one.
  const Server& model = *std::ranges::min_element(
      lines, {}, [](const Server& line) { return without_identity(line.options).size(); });

  Section_Update update{.section = section.name(), .file = section.heading.file};
  Strings added;
  for (const auto& [known, line] : std::views::zip(nodes.all, matched)) {
    Known_Node node = known;
    Haproxy_Server& server = node.server;
    if (line) server.name = line->name();
    if (!server.database) {
      update.servers.push_back({node, ""});
      continue;
    }
    if (pooler_port != 0) server.database->port = pooler_port;
    Strings options = line ? line->options : without_identity(model.options);
    if (!line) {
      added.push_back(print_server_line(server, without_identity(written_options(model)), model));
      update.changes.push_back("add " + server.name);
    } else if (!is_up_to_date(*line, node, nodes)) {
      const std::string& comment = line->line.comment;
      update.replacements[line->line.number] = {
          print_server_line(server, without_address(written_options(*line)), *line) +
          (comment.empty() ? "" : " " + comment)};
      update.changes.push_back("move " + server.name);
      options = without_address(options);
    }
    update.servers.push_back({node, print_runtime_options(server, line ? *line : model, options),
                              /*is_new=*/!line});
  }
  for (const Server& line : lines) {
    if (std::ranges::contains(matched, &line)) continue;
    update.replacements[line.line.number] = {};
    update.changes.push_back("remove " + line.name());
    update.removes_server = true;
  }
  if (!added.empty()) {
    update.replacements.try_emplace(lines.back().line.number, Strings{""})
        .first->second.append_range(added);
  }
  return update;
}

std::string apply_updates(const Config_File& file, const std::vector<Section_Update>& updates) {
  std::map<std::size_t, Strings> replacements;
  for (const Section_Update& update : updates) {
    if (update.file == file.path) replacements.insert_range(update.replacements);
  }
  Strings result;
  std::size_t number = 0;
  for (const std::string& line : split(file.text.value_or(""), '\n')) {
    const auto found = replacements.find(++number);
    const std::string indent = line.substr(0, line.find_first_not_of(" \t"));
    for (const std::string& text : found == replacements.end() ? Strings{""} : found->second)
      result.push_back(text.empty() ? line : indent + text + (line.ends_with('\r') ? "\r" : ""));
  }
  return joined(result, "\n");
}

std::vector<Runtime_Change> find_runtime_changes(const Section_Update& update,
                                                 const Running_Servers& running) {
  using Kind = Runtime_Change::Kind;
  const std::string& section = update.section;
  std::vector<Runtime_Change> changes;
  // These come first: while two servers lead to the primary, HAProxy rejects writers.
  for (const auto& [name, server] : running) {
    const auto has_name = [&](const Wanted_Server& wanted) {
      return wanted.node.server.name == name;
    };
    if (server.is_in_maintenance || std::ranges::any_of(update.servers, has_name)) continue;
    changes.push_back(
        {Kind::remove,
         formatted("Remove {} from the running {}, and close its sessions", name, section),
         make_removal_commands({section}, name)});
  }
  for (const auto& [node, options, is_new] : update.servers) {
    const Haproxy_Server& server = node.server;
    if (server.resolved.empty()) continue;
    const std::string address = print_address({server.resolved, server.database->port});
    const Strings addition = make_addition_commands(section, server, options);
    const auto found = running.find(server.name);
    if (found == running.end()) {
      changes.push_back({Kind::add,
                         formatted("Add {} at {} to the running {}", server.name, address, section),
                         addition});
      continue;
    }
    // A removal leaves a server in maintenance if HAProxy cannot delete it. With a line in the
    // file, the maintenance is the operator's.
    const bool is_in_maintenance = found->second.is_in_maintenance;
    if (is_in_place(found->second, node) && !(is_in_maintenance && is_new)) continue;
    Strings commands = make_removal_commands({section}, server.name);
    commands.append_range(addition);
    if (is_in_maintenance && !is_new)
      commands.back() = formatted("set server {}/{} state maint", section, server.name);
    changes.push_back({Kind::move,
                       formatted("Move {} to {} in the running {}, and close its sessions",
                                 server.name, address, section),
                       commands});
  }
  return changes;
}

}  // namespace primgr::ops::haproxy
