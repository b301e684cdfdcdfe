#include "node/rules/model.hpp"

#include <ranges>
#include <utility>

namespace primgr {

namespace {

char folded(char c) {
  if (c >= 'A' && c <= 'Z') return static_cast<char>(c - 'A' + 'a');
  return c == '_' ? '-' : c;
}

// The one row of which this holds; null if there is none or more than one.
const Node* find_only(const std::vector<Node>& nodes, const auto& holds) {
  const Node* found = nullptr;
  for (const Node& node : nodes) {
    if (!holds(node)) continue;
    if (found) return nullptr;
    found = &node;
  }
  return found;
}

}  // namespace

const char* to_string(State state) {
  constexpr const char* words[] = {"Primary", "Standby", "Unknown", "Down"};
  return words[static_cast<int>(state)];
}

std::optional<State> parse_state(std::string_view word) {
  for (const State state : all_states) {
    if (word == to_string(state)) return state;
  }
  return std::nullopt;
}

std::string targets_of(const Node& node) {
  const auto targets =
      hosts_of(node) | std::views::transform(&Node_Host::at) | std::ranges::to<std::vector>();
  return joined(targets, ",");
}

bool names_equal(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, {}, folded, folded);
}

std::string host_name(std::string_view name) {
  std::string host(name);
  std::ranges::transform(host, host.begin(), folded);
  return host;
}

std::vector<Node_Host> hosts_of(const Node& node) {
  std::vector<Node_Host> hosts;
  const std::vector<std::string> addresses = split(node.hostaddr, ',');
  for (std::string& name : split(node.host, ',')) {
    const std::size_t i = hosts.size();
    const std::string at = i < addresses.size() && !addresses[i].empty() ? addresses[i] : name;
    hosts.push_back({std::move(name), at});
  }
  return hosts;
}

const Node* named_primary(const std::vector<Node>& nodes) {
  return find_only(nodes, [](const Node& node) { return node.type == "primary" && node.active; });
}

const Node* find_node(const std::vector<Node>& nodes, std::string_view name) {
  return find_only(nodes, [&](const Node& node) { return names_equal(node.name, name); });
}

const Node* find_node(const std::vector<Node>& nodes, int id) {
  const auto found = std::ranges::find(nodes, id, &Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

// ---- voters -------------------------------------------------------------------------------------

lists::Members members_of(const Voter_List& voters, const std::optional<std::string>& site) {
  lists::Members members;
  members.reserve(voters.size());
  for (const Node& voter : voters) {
    if (!site || voter.site == *site) members.push_back(voter.id);
  }
  std::ranges::sort(members);
  members.erase(std::unique(members.begin(), members.end()), members.end());
  return members;
}

std::string digest(const lists::Members& members) {
  const std::uint32_t hash = lists::first_list(members).number.count;
  std::string bytes;
  for (int shift = 24; shift >= 0; shift -= 8) bytes += static_cast<char>(hash >> shift & 255);
  return hexadecimal(bytes);
}

std::string names_of(const Voter_List& voters) {
  return joined(voters | std::views::transform(&Node::name) | std::ranges::to<std::vector>());
}

}  // namespace primgr
