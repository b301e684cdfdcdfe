#include "node/database/address_probe.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>

#include "base/address.hpp"

namespace primgr {

namespace {

// An attempt costs the server nothing, because no connection is made to a port on which it listens.
constexpr Time address_probe_interval = 1s;
// The look-up blocks the refresher. One that takes longer continues in the background.
constexpr Time address_look_up_limit = 20ms;

// Only an address of this host can be bound, and with SO_REUSEADDR only a listener prevents that.
// The socket is closed at once, and would not keep a server from listening.
bool is_free_port_of_host(int family, const sockaddr* address, socklen_t size) {
  const Descriptor socket(::socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int yes = 1;
  return socket && setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) == 0 &&
         bind(socket.get(), address, size) == 0;
}

template <class Socket_Address>
Descriptor connect_to_free_port(int family, const Socket_Address& address) {
  const auto* generic = reinterpret_cast<const sockaddr*>(&address);
  if (!is_free_port_of_host(family, generic, sizeof address)) return {};
  Descriptor socket(::socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket || (connect(socket.get(), generic, sizeof address) != 0 && errno != EINPROGRESS))
    return {};
  return socket;
}

// None: the address is not one of this host, something listens there, or the attempt has failed.
Descriptor start_local_connection(const std::string& address, int port) {
  sockaddr_in version4{};
  sockaddr_in6 version6{};
  version4.sin_family = AF_INET;
  version6.sin6_family = AF_INET6;
  version4.sin_port = version6.sin6_port = htons(static_cast<in_port_t>(port));
  if (inet_pton(AF_INET, address.c_str(), &version4.sin_addr) == 1)
    return connect_to_free_port(AF_INET, version4);
  if (inet_pton(AF_INET6, address.c_str(), &version6.sin6_addr) == 1)
    return connect_to_free_port(AF_INET6, version6);
  return {};
}

bool has_registered_standby(const Facts& facts) {
  return std::ranges::any_of(facts.replication.standbys, [&](const Attached_Standby& standby) {
    return find_node(facts.nodes, standby.name) != nullptr;
  });
}

}  // namespace

Reason Address_Probe::find_problem(const Facts& facts, const std::string& node_name, Time now) {
  const Node* row = find_node(facts.nodes, node_name);
  if (!resolve_ || !facts.reachable || facts.in_recovery || !row || row->type == "witness")
    return {};
  const Replication& replication = facts.replication;
  // Until the standbys have been read again, they may be those from before a restart.
  if (replication.known && replication.standbys_asked_at >= replication.asked_at) {
    const Subject subject = {replication.server_started, row->host, row->hostaddr, row->port};
    if (std::exchange(subject_, subject) != subject) {
      outcome_ = Outcome::unknown;
      sockets_.clear();
      next_attempt_ = now;
    }
    if (has_registered_standby(facts)) outcome_ = Outcome::reached;
    if (outcome_ != Outcome::reached && sockets_.empty() && now >= next_attempt_) {
      next_attempt_ = now + address_probe_interval;
      start_connections(*row);
    }
    if (outcome_ != Outcome::reached && !sockets_.empty())
      outcome_ = finish_connections(now).value_or(outcome_);
    if (outcome_ == Outcome::reached) sockets_.clear();
  }
  if (outcome_ != Outcome::refused || replication.server_started != std::get<0>(subject_))
    return {};
  return {"PostgreSQL does not listen at its registered address, " +
              print_address({row->hostaddr.empty() ? row->host : row->hostaddr, row->port}),
          Cause::not_listening};
}

// A row with several hosts may have a port for each, of which only the first is known.
void Address_Probe::start_connections(const Node& row) {
  const std::vector<Node_Host> hosts = hosts_of(row);
  if (hosts.size() != 1) return;
  for (const std::string& address : resolve_(hosts.front().at, address_look_up_limit))
    sockets_.push_back(start_local_connection(address, row.port));
  if (std::ranges::any_of(sockets_, [](const Descriptor& socket) { return !socket; })) {
    sockets_.clear();
    outcome_ = Outcome::unknown;
  }
}

// A connection within the host is usually accepted or refused before connect(2) returns.
std::optional<Address_Probe::Outcome> Address_Probe::finish_connections(Time now) {
  const auto is_finished = [](const Descriptor& socket) {
    pollfd ready{socket.get(), POLLOUT, 0};
    return ::poll(&ready, 1, 0) > 0;
  };
  if (now < next_attempt_ && !std::ranges::all_of(sockets_, is_finished)) return std::nullopt;
  Outcome outcome = Outcome::refused;
  for (const Descriptor& socket : std::exchange(sockets_, {})) {
    int error = ETIMEDOUT;
    socklen_t size = sizeof error;
    if (is_finished(socket)) getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &error, &size);
    if (error == 0) return Outcome::reached;
    if (error != ECONNREFUSED) outcome = Outcome::unknown;
  }
  return outcome;
}

}  // namespace primgr
