// --validate-failover vetoes when it cannot judge, so a lasting fault would turn the next failover
// into an outage. The daemon finds such a fault beforehand, from the files that the command reads.

#pragma once

#include <optional>

#include "cluster/reports/node_status.hpp"
#include "config/config.hpp"

namespace primgr {

// `running`: the daemon's configuration. Where repmgrd promotes nothing, only a primgr.conf that
// does not parse and a repmgr.conf that is gone are faults. It may block on the disk or the name
// service. Thread-safe.
std::optional<Veto_Fault> find_veto_fault(const Config& running, const Conf_Notes& repmgr);

}  // namespace primgr
