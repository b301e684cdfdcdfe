// What is wrong with a cluster, and which repair comes first. Everything here is a pure function of
// what the nodes report, and no decision parses a sentence.
//
// The rules, which prove/operator.cpp model-checks:
// 1. Nothing changes before the preconditions of a repair were tested on its host.
// 2. No repair interrupts running writes, except for the duration of its own work.
// 3. No commit is given up that another order of steps would keep. The last primary has all
//    acknowledged commits. Another node takes its place only if it cannot continue, or has nothing
//    that the other node lacks, or a standby has taken up the new timeline; see succession.hpp.
// 4. The advice terminates: after each step, the next answer is a different one, and every wait has
//    an end; see waits.hpp.
// 5. What is unknown is said to be unknown.

#pragma once

#include <string>
#include <vector>

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"

namespace primgr {

// The next step, followed by its alternatives. Empty: all is well. A repair that has just failed is
// replaced by the cause of its failure.
Advices diagnose(const Cluster_View& view);

// Every repair that is right on this node now, the most urgent first, whether or not it has failed
// before. While the cluster has a primary, repairs on different nodes are independent of each
// other. Without one their order matters, and only those of the next step are right.
Advices find_repairs_for(const Cluster_View& view, const Node_Status& node);

// What these nodes lack for a failover or for the old primary's return: one text for each, with the
// command that adds it. `has_primary`: without a primary, repmgrd waits for one.
std::vector<std::string> describe_lacks(const std::vector<Node_Status>& nodes, bool has_primary);

// The same for what only repmgrd needs, whether or not the nodes are known to use it.
std::vector<std::string> describe_repmgrd_lacks(const std::vector<Node_Status>& nodes);

}  // namespace primgr
