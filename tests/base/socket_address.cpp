// The look-up of a host's addresses.

#include "base/socket_address.hpp"

#include <doctest/doctest.h>
#include <netinet/in.h>

TEST_SUITE_BEGIN("socket_address");

TEST_CASE("an IP address is found once, with its port") {
  const auto found = primgr::find_socket_addresses("127.0.0.1", 5999);
  REQUIRE(found.size() == 1);
  CHECK(found[0].ip() == "127.0.0.1");
  CHECK(found[0].size == sizeof(sockaddr_in));
  CHECK(ntohs(reinterpret_cast<const sockaddr_in*>(found[0].get())->sin_port) == 5999);
  const auto six = primgr::find_socket_addresses("0::1", 0, primgr::Host_Form::ip_only);
  REQUIRE(six.size() == 1);
  CHECK(six[0].family() == AF_INET6);
  CHECK(six[0].ip() == "::1");
}

TEST_CASE("a name is not looked up where only an IP address is accepted") {
  CHECK_FALSE(primgr::find_socket_addresses("localhost", 0).empty());
  CHECK(primgr::find_socket_addresses("localhost", 0, primgr::Host_Form::ip_only).empty());
}

TEST_SUITE_END();
