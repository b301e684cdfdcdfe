// What systemd does when the server crashes, according to the files of its unit.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

struct Crash_Policy {
  enum class Restart {
    unset,  // or it misses a crash, as on-abort does with Debian's `ExecStart=-`
    never,
    after_crash,
  } restart = Restart::unset;
  bool sets_delay = false;
  bool sets_oom_policy = false;
};

// The drop-in of --setup. Its name comes first, so that the operator's drop-ins override it.
std::string crash_drop_in_path(const Unit& unit);

// The policy without that drop-in.
Crash_Policy read_operators_crash_policy(const Host& host);

// Whether systemd is known to restart the running server after a crash.
bool restarts_after_crash(const Host& host);
// The same by the settings alone, because the unit may have become active since the inspection.
bool unit_undoes_kill(const Host& host);

}  // namespace primgr::ops
