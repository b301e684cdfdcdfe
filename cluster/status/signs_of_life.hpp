// A daemon that was killed or lost power knows only roughly when that happened. The other daemons
// know when it last answered them.

#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/status/cluster_status.hpp"

namespace primgr {

// Not thread-safe. Throws std::bad_alloc only.
class Signs_Of_Life {
 public:
  // Adds what that node reports of the others.
  void add(const Node_Status& observer);

  // The changes of state of a node, with each unexpected end at the last sign that any node has.
  std::vector<Reported_Change> dated_changes(const Cluster_Node& node) const;

 private:
  std::map<std::string, std::vector<Time>> ages_;  // by the name of the node that gave them
};

}  // namespace primgr
