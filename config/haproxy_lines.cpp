#include "config/haproxy_lines.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>

#include "base/format.hpp"
#include "base/text.hpp"
#include "node/rules/reads.hpp"

namespace primgr {

namespace {

// Each @NAME@ in these stands for a value.
constexpr std::string_view file_template =
#include "haproxy.cfg.in.inc"
    ;
constexpr std::string_view sections_template =
#include "haproxy-sections.cfg.in.inc"
    ;
constexpr std::string_view resolvers_template = R"(
# Some host names did not resolve when this file was generated. HAProxy keeps querying DNS for them, and uses each node as
# soon as it has an address. The number of retries is so high because HAProxy drops an address from /etc/hosts after the last.
resolvers @RESOLVERS@
    parse-resolv-conf
    resolve_retries 2000000000
)";

using Template_Values = std::map<std::string, std::string>;

// Throws std::out_of_range for a name without a value.
std::string fill_template(std::string_view text, const Template_Values& values) {
  std::string filled;
  bool is_name = false;
  for (const std::string& part : split(text, '@')) {
    filled += is_name ? values.at(part) : part;
    is_name = !is_name;
  }
  return filled;
}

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

Template_Values make_times(const Timing& timing) {
  constexpr Time shortest_delay = 100ms;
  const Time delay = std::max(timing.check_delay, shortest_delay);
  const auto [inter, fastinter, fall] =
      fit_checks(delay, std::max(timing.switchover_delay, shortest_delay));
  const Time downinter = std::min<Time>(inter, std::max(inter * 3 / 10, 50ms));
  // TCP must not give a server up sooner than the checks do.
  const std::int64_t tcp_factor = (inter + usual_interval - 1ms) / usual_interval;
  return {{"INTER", haproxy_time(inter)},
          {"FASTINTER", haproxy_time(fastinter)},
          {"FALL", std::to_string(fall)},
          {"DOWNINTER", haproxy_time(downinter)},
          {"TIMER_INTER", haproxy_time(2 * inter)},
          {"READ_CONNECT", haproxy_time(std::min<Time>(delay / 2, 4 * inter))},
          {"CONNECT", haproxy_time(4s * tcp_factor)},
          {"KEEPALIVES", std::to_string(7 * tcp_factor)},
          {"DELAY", haproxy_time(default_read_delay(timing.vote_lease))}};
}

// Each option follows a space.
std::string print_tls_options(Check_Security security) {
  if (security == Check_Security::plain) return {};
  if (security == Check_Security::encrypted) return " check-ssl verify none";
  return formatted(" check-ssl verify required ca-file {} crt {}", haproxy_ca_file,
                   haproxy_certificate_file);
}

// With `transparent`, HAProxy starts although its host does not have the address yet. The complete
// file has `noreuseport`, so HAProxy would not start if two of its addresses overlapped.
std::string print_binds(const Haproxy_Layout& layout, const Address& address) {
  const bool is_any = address.host == "*" || address.host == "::";
  std::string lines = "bind " + print_address(address);
  if (!is_any && !is_loopback_address(address.host))
    lines += layout.is_guess ? " transparent # guessed" : " transparent";
  if (layout.is_whole_file && !is_any && address.host != "127.0.0.1")
    lines += formatted("\n    bind 127.0.0.1:{}", address.port);
  return lines;
}

bool is_unresolved(const Haproxy_Server& server) {
  return server.database && server.resolved.empty();
}

std::string print_servers(const Haproxy_Cluster& cluster, const std::string& resolvers) {
  std::vector<std::string> lines;
  for (const Haproxy_Server& server : cluster.servers) {
    if (!server.database) {
      lines.push_back("    # " + server.name +
                      ": repmgr.nodes has no host for it that HAProxy can use");
      continue;
    }
    lines.push_back(formatted("    server {} {} check{}", server.name,
                              print_address(*server.database),
                              print_address_options(server, cluster.peer_port)));
    if (!is_unresolved(server)) continue;
    lines.back() += " init-addr libc,none resolvers " + resolvers +
                    " resolve-prefer ipv4 resolve-opts allow-dup-ip";
  }
  return joined(lines, "\n");
}

}  // namespace

std::string make_haproxy_lines(const Haproxy_Cluster& cluster, const Haproxy_Layout& layout) {
  const std::string suffix = haproxy_section_suffix(cluster.peer_port);
  // HAProxy refuses a second section of the same name, and `system` is a common one.
  const std::string resolvers = layout.is_whole_file ? "system" : "postgres_dns" + suffix;
  const std::string example_url =
      std::string("http://NODE:5999/haproxy.cfg") + (layout.is_whole_file ? "" : "?sections");
  const std::string tls = print_tls_options(cluster.security);
  const bool binds_ipv6 = layout.writes.host.contains(':') || layout.reads.host.contains(':');
  const std::string& socket = layout.admin_socket;
  Template_Values values = make_times(cluster.timing);
  values.insert(
      {{"URL", layout.url.empty() ? example_url : layout.url},
       {"SUFFIX", suffix},
       {"ADMIN_SOCKET",
        socket.empty() ? "" : "\n    stats socket " + socket + " mode 600 level admin"},
       {"WRITE_BIND", print_binds(layout, layout.writes)},
       {"READ_BIND", print_binds(layout, layout.reads)},
       {"WRITE_PORT", std::to_string(layout.writes.port)},
       {"READ_PORT", std::to_string(layout.reads.port)},
       {"IPV6_BIND", binds_ipv6 ? "#bind" : "bind"},
       {"CHECK_PORT", std::to_string(cluster.peer_port)},
       {"TLS_OPTIONS", tls},
       {"TLS_LINE", tls.empty() ? "#default-server" + print_tls_options(Check_Security::verified)
                                : "default-server" + tls},
       {"SERVERS", print_servers(cluster, resolvers)},
       {"RESOLVERS", resolvers}});
  std::string text(layout.is_whole_file ? file_template : sections_template);
  if (std::ranges::any_of(cluster.servers, is_unresolved)) text += resolvers_template;
  return fill_template(text, values);
}

std::string haproxy_section_suffix(int peer_port) {
  return peer_port == Haproxy_Cluster().peer_port ? "" : "_" + std::to_string(peer_port);
}

std::string print_address_options(const Haproxy_Server& server, int default_check_port) {
  std::string options;
  if (!server.check_address.empty()) options += " addr " + server.check_address;
  if (server.check_port != default_check_port)
    options += " port " + std::to_string(server.check_port);
  if (!server.resolved.empty() && server.resolved != server.database->host)
    options += " init-addr libc," + server.resolved;
  return options;
}

std::string print_default_server(const Haproxy_Cluster& cluster) {
  constexpr std::string_view keyword = "default-server ";
  const std::string lines = make_haproxy_lines(cluster, {});
  const std::size_t begin = lines.find(keyword) + keyword.size();
  return lines.substr(begin, lines.find('\n', begin) - begin);
}

// HAProxy adds a server in maintenance, does not check it there, and takes it for up when it leaves
// maintenance. `enable server` would therefore send writers to a standby until its first check.
// Here it leaves by way of `drain`, and is marked as `stopping`. Neither state admits a client, and
// only a passed check ends the second one. `health down` would serve as well, but it closes the
// sessions if the commands are sent for a server that HAProxy already has.
//
// If HAProxy has a server of that name, the first command fails, and the others correct its
// addresses. The check address 0.0.0.0 stands for none, so the checks follow the server's address.
std::vector<std::string> make_addition_commands(const std::string& section,
                                                const Haproxy_Server& server,
                                                const std::string& options) {
  const std::string name = section + "/" + server.name, set = "set server " + name;
  const Address database{server.resolved, server.database->port};
  const std::string check = server.check_address.empty() ? "0.0.0.0" : server.check_address;
  return {formatted("add server {} {} {}", name, print_address(database), options),
          "enable health " + name,
          set + " state drain",
          formatted("{} addr {} port {}", set, database.host, database.port),
          formatted("{} check-addr {}", set, check),
          formatted("{} check-port {}", set, server.check_port),
          set + " health stopping",
          set + " state ready"};
}

// A server in maintenance gets neither checks nor clients, so it is harmless if HAProxy does not
// delete it. HAProxy refuses that while a session is still closing, so these commands come last.
std::vector<std::string> make_removal_commands(const std::vector<std::string>& sections,
                                               const std::string& server) {
  std::vector<std::string> commands;
  for (const std::string& section : sections) {
    commands.push_back(formatted("set server {}/{} state maint", section, server));
    commands.push_back(formatted("shutdown sessions server {}/{}", section, server));
  }
  for (const std::string& section : sections)
    commands.push_back(formatted("del server {}/{}", section, server));
  return commands;
}

}  // namespace primgr
