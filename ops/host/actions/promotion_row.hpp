// Lets a standby wait until repmgr has registered the promotion of the node that it is to follow.
//
// repmgrd follows a sibling as soon as that has left recovery, but `repmgr standby promote` writes
// its row only at its next check. A repmgrd that reads the row before then takes the new primary
// for a standby, and usually exits. Even if it reads the row later, repmgr.nodes shows a cascade
// meanwhile, for which --status asks to restart that repmgrd.

#pragma once

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Waits only if that server says that it has left recovery and is not registered as the primary,
// and for a limited time. A failed login is left for the follow to report. Needs only
// inspect_configuration().
void await_registration(const Host& host, int node_id);

}  // namespace primgr::ops
