// Which nodes are in contact with each other, and what follows for repmgrd when a standby has lost
// its primary. A node that does not answer here may well answer elsewhere.

#pragma once

#include <string_view>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

// Whether the daemon of `node` gets answers from that of `other`.
bool reaches(const Node_Status& node, const Node_Status& other);
// Whether any node's daemon does.
bool is_reached(const std::vector<Node_Status>& nodes, const Node_Status& other);
// Whether a server has recently heard from this standby, which is therefore running.
bool is_heard(const std::vector<Node_Status>& nodes, const Node_Status& standby);
// Whether a server has heard from this standby after its daemon fell silent. Only that shows that
// its host is still running.
bool has_outlived_daemon(const std::vector<Node_Status>& nodes, const Node_Status& standby);

// A standby that neither answers here nor is in contact with the primary, although another node
// reaches it. Null: there is none.
const Node_Status* find_cut_off_standby(const std::vector<Node_Status>& nodes,
                                        const Node_Status& primary);

// The winner of an election against which a veto of that cause stands. Null: there is none.
const Node_Status* find_vetoed_standby(const std::vector<Node_Status>& nodes, Veto_Cause cause);

// Whether a veto stands. Every repmgrd then stays in its election, which is no fault of repmgrd.
bool is_election_vetoed(const std::vector<Node_Status>& nodes);
// Why the node's repmgrd would take no part in a failover, such as "hangs". Empty: it would.
std::string_view find_repmgrd_fault(const std::vector<Node_Status>& nodes, const Node_Status& node);

}  // namespace primgr
