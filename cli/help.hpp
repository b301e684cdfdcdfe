// What --help prints.

#pragma once

#include <string>

#include "cli/options.hpp"

namespace primgr {

// The help of one command. For Mode::daemon, it is the overview of all commands.
std::string help_for(Options::Mode mode);

}  // namespace primgr
