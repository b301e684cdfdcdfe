// The arguments of `primgr --haproxy`, and the request to the node that they name.

#pragma once

#include <expected>
#include <optional>
#include <string>

#include "config/haproxy_cluster.hpp"

namespace primgr {

struct Haproxy_Source {
  Url daemon;
  bool has_scheme = false;  // otherwise HTTPS is tried after HTTP
  std::string site = {};
  std::optional<Address> bind = {};
};

// Parses HOST[:PORT], or any URL of a daemon or of its /haproxy.cfg. Throws Input_Error.
Haproxy_Source parse_haproxy_source(const std::string& text);

// Parses ADDRESS[:PORT] of --bind; the port is 0 if it is left out. Throws Input_Error.
Address parse_client_address(const std::string& text);

// Asks the node, and notes in `source` whether it has TLS. The error is a cause that may pass soon.
// Throws std::runtime_error for any other.
std::expected<Haproxy_Cluster, std::string> fetch_haproxy_cluster(Haproxy_Source& source);

}  // namespace primgr
