// What a round of the campaign checks besides the health of the cluster. Each function returns what
// does not hold; empty: all does.

#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <utility>

#include "cluster/cluster_status.hpp"
#include "tests/lab/hosts.hpp"

namespace robot {

// Where the hosts archive their WAL, and where the host lb has a base backup from before the fault.
constexpr const char *archive_directory = "/run/lab/archive", *backup_directory = "/var/lib/backup";

// What the repairs have discarded, by node and position. A node reports only its last few records.
using Loss_Records = std::map<std::pair<std::string, std::string>, primgr::Discarded_Commits>;
void collect_losses(const primgr::Cluster_Status& cluster, Loss_Records& records);

// Every commit that is lost was counted by a repair, which has kept its WAL or said that it cannot.
// That WAL still has the commits that were counted. No failover has lost more than the limit,
// unless the operator `has_accepted` that.
std::string audit_losses(const Hosts& hosts, const primgr::Cluster_Status& cluster,
                         const Loss_Records& records, std::size_t lost_commits, bool has_accepted);

// The first backup restores to the present, from pgBackRest if the lab has it. REQUIRES: --status
// reports no gap in the archive.
std::string audit_backup(const Lab& lab, const Hosts& hosts, const std::string& primary);

// Slots, sessions, and the daemon's descriptors and memory are within fixed bounds.
std::string audit_growth(const Hosts& hosts, const std::vector<std::string>& nodes);

// No disk is full, and primgr names every directory that a repair has left.
std::string audit_disks(const Hosts& hosts, const std::vector<std::string>& nodes);

}  // namespace robot
