// What a round of the campaign checks besides the health of the cluster. Each function returns what
// does not hold; empty: all does.

#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "cluster/status/cluster_status.hpp"
#include "tests/lab/hosts.hpp"

namespace robot {

// Where the hosts archive their WAL, and where the host lb has a base backup from before the fault.
constexpr const char *archive_directory = "/run/lab/archive", *backup_directory = "/var/lib/backup";

// The losses of a cluster's whole life. A node reports only its last few records.
class Loss_Audit {
 public:
  void collect(const primgr::Cluster_Status& cluster);
  // That node's disk is gone, with what its repairs have kept. Nobody can count its last commits.
  void write_off(const std::string& node);

  // Since the last call, every commit that was lost was counted by a repair, and no failover has
  // lost more than the limit, unless the operator `has_accepted` that. `lost_commits` is the total.
  std::string audit_new(const primgr::Cluster_Status& cluster, std::size_t lost_commits,
                        bool has_accepted);
  // The WAL that the repairs have kept still has the commits that they counted.
  std::string audit_kept(const Hosts& hosts) const;
  // No repair has said that it could not count or keep its loss.
  std::string audit_complete() const;

 private:
  using Place = std::pair<std::string, std::string>;  // a node, and a position in its WAL
  std::map<Place, primgr::Discarded_Commits> records_;
  std::set<Place> audited_;
  std::set<primgr::Lsn> accepted_sizes_;  // of the losses in the nodes' histories
  std::size_t lost_commits_ = 0;
  bool has_written_off_ = false;  // since the last audit_new()
};

// The latest backup restores to the present, from pgBackRest if the lab has it. That is the first
// one, unless primgr has asked for another. REQUIRES: --status reports no gap in the archive.
std::string audit_backup(const Lab& lab, const Hosts& hosts, const std::string& primary);

// Each of these nodes that is no witness has the same rows as the primary, in every table of the
// clients. REQUIRES: the clients have stopped writing.
std::string audit_contents(const Lab& lab, const std::vector<std::string>& nodes,
                           const std::string& primary);

// Slots, sessions, and the daemon's descriptors and memory are within fixed bounds.
std::string audit_growth(const Hosts& hosts, const std::vector<std::string>& nodes);

// No disk is full, and primgr names every directory that a repair has left, and no damage in it.
std::string audit_disks(const Hosts& hosts, const std::vector<std::string>& nodes);

}  // namespace robot
