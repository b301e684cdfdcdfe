// What `primgr --status` and `--history` print of an answer to /cluster. Thread-safe: functions
// without state.

#pragma once

#include <string>

#include "cli/terminal.hpp"
#include "cluster/status/cluster_status.hpp"

namespace primgr {

// --status: the verdict, the nodes, the load balancers, the problems and the next step. Scripts
// pick out two kinds of line, which are never wrapped: `Primary: NAME …`, and the suggested command
// `    USER@NODE# COMMAND`.
std::string print_status(const Cluster_Status& cluster, const Terminal& terminal);

// --history: the state changes, and the periods in which a site had no primary, as a table in order
// of time. Below it are the nodes whose history is missing.
std::string print_changes(const Cluster_Status& cluster, const Terminal& terminal);

}  // namespace primgr
