// This host's PostgreSQL server as it is now, unlike the facts in Host.

#pragma once

#include <optional>
#include <string>

#include "base/pid_file.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// None: the output is not that of a valid control file.
std::optional<Control_Data> parse_control_data(const std::string& output);
// None: the data directory has no readable control file.
std::optional<Control_Data> read_control_data(const Host& host);

Pid_File read_pid_file(const Host& host);

// The process ID of the postmaster. 0: it does not run.
int find_postmaster(const Host& host);

bool has_standby_signal(const Host& host);

// The WAL segment that a standby replays or waits for while it does not stream, by the titles of
// its processes. The name lacks the timeline, because each attempt tries all timelines in turn.
// Empty: there is none.
std::string find_awaited_segment(const Strings& titles);

// The `host` and `port` of its first Unix socket. Empty: it has none.
Conninfo_Values find_socket(const Host& host);

// Whether a repair has stopped the server since its last start.
bool has_stop_mark(const Host& host);

}  // namespace primgr::ops
