#include "cli/state_access.hpp"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>

#include "base/text.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

namespace {

// A directory of root's to which a group may write is taken to be that of the usual daemon.
ops::User state_controller(const std::string& directory) {
  const ops::Path_Control control = ops::control_of(directory);
  if (control.owner != 0 || control.root_only) return ops::user_with_id(control.owner);
  return ops::find_user(ops::primgr_name).value_or(ops::user_with_id(ops::nobody));
}

}  // namespace

std::vector<Listener> find_listeners(int port) {
  constexpr std::string_view listening = "0A";
  std::vector<Listener> listeners;
  for (const char* table : {"/proc/net/tcp", "/proc/net/tcp6"}) {
    std::ifstream sockets(table);
    for (std::string line; std::getline(sockets, line);) {
      std::istringstream fields(line);
      std::string number, local, remote, state, queues, timer, retransmits, timeout;
      Listener listener;
      fields >> number >> local >> remote >> state >> queues >> timer >> retransmits >>
          listener.owner >> timeout >> listener.inode;
      if (fields && state == listening && whole_number(split(local, ':').back(), 16) == port) {
        listeners.push_back(listener);
      }
    }
  }
  return listeners;
}

bool listener_controls(int port, const std::string& directory) {
  const uid_t controller = state_controller(directory).uid;
  const std::vector<Listener> listeners = find_listeners(port);
  return !listeners.empty() && std::ranges::all_of(listeners, [&](const Listener& listener) {
    return listener.owner == 0 || listener.owner == controller;
  });
}

void become_controller_of(const std::string& directory) {
  if (geteuid() == 0) ops::become(state_controller(directory));
}

}  // namespace primgr
