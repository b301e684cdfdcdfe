// A systemd timer that --setup writes, and the service that it starts.

#pragma once

#include <string>

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Why no unit can run primgr as the server's owner, as a clause; empty: one can.
std::string find_obstacle_to_owners_unit(const Host& host);

struct Timer_Units {
  const Unit& timer;
  std::string purpose;  // for the descriptions of the actions: "automatic rejoin"

  // Whether the operator has masked the timer or its service.
  bool is_masked(const Host& host) const;
  // Returns whether both files will be there. A masked unit is left as it is.
  bool install(const std::string& service_text, const std::string& timer_text, Plan& plan) const;
  // Returns whether the timer had to be started or enabled.
  bool start(Plan& plan) const;
  void remove(Plan& plan) const;
};

}  // namespace primgr::ops
