// This host's PostgreSQL server as it is now, unlike the facts in Host.

#pragma once

#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/pid_file.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// None: the output is not that of a valid control file.
std::optional<Control_Data> parse_control_data(const std::string& output);
// None: the data directory has no readable control file.
std::optional<Control_Data> read_control_data(const Host& host);

Pid_File read_pid_file(const Host& host);

// The process ID of the postmaster, also if postmaster.pid cannot be read. 0: it does not run.
int find_postmaster(const Host& host);

std::vector<int> children_of(int pid);
Strings read_titles_of_children(int postmaster);

bool has_standby_signal(const Host& host);

// Whether a standby that is starting gets on, by the titles of its processes. It does not if it
// does not stream, and names one of the WAL `segments` that it has named before: it asks for a
// missing segment on each timeline in turn, again and again.
bool shows_progress(const Strings& titles, std::set<std::string>& segments);

// Whether recovery has been waiting for one run of restore_command for some seconds.
bool waits_for_archive(const Host& host);

// The `host` and `port` of its first Unix socket. Empty: it has none.
Conninfo_Values find_socket(const Host& host);

// A server that had to be killed leaves the same traces as one that crashed. This empty file tells
// them apart. It has the modification time of postmaster.opts, which every start rewrites, so it
// applies to one run of the server, whoever starts the next.
std::string stop_mark_of(const Host& host);
std::filesystem::file_time_type last_start_of(const Host& host);
// Whether a repair has stopped the server since its last start.
bool has_stop_mark(const Host& host);

}  // namespace primgr::ops
