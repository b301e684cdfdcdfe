// What `primgr --status` and `--history` print of an answer to /cluster. The answer is not trusted:
// it may be any JSON. Thread-safe: functions without state.

#pragma once

#include <string>

#include "base/json.hpp"
#include "cli/terminal.hpp"

namespace primgr {

// --status: the verdict, the nodes, the load balancers, the problems and the next step. Scripts
// pick out two kinds of line, which are never wrapped: `Primary: NAME …`, and the suggested command
// `    USER@NODE# COMMAND`.
std::string print_status(const Json& cluster, const Terminal& terminal);

// --history: the state changes, and the periods in which a site had no primary, as a table in order
// of time. Below it are the nodes whose history is missing.
std::string print_changes(const Json& cluster, const Terminal& terminal);

}  // namespace primgr
