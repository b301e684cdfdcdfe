// The checks and actions on this host's server that several repairs have in common.

#pragma once

#include <string>

#include "ops/repair/planners.hpp"

namespace primgr::ops {

// Throws Plan_Error unless the data directory, if it exists, belongs to the server's owner, and its
// control file could be looked for.
void check_data_directory(const Host& host, Plan& plan);
// Throws Plan_Error if PostgreSQL rejects its configuration files.
void check_configuration(const Host& host, Plan& plan);

// A setting in the configuration files, which need no running server. Empty: it cannot be read.
std::string read_server_setting(const Host& host, const std::string& name);

// The new primary has not archived the WAL that waits here, and point-in-time recovery needs it.
void add_archiving(const Repair_Context& context, Plan& plan);

// Says which commits exist only on this node, and adds the action that records their loss. That
// also keeps a copy of their WAL, unless the old data are `moved_to` a directory; empty: deleted.
void add_loss_record(const Repair_Context& context, const std::optional<std::string>& moved_to,
                     Plan& plan);

// Adds the actions after which no server runs, and none is kept from starting by a stale lock file.
void add_stop(const Host& host, Plan& plan);
void add_start(const Host& host, Plan& plan);
void add_reload(const Host& host, Plan& plan);

// Pauses repmgrd if it would otherwise promote a standby of the server that is about to be stopped.
// Without `pauses`, it unpauses the same nodes.
void add_pause_if_replaceable(const Repair_Context& context, bool pauses, Plan& plan);

// Runs repmgr without a time limit. `failure`: the cause that is reported if it fails.
void add_repmgr(const Host& host, const std::string& description, const Strings& arguments,
                const Environment& environment, const std::string& failure, Plan& plan);

}  // namespace primgr::ops
