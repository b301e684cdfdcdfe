// What /haproxy.cfg prints: HAProxy's configuration for a cluster, made from the shipped files.
//
// `config` is that of one of the nodes, and `peers` is its Config::peers now. Witnesses are left
// out. Whatever the names and hosts in repmgr.nodes are, HAProxy reads each as one word. The
// functions are thread-safe, block for a second at most, and throw std::bad_alloc only.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "config/config.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// An IP address in its usual notation, or `*` for every IPv4 address. None for any other text.
std::optional<std::string> parse_bind_address(const std::string& text);

// The complete file, from deploy/haproxy.cfg. It accepts clients at `bind`, which is a result of
// parse_bind_address(), and on localhost. A server that has a host name also has the address that
// `resolve` finds for it, for an HAProxy that starts while DNS is down.
std::string make_haproxy_cfg(const std::vector<Node>& nodes, const Config& config,
                             const Peer_Addresses& peers, const Resolve& resolve,
                             const std::string& bind);

// Only the sections for an operator's own file, from deploy/haproxy-sections.cfg. They accept
// clients at `bind` alone. Their names and their ports depend on `peers.port`, so that they do not
// collide with those of another cluster on the same hosts.
std::string make_haproxy_sections(const std::vector<Node>& nodes, const Config& config,
                                  const Peer_Addresses& peers, const Resolve& resolve,
                                  const std::string& bind);

// One line of commands for HAProxy's runtime API, which add that node to the sections of either
// form. None: its host has no address. HAProxy does not resolve the name of such a server.
std::optional<std::string> make_haproxy_addition(const std::vector<Node>& nodes,
                                                 const Config& config, const Peer_Addresses& peers,
                                                 const Resolve& resolve, int node_id);

}  // namespace primgr
