#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <set>

#include "base/file.hpp"
#include "base/text.hpp"
#include "daemon/api/endpoints.hpp"

namespace primgr {

namespace {

constexpr std::string_view shipped =
#include "haproxy.cfg.inc"
    ;

// The example of the shipped file. It has further nodes, whose lines are left out.
constexpr std::string_view example_name = "n1", example_address = "10.0.0.1:5432",
                           example_primary = "primary1";

using Replacements = std::vector<std::pair<std::string_view, std::string>>;

// Each text on the left, with that on the right in its place. What was put in is not searched.
std::string replaced(std::string_view text, const Replacements& replacements) {
  std::string result;
  while (!text.empty()) {
    const auto found = std::find_if(replacements.begin(), replacements.end(),
                                    [&](const auto& r) { return text.starts_with(r.first); });
    const bool any = found != replacements.end();
    result += any ? found->second : std::string(text.substr(0, 1));
    text.remove_prefix(any ? found->first.size() : 1);
  }
  return result;
}

bool is_plain(char c) {
  return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
         std::string_view("-._:").find(c) != std::string_view::npos;
}

// HAProxy's name for each node: that of the node, with _ for each character that HAProxy does not
// take there. No two are equal, also not to the names of the backup servers.
std::vector<std::string> server_names(const std::vector<Node>& nodes) {
  constexpr std::size_t longest = 100;
  std::set<std::string> taken;
  for (const Node& node : nodes) taken.insert("primary" + std::to_string(node.id));
  std::vector<std::string> names;
  for (const Node& node : nodes) {
    std::string name = node.name.substr(0, longest);
    for (char& c : name) c = is_plain(c) ? c : '_';
    while (name.empty() || !taken.insert(name).second) name += "_" + std::to_string(node.id);
    names.push_back(name);
  }
  return names;
}

// Where a node's PostgreSQL and its primgr are.
std::pair<Address, Address> places_of(const Node& node, const Config& config,
                                      const Peer_Addresses& peers) {
  const std::string host = hosts_of(node).front().at;
  Address database{host, node.port}, primgr{host, peers.port};
  if (names_equal(node.name, config.node.node_name)) primgr.port = config.listen.port;
  if (const auto configured = peers.of(node.name)) primgr = *configured;
  if (host.empty()) database.host = primgr.host;
  return {database, primgr};
}

bool is_host(const std::string& host) {
  return !host.empty() && host.size() < 256 && std::all_of(host.begin(), host.end(), is_plain);
}

// The address of this host on its way to another one; empty if there is no way. Sends nothing.
std::string address_towards(const std::string& other) {
  addrinfo hints{}, *found = nullptr;
  hints.ai_flags = AI_NUMERICHOST;
  hints.ai_socktype = SOCK_DGRAM;
  if (getaddrinfo(other.c_str(), "9", &hints, &found) != 0) return {};
  const Descriptor socket(::socket(found->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_storage own{};
  socklen_t size = sizeof own;
  char text[NI_MAXHOST] = "";
  if (::connect(socket.get(), found->ai_addr, found->ai_addrlen) == 0 &&
      ::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&own), &size) == 0) {
    getnameinfo(reinterpret_cast<sockaddr*>(&own), size, text, sizeof text, nullptr, 0,
                NI_NUMERICHOST);
  }
  freeaddrinfo(found);
  return text;
}

// The address of each host; that of an IP address is itself. Those that do not resolve have none.
// Blocks for a second at most.
std::map<std::string, std::string> addresses_of(const std::set<std::string>& hosts,
                                                const Resolve& resolve) {
  const auto until = std::chrono::steady_clock::now() + 1s;
  std::map<std::string, std::string> known;
  std::vector<std::string> own;  // this host: Debian's /etc/hosts has 127.0.1.1 for its name
  for (const std::string& host : hosts) {
    const auto left = std::chrono::duration_cast<Time>(until - std::chrono::steady_clock::now());
    for (const std::string& address : resolve(host, std::max<Time>(left, Time::zero()))) {
      const bool is_own = address != host && (address.starts_with("127.") || address == "::1");
      if (is_own) own.push_back(host);
      if (!is_own && address.find('%') == address.npos) known.emplace(host, address);
    }
  }
  const std::string towards = known.empty() ? "" : address_towards(known.begin()->second);
  for (const std::string& host : own) {
    if (!towards.empty()) known.emplace(host, towards);
  }
  return known;
}

constexpr std::string_view resolvers = R"(
# Some host names did not resolve when this file was generated. HAProxy keeps querying DNS for them, and uses each node as
# soon as it has an address. The number of retries is so high because HAProxy drops an address from /etc/hosts after the last.
resolvers system
    parse-resolv-conf
    resolve_retries 2000000000
)";

// The times of the shipped file fit a check_delay of 1 s. The sum of those of the checks grows and
// shrinks with it, up to a check_delay of 2 s.
Replacements times(const Node_Settings& settings) {
  const Time delay = std::clamp<Time>(settings.check_delay, 100ms, 2s);
  const auto milliseconds = [](Time time) { return print_milliseconds(time) + "ms"; };
  // As long as a standby may be cut off from the primary before another node can be Primary.
  const Time stale = std::chrono::ceil<std::chrono::seconds>(settings.vote_lease) + 6s;
  return {{"inter 150ms fastinter 100ms",
           "inter " + milliseconds(delay * 15 / 100) + " fastinter " + milliseconds(delay / 10)},
          {"downinter 50ms", "downinter " + milliseconds(std::min<Time>(delay * 15 / 100, 50ms))},
          {"inter 300ms", "inter " + milliseconds(delay * 3 / 10)},
          {"timeout connect 500ms", "timeout connect " + milliseconds(delay / 2)},
          {"delay=10s", "delay=" + std::to_string(std::max<Time>(stale, 10s) / 1s) + "s"}};
}

}  // namespace

std::string make_haproxy_cfg(std::vector<Node> nodes, const Config& config,
                             const Peer_Addresses& peers, const Resolve& resolve) {
  std::erase_if(nodes, [](const Node& node) { return node.type == "witness"; });
  const std::vector<std::string> names = server_names(nodes);
  Replacements general = times(config.node);
  general.emplace_back("server port 5999", "server port " + std::to_string(peers.port));
  const bool tls = !config.tls.cert.empty();
  if (tls) general.emplace_back("#default-server check-ssl", "default-server check-ssl");
  if (tls && config.tls.ca.empty()) {
    general.emplace_back(
        "verify required ca-file /etc/haproxy/primgr-ca.crt crt /etc/haproxy/primgr.pem",
        "verify none");
  }

  std::set<std::string> hosts;
  for (const Node& node : nodes) {
    const auto& [database, primgr] = places_of(node, config, peers);
    for (const std::string& host : {database.host, primgr.host}) {
      if (is_host(host)) hosts.insert(host);
    }
  }
  const std::map<std::string, std::string> addresses = addresses_of(hosts, resolve);

  std::string text;
  bool all_resolve = true;
  for (const std::string& line : split(shipped.substr(0, shipped.size() - 1), '\n')) {
    const std::vector<std::string> words = split(trimmed(line), ' ');
    const bool is_node = words[0] == "server" && words.size() > 2 && words[2].starts_with("10.");
    if (!is_node) text += replaced(line, general) + "\n";
    if (!is_node || words[2] != example_address) continue;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      const auto& [database, primgr] = places_of(nodes[i], config, peers);
      const auto address = addresses.find(database.host), check = addresses.find(primgr.host);
      // HAProxy refuses a file with an `addr` that does not resolve.
      const bool is_elsewhere = primgr.host != database.host;
      if (!is_host(database.host) || (is_elsewhere && check == addresses.end())) {
        text += "    # " + names[i] + ": repmgr.nodes has no host for it that HAProxy can use\n";
        continue;
      }
      text += replaced(line, {{example_primary, "primary" + std::to_string(nodes[i].id)},
                              {example_address, print_address(database)},
                              {example_name, names[i]}});
      const bool is_checked = words[1] == example_name;
      if (is_checked && is_elsewhere) text += " addr " + check->second;
      if (is_checked && primgr.port != peers.port) text += " port " + std::to_string(primgr.port);
      if (address == addresses.end()) {
        all_resolve = false;
        text +=
            " init-addr libc,none resolvers system resolve-prefer ipv4 resolve-opts allow-dup-ip";
      } else if (address->second != database.host) {
        text += " init-addr libc," + address->second;
      }
      text += "\n";
    }
  }
  if (!all_resolve) text += resolvers;
  return text;
}

}  // namespace primgr
