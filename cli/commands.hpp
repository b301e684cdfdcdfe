// All that the program does, by its command line.

#pragma once

namespace primgr {

// What main() does: runs the daemon, or a command that prints something and exits. Returns the exit
// status. `httplib_version`: for --version.
int run(int argc, char** argv, const char* httplib_version);

}  // namespace primgr
