// All that is derived from the status of the nodes, computed once for each answer to /cluster.

#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "cluster/status/cluster_status.hpp"
#include "cluster/status/outlook.hpp"

namespace primgr {

// Refers to the nodes, which must outlive it.
struct Assessment {
  explicit Assessment(const std::vector<Node_Status>& nodes);

  Cluster_View view;
  Advices advices;
  std::map<std::string, Outlook> outlooks;  // by the name of the site
  std::vector<Balancer_Section> balancers;

  // What repmgrd would do in that site; nothing is known of one without the primary.
  Promotion promotion_in(const std::string& site) const;
  // As await_settling(), for the most urgent fault.
  std::optional<Advice> settling_wait() const;
  // That wait, or else the steps for that fault. Never empty unless the cluster is healthy.
  // `verdict`: that of find_verdict().
  std::vector<Step> next_steps(const Cluster_Verdict& verdict) const;
};

// `from`: the name of this node. `own_rows`: those of its own database. `members` is not empty.
Cluster_Status assess_cluster(const std::string& from, std::vector<Cluster_Node> members,
                              const std::vector<Node>& own_rows);

// A daemon that is too old does not know that, and may call the cluster healthy. Returns why its
// answer must not be used; empty: that daemon is not too old.
std::string describe_outdated_source(const Cluster_Status& answer);

}  // namespace primgr
