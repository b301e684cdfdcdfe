// What has been tried on the hosts, and speaks against a failover that the settings would allow:
// the nodes' rehearsals, the health checks that the load balancers really make, and the settings
// with which the servers were started.

#pragma once

#include <string>
#include <vector>

#include "cluster/advice/advice.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// A node with the cluster's data that an HAProxy does not check, although it checks others. A node
// that may be the primary needs the check of a section for writes.
struct Left_Out_Node {
  const Node_Status* node;
  std::string balancer;
  // The node may be the primary, the checks are for writes, and the node would know of them by now.
  bool is_certain;
  bool is_reached;  // by the checks of another section

  std::string describe() const;
};

// `nodes`: those of one site, as in all that follows.
std::vector<Left_Out_Node> find_left_out(const std::vector<Node_Status>& nodes);

// Why a failover from that primary may not work, as a clause. Empty: nothing speaks against it.
std::string find_failover_doubt(const std::vector<Node_Status>& nodes, const Node_Status& primary);

// Sentences that ask for the fallback of follow_command where a failover depends on it, and for
// repmgr_conf where its calls would not find that file. Empty: neither is needed.
std::string describe_needed_fallbacks(const std::vector<Node_Status>& nodes);

// A sentence on the nodes whose fallback runs only if a script fails. Empty: there are none.
std::string describe_follow_scripts(const std::vector<Node_Status>& nodes);

// Sentences on what has not been tried. Empty: all was.
std::string describe_unrehearsed(const std::vector<Node_Status>& nodes);

// Puts the step that shows the error of a rehearsal before a repair of what that error has caused.
Advices with_cause_first(const Advices& advices);

}  // namespace primgr
