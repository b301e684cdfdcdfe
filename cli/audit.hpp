// Who has run a command that can lose data.

#pragma once

#include <string>

namespace primgr {

// Writes the event to the system log, under the identifier primgr, with the user of this process
// and the one who logged in. Call it before this process changes its user.
void log_command(const std::string& event);

}  // namespace primgr
