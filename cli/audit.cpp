#include "cli/audit.hpp"

#include <syslog.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>

#include "base/text.hpp"
#include "ops/host/system/user.hpp"

namespace primgr {

namespace {

// The kernel remembers who logged in, also across sudo and su. Empty: not known.
std::string find_login_name() {
  uid_t login = 0;
  if (std::ifstream("/proc/self/loginuid") >> login && login != static_cast<uid_t>(-1)) {
    return ops::user_with_id(login).name;
  }
  const char* const by_sudo = std::getenv("SUDO_USER");
  return by_sudo != nullptr ? by_sudo : "";
}

}  // namespace

void log_command(const std::string& event) {
  const std::string user = ops::user_with_id(getuid()).name, login = find_login_name();
  const std::string line = printable(
      event + " (run by " + (login.empty() || login == user ? user : login + " as " + user) + ")");
  openlog("primgr", LOG_PID, LOG_DAEMON);
  syslog(LOG_NOTICE, "%s", line.c_str());
  closelog();
}

}  // namespace primgr
