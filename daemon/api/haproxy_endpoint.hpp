// /haproxy.cfg: what its parameters ask for, and which requests it refuses.

#pragma once

#include <string>
#include <vector>

#include "config/config.hpp"
#include "daemon/http/http.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// What the node that answers knows of its cluster.
struct Routed_Cluster {
  std::vector<Node> nodes;             // empty: repmgr.nodes has not been read
  std::vector<std::string> primaries;  // the nodes of any site that are Primary
  const Config& config;
  Peer_Addresses peers;
  Resolve resolve;
};

// doc/http.md has the parameters. An error is a comment of haproxy.cfg, because curl prints the
// body of each failed try before the lines. Thread-safe, blocks for two seconds at most, and throws
// std::bad_alloc only.
Answer answer_haproxy_cfg(const Request& request, Routed_Cluster cluster);

}  // namespace primgr
