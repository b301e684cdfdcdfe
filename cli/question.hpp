// The question that a repair asks on the operator's terminal.

#pragma once

#include <string>
#include <vector>

namespace primgr {

// A terminal that has been lost still counts in both of these, so that its loss is never taken for
// the absence of an operator. A question then gets no answer.

// Whether standard input and standard error are a terminal.
bool is_interactive();
// Whether standard input is a terminal that this process may read, wherever the output goes.
bool can_ask();

// Asks whether to continue. `warnings` are shown first. Returns true only for a yes.
bool operator_agrees(const std::vector<std::string>& warnings);

}  // namespace primgr
