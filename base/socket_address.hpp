// The addresses of a host, in the form that connect(2) and bind(2) take. Thread-safe.

#pragma once

#include <sys/socket.h>

#include <string>
#include <vector>

namespace primgr {

struct Socket_Address {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;

  int family() const { return storage.ss_family; }
  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  // The IP address as text, without the port. Empty: it cannot be printed.
  std::string ip() const;
};

enum class Host_Form {
  name_or_ip,  // a name blocks the caller for as long as the name service takes
  ip_only,     // a name has no address, and the name service is not asked
};

// The results of getaddrinfo(3), best first. Empty: there is none, or the look-up has failed.
// Throws std::bad_alloc.
std::vector<Socket_Address> find_socket_addresses(const std::string& host, int port,
                                                  Host_Form form = Host_Form::name_or_ip);

}  // namespace primgr
