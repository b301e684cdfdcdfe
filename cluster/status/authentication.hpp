// Whether the nodes of a cluster authenticate each other, from what each of them reports.

#pragma once

#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Cluster_Authentication {
  bool enforced = false;  // by every node that answered
  bool settled = false;   // it is enforced, and no node lacks the newest key
  std::string summary;    // one or two sentences, with what to do if it is not settled
};

Cluster_Authentication summarize_authentication(const std::vector<Node_Status>& nodes);

}  // namespace primgr
