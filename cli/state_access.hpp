// How --drain, --lost and --forget-timeline get into the state directory of the daemon. That
// directory belongs to the daemon's user, and its name may come from whoever answers on the port.

#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace primgr {

// A listening TCP socket of this host.
struct Listener {
  uid_t owner = 0;
  ino_t inode = 0;

  bool operator==(const Listener&) const = default;
};

std::vector<Listener> find_listeners(int port);

// Whether every process that listens on the TCP port runs as root or as the user who controls the
// directory. Only then may an answer from that port name the directory.
bool listener_controls(int port, const std::string& directory);

// If this process is root, it becomes the user who controls the directory, for good. A link in the
// directory then leads only to what that user can reach anyway. Throws std::runtime_error.
void become_controller_of(const std::string& directory);

}  // namespace primgr
