#include "config/haproxy_cluster.hpp"

#include <arpa/inet.h>
#include <sys/socket.h>

#include <array>
#include <nlohmann/json.hpp>
#include <set>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/json.hpp"
#include "base/socket_address.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

// By Check_Security.
constexpr std::array<std::string_view, 3> security_names = {"plain", "encrypted", "verified"};

void require_field(bool is_valid, const char* key) {
  if (!is_valid) throw Input_Error(std::string("the field ") + key + " is missing or invalid");
}

double bounded_at(const Json& json, const char* key, double low, double high) {
  const std::optional<double> number = number_at(json, key);
  require_field(number && *number >= low && *number <= high, key);
  return *number;
}

int port_at(const Json& json, const char* key, int highest = 65535) {
  return static_cast<int>(bounded_at(json, key, 1, highest));
}

Time duration_at(const Json& json, const char* key) {
  constexpr double longest = 24 * 3600;
  return std::chrono::round<std::chrono::milliseconds>(
      from_seconds(bounded_at(json, key, 0, longest)));
}

std::string word_at(const Json& json, const char* key) {
  std::string word = text_at(json, key);
  require_field(is_haproxy_word(word), key);
  return word;
}

// Empty for null.
std::string ip_address_at(const Json& json, const char* key) {
  if (at(json, key).is_null()) return {};
  std::string address = word_at(json, key);
  in6_addr parsed{};  // has room for either family
  const int family = address.contains(':') ? AF_INET6 : AF_INET;
  require_field(inet_pton(family, address.c_str(), &parsed) == 1, key);
  return address;
}

Haproxy_Server parse_haproxy_server(const Json& json) {
  Haproxy_Server server{.name = word_at(json, "name"),
                        .site = text_at(json, "site"),
                        .is_primary = at(json, "primary") == true};
  if (at(json, "host").is_null()) return server;
  server.database = Address{word_at(json, "host"), port_at(json, "port")};
  server.resolved = ip_address_at(json, "address");
  server.check_address = ip_address_at(json, "checkAddress");
  server.check_port = port_at(json, "checkPort");
  return server;
}

}  // namespace

bool is_haproxy_word(const std::string& text) {
  return text.size() < 256 && is_word(text, "-._:");
}

std::optional<std::string> parse_bind_address(const std::string& text) {
  if (text == "*" || text == "0.0.0.0") return "*";
  if (!is_haproxy_word(text)) return std::nullopt;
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

bool is_loopback_address(const std::string& address) {
  return address.starts_with("127.") || address == "::1";
}

std::string address_towards(const std::string& other) {
  const auto found = find_socket_addresses(other, 9, Host_Form::ip_only);
  if (found.empty()) return {};
  const Socket_Address& target = found.front();
  const Descriptor socket(::socket(target.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  Socket_Address own;
  const bool has_route = ::connect(socket.get(), target.get(), target.size) == 0 &&
                         ::getsockname(socket.get(), own.get(), &own.size) == 0;
  return has_route ? own.ip() : "";
}

std::string print_haproxy_cluster(const Haproxy_Cluster& cluster) {
  Json servers = Json::array();
  for (const Haproxy_Server& server : cluster.servers) {
    Json& json = servers.emplace_back();
    json["name"] = server.name;
    json["site"] = server.site;
    json["primary"] = server.is_primary;
    if (!server.database) continue;
    json["host"] = server.database->host;
    json["port"] = server.database->port;
    json["address"] = or_null(server.resolved);
    json["checkAddress"] = or_null(server.check_address);
    json["checkPort"] = server.check_port;
  }
  Json json;
  json["servers"] = std::move(servers);
  json["peerPort"] = cluster.peer_port;
  json["writePort"] = cluster.write_port;
  json["voteLeaseSeconds"] = in_seconds(cluster.timing.vote_lease);
  json["checkDelaySeconds"] = in_seconds(cluster.timing.check_delay);
  json["switchoverDelaySeconds"] = in_seconds(cluster.timing.switchover_delay);
  json["checks"] = std::string(security_names.at(static_cast<std::size_t>(cluster.security)));
  return dump(json) + "\n";
}

Haproxy_Cluster parse_haproxy_cluster(const std::string& text) {
  const Json json = parse_json(text);
  Haproxy_Cluster cluster;
  std::set<std::string> names;
  for (const Json& server : list_at(json, "servers")) {
    cluster.servers.push_back(parse_haproxy_server(server));
    require_field(names.insert(cluster.servers.back().name).second, "name");
  }
  require_field(!names.empty(), "servers");
  cluster.peer_port = port_at(json, "peerPort");
  cluster.write_port = port_at(json, "writePort", 65534);
  cluster.timing.vote_lease = duration_at(json, "voteLeaseSeconds");
  cluster.timing.check_delay = duration_at(json, "checkDelaySeconds");
  cluster.timing.switchover_delay = duration_at(json, "switchoverDelaySeconds");
  const auto* security = std::ranges::find(security_names, text_at(json, "checks"));
  require_field(security != security_names.end(), "checks");
  cluster.security = static_cast<Check_Security>(security - security_names.begin());
  return cluster;
}

}  // namespace primgr
