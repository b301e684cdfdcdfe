// What no campaign accepts: clients cannot write, and all that --status offers is a wait whose
// deadline has passed.

#pragma once

#include <functional>
#include <string>

#include "cluster/status/cluster_status.hpp"

// Returns the failure; empty: there is none. `accepts_writes` may be slow, so it is called only if
// the wait is overdue.
std::string find_overdue_wait(const std::function<primgr::Cluster_Status()>& read_status,
                              const std::function<bool()>& accepts_writes);
