// All that the program does, by its command line.

#pragma once

#include <string>

#include "base/error.hpp"
#include "cli/options.hpp"

namespace primgr {

// What main() does: runs the daemon, or a command that prints something and exits. Returns the exit
// status. `httplib_version`: for --version.
int run(int argc, char** argv, const char* httplib_version);

// Prints an error, made printable(), on standard error. Returns `status`.
int report_error(const std::string& message, int status = exit_unavailable);

// The URL of the daemon of this host, by its configuration.
Url own_daemon_url(const Config& config);

}  // namespace primgr
