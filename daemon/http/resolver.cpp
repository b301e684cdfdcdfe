#include <arpa/inet.h>
#include <netdb.h>

#include <new>

#include "base/threads.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

namespace {

// Blocks without a limit.
std::optional<std::vector<std::string>> look_up(const std::string& name) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  std::vector<std::string> addresses;
  if (getaddrinfo(name.c_str(), nullptr, &hints, &found) != 0) return std::nullopt;
  try {
    for (const addrinfo* a = found; a; a = a->ai_next) {
      char text[NI_MAXHOST];
      if (!getnameinfo(a->ai_addr, a->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST)) {
        addresses.emplace_back(text);
      }
    }
  } catch (const std::bad_alloc&) {
    // Out of memory: the addresses found so far are used.
  }
  freeaddrinfo(found);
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
