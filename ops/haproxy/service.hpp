// The HAProxy of this host as a value, and how it is read.

#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ops/haproxy/conflicts.hpp"
#include "ops/host/system/admin_socket.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops::haproxy {

// A server of the running process.
struct Running_Server {
  Address address;  // without a host: its name is not resolved
  Address check;    // what is not set is empty or 0
  bool is_in_maintenance = false;
};

using Running_Servers = std::map<std::string, Running_Server>;

// The process, as its runtime API shows it.
struct Running_Process {
  Admin_Socket socket;
  bool can_add_servers = false;                     // HAProxy 2.6 or later
  std::map<std::string, Running_Servers> backends;  // by name
};

// The planner does all its I/O through the functions of this value, which tests replace.
struct Service {
  Unit unit;
  std::vector<Config_File> files;  // in the order in which HAProxy reads them; never empty
  Environment environment;
  std::optional<Running_Process> process;  // none: it is stopped, or no admin socket leads to it
  std::string free_socket;                 // a path for a new admin socket
  Look_Up look_up;
  std::function<std::string(const std::string&)> address_towards;
  Find_Port_Users port_users;
  // What `haproxy -c` says against the files with these changes; empty: it accepts them.
  std::function<std::string(const std::vector<Config_File>& changed)> validate;
};

// The files are those of the unit's main process, or of its command if it is stopped. Throws
// std::runtime_error if there is no such unit, or a file cannot be read.
Service inspect_service(const std::string& unit, const Look_Up& look_up);

// The Unix sockets of `stats socket` that have the level admin.
Strings find_admin_sockets(const Sections& sections);

// Parses the answer to `show servers state`.
std::map<std::string, Running_Servers> parse_servers_state(const std::string& answer);

// The arguments of a unit's ExecStart, as `systemctl show` prints it, with its variables expanded.
Strings expand_unit_command(const std::string& command, const Environment& environment);

}  // namespace primgr::ops::haproxy
