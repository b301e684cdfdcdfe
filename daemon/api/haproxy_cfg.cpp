#include "daemon/api/haproxy_cfg.hpp"

#include <arpa/inet.h>
#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>

#include "base/file.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "node/rules/reads.hpp"

namespace primgr {

namespace {

constexpr std::string_view shipped_file =
#include "haproxy.cfg.inc"
    ;
constexpr std::string_view shipped_sections =
#include "haproxy-sections.cfg.inc"
    ;

// The example of the shipped files. They have further nodes, whose lines are left out.
constexpr std::string_view example_name = "n1", example_address = "10.0.0.1:5432";
// The shipped files are as a request from that address gets them.
constexpr std::string_view localhost = "127.0.0.1";
constexpr std::string_view example_file_url = "http://NODE:5999/haproxy.cfg",
                           example_sections_url = "http://NODE:5999/haproxy.cfg?sections";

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
         std::string_view("-._:").contains(c);
}

// The name of a node, with _ for each character that HAProxy does not take in that of a server.
std::string plain_server_name(const std::string& node) {
  constexpr std::size_t longest = 100;
  std::string name = node.substr(0, longest);
  for (char& c : name) c = is_plain(c) ? c : '_';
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

bool is_host(const std::string& host) {
  return !host.empty() && host.size() < 256 && std::all_of(host.begin(), host.end(), is_plain);
}

bool is_loopback(const std::string& address) {
  return address.starts_with("127.") || address == "::1";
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
      const bool is_own = address != host && is_loopback(address);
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

// A node as a server of HAProxy.
struct Haproxy_Server {
  int node_id = 0;
  std::string name;
  std::optional<Address> database;  // none: it has no host that HAProxy can use
  std::string resolved;             // the IP address of that host; empty: it has none
  std::string check_address;        // the IP address of its primgr; empty: it is on that host
  int check_port = 0;
};

std::vector<Haproxy_Server> find_servers(const std::vector<Node>& all, const Config& config,
                                         const Peer_Addresses& peers, const Resolve& resolve) {
  const std::vector<Node> nodes = without_witnesses(all);
  std::set<std::string> hosts;
  for (const Node& node : nodes) {
    const auto& [database, primgr] = places_of(node, config, peers);
    for (const std::string& host : {database.host, primgr.host}) {
      if (is_host(host)) hosts.insert(host);
    }
  }
  const std::map<std::string, std::string> addresses = addresses_of(hosts, resolve);
  const std::vector<std::string> names = server_names(nodes);

  std::vector<Haproxy_Server> servers;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Haproxy_Server& server = servers.emplace_back();
    server.node_id = nodes[i].id;
    server.name = names[i];
    const auto& [database, primgr] = places_of(nodes[i], config, peers);
    const auto address = addresses.find(database.host), check = addresses.find(primgr.host);
    // HAProxy refuses a file with an `addr` that does not resolve.
    const bool is_elsewhere = primgr.host != database.host;
    if (!is_host(database.host) || (is_elsewhere && check == addresses.end())) continue;
    server.database = database;
    if (address != addresses.end()) server.resolved = address->second;
    if (is_elsewhere) server.check_address = check->second;
    server.check_port = primgr.port;
  }
  return servers;
}

constexpr std::string_view example_resolvers = "resolvers system";
constexpr std::string_view resolvers = R"(
# Some host names did not resolve when this file was generated. HAProxy keeps querying DNS for them, and uses each node as
# soon as it has an address. The number of retries is so high because HAProxy drops an address from /etc/hosts after the last.
resolvers system
    parse-resolv-conf
    resolve_retries 2000000000
)";

// HAProxy's settings of these names. A check times out after `inter`.
struct Health_Checks {
  std::chrono::milliseconds inter, fastinter;
  std::int64_t fall;
};

// That of the tolerant timing.
constexpr Time usual_interval = 500ms;

// Checks that give a silent node up within check_delay, and one that refuses within
// switchover_delay. deploy/haproxy.cfg has both sums. A longer check_delay gets more checks before
// it gets slower ones, because silence costs a timeout for each, and a refusal only a pause.
Health_Checks fit_checks(Time check_delay, Time switchover_delay) {
  using std::chrono::floor, std::chrono::milliseconds;
  constexpr std::int64_t most_failures = 11;
  const auto inter = floor<milliseconds>(std::min(
      {check_delay * 15 / 100, std::max(usual_interval, check_delay / 14), switchover_delay / 2}));
  // All pauses between failed checks. A tenth of switchover_delay is left for the answers.
  const Time pauses = std::min<Time>({check_delay / 5, 400ms, switchover_delay * 4 / 10});
  const std::int64_t fall = std::min((check_delay - pauses) / inter - 2, most_failures);
  return {.inter = inter, .fastinter = floor<milliseconds>(pauses / (fall - 1)), .fall = fall};
}

// In whole seconds if possible, and otherwise in whole milliseconds.
std::string haproxy_time(Time time) {
  return time % 1s == 0s ? std::to_string(time / 1s) + "s" : std::to_string(time / 1ms) + "ms";
}

// The times of the shipped files are those for the default settings.
Replacements times(const Node_Settings& settings) {
  constexpr Time shortest_delay = 100ms;
  const Time delay = std::max(settings.check_delay, shortest_delay);
  const auto [inter, fastinter, fall] =
      fit_checks(delay, std::max(settings.timing().switchover_delay, shortest_delay));
  const Time downinter = std::min<Time>(inter, std::max(inter * 3 / 10, 50ms));
  // TCP must not give a server up sooner than the checks do.
  const std::int64_t tcp_factor = (inter + usual_interval - 1ms) / usual_interval;
  return {{"inter 150ms", "inter " + haproxy_time(inter)},
          {"fastinter 100ms", "fastinter " + haproxy_time(fastinter)},
          {"fall 3", "fall " + std::to_string(fall)},
          {"downinter 50ms", "downinter " + haproxy_time(downinter)},
          {"inter 300ms", "inter " + haproxy_time(2 * inter)},
          {"connect 500ms", "connect " + haproxy_time(std::min<Time>(delay / 2, 4 * inter))},
          {"connect 4s", "connect " + haproxy_time(4s * tcp_factor)},
          {"srvtcpka-cnt 7", "srvtcpka-cnt " + std::to_string(7 * tcp_factor)},
          {"delay=10s", "delay=" + haproxy_time(default_read_delay(settings.vote_lease))}};
}

constexpr std::string_view verified_checks =
    "check-ssl verify required ca-file /etc/haproxy/primgr-ca.crt crt /etc/haproxy/primgr.pem";

// The options of a server for health checks over TLS. REQUIRES: primgr uses TLS.
std::string tls_options(const Tls_Files& tls) {
  return std::string(tls.ca.empty() ? "check-ssl verify none" : verified_checks);
}

// The port for writes of the cluster whose daemons have that port. The next one is for reads, so
// each step from the default port moves it by two. It wraps around within the unprivileged ports
// that Linux does not give to outgoing connections.
int write_port_for(int peer_port) {
  constexpr int default_write_port = 5000, lowest = 1024, range = 32768 - lowest;
  const int offset = default_write_port - lowest + 2 * (peer_port - Peer_Addresses().port);
  return lowest + (offset % range + range) % range;
}

std::string section_suffix(int peer_port) {
  return peer_port == Peer_Addresses().port ? "" : "_" + std::to_string(peer_port);
}

// Only a further cluster of a host, which needs a file of its own, gets other ports: the manual
// names the usual ones.
int sections_write_port(const Config& config, const Peer_Addresses& peers) {
  return write_port_for(config.file == default_config_path ? Peer_Addresses().port : peers.port);
}

// The names and ports that let the sections of several clusters share a file. The name of a
// variable begins with that of its section.
Replacements names_and_ports(int peer_port, int write_port) {
  const std::string suffix = section_suffix(peer_port);
  return {{"postgres_write", "postgres_write" + suffix},
          {"postgres_read", "postgres_read" + suffix},
          {"postgres_start", "postgres_start" + suffix},
          // HAProxy refuses a second section of the same name, and `system` is a common one.
          {example_resolvers, "resolvers postgres_dns" + suffix},
          {"5000", std::to_string(write_port)},
          {"5001", std::to_string(write_port + 1)}};
}

// A shipped file with the port and the timing of a cluster, with these servers, and with the
// replacements that only this file needs.
std::string adapt(std::string_view shipped, Replacements general,
                  const std::vector<Haproxy_Server>& servers, const Config& config,
                  const Peer_Addresses& peers) {
  std::ranges::move(times(config.node), std::back_inserter(general));
  general.emplace_back("server port 5999", "server port " + std::to_string(peers.port));

  std::string text;
  bool all_resolve = true;
  const std::string adapted = replaced(shipped.substr(0, shipped.size() - 1), general);
  for (const std::string& line : split(adapted, '\n')) {
    const std::vector<std::string> words = split(trimmed(line), ' ');
    const bool is_node = words[0] == "server" && words.size() > 2 && words[2].starts_with("10.");
    if (!is_node) text += line + "\n";
    if (!is_node || words[2] != example_address) continue;
    for (const Haproxy_Server& server : servers) {
      if (!server.database) {
        text += "    # " + server.name + ": repmgr.nodes has no host for it that HAProxy can use\n";
        continue;
      }
      text += replaced(
          line, {{example_address, print_address(*server.database)}, {example_name, server.name}});
      if (!server.check_address.empty()) text += " addr " + server.check_address;
      if (server.check_port != peers.port) text += " port " + std::to_string(server.check_port);
      if (server.resolved.empty()) {
        all_resolve = false;
        text += " init-addr libc,none " + replaced(example_resolvers, general) +
                " resolve-prefer ipv4 resolve-opts allow-dup-ip";
      } else if (server.resolved != server.database->host) {
        text += " init-addr libc," + server.resolved;
      }
      text += "\n";
    }
  }
  if (!all_resolve) text += replaced(resolvers, general);
  return text;
}

// With `transparent`, HAProxy starts although its host does not have the address yet. A wrong
// address then fails silently, so the manual's commands look for the mark of a guess.
std::string print_bind(const Haproxy_Request& request, int port) {
  const std::string& address = request.bind;
  const std::string line = "bind " + print_address({address, port});
  if (address == "*" || address == "::" || is_loopback(address)) return line;
  return line + (request.is_guess ? " transparent # guessed" : " transparent");
}

// The generated file has `noreuseport`, so HAProxy would not start if two of its addresses overlap.
Replacements generated_binds(const Haproxy_Request& request) {
  const std::string& bind = request.bind;
  const bool covers_localhost = bind == localhost || bind == "*" || bind == "::";
  const auto lines = [&](int port) {
    return print_bind(request, port) +
           (covers_localhost ? "" : formatted("\n    bind {}:{}", localhost, port));
  };
  Replacements binds = {{"bind 127.0.0.1:5000", lines(5000)}, {"bind 127.0.0.1:5001", lines(5001)}};
  if (bind.contains(':')) binds.emplace_back("bind :::", "#bind :::");
  return binds;
}

std::string make_sections(const std::vector<Haproxy_Server>& servers, const Config& config,
                          const Peer_Addresses& peers, const Haproxy_Request& request) {
  const int write_port = sections_write_port(config, peers);
  Replacements own = names_and_ports(peers.port, write_port);
  own.emplace_back("bind 127.0.0.1:5000", print_bind(request, write_port));
  own.emplace_back("bind 127.0.0.1:5001", print_bind(request, write_port + 1));
  if (!request.url.empty()) own.emplace_back(example_sections_url, request.url);
  if (!config.tls.cert.empty()) own.emplace_back("rise 1", "rise 1 " + tls_options(config.tls));
  return adapt(shipped_sections, std::move(own), servers, config, peers);
}

// The commands that add `server`, which is SECTION/NAME.
//
// HAProxy adds a server in maintenance, does not check it there, and takes it for up when it leaves
// maintenance. `enable server` would therefore send writers to a standby until its first check.
// Here it leaves by way of `drain`, and is marked as `stopping`. Neither state admits a client, and
// only a passed check ends the second one. `health down` would serve as well, but it closes the
// sessions if the commands are sent for a server that HAProxy already has.
//
// If HAProxy has a server of that name, the first command fails, and the others correct its
// addresses. The check address 0.0.0.0 stands for none, so the checks follow the server's address.
std::vector<std::string> addition_commands(const std::string& server, const Address& database,
                                           const Haproxy_Server& added,
                                           const std::string& settings) {
  const std::string set = "set server " + server;
  const std::string check = added.check_address.empty() ? "0.0.0.0" : added.check_address;
  return {formatted("add server {} {} {}", server, print_address(database), settings),
          "enable health " + server,
          set + " state drain",
          formatted("{} addr {} port {}", set, database.host, database.port),
          formatted("{} check-addr {}", set, check),
          formatted("{} check-port {}", set, added.check_port),
          set + " health stopping",
          set + " state ready"};
}

// Without a prompt, HAProxy reads only one line from a connection.
std::string as_one_line(const std::vector<std::string>& commands) {
  return joined(commands, "; ") + "\n";
}

}  // namespace

std::optional<std::string> parse_bind_address(const std::string& text) {
  if (text == "*" || text == "0.0.0.0") return "*";
  if (!is_host(text)) return std::nullopt;
  const int family = !text.contains(':') ? AF_INET : AF_INET6;
  in6_addr address{};  // has room for either family
  if (inet_pton(family, text.c_str(), &address) != 1) return std::nullopt;
  if (family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&address)) return std::nullopt;
  std::array<char, INET6_ADDRSTRLEN> printed{};
  std::string usual = inet_ntop(family, &address, printed.data(), printed.size());
  const bool is_link_local =
      family == AF_INET6 ? IN6_IS_ADDR_LINKLOCAL(&address) : usual.starts_with("169.254.");
  return is_link_local ? std::nullopt : std::optional(std::move(usual));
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
  Replacements own = generated_binds(request);
  if (!request.url.empty()) own.emplace_back(example_file_url, request.url);
  if (!config.tls.cert.empty()) {
    own.emplace_back("#default-server", "default-server");
    own.emplace_back(verified_checks, tls_options(config.tls));
  }
  return adapt(shipped_file, std::move(own), find_servers(nodes, config, peers, resolve), config,
               peers);
}

std::string make_haproxy_sections(const std::vector<Node>& nodes, const Config& config,
                                  const Peer_Addresses& peers, const Resolve& resolve,
                                  const Haproxy_Request& request) {
  return make_sections(find_servers(nodes, config, peers, resolve), config, peers, request);
}

// The commands are a translation of the short sections with that one server. An added server
// inherits nothing from `default-server`, so it gets those settings itself.
std::optional<std::string> make_haproxy_addition(const std::vector<Node>& nodes,
                                                 const Config& config, const Peer_Addresses& peers,
                                                 const Resolve& resolve, int node_id) {
  std::vector<Haproxy_Server> servers = find_servers(nodes, config, peers, resolve);
  std::erase_if(servers, [&](const Haproxy_Server& server) { return server.node_id != node_id; });
  if (servers.empty()) return std::nullopt;
  Haproxy_Server& added = servers.front();
  if (!added.database || added.resolved.empty()) return std::nullopt;
  added.database->host = added.resolved;
  const std::string address = print_address(*added.database);

  std::vector<std::string> commands;
  std::string section, defaults;
  const std::string sections = make_sections(servers, config, peers, {.bind = "*"});
  for (const std::string& line : split(sections, '\n')) {
    const std::vector<std::string> words = split(trimmed(line), ' ');
    const auto words_from = [&](std::ptrdiff_t first) {
      return joined({words.begin() + first, words.end()}, " ");
    };
    if (words[0] == "listen") section = words[1];
    if (words[0] == "default-server") defaults = words_from(1);
    if (words[0] != "server" || words[2] != address) continue;
    std::ranges::move(addition_commands(section + "/" + added.name, *added.database, added,
                                        defaults + " " + words_from(3)),
                      std::back_inserter(commands));
  }
  return as_one_line(commands);
}

std::string find_server_name(const std::vector<Node>& nodes, const std::string& name) {
  const std::vector<Node> servers = without_witnesses(nodes);
  const Node* node = find_node(servers, name);
  if (!node) return plain_server_name(name);
  return server_names(servers)[static_cast<std::size_t>(node - servers.data())];
}

// A server in maintenance gets neither checks nor clients, so it is harmless if HAProxy does not
// delete it. HAProxy refuses that while a session is still closing, so these commands come last.
std::string make_haproxy_removal(const std::string& server, const Peer_Addresses& peers) {
  std::vector<std::string> commands, deletions;
  for (const char* section : {"postgres_write", "postgres_read"}) {
    const std::string name = section + section_suffix(peers.port) + "/" + server;
    commands.push_back("set server " + name + " state maint");
    commands.push_back("shutdown sessions server " + name);
    deletions.push_back("del server " + name);
  }
  std::ranges::move(deletions, std::back_inserter(commands));
  return as_one_line(commands);
}

}  // namespace primgr
