// What a round of the campaign checks besides the health of the cluster. Each function returns what
// does not hold; empty: all does.

#pragma once

#include <cstddef>
#include <string>

#include "cluster/cluster_status.hpp"
#include "tests/lab/hosts.hpp"

namespace robot {

// Where the hosts archive their WAL, and where the host lb has a base backup from before the fault.
constexpr const char *archive_directory = "/run/lab/archive", *backup_directory = "/var/lib/backup";

// Every commit that is lost was counted by a repair, which has kept its WAL or said that it cannot.
// No failover has lost more than the limit, unless the operator `has_accepted` that.
std::string audit_losses(const Hosts& hosts, const primgr::Cluster_Status& cluster,
                         std::size_t lost_commits, bool has_accepted);

// The backup restores to the present. REQUIRES: --status reports no gap in the archive.
std::string audit_backup(const Lab& lab, const Hosts& hosts, const std::string& primary);

// No disk is full, and primgr names every directory that a repair has left.
std::string audit_disks(const Lab& lab, const Hosts& hosts);

}  // namespace robot
