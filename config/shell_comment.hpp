// Comments in the shell commands of repmgr.conf, and in the scripts that they run.

#pragma once

#include <string>

namespace primgr {

// The line up to a `#` that begins a word outside quotes.
std::string without_shell_comment(const std::string& line);

}  // namespace primgr
