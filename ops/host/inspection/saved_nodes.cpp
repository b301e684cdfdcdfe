#include "ops/host/inspection/saved_nodes.hpp"

#include <nlohmann/json.hpp>

#include "base/json.hpp"
#include "base/text.hpp"
#include "config/installation.hpp"

namespace primgr::ops {

std::string saved_nodes_path(const Agent& agent) {
  return saved_nodes_path_of(agent.instance);
}

std::string print_saved_nodes(const std::vector<Registered_Node>& rows) {
  std::string text;
  for (const Node& node : rows) {
    text += dump({{"id", node.id},
                  {"name", node.name},
                  {"host", node.host},
                  {"hostaddr", node.hostaddr},
                  {"port", node.port}}) +
            "\n";
  }
  return text;
}

std::vector<Node> read_saved_nodes(const Host& host) {
  std::vector<Node> nodes;
  const File_State file = host.file({}, saved_nodes_path(host.agent));
  for (const std::string& line : split(file.text.value_or(""), '\n')) {
    const Json saved = parse_json(line, 1);
    const auto number = [&](const char* key, int otherwise) {
      return whole_number(dump(at(saved, key))).value_or(otherwise);
    };
    const Node node{.id = number("id", 0),
                    .name = text_at(saved, "name"),
                    .host = text_at(saved, "host"),
                    .hostaddr = text_at(saved, "hostaddr"),
                    .port = number("port", Node().port)};
    if (!node.name.empty() && !find_node(nodes, node.name)) nodes.push_back(node);
  }
  return nodes;
}

std::vector<Node> find_known_nodes(const Host& host) {
  if (!host.postgres.database) return read_saved_nodes(host);
  return {host.postgres.database->nodes.begin(), host.postgres.database->nodes.end()};
}

}  // namespace primgr::ops
