// What HAProxy's lines depend on in a cluster. A node sends this value to `primgr --haproxy`, which
// makes the lines itself, so that an answer cannot plant a directive. Thread-safe.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/address.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// A database node as a server of HAProxy.
struct Haproxy_Server {
  std::string name;
  std::string site = {};
  bool is_primary = false;
  std::optional<Address> database = {};  // none: it has no host that HAProxy can use
  std::string resolved = {};             // the IP address of that host; empty: it has none
  std::string check_address = {};        // the IP address of its primgr; empty: it is on that host
  int check_port = 0;
};

enum class Check_Security { plain, encrypted, verified };

struct Haproxy_Cluster {
  std::vector<Haproxy_Server> servers;
  int peer_port = 5999;
  int write_port = 5000;  // the default of the sections; reads have the next port
  Timing timing = default_timing;
  Check_Security security = Check_Security::plain;
};

// Whether HAProxy reads the name of a server or a host as one word without a special meaning.
bool is_haproxy_word(const std::string& text);

// An IP address in its usual notation, or `*` for every IPv4 address. None for a link-local
// address, and for any other text.
std::optional<std::string> parse_bind_address(const std::string& text);

// Whether an IP address is one of localhost's.
bool is_loopback_address(const std::string& address);

// The address of this host on its way to that IP address; empty if there is no way. Sends nothing.
std::string address_towards(const std::string& other);

// The answer to /haproxy.cfg?json.
std::string print_haproxy_cluster(const Haproxy_Cluster& cluster);
// Throws Input_Error, which names the field, unless every value is safe in haproxy.cfg.
Haproxy_Cluster parse_haproxy_cluster(const std::string& text);

}  // namespace primgr
