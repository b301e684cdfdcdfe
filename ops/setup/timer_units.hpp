// A systemd timer that --setup writes, and the service that it starts.

#pragma once

#include <string>

#include "ops/host/plan.hpp"

namespace primgr::ops {

struct Timer_Units {
  const Unit& timer;
  std::string purpose;  // for the descriptions of the actions: "automatic rejoin"

  // Returns whether both files will be there.
  bool install(const std::string& service_text, const std::string& timer_text, Plan& plan) const;
  // Returns whether the timer had to be started or enabled.
  bool start(Plan& plan) const;
  void remove(Plan& plan) const;
};

}  // namespace primgr::ops
