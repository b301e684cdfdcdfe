// The health of a cluster in one word and one sentence, as --status and the web page show it. Pure
// functions of what the nodes report.

#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cluster/advice/cluster_view.hpp"

namespace primgr {

struct Assessment;

enum class Health {
  // One node is the primary, no node has a problem, and the cluster is known to tolerate the
  // failure of any one node.
  healthy,
  degraded,     // one node is the primary, but the cluster is not known to be healthy
  no_primary,   // no node is known to be a primary with a quorum
  split_brain,  // several nodes are
};

// The word in /cluster: "healthy", "degraded", "noPrimary" or "splitBrain".
std::string_view to_string(Health health);

struct Cluster_Verdict {
  Health health;
  std::string summary;  // what this means for writes, with the most serious reason
  // There is evidence that new clients cannot commit. Always true for the last two of Health.
  bool cannot_write = false;
  // It is degraded only by what an operator may have chosen: a drain, a read-only database, a
  // delayed standby that is paused, a standby that replicates otherwise than registered, or fewer
  // than three voters.
  bool may_be_intended = false;
  // It is degraded by what may pass by itself, seconds after a switchover or a restart.
  bool is_settling = false;
};

Cluster_Verdict find_verdict(const Assessment& assessment);

// The reports of the nodes, had the operator not drained, paused or write-protected anything.
std::vector<Node_Status> without_intended_states(const Cluster_View& view);

// The names of the former primaries that another node has replaced, and that have not become
// standbys since.
std::vector<std::string> find_old_primaries(const Cluster_View& view);

}  // namespace primgr
