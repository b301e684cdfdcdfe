// A plan as text for a terminal, and as JSON. No name in the text can control the terminal.

#pragma once

#include <string>

#include "base/json.hpp"
#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// These return whole lines. `node`: the name of this node, for the prompts of commands.
std::string print_action(const Action& action, std::size_t number, const std::string& node);
std::string print_task(const Task& task, const std::string& node);
// `log`: that of a Plan_Error.
std::string print_log(const std::string& log);

// The fields are described in doc/automation.md.
Json action_json(const Action& action);
Json task_json(const Task& task, const std::string& node);

}  // namespace primgr::ops
