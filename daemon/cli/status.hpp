// What `primgr --status`, `--history` and `--check-cluster` print of an answer to /cluster. The
// answer is not trusted: it may be any JSON. Thread-safe: functions without state.

#pragma once

#include <string>
#include <vector>

#include "base/json.hpp"

namespace primgr {

// --status: a table of nodes, their problems, and the name of the Primary. `colour`: with escape
// sequences for a terminal.
std::string print_status(const Json& cluster, bool colour);

// --history: the changes of state, and the times in which a site had no Primary, as a table in
// order of time. Below it are the nodes whose changes are missing.
std::string print_changes(const Json& cluster, bool colour);

// The text with its sentences in lines of at most `width`. Tables and commands stay as they are.
std::string wrapped(const std::string& text, std::size_t width);

}  // namespace primgr
