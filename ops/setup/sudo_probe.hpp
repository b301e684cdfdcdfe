// Whether sudo would run a command for the server's owner, found out without running the command.

#pragma once

#include <string>

#include "ops/setup/probes.hpp"

namespace primgr::ops {

struct Sudo_Probe {
  Command_Probe::Verdict verdict = Command_Probe::Verdict::runs;
  std::string reason = {};   // as in Command_Probe
  std::string program = {};  // the one that sudo would run
};

// `words`: a simple command, whose first word is the path of sudo.
Sudo_Probe probe_sudo(const Host& host, const Strings& words);

}  // namespace primgr::ops
