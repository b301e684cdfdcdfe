// What a section of HAProxy does: where it listens, which servers it has, and how it checks them.

#pragma once

#include <functional>
#include <string>
#include <vector>

#include "config/haproxy_cluster.hpp"
#include "ops/haproxy/config_files.hpp"

namespace primgr::ops::haproxy {

// The IP addresses of a host on the load balancer; for an IP address, that one.
using Look_Up = std::function<Strings(const std::string& host)>;

// A TCP address on which something listens.
struct Bind {
  std::string host;  // an IP address in its usual notation, or `*` for every IPv4 address
  int first_port = 0, last_port = 0;
  bool is_ipv6_only = false;  // otherwise `::` includes every IPv4 address
  std::string place = {};     // the file and line

  Address address() const { return {host, first_port}; }
  bool overlaps(const Bind& other) const;
};

std::vector<Bind> find_binds(const Section& section, const Look_Up& look_up);

// A `server` or `server-template` line with a TCP address.
struct Server {
  Line line;
  Address address;          // port 0: the port to which the client has connected
  Strings default_options;  // of `default-server`
  Strings options;          // its own, as HAProxy reads them
  int check_port = 0;       // where HAProxy sends an HTTP check; 0: it sends none
  // Where that check goes if the line has no option `port`.
  int default_check_port = 0;

  std::string name() const { return line.word(1); }
};

std::vector<Server> find_servers(const Section& section);

// A database node, as the load balancer sees it.
struct Known_Node {
  Haproxy_Server server;
  Strings addresses;  // all that lead to its host
};

struct Known_Nodes {
  std::vector<Known_Node> all;
  Look_Up look_up;

  bool is_at(const Known_Node& node, const std::string& host) const;
  // Whether the server is on that node's host, and its check goes to that node's primgr.
  bool is_checked(const Known_Node& node, const Server& server) const;
};

// Whether primgr has made the section for these nodes, whatever has been edited since: it checks
// one of them and reports its state, or has one of primgr's names.
bool is_own_section(const Section& section, const Known_Nodes& nodes);

// Whether its check passes only on the primary.
bool is_for_writes(const Section& section);

// The sections whose servers get the clients of a `listen` or `frontend`, including itself.
std::vector<const Section*> find_backends(const Section& front, const Sections& all);

}  // namespace primgr::ops::haproxy
