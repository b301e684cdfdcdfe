// The last steps of every repair that makes this node a standby.

#pragma once

#include "ops/repair/upstream.hpp"

namespace primgr::ops {

// The steps that start a stopped server with the upstream's data as its standby.
void add_start_as_standby(const Repair_Context& context, const Upstream& upstream,
                          Repair_Plan& plan);

// The step that writes this standby's row in repmgr.nodes.
void add_registration(const Host& host, const Upstream& upstream, Repair_Plan& plan);

// The step that waits until this node streams from the upstream and has caught up. It creates the
// replication slot that the standby asks for, if that is missing.
void add_wait_for_streaming(const Host& host, const Upstream& upstream, Repair_Plan& plan);

// Lets repmgr point the standby at the upstream, as repmgr.conf prescribes it.
Procedure write_replication_settings(const Host& host, const Upstream& upstream);

// repmgrd ends if its server is down when it starts, and may still be watching the old primary.
void add_repmgrd_restart_if_in_use(const Repair_Context& context, Repair_Plan& plan);

}  // namespace primgr::ops
