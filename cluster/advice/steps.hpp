// Advice in the form that leaves the daemon: `steps` and `nextStep` of /cluster.

#pragma once

#include <string>
#include <vector>

#include "base/json.hpp"
#include "cluster/advice/advice.hpp"

namespace primgr {

// Every command that is shown to the operator: "root@n1# primgr --repair rejoin n2". Scripts pick
// out this format. No part of it can control a terminal.
std::string with_prompt(const std::string& user, const std::string& node,
                        const std::string& command);

struct Step {
  // All of these are empty if there is nothing to type.
  std::string node, user, command;
  std::string repair;                // the name of a Repair_Definition
  std::vector<std::string> targets;  // the node names that follow the command
  std::string address;               // HOST[:PORT] of the target's server; empty: none
  bool yes = false;                  // the command has --yes
  std::string config;                // the argument of --config; empty: none
  // The repmgr.conf to which the command first adds conninfo_timeouts; empty: none.
  std::string timeouts_in;

  std::string why;
  std::string risk;         // what can be lost; empty: nothing
  std::string when;         // for an alternative: the condition under which it is right
  bool is_overdue = false;  // it says that something which was awaited has not happened

  std::string prompt_and_command() const { return with_prompt(user, node, command); }
};

Step make_step(const Advice& advice);
std::vector<Step> make_steps(const Advices& advices);

// For a step from another host, which is not trusted: its `command` is dropped, and built again
// from the fixed list of repairs.
void rebuild_command(Step& step);

}  // namespace primgr
