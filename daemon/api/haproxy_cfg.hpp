// What /haproxy.cfg prints: HAProxy's configuration for a cluster, from what a node knows.
//
// `config` is that of one of the nodes, and `peers` is its Config::peers now. Witnesses are left
// out. Whatever the names and hosts in repmgr.nodes are, HAProxy reads each as one word. The
// functions are thread-safe, block for a second at most, and throw std::bad_alloc only.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/config.hpp"
#include "config/haproxy_cluster.hpp"
#include "node/rules/model.hpp"

namespace primgr {

struct Haproxy_Request {
  std::string bind;       // where HAProxy accepts clients: a result of parse_bind_address()
  bool is_guess = false;  // the operator has not chosen `bind`
  std::string url = {};   // that makes these lines, as one word; empty: an example
};

// No server of the result is marked as the primary.
Haproxy_Cluster find_haproxy_cluster(const std::vector<Node>& nodes, const Config& config,
                                     const Peer_Addresses& peers, const Resolve& resolve);

// The IP address and port of a database node's daemon, in the address family that clients are
// likely to use: IPv4, unless the nodes have only IPv6 addresses. None: no host has an address.
std::optional<Address> find_preferred_daemon(const std::vector<Node>& nodes, const Config& config,
                                             const Peer_Addresses& peers, const Resolve& resolve);

// The complete file. It accepts clients at `request.bind`, and on
// localhost. A server that has a host name also has the address that `resolve` finds for it, for an
// HAProxy that starts while DNS is down.
std::string make_haproxy_cfg(const std::vector<Node>& nodes, const Config& config,
                             const Peer_Addresses& peers, const Resolve& resolve,
                             const Haproxy_Request& request);

// Only the sections for an operator's own file. They accept
// clients at `request.bind` alone. Their names and their ports depend on `peers.port`, so that they
// do not collide with those of another cluster on the same hosts.
std::string make_haproxy_sections(const std::vector<Node>& nodes, const Config& config,
                                  const Peer_Addresses& peers, const Resolve& resolve,
                                  const Haproxy_Request& request);

// One line of commands for HAProxy's runtime API, which add that node to the sections of either
// form. A server that has its name already gets its address, and keeps its sessions. None: its host
// has no address. HAProxy does not resolve the name of such a server.
std::optional<std::string> make_haproxy_addition(const std::vector<Node>& nodes,
                                                 const Config& config, const Peer_Addresses& peers,
                                                 const Resolve& resolve, int node_id);

// HAProxy's name for the node with that name, which need not be one of `nodes` any more.
std::string find_server_name(const std::vector<Node>& nodes, const std::string& name);

// One line of commands that close the sessions of that server in both sections, and delete it.
// `server`: a result of find_server_name().
std::string make_haproxy_removal(const std::string& server, const Peer_Addresses& peers);

}  // namespace primgr
