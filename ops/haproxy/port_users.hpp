// Which processes of this host listen on a TCP port. `haproxy -c` does not look at them.

#pragma once

#include <vector>

#include "ops/haproxy/conflicts.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops::haproxy {

// Whether the process is the unit's main process, or a child of it.
bool belongs_to(int pid, const Unit& unit);

// Without the sockets of that unit, which its restart frees. Only root sees all processes.
std::vector<Port_User> find_port_users(int port, const Unit& own);

}  // namespace primgr::ops::haproxy
