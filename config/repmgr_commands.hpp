// The shell commands of repmgr.conf: what they run, and what --setup adds to follow_command.
//
// Pure functions. Thread-safe.

#pragma once

#include <string>

namespace primgr {

// Whether the command runs only `repmgr standby promote`, perhaps with sudo, or with variables such
// as PGPASSWORD.
bool is_plain_promote(const std::string& command);
// Whether it runs only `primgr --look`.
bool is_plain_look(const std::string& command);
// Whether it runs only the promotion of pg_ctl or pg_ctlcluster, and waits until that is complete.
bool waits_for_promotion(const std::string& command);

// --setup runs primgr before a plain follow_command, and again if that fails. `primgr`: the program
// and its options, quoted for a shell.
std::string with_follow_fallback(const std::string& command, const std::string& primgr);
std::string without_follow_fallback(std::string command);
bool has_follow_fallback(const std::string& command);
// Whether the command runs only `repmgr standby follow`, apart from those additions.
bool is_plain_follow(const std::string& command);
// The shell command that repmgrd runs in order to follow that node.
std::string follow_command_for(const std::string& command, int node_id);

}  // namespace primgr
