// `primgr --install` and `primgr --setup`: plan what is missing on this host, show the plan, and
// apply it.

#pragma once

#include "cli/options.hpp"
#include "cli/terminal.hpp"
#include "ops/host/actions/plan.hpp"

namespace primgr {

// print_action() and print_task() for a terminal. The commands and the lines of a task are never
// wrapped, because the operator copies them.
std::string fit_action(const Terminal& terminal, const ops::Action& action, std::size_t number,
                       const std::string& node);
std::string fit_task(const Terminal& terminal, const ops::Task& task, const std::string& node);

// Returns the exit status. Throws Input_Error if the configuration is wrong, and std::runtime_error
// for other failures. With --json, it has then printed an object with the error.
int run_setup(const Options& options);

}  // namespace primgr
