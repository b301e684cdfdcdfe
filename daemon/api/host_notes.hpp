// Reads what /node and /metrics report of repmgr.conf and of other files of this host.

#pragma once

#include <string>

#include "base/threads.hpp"
#include "cluster/reports/node_status.hpp"
#include "config/repmgr_conf.hpp"
#include "daemon/api/process.hpp"

namespace primgr {

// What the repmgr.conf of this host says. It is read every three seconds at most, in a detached
// thread: its disk may hang, and so may name service, which knows the owner of the server. Then
// what was known before is used. Without `user`: its path is empty, this user may not read it, or
// that takes longer than 100 ms the first time. Blocks for that time at most. Thread-safe.
Conf_Notes look_up_conf(Look_Ups<Conf_Notes>& known, const std::string& path, Time now);
std::string conf_path(const Report& report, const Process& process);
// look_up_conf() for this node, or else what its rehearsal has noted of that file.
Conf_Notes find_conf_notes(const Report& report, const Process& process, Time now);
// Read and cached like repmgr.conf.
Host_Notes find_host_notes(const Process& process, const Conf_Notes& conf, Time now);
// The text of conf_notes_path(). It has no value of repmgr.conf that could be a secret.
std::string print_conf_notes(const std::string& path, const Repmgr_Conf& conf);

}  // namespace primgr
