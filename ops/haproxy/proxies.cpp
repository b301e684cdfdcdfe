#include "ops/haproxy/proxies.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "base/text.hpp"

namespace primgr::ops::haproxy {

namespace {

struct Tcp_Address {
  std::string host, ports;
  bool is_ipv6 = false;  // by its prefix
};

// HAProxy takes the last colon for that of the port. None: it is a socket of another kind.
std::optional<Tcp_Address> parse_tcp_address(std::string_view text) {
  constexpr auto prefixes =
      std::to_array<std::string_view>({"ipv4", "ipv6", "tcp", "tcp4", "tcp6", "mptcp", "mptcp4",
                                       "mptcp6", "stream+ipv4", "stream+ipv6"});
  Tcp_Address address;
  if (const std::size_t at = text.find('@'); at != std::string_view::npos) {
    if (!std::ranges::contains(prefixes, text.substr(0, at))) return std::nullopt;
    address.is_ipv6 = text[at - 1] == '6';
    text.remove_prefix(at + 1);
  }
  if (text.starts_with('/')) return std::nullopt;
  const std::size_t colon = text.ends_with(']') ? std::string_view::npos : text.rfind(':');
  if (colon != std::string_view::npos) address.ports = text.substr(colon + 1);
  address.host = text.substr(0, colon);
  std::erase_if(address.host, [](char c) { return c == '[' || c == ']'; });
  return address;
}

std::string in_usual_notation(const std::string& address) {
  return parse_bind_address(address).value_or(address);
}

void add_binds(const Line& line, const std::string& list, const Look_Up& look_up,
               std::vector<Bind>& binds) {
  for (const std::string& text : split(list, ',')) {
    const std::optional<Tcp_Address> address = parse_tcp_address(text);
    if (!address) continue;
    const Strings ports = split(address->ports, '-');
    const auto first = whole_number(ports.front()), last = whole_number(ports.back());
    if (!first || !last) continue;
    const bool is_any = address->host.empty() || address->host == "*";
    const Strings hosts = is_any ? Strings{address->is_ipv6 ? "::" : "*"} : look_up(address->host);
    const bool is_ipv6_only = std::ranges::contains(line.words, "v6only");
    for (const std::string& host : hosts)
      binds.push_back({in_usual_notation(host), *first, *last, is_ipv6_only, line.place()});
  }
}

bool covers(const Bind& bind, const std::string& host) {
  const bool is_ipv6 = host.contains(':');
  return bind.host == host || (bind.host == "*" && !is_ipv6) ||
         (bind.host == "::" && (is_ipv6 || !bind.is_ipv6_only));
}

std::optional<int> find_port_option(const Strings& words) {
  return whole_number(value_after(words, "port"));
}

void find_check_ports(const Section& section, Server& server) {
  Strings options = server.default_options;
  options.append_range(server.options);
  const auto last_switch = std::ranges::find_last_if(
      options, [](const std::string& word) { return word == "check" || word == "no-check"; });
  if (last_switch.empty() || last_switch.front() != "check") return;
  if (section.find("option", "httpchk").empty()) return;
  const std::vector<Line> connects = section.find("http-check", "connect");
  const auto fixed = connects.empty() ? std::nullopt : find_port_option(connects.front().words);
  server.default_check_port = fixed.value_or(find_port_option(server.default_options).value_or(0));
  server.check_port = fixed.value_or(find_port_option(options).value_or(server.address.port));
}

std::string find_check_path(const Section& section) {
  std::string path = "/";
  for (const Line& line : section.find("option", "httpchk")) {
    const auto uri = std::ranges::find_if(line.words, [](auto& w) { return w.starts_with('/'); });
    if (uri != line.words.end()) path = *uri;
  }
  for (const Line& line : section.find("http-check", "send")) {
    if (const std::string uri = value_after(line.words, "uri"); !uri.empty()) path = uri;
  }
  return path.substr(0, path.find('?'));
}

}  // namespace

bool Bind::overlaps(const Bind& other) const {
  return first_port <= other.last_port && other.first_port <= last_port &&
         (covers(*this, other.host) || covers(other, host));
}

std::vector<Bind> find_binds(const Section& section, const Look_Up& look_up) {
  std::vector<Bind> binds;
  if (!section.find("disabled").empty() && section.find("enabled").empty()) return binds;
  for (const Line& line : section.find("bind")) add_binds(line, line.word(1), look_up, binds);
  for (const Line& line : section.find("stats", "socket"))
    add_binds(line, line.word(2), look_up, binds);
  return binds;
}

std::vector<Server> find_servers(const Section& section) {
  std::vector<Server> servers;
  Strings default_options;
  for (const std::vector<Line>* part : {&section.inherited, &section.lines}) {
    for (const Line& line : *part) {
      const Strings& words = line.words;
      if (words[0] == "default-server")
        default_options.insert(default_options.end(), words.begin() + 1, words.end());
      const std::ptrdiff_t index = words[0] == "server" ? 2 : words[0] == "server-template" ? 3 : 0;
      if (index == 0 || index >= std::ssize(words)) continue;
      const auto address = parse_tcp_address(words.begin()[index]);
      if (!address) continue;
      servers.push_back({.line = line,
                         .address = {address->host, whole_number(address->ports).value_or(0)},
                         .default_options = default_options,
                         .options = {words.begin() + index + 1, words.end()}});
      find_check_ports(section, servers.back());
    }
  }
  return servers;
}

bool Known_Nodes::is_at(const Known_Node& node, const std::string& host) const {
  if (node.server.database && node.server.database->host == host) return true;
  return std::ranges::any_of(look_up(host), [&](const std::string& address) {
    return std::ranges::contains(node.addresses, in_usual_notation(address));
  });
}

bool Known_Nodes::is_checked(const Known_Node& node, const Server& server) const {
  return server.check_port != 0 && server.check_port == node.server.check_port &&
         is_at(node, server.address.host);
}

bool is_own_section(const Section& section, const Known_Nodes& nodes) {
  const bool is_marked = !section.find("http-check", "send-state").empty() ||
                         section.name().starts_with("postgres_write") ||
                         section.name().starts_with("postgres_read");
  return is_marked && std::ranges::any_of(find_servers(section), [&](const Server& server) {
           return std::ranges::any_of(
               nodes.all, [&](const Known_Node& node) { return nodes.is_checked(node, server); });
         });
}

bool is_for_writes(const Section& section) {
  constexpr auto paths = std::to_array<std::string_view>(
      {"/", "/state", "/primary", "/leader", "/master", "/read-write"});
  const auto expects_standby = [](const Line& line) { return line.word(3) == "202"; };
  return std::ranges::contains(paths, find_check_path(section)) &&
         std::ranges::none_of(section.find("http-check", "expect"), expects_standby);
}

std::vector<const Section*> find_backends(const Section& front, const Sections& all) {
  std::vector<Line> rules = front.find("use_backend");
  if (const auto defaults = front.find("default_backend"); !defaults.empty())
    rules.push_back(defaults.back());
  std::vector<const Section*> backends = {&front};
  for (const Section& section : all) {
    if (section.kind() != "backend" && section.kind() != "listen") continue;
    // Of a name that is computed for each client, only the beginning is known.
    const auto names_it = [&](const Line& rule) {
      const std::string name = rule.word(1);
      return name.contains('%') ? section.name().starts_with(name.substr(0, name.find('%')))
                                : section.name() == name;
    };
    if (std::ranges::any_of(rules, names_it)) backends.push_back(&section);
  }
  return backends;
}

}  // namespace primgr::ops::haproxy
