// The cluster keys in the databases of the other nodes. A node that has missed a rotation gets the
// new key only by replication, and so needs it for the repair that makes it replicate again.

#pragma once

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Logs in to the known nodes as repmgr does. Empty: none of them answers with a key.
Strings read_keys_of_other_servers(const Host& host);

}  // namespace primgr::ops
