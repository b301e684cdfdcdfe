// What --validate-failover reads from the PostgreSQL servers: the state of the election, and the
// account of who has which WAL for --max-loss 0.

#pragma once

#include "cluster/failover/validation.hpp"
#include "cluster/failover/veto.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The standbys of the account, among them this node. The primary is not asked, because its host may
// be lost. What is known of it, and the freshness of the standbys, are taken from the daemons'
// account, `reported`, and can only add to a veto. It needs only inspect_configuration(). Throws
// std::runtime_error unless this node's server is a running standby.
Wal_Account gather_account(const Host& host, const Wal_Account& reported,
                           const std::vector<Node_Status>& reports);

// Asks no server whose host is silent according to the daemons' `reports`, which may be empty. It
// needs only inspect_configuration(). Throws std::runtime_error unless this node's server answers.
Election_Evidence gather_election(const Host& host, std::vector<Node_Status> reports);

}  // namespace primgr::ops
