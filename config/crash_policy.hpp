// What systemd does when the server crashes, according to the files of its unit.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace primgr {

struct Crash_Policy {
  enum class Restart {
    unset,  // or it misses a crash, as on-abort does with Debian's `ExecStart=-`
    never,
    after_crash,
  } restart = Restart::unset;
  std::optional<Time> delay = {};  // RestartSec=; none: it is not set
  bool sets_oom_policy = false;
  // It has no main process, and systemd before 256 refuses to load it with RestartForceExitStatus=.
  bool is_oneshot = false;
  // systemd starts the server again after a stop that it was not asked for.
  bool undoes_stop = false;

  // How long after a crash systemd starts the server. None: it does not.
  std::optional<Time> restart_delay() const;
};

// `texts`: those of the unit's files, in the order in which they apply.
Crash_Policy parse_crash_policy(const std::vector<std::string>& texts);

// primgr's drop-in. Its name comes first, so that the operator's drop-ins override it.
constexpr const char* crash_drop_in_name = "00-primgr-crash.conf";

// Its first line, by which the daemon that reads `config_path` finds the unit of its server.
std::string crash_drop_in_heading(const std::string& config_path);

struct Crash_Restart {
  Time delay{};
  bool is_unit_active = false;  // otherwise, a server that runs was started in another way
};

// For the daemon, which starts no systemctl, and must know this while the server is down. It reads
// the files as they are now. None: the server is not known to be restarted. `config_file`: empty
// for the default one. `root` stands before each path. Thread-safe; it may block on the disk.
std::optional<Crash_Restart> find_crash_restart(const std::string& config_file,
                                                const std::string& root = "");

}  // namespace primgr
