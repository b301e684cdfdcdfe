// Where each node is asked: at its address in the configuration, or at the hosts of its conninfo,
// and first where it answered last.

#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/address.hpp"
#include "base/mutex.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// The addresses of peers. Without an entry in by_name, it is the host in repmgr.nodes and `port`.
struct Peer_Addresses {
  int port = 5999;
  std::map<std::string, Address> by_name = {};  // from the keys peer.<name>; port 0: `port`
  bool is_port_set = false;                     // by the key peer_port, if only to its default

  // The address in the key peer.<name>; none: there is no such key.
  std::optional<Address> of(const std::string& name) const;
};

// A host of a node. `address` has the name that the node's certificate is for. `at` is the name or
// IP address to connect to, and `answered` the IP address of it that answered last, if any.
struct Place {
  Address address;
  std::string at, answered = {};
  bool listed = true;  // in repmgr.nodes; false: it is a peer.NAME

  bool is_at(const Place& other) const {
    return at == other.at && address.port == other.address.port;
  }
};

// Thread-safe. Throws std::bad_alloc only.
class Peer_Places {
 public:
  explicit Peer_Places(Peer_Addresses addresses) : addresses_(std::move(addresses)) {}

  void use(Peer_Addresses addresses);
  // Where nodes answered last, from an earlier run.
  void remember(const Addresses& addresses);
  // The places to ask, in this order. The one that answered last comes first. If it is none of
  // those that are configured any more, it still counts until one of these has answered as that
  // node: a wrong conninfo, or a wrong answer of DNS, must not cost a healthy Primary its votes. So
  // it is asked first, except for the question that `identifies` the node: that one tries the new
  // addresses first.
  std::vector<Place> of(const Node& peer, bool identifies) const;
  // Whether the reply to a State_Question, from that place, is from the node that is meant. If so,
  // remembers the place, and sets Replied::host.
  bool is_from_peer(const Question& question, const Place& place, Replied& reply);

 private:
  mutable Mutex mutex_;
  Peer_Addresses addresses_ GUARDED_BY(mutex_);
  std::map<int, Place> answered_ GUARDED_BY(mutex_);  // where each node answered last, by node_id
};

}  // namespace primgr
