// Finds out whether a primary listens at the address that repmgr.nodes has for it. The daemon logs
// in over the Unix socket, so it would not notice a server that was started with a wrong
// listen_addresses, or before its address was up.

#pragma once

#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "base/file.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// The result lets a failover proceed, so only positive evidence counts:
// - Each address of the node must be one of this host, at whose port nothing listens. An address
//   behind NAT says nothing about the server, and a firewall may reject a connection to a socket
//   that clients still reach.
// - A connection to each must be refused, because the kernel may redirect that port to the server.
// - No registered standby may have connected since the server started, as it could through a port
//   that is redirected only for other hosts.
//
// Not thread-safe: it belongs to the refresher. It never waits for a connection.
class Address_Probe {
 public:
  // `resolve` may be empty: then nothing is probed.
  explicit Address_Probe(Resolve resolve) : resolve_(std::move(resolve)) {}

  // Why no other host can connect; empty: nothing of that kind is known. Call it with each result
  // of the database probe.
  Reason find_problem(const Facts& facts, const std::string& node_name, Time now);

 private:
  enum class Outcome { unknown, refused, reached };
  // When the server was started, and its registered host, hostaddr and port.
  using Subject = std::tuple<std::string, std::string, std::string, int>;

  void start_connections(const Node& row);
  // None: a connection is still under way.
  std::optional<Outcome> finish_connections(Time now);

  const Resolve resolve_;
  Subject subject_;
  Outcome outcome_ = Outcome::unknown;
  std::vector<Descriptor> sockets_;
  Time next_attempt_{};
};

}  // namespace primgr
