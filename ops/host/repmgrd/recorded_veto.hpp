// Leaves the reason of a veto on the host, where the daemon reads and publishes it.

#pragma once

#include "cluster/failover/validation.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Replaces the record, unless the veto keeps it. Does nothing if the file cannot be written, as
// without its directory: repmgrd has logged the veto in any case. It needs only
// inspect_configuration().
void record_veto(const Host& host, const Validation& veto);

}  // namespace primgr::ops
