#include "daemon/api/haproxy_cfg.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>

#include "base/text.hpp"
#include "config/haproxy_lines.hpp"

namespace primgr {

namespace {

// The name of a node, with _ for each character that HAProxy does not take in that of a server.
std::string plain_server_name(const std::string& node) {
  constexpr std::size_t longest = 100;
  std::string name = node.substr(0, longest);
  for (char& c : name) c = is_haproxy_word({c}) ? c : '_';
  return name;
}

std::vector<Node> without_witnesses(std::vector<Node> nodes) {
  std::erase_if(nodes, [](const Node& node) { return node.type == "witness"; });
  return nodes;
}

// HAProxy's name for each node. No two are equal.
std::vector<std::string> server_names(const std::vector<Node>& nodes) {
  std::set<std::string> taken;
  std::vector<std::string> names;
  for (const Node& node : nodes) {
    std::string name = plain_server_name(node.name);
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
      const bool is_own = address != host && is_loopback_address(address);
      if (is_own) own.push_back(host);
      if (!is_own && !address.contains('%')) known.emplace(host, address);
    }
  }
  const std::string towards = known.empty() ? "" : address_towards(known.begin()->second);
  for (const std::string& host : own) {
    if (!towards.empty()) known.emplace(host, towards);
  }
  return known;
}

std::vector<Haproxy_Server> find_servers(const std::vector<Node>& all, const Config& config,
                                         const Peer_Addresses& peers, const Resolve& resolve) {
  const std::vector<Node> nodes = without_witnesses(all);
  std::set<std::string> hosts;
  for (const Node& node : nodes) {
    const auto& [database, primgr] = places_of(node, config, peers);
    for (const std::string& host : {database.host, primgr.host}) {
      if (is_haproxy_word(host)) hosts.insert(host);
    }
  }
  const std::map<std::string, std::string> addresses = addresses_of(hosts, resolve);
  const std::vector<std::string> names = server_names(nodes);

  std::vector<Haproxy_Server> servers;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Haproxy_Server& server = servers.emplace_back();
    server.name = names[i];
    server.site = nodes[i].site;
    const auto& [database, primgr] = places_of(nodes[i], config, peers);
    const auto address = addresses.find(database.host), check = addresses.find(primgr.host);
    // HAProxy refuses a file with an `addr` that does not resolve.
    const bool is_elsewhere = primgr.host != database.host;
    if (!is_haproxy_word(database.host) || (is_elsewhere && check == addresses.end())) continue;
    server.database = database;
    if (address != addresses.end()) server.resolved = address->second;
    if (is_elsewhere) server.check_address = check->second;
    server.check_port = primgr.port;
  }
  return servers;
}

// The port for writes of the cluster whose daemons have that port. The next one is for reads, so
// each step from the default port moves it by two. It wraps around within the unprivileged ports
// that Linux does not give to outgoing connections.
int write_port_for(int peer_port) {
  constexpr int default_write_port = 5000, lowest = 1024, range = 32768 - lowest;
  const int offset = default_write_port - lowest + 2 * (peer_port - Peer_Addresses().port);
  return lowest + (offset % range + range) % range;
}

// Only a further cluster of a host, which needs a file of its own, gets other ports: the manual
// names the usual ones.
int sections_write_port(const Config& config, const Peer_Addresses& peers) {
  return write_port_for(config.file == default_config_path ? Peer_Addresses().port : peers.port);
}

Haproxy_Layout make_layout(bool is_whole_file, int write_port, const Haproxy_Request& request) {
  return {.is_whole_file = is_whole_file,
          .writes = {request.bind, write_port},
          .reads = {request.bind, write_port + 1},
          .is_guess = request.is_guess,
          .url = request.url};
}

std::vector<std::string> section_names(int peer_port) {
  const std::string suffix = haproxy_section_suffix(peer_port);
  return {"postgres_write" + suffix, "postgres_read" + suffix};
}

// Without a prompt, HAProxy reads only one line from a connection.
std::string as_one_line(const std::vector<std::string>& commands) {
  return joined(commands, "; ") + "\n";
}

}  // namespace

Haproxy_Cluster find_haproxy_cluster(const std::vector<Node>& nodes, const Config& config,
                                     const Peer_Addresses& peers, const Resolve& resolve) {
  return {.servers = find_servers(nodes, config, peers, resolve),
          .peer_port = peers.port,
          .write_port = sections_write_port(config, peers),
          .timing = config.node.timing(),
          .security = config.tls.cert.empty() ? Check_Security::plain
                      : config.tls.ca.empty() ? Check_Security::encrypted
                                              : Check_Security::verified};
}

std::optional<Address> find_preferred_daemon(const std::vector<Node>& nodes, const Config& config,
                                             const Peer_Addresses& peers, const Resolve& resolve) {
  // A host name may have addresses of both families, of which a server gets only one.
  const Resolve ipv4_first = [&](const std::string& host, Time timeout) {
    std::vector<std::string> addresses = resolve(host, timeout);
    std::ranges::stable_partition(addresses, [](const auto& a) { return !a.contains(':'); });
    return addresses;
  };
  std::optional<Address> found;
  for (const Haproxy_Server& server : find_servers(nodes, config, peers, ipv4_first)) {
    if (server.resolved.empty()) continue;
    const Address daemon{server.check_address.empty() ? server.resolved : server.check_address,
                         server.check_port};
    if (!daemon.host.contains(':')) return daemon;
    if (!found) found = daemon;
  }
  return found;
}

std::string make_haproxy_cfg(const std::vector<Node>& nodes, const Config& config,
                             const Peer_Addresses& peers, const Resolve& resolve,
                             const Haproxy_Request& request) {
  return make_haproxy_lines(find_haproxy_cluster(nodes, config, peers, resolve),
                            make_layout(true, Haproxy_Cluster().write_port, request));
}

std::string make_haproxy_sections(const std::vector<Node>& nodes, const Config& config,
                                  const Peer_Addresses& peers, const Resolve& resolve,
                                  const Haproxy_Request& request) {
  const Haproxy_Cluster cluster = find_haproxy_cluster(nodes, config, peers, resolve);
  return make_haproxy_lines(cluster, make_layout(false, cluster.write_port, request));
}

std::optional<std::string> make_haproxy_addition(const std::vector<Node>& nodes,
                                                 const Config& config, const Peer_Addresses& peers,
                                                 const Resolve& resolve, int node_id) {
  const std::vector<Node> databases = without_witnesses(nodes);
  const auto node = std::ranges::find(databases, node_id, &Node::id);
  if (node == databases.end()) return std::nullopt;
  const Haproxy_Cluster cluster = find_haproxy_cluster(nodes, config, peers, resolve);
  Haproxy_Server added = cluster.servers.at(static_cast<std::size_t>(node - databases.begin()));
  if (added.resolved.empty()) return std::nullopt;
  added.database->host = added.resolved;
  const std::string options =
      print_default_server(cluster) + " check" + print_address_options(added, cluster.peer_port);
  std::vector<std::string> commands;
  for (const std::string& section : section_names(peers.port))
    commands.append_range(make_addition_commands(section, added, options));
  return as_one_line(commands);
}

std::string find_server_name(const std::vector<Node>& nodes, const std::string& name) {
  const std::vector<Node> servers = without_witnesses(nodes);
  const Node* node = find_node(servers, name);
  if (!node) return plain_server_name(name);
  return server_names(servers)[static_cast<std::size_t>(node - servers.data())];
}

std::string make_haproxy_removal(const std::string& server, const Peer_Addresses& peers) {
  return as_one_line(make_removal_commands(section_names(peers.port), server));
}

}  // namespace primgr
