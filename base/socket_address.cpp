#include "base/socket_address.hpp"

#include <netdb.h>

#include <cstring>
#include <memory>

namespace primgr {

std::string Socket_Address::ip() const {
  char text[NI_MAXHOST];
  return getnameinfo(get(), size, text, sizeof text, nullptr, 0, NI_NUMERICHOST) == 0 ? text : "";
}

std::vector<Socket_Address> find_socket_addresses(const std::string& host, int port,
                                                  Host_Form form) {
  addrinfo hints{};
  hints.ai_flags = AI_NUMERICSERV | (form == Host_Form::ip_only ? AI_NUMERICHOST : 0);
  // Without a type, each address would be listed once for each type. It serves for UDP as well.
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found) != 0) return {};
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(found, freeaddrinfo);
  std::vector<Socket_Address> addresses;
  for (const addrinfo* each = found; each; each = each->ai_next) {
    Socket_Address& address = addresses.emplace_back();
    address.size = each->ai_addrlen;
    std::memcpy(&address.storage, each->ai_addr, address.size);
  }
  return addresses;
}

}  // namespace primgr
