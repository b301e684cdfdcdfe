#include "daemon/api/haproxy_endpoint.hpp"

#include <algorithm>
#include <expected>
#include <optional>

#include "base/format.hpp"
#include "base/text.hpp"
#include "daemon/api/haproxy_cfg.hpp"

namespace primgr {

namespace {

Answer plain_answer(int status, std::string text) {
  return {status, std::move(text), "text/plain; charset=utf-8"};
}

Answer refusal(int status, const std::string& why) {
  return plain_answer(status, "# Error: " + why + "\n");
}

// The URL of the lines that this request asks for, at that daemon and with that `bind`.
std::string print_lines_url(const std::string& daemon, const Params& params,
                            const std::string& bind = "") {
  std::vector<std::string> query;
  if (params.contains("sections")) query.emplace_back("sections");
  if (params.contains("site")) query.push_back("site=" + url_encoded(param(params, "site")));
  if (!bind.empty()) query.push_back("bind=" + bind);
  return daemon + "/haproxy.cfg" + (query.empty() ? "" : "?") + joined(query, "&");
}

// This daemon, as the client has named it. That text goes into a comment, so it must be one word.
std::string print_requested_daemon(const Request& request, const Config& config) {
  const bool is_tls = !config.tls.cert.empty();
  if (request.host.size() < 300 && is_word(request.host, "_-.:[]"))
    return (is_tls ? "https://" : "http://") + request.host;
  return print_url({.tls = is_tls, .address = {"NODE", config.listen.port}});
}

// What speaks against the address of the request as the address for clients. Empty: nothing.
// `daemon`: a result of find_preferred_daemon().
std::string find_doubt_about_client(const Request& request, const std::optional<Address>& daemon) {
  if (request.is_forwarded) return "the request has passed through a proxy";
  if (!parse_bind_address(request.client_address))
    return "the request comes from a link-local address";
  const bool is_ipv6 = request.client_address.contains(':');
  if (!daemon || daemon->host.contains(':') == is_ipv6) return {};
  return is_ipv6 ? "the request came by IPv6, but the nodes have IPv4 addresses"
                 : "the request came by IPv4, but the nodes have only IPv6 addresses";
}

// By default, HAProxy accepts clients at the address with which it reaches this node, so that the
// database is offered to no further network.
std::expected<Haproxy_Request, std::string> read_haproxy_request(const Request& request,
                                                                 const Routed_Cluster& cluster) {
  const Params& params = request.params;
  const std::string requested = print_requested_daemon(request, cluster.config);
  const std::string with_bind = print_lines_url(requested, params, "ADDRESS");
  if (params.contains("bind")) {
    if (const auto bind = parse_bind_address(param(params, "bind")))
      return Haproxy_Request{.bind = *bind, .url = print_lines_url(requested, params, *bind)};
    return std::unexpected(formatted(
        "bind needs an IP address of the load balancer that is not link-local and has no port, or "
        "* for all of them: '{}'",
        with_bind));
  }
  const auto daemon =
      find_preferred_daemon(cluster.nodes, cluster.config, cluster.peers, cluster.resolve);
  const std::string doubt = find_doubt_about_client(request, daemon);
  const auto guess = parse_bind_address(request.client_address);
  if (guess && doubt.empty()) {
    return Haproxy_Request{
        .bind = *guess, .is_guess = true, .url = print_lines_url(requested, params)};
  }
  const std::string direct =
      daemon ? print_url({.tls = !cluster.config.tls.cert.empty(), .address = *daemon}) : requested;
  return std::unexpected(
      formatted("{}, so primgr cannot tell at which address HAProxy is to accept clients.\n"
                "# On HAProxy's host, fetch '{}' without a proxy, or name that address: '{}'",
                doubt, print_lines_url(direct, params), with_bind));
}

// Why clients must not be routed to these nodes by primgr's answers yet; empty: they may be. The
// primary of another site counts, because a load balancer may be prepared for a site of standbys.
std::string find_routing_obstacle(const Routed_Cluster& cluster) {
  if (cluster.primaries.empty()) return "no primary is known yet; primgr --status explains why";
  const auto is_listed = [&](const std::string& name) {
    return find_node(cluster.nodes, name) != nullptr;
  };
  return std::ranges::count_if(cluster.primaries, is_listed) > 1
             ? "several nodes are primaries; primgr --status explains what to do"
             : "";
}

Answer answer_lines(const Request& request, const Routed_Cluster& cluster) {
  const auto wanted = read_haproxy_request(request, cluster);
  if (!wanted) return refusal(400, wanted.error());
  const bool wants_sections = request.params.contains("sections");
  const std::string obstacle = wants_sections ? find_routing_obstacle(cluster) : "";
  if (!obstacle.empty()) return refusal(503, obstacle);
  const auto make = wants_sections ? make_haproxy_sections : make_haproxy_cfg;
  return plain_answer(200,
                      make(cluster.nodes, cluster.config, cluster.peers, cluster.resolve, *wanted));
}

Answer answer_data(const Routed_Cluster& cluster) {
  Haproxy_Cluster data =
      find_haproxy_cluster(cluster.nodes, cluster.config, cluster.peers, cluster.resolve);
  for (Haproxy_Server& server : data.servers) {
    server.is_primary = std::ranges::any_of(cluster.primaries, [&](const std::string& name) {
      return find_server_name(cluster.nodes, name) == server.name;
    });
  }
  return {200, print_haproxy_cluster(data), "application/json"};
}

Answer answer_addition(const std::string& name, const Routed_Cluster& cluster) {
  const Node* node = find_node(cluster.nodes, name);
  if (!node) return refusal(404, "repmgr.nodes has no node of that name");
  if (node->type == "witness") return refusal(404, "HAProxy needs no server for a witness");
  const auto commands = make_haproxy_addition(cluster.nodes, cluster.config, cluster.peers,
                                              cluster.resolve, node->id);
  if (commands) return plain_answer(200, *commands);
  return refusal(503, "the host of that node does not resolve here; ask another node");
}

// Names are compared as HAProxy has them, because two nodes' names can lead to one server's.
Answer answer_removal(const std::string& name, const Routed_Cluster& cluster) {
  if (name.empty()) return refusal(400, "remove needs the name of a node");
  const std::string server = find_server_name(cluster.nodes, name);
  for (const std::string& primary : cluster.primaries) {
    if (find_server_name(cluster.nodes, primary) == server)
      return refusal(409, "that node is the primary, so writes would stop; switch over first");
  }
  return plain_answer(200, make_haproxy_removal(server, cluster.peers));
}

}  // namespace

Answer answer_haproxy_cfg(const Request& request, Routed_Cluster cluster) {
  const Params& params = request.params;
  if (params.count("bind") > 1) return refusal(400, "bind is given twice");
  if (params.count("add") + params.count("remove") > 1)
    return refusal(400, "add or remove one node at a time");
  if (cluster.nodes.empty()) return refusal(503, "repmgr.nodes has not been read yet");
  if (params.contains("site")) {
    const std::string site = param(params, "site");
    std::erase_if(cluster.nodes, [&](const Node& node) { return node.site != site; });
    if (cluster.nodes.empty()) return refusal(404, "repmgr.nodes has no location of that name");
  }
  if (params.contains("json")) return answer_data(cluster);
  if (params.contains("add")) return answer_addition(param(params, "add"), cluster);
  if (params.contains("remove")) return answer_removal(param(params, "remove"), cluster);
  return answer_lines(request, cluster);
}

}  // namespace primgr
