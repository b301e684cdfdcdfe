// What stands in the way of primgr's sections. Pure functions.

#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ops/haproxy/proxies.hpp"

namespace primgr::ops::haproxy {

struct Conflict {
  std::string text;  // whole sentences, which begin with the file and line if there is one
  // Of a section that leads to the nodes without primgr's check: where its clients connect.
  std::optional<Address> old_address = {};
  bool may_stay = false;  // HAProxy can run it beside primgr's sections
};

// A listening socket of another process than this HAProxy.
struct Port_User {
  Bind bind;
  std::string process;
};

using Find_Port_Users = std::function<std::vector<Port_User>(int port)>;

// `own`: primgr's sections, present or planned. `others`: all other sections of this HAProxy.
std::vector<Conflict> find_conflicts(const Sections& own, const Sections& others,
                                     const Known_Nodes& nodes, const Find_Port_Users& port_users);

}  // namespace primgr::ops::haproxy
