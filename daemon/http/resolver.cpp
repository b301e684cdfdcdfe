#include <arpa/inet.h>

#include <new>

#include "base/socket_address.hpp"
#include "base/threads.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

namespace {

// Blocks without a limit.
std::optional<std::vector<std::string>> look_up(const std::string& name) {
  std::vector<std::string> addresses;
  try {
    for (const Socket_Address& address : find_socket_addresses(name, 0)) {
      if (std::string ip = address.ip(); !ip.empty()) addresses.push_back(std::move(ip));
    }
  } catch (const std::bad_alloc&) {
    // Out of memory: the addresses found so far are used.
  }
  return addresses.empty() ? std::nullopt : std::optional(std::move(addresses));
}

}  // namespace

Resolve make_resolver() {
  return [known = Look_Ups<std::vector<std::string>>()](const std::string& host,
                                                        Time timeout) mutable {
    in6_addr address{};
    const bool has_zone = host.contains(':') && host.contains('%');  // of IPv6
    if (has_zone || inet_pton(AF_INET, host.c_str(), &address) == 1 ||
        inet_pton(AF_INET6, host.c_str(), &address) == 1) {
      return std::vector{host};
    }
    return known.get(host, look_up, boottime(),
                     {.fresh = 10s, .patience = timeout, .takes_old = true});
  };
}

}  // namespace primgr
