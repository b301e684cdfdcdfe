// HAProxy's configuration for a cluster, and the commands that change its servers while it runs.
// /haproxy.cfg and `primgr --haproxy` both use these functions. Thread-safe.

#pragma once

#include <string>
#include <vector>

#include "config/haproxy_cluster.hpp"

namespace primgr {

// The files with which HAProxy, and `primgr --haproxy`, reach daemons that have tls_ca.
constexpr const char* haproxy_ca_file = "/etc/haproxy/primgr-ca.crt";
constexpr const char* haproxy_certificate_file = "/etc/haproxy/primgr.pem";

// What the load balancer's host decides.
struct Haproxy_Layout {
  // The complete file, which also accepts clients on localhost. Otherwise only the sections for an
  // operator's own file, whose names differ from those of another cluster on the same hosts.
  bool is_whole_file = false;
  Address writes, reads;          // each host is a result of parse_bind_address()
  bool is_guess = false;          // a node has chosen these hosts
  std::string url = {};           // that makes these lines, as one word; empty: an example
  std::string admin_socket = {};  // for the sections to add; the complete file always has one
};

// Fills in deploy/haproxy.cfg.in or deploy/haproxy-sections.cfg.in.
std::string make_haproxy_lines(const Haproxy_Cluster& cluster, const Haproxy_Layout& layout);

// What the sections of that cluster have after postgres_write and postgres_read.
std::string haproxy_section_suffix(int peer_port);

// The options of a `server` line that depend on where the node is, each after a space. A host name
// gets a fallback address, for an HAProxy that starts while DNS is down. `default_check_port`: that
// of `default-server`.
std::string print_address_options(const Haproxy_Server& server, int default_check_port);

// The options of `default-server` in both sections.
std::string print_default_server(const Haproxy_Cluster& cluster);

// The commands of the runtime API that add a server to a section, or correct its addresses. It
// inherits nothing from `default-server`, so `options` must include those. HAProxy does not resolve
// its name. REQUIRES: the server is resolved.
std::vector<std::string> make_addition_commands(const std::string& section,
                                                const Haproxy_Server& server,
                                                const std::string& options);

// The commands that close the sessions of a server in these sections, and delete it.
std::vector<std::string> make_removal_commands(const std::vector<std::string>& sections,
                                               const std::string& server);

}  // namespace primgr
