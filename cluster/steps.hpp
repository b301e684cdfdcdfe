// Advice in the form that leaves the daemon: `steps` and `nextStep` of /cluster.

#pragma once

#include <string>
#include <vector>

#include "base/json.hpp"
#include "cluster/advice.hpp"

namespace primgr {

struct Step {
  // All of these are empty if there is nothing to type.
  std::string node, user, command;
  std::string repair;                // the name of a Repair_Definition
  std::vector<std::string> targets;  // the node names that follow the command
  bool yes = false;                  // the command has --yes
  std::string config;                // the argument of --config; empty: none

  std::string why;
  std::string risk;  // what can be lost; empty: nothing
  std::string when;  // for an alternative: the condition under which it is right

  // "root@n1# primgr --repair rejoin n2". Scripts pick out this format.
  std::string prompt_and_command() const;
};

Step make_step(const Advice& advice);
std::vector<Step> make_steps(const Advices& advices);

// Adds `steps` to an answer to /cluster, and `nextStep` unless there are none.
void write_steps(const std::vector<Step>& steps, Json& cluster);

// Reads `steps`. The answer is not trusted: its `command` is ignored, and built again from the
// fixed list of repairs.
std::vector<Step> read_steps(const Json& cluster);

}  // namespace primgr
