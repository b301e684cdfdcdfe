// How --drain, --lost and --forget-timeline get into the state directory of the daemon. That
// directory belongs to the daemon's user, and its name may come from whoever answers on the port.

#pragma once

#include <string>

namespace primgr {

// Whether every process that listens on the TCP port runs as root or as the user who controls the
// directory. Only then may an answer from that port name the directory.
bool listener_controls(int port, const std::string& directory);

// If this process is root, it becomes the user who controls the directory, for good. A link in the
// directory then leads only to what that user can reach anyway. Throws std::runtime_error.
void become_controller_of(const std::string& directory);

}  // namespace primgr
