// Whether sudo asks for a password. `sudo --list COMMAND` does not tell: it succeeds for any rule
// that allows the command, as soon as some rule of that user needs no password.

#pragma once

#include <optional>
#include <string>

namespace primgr::ops {

// `listing`: the output of `sudo -ll`. `command`: as `sudo -l COMMAND` prints it; it is to run as
// root. None: it is not certain which rule of the listing decides.
std::optional<bool> sudo_needs_password(const std::string& listing, const std::string& command);

}  // namespace primgr::ops
