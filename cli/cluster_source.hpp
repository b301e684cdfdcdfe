// Where a repair gets the state of the cluster. Any local user can listen on primgr's port while
// the daemon is stopped, so an answer counts only if its sender is known.

#pragma once

#include <optional>
#include <string>

#include "cluster/status/cluster_status.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

struct Cluster_Answer {
  std::vector<Node_Status> nodes;  // empty: there is no answer
  bool has_own = false;            // this host's daemon has told its status
};

// Asks the daemon of this host, if the listening socket belongs to root, the daemon's user or the
// server's owner. Otherwise asks the known nodes, and accepts only an answer that is signed with
// the cluster key. If this host's key is outdated, it reads the current one from the other
// PostgreSQL servers, which it logs in to as for its evidence.
Cluster_Answer ask_authenticated(const ops::Host& host);

// The answer of whoever listens on this host's port, if there is one. It may justify doing
// nothing, and no more.
std::optional<Cluster_Status> ask_unauthenticated(const Config& config);

// A running primary that has lost WAL, and with it its quorum; empty: there is none. It must get no
// query, because its standbys would overwrite their copy of the lost commits with any new WAL.
std::string find_primary_with_lost_wal(const Cluster_Status& cluster);

}  // namespace primgr
