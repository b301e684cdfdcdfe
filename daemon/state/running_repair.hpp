// The mark of a `primgr --repair` that is under way. The daemon reports it in /node, so that the
// diagnosis offers no command for that host meanwhile. The mark is a file that the repair keeps
// locked, so it ends with that process, even if the process is killed.

#pragma once

#include <optional>
#include <string>

#include "base/file.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// The file of the node with this name and port, beside that of failed_repair_path().
std::string running_repair_path(const std::string& node_name, int port);

// The mark lasts until the result is closed. None: this user may not set it, which keeps no repair
// from running.
Descriptor mark_running_repair(const std::string& path, const std::string& repair);

// None: no repair is running.
std::optional<Running_Repair> read_running_repair(const std::string& path);

}  // namespace primgr
