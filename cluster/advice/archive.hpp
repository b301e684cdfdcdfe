// What must leave the archive when the cluster has abandoned a timeline.

#pragma once

#include <string>

namespace primgr {

// The instruction without its first word, which is "move". `history` is the history file of the
// first abandoned timeline.
std::string describe_archive_cleanup(const std::string& history, int timeline_of_primary);

}  // namespace primgr
