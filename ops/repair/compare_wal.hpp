// Reads the WAL that cluster/guards/common_wal.hpp compares.

#pragma once

#include "cluster/guards/common_wal.hpp"
#include "ops/repair/planners.hpp"

namespace primgr::ops {

// Compares this node with the one that the repair names. `segments`: those of Host::own_wal(). A
// segment that a server has recycled is fetched with `restore_command`, unless that is empty. What
// cannot be read is missing from the result. repmgr's role needs only a privilege that pg_rewind
// needs too. REQUIRES: `fork` is that of find_fork(), and there is a control file.
Wal_Comparison compare_wal(const Repair_Context& context, const Wal_Segments& segments,
                           const Timeline_End& fork, const std::string& restore_command);

// For a node whose WAL differs before the fork: the end of the last complete segment that both
// nodes have. None: no such segment is proven.
std::optional<Timeline_End> find_last_common_segment(const Repair_Context& context,
                                                     const Wal_Segments& segments,
                                                     const Timeline_End& fork,
                                                     const std::string& restore_command);

// For a comparison that has shown a difference, as a clause.
std::string describe_other_wal(const Repair_Context& context);
// For one that has shown nothing.
Unchecked describe_uncompared_wal(const Repair_Context& context);

}  // namespace primgr::ops
