// A plan as instructions, for an operator who does not use --setup.

#pragma once

#include <string>

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Each action, and the reloads and restarts that it needs: a sentence, and below it the lines for a
// file or the command, as --setup shows them. Every line is indented and ends with a newline.
std::string print_changes_by_hand(Plan plan);

}  // namespace primgr::ops
