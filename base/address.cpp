#include "base/address.hpp"

#include <sys/socket.h>

#include <algorithm>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/format.hpp"
#include "base/socket_address.hpp"
#include "base/text.hpp"

namespace primgr {

int parse_integer(const std::string& text, int low, int high) {
  const auto number = whole_number(text);
  if (number && *number >= low && *number <= high) return *number;
  throw Input_Error(formatted("\"{}\" is not a whole number from {} to {}", text, low, high));
}

Address parse_address(const std::string& text, bool port_needed) {
  const std::size_t bracket = text.starts_with('[') ? 1 : 0;  // its length
  const std::size_t end = std::min(text.find(bracket ? ']' : ':'), text.size());
  if (bracket && end == text.size()) throw Input_Error("\"" + text + "\" has no ] after [");
  Address address{text.substr(bracket, end - bracket)};
  const std::string rest = text.substr(end + bracket);
  if (!bracket && std::ranges::count(rest, ':') > 1) {
    throw Input_Error("\"" + text + "\": write an IPv6 address in brackets: [" + text + "]");
  }
  if (address.host.empty() || (rest.empty() && port_needed) || (!rest.empty() && rest[0] != ':') ||
      address.host.find_first_of(" \t/@?#[]") != std::string::npos) {
    throw Input_Error("\"" + text + "\" is not " + (port_needed ? "ADDRESS:PORT" : "HOST[:PORT]"));
  }
  if (!rest.empty()) address.port = parse_integer(rest.substr(1), 1, 65535);
  return address;
}

std::string print_address(const Address& address) {
  const bool brackets = address.host.contains(':');
  return (brackets ? "[" + address.host + "]" : address.host) +
         (address.port ? ":" + std::to_string(address.port) : "");
}

int count_addresses(const std::string& hosts) {
  int count = 0;
  for (const std::string& host : split(hosts, ',')) {
    if (host.empty()) continue;
    for (const Socket_Address& address : find_socket_addresses(host, 9)) {
      const Descriptor socket(::socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
      if (::connect(socket.get(), address.get(), address.size) == 0) ++count;
    }
  }
  return std::max(count, 1);
}

Url parse_url(const std::string& text) {
  const bool tls = text.starts_with("https://");
  if (!tls && !text.starts_with("http://")) {
    throw Input_Error("\"" + text + "\" is not http://HOST[:PORT] or https://HOST[:PORT]");
  }
  std::string address = text.substr(text.find("://") + 3);
  if (address.ends_with('/')) address.pop_back();
  Url url{tls, parse_address(address, false)};
  if (url.address.port == 0) url.address.port = 5999;
  return url;
}

std::string print_url(const Url& url) {
  return (url.tls ? "https://" : "http://") + print_address(url.address);
}

}  // namespace primgr
