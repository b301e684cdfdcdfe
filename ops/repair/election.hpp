// The account of who has which WAL for --max-loss 0, read from the PostgreSQL servers.

#pragma once

#include "cluster/veto.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// The standbys of the account, among them this node. The primary is not asked, because its host may
// be lost: `primary` is what the daemons last heard from it, which can only add to a veto. It needs
// only inspect_configuration(). Throws std::runtime_error unless this node's server is a running
// standby.
Wal_Account gather_account(const Host& host, const Primary_Wal& primary);

// The name of a standby that has been promoted, of which this node has not learnt. Empty: none.
std::string find_promoted_sibling(const Host& host);

}  // namespace primgr::ops
