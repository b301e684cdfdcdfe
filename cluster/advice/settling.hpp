// The seconds after a switchover or a restart. repmgr is still finishing its work, standbys and
// repmgrd reconnect, and the nodes' reports are of different moments. What is amiss then is shown,
// but its next step is to wait.

#pragma once

#include <optional>
#include <vector>

#include "cluster/advice/advice.hpp"

namespace primgr {

// A standby reconnects within 5 s by default, and the daemons read repmgrd's state every 2 s.
constexpr Time time_to_settle = 10s;
// From the promotion until repmgr has attached all standbys, one after the other.
constexpr Time time_to_switch_over = 20s;

// None: no repmgrd is waking up, or a failover does not depend on repmgrd. The wait ends with that
// state, see Node_Status::repmgrd().
std::optional<Advice> await_waking_repmgrd(const std::vector<Node_Status>& nodes);

// The wait that takes the place of `repair`. Repair::wait stands for a fault that has no repair.
// None: the last such event is over, a node is down, or the fault does not pass by itself.
std::optional<Advice> await_settling(const std::vector<Node_Status>& nodes, Repair repair);

}  // namespace primgr
