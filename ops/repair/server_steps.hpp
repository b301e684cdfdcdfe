// The checks and actions on this host's server that several repairs have in common.

#pragma once

#include <string>

#include "ops/repair/planners.hpp"

namespace primgr::ops {

// Throws Plan_Error unless the data directory, if it exists, belongs to the server's owner, and its
// control file could be looked for.
void check_data_directory(const Host& host, Plan& plan);
// False for a data directory that is empty, or whose files a rewind has set aside.
bool has_own_configuration(const Host& host);
// Throws Plan_Error if PostgreSQL rejects its configuration files.
void check_configuration(const Host& host, Plan& plan);

// Empty: archive_mode is off, or a library archives.
std::string read_archive_command(const Host& host);

// Empty: there is none, or the configuration is not in place.
std::string read_restore_command(const Host& host);

// Whether the server runs, or systemd may start it before the plan has cancelled that start.
bool may_run(const Host& host);
// Adds the actions after which no server runs, and none is kept from starting by a stale lock file.
void add_stop(const Host& host, Plan& plan);
// The server then writes, recycles and archives no more WAL.
void add_immediate_stop(const Host& host, Plan& plan);
// Stops a server whose data are to be replaced. A clean shutdown of an old primary would recycle
// WAL, and archive the segment that has the commits which are discarded.
void add_stop_keeping_wal(const Repair_Context& context, Plan& plan);
void add_start(const Host& host, Plan& plan, bool was_rewound = false);
// The timeline that would keep this node from starting as a standby of a primary on that one; see
// abandoned_timeline.hpp. 0: there is none, or the plan says that this is not known. Throws
// Plan_Error if no repair can get past it.
int find_abandoned_timeline(const Host& host, int timeline, Plan& plan);
// A timeline after that of a primary with a quorum has never had a quorum itself, because its
// voters would refuse the older one. If the primary lacks its quorum, that timeline may be the
// right one, so it is hidden only from a standby that cannot follow it. That standby has streamed
// nothing of it, and returns to where it was before it stopped; whom it votes for is up to its
// daemon.
//
// A standby that has replayed the timeline needs its files until it is rewound. 0: there is none.
int find_timeline_to_hide(const Repair_Context& context, Plan& plan);
// add_start() for a standby, with the result of one of those functions.
void add_standby_start(const Host& host, int abandoned_timeline, Plan& plan,
                       bool was_rewound = false);
void add_reload(const Host& host, Plan& plan);

// Pauses repmgrd if it would otherwise promote a standby of the server that is about to be stopped.
// Without `pauses`, it unpauses the same nodes.
void add_pause_if_replaceable(const Repair_Context& context, bool pauses, Plan& plan);

// The time limit of a repmgr command that only writes a row or a file.
constexpr Time repmgr_limit = 2min;

// `failure`: the cause that is reported if it fails.
void add_repmgr(const Host& host, const std::string& description, const Strings& arguments,
                const Environment& environment, const std::string& failure, Plan& plan,
                Time limit = repmgr_limit);

}  // namespace primgr::ops
