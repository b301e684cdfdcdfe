// What --install and --setup have to know of the daemons: of this host's, and of those of the other
// nodes. The daemon's user does the work, so root reads no answer from the network, and opens no
// file that primgr.conf names.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ops/setup/requirements.hpp"

namespace primgr {

// True also if that cannot be seen.
bool has_stored_membership(const ops::Agent& agent);

// Asks all other registered nodes in parallel, for a few seconds at most. The host must have a
// database.
std::vector<ops::Peer_Daemon> ask_peer_daemons(const ops::Host& host);

// The timing with which this host's service runs. None: it does not run, or does not tell.
std::optional<Timing> ask_own_timing(const ops::Host& host);

// For --remove: a warning if a load balancer checks this node. Empty: none is known to.
std::string describe_traffic_at_stake(const ops::Host& host);

// For --install, before any change. Throws Input_Error if this version could not use the
// configuration, and std::runtime_error if another process has the port.
void require_daemon_can_start(const ops::Host& host);

// For --install, after its changes. Adds a task if the daemon cannot reach its server.
void report_own_daemon(const ops::Host& host, ops::Plan& plan);

}  // namespace primgr
