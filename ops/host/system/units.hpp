// The services of systemd.

#pragma once

#include <string>
#include <vector>

namespace primgr::ops {

// The name of a service is without its suffix ".service"; that of a timer ends in ".timer".
struct Unit {
  std::string name = {};  // empty: there is no unit, or it is not known
  bool exists = false, active = false, enabled = false;
  int main_pid = 0;
  std::string user = {};     // User=; empty: root
  std::string command = {};  // ExecStart=, as `systemctl show` prints it
  bool restarts = false;     // after a failure
  // This user cannot ask systemd. All but root need D-Bus for that, which a minimal host lacks.
  bool is_unknown = false;
  bool is_failing = false;  // it has failed, or waits for its next start; nobody has stopped it
  // systemd has a job for it, as at boot, is about to restart it, or still waits for the processes
  // of a run that may have crashed. So it may start at any moment.
  bool is_pending = false;
  std::vector<std::string> drop_ins = {};  // their paths, in the order in which they apply
  std::string file = {};                   // the path of the unit file
  bool is_invalid = false;                 // systemd refuses to load it
};

// Whether systemd runs this host.
bool has_systemd();

// Only names and paths that these functions accept reach systemd and sudoers. They contain nothing
// that either of them would take for syntax, for a wildcard or for an option.
bool is_safe_unit_name(const std::string& name);
bool is_safe_user_name(const std::string& name);
bool is_safe_path(const std::string& path);

// The name with its suffix, as systemctl needs it.
std::string full_unit_name(const std::string& name);

// Without systemd, the unit has only its name. An unsafe name gives no unit.
Unit inspect_unit(const std::string& name);

// The service in whose control group a process runs, which need not be its main process.
Unit unit_of_process(int pid);

}  // namespace primgr::ops
