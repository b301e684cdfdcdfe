// What the peers have last told of their history, so that it does not vanish from the cluster's
// history while one of them is unreachable. No advice and no decision uses it.

#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/status/cluster_status.hpp"

namespace primgr {

// Not thread-safe.
class History_Memory {
 public:
  // Notes the history of the members that have answered, gives the others their Cluster_Node::past,
  // and forgets the nodes that are no members. `now`: by boottime().
  void exchange(std::vector<Cluster_Node>& members, Time now);

 private:
  struct Told {
    Past_Report report;
    Time at{};
  };
  std::map<std::string, Told> told_;  // by the name of the node
};

}  // namespace primgr
