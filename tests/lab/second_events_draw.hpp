// The rounds of `make second-events`. Each draws a layout, an installation, a fault of the primary
// n1, a step of repmgrd, and a second event that begins with that step.

#pragma once

#include <string>
#include <vector>

#include "tests/lab/failover_watch.hpp"
#include "tests/lab/robot_scene.hpp"

namespace second_events {

// As in robot_scene.hpp.
using Actions = std::vector<std::string>;

struct First_Fault {
  std::string name;
  Actions actions;
  Failover_Step last_step;  // beyond which repmgrd is not expected to get
  // What brings the primary back. Empty: `actions` end with that.
  Actions comeback = {};
  // No command can reach the host before its comeback.
  bool is_unreachable = false;
};

// In the name and the actions, @C is the candidate: the standby that is being promoted, or before
// that the one that has taken the step. @V is another voter, but not n1.
struct Second_Event {
  std::string name;
  Actions actions;
};

// An action of a second event: brings n1 back, or waits until the first fault has done so.
constexpr const char* await_comeback = "comeback";

struct Round {
  // The cluster. Its `fault` is empty.
  robot::Scene scene;
  // The options of `primgr --setup`. Empty: only the health check is installed.
  std::string setup;
  First_Fault fault;
  Failover_Step step;
  // For how long repmgrd stands still after that step, as on a busy host. Most steps follow each
  // other within milliseconds, and a second event takes longer than that to have an effect.
  int stall_seconds;
  Second_Event event;
};

// The same seed gives the same round.
Round draw_round(unsigned seed);

}  // namespace second_events
