// Sends a request to one peer, through the client of the product.

#pragma once

#include <string>

#include "config/config.hpp"
#include "daemon/http/tls.hpp"
#include "tests/world.hpp"

struct Asker {
  Http_Reply ask(const Address& address, Time timeout, const std::string& host = "");

  Config config;
  double took = 0;
};
