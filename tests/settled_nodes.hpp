// Three healthy nodes, and their whole assessment.

#pragma once

#include "cluster/status/assessment.hpp"
#include "tests/nodes.hpp"

// Three healthy nodes that have run for an hour.
struct Settled_Nodes : Nodes {
  Settled_Nodes() {
    for (const int id : {2, 3}) at(id)["failover"] = {{"counted", 2}, {"needed", 2}, {"of", 3}};
    for (Json& document : documents) {
      document["repmgr"].update({{"user", "postgres"}, {"asksPrimgr", true}});
      document["uptimeSeconds"] = document["startedSeconds"] = 3600;
    }
  }

  void switched_over(Time ago) {
    at(1)["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", in_seconds(ago)}}};
  }

  Cluster_Status status() const {
    std::vector<Cluster_Node> members;
    for (const Node_Status& node : told()) members.push_back({node, "{}", node.answered});
    return with_display(assess_cluster("n1", members, {}));
  }
  Step step() const { return status().steps.at(0); }
};
