// Whether a repair is still the right thing to do, judged by the cluster as it is now. Pure
// functions, which prove/operator.cpp model-checks together with the diagnosis.

#pragma once

#include <optional>
#include <string>

#include "cluster/advice.hpp"
#include "cluster/cluster_view.hpp"

namespace primgr {

struct Verdict {
  std::optional<Advice> approved;
  std::string refusal;  // why nothing is approved
};

// Judges a repair that an operator has typed on the host of `self`. `target`: the node or the slot
// that the command names; empty: none.
//
// A repair is approved if the diagnosis has it for this node. In addition, a node that does not
// stream may always follow, rejoin or be cloned from a primary with a quorum, provided that this
// primary does not need its vote and has not lost WAL. Such a primary has every acknowledged commit
// that the cluster still counts, and it keeps its quorum meanwhile.
Verdict judge_repair(const Cluster_View& view, const Node_Status& self, Repair repair,
                     const std::string& target);

// Judges a more drastic repair towards `target`, after the named one has turned out not to work.
// That may have stopped the server, so the diagnosis need not have it. The target must still be the
// primary, or the only server that accepts writes.
Verdict judge_fallback(const Cluster_View& view, const Node_Status& self, Repair repair,
                       const std::string& target);

// The repair that may run without an operator: an old primary rejoins, or a standby follows, and
// only towards a primary with a quorum while repmgrd is not paused. find_doubt() must agree.
//
// --auto-rejoin agrees to one loss: the commits that a failover has left behind. To have the only
// quorum at this instant proves no failover. The primary must have succeeded this node:
// 1. It has the same voters. Each site has a quorum of its own, so the primary of another site may
//    have been serving clients beside this node all along, or may have returned from the past.
// 2. Its history leaves this node's timeline. Otherwise it is an earlier primary that has returned,
//    or was promoted from one, and lacks everything that this node has ever committed.
// 3. It gained its first quorum after this node lost its last. Otherwise both have served clients
//    at once, as after --lost during a network partition, and neither has replaced the other.
// Only the daemons know the times of 3, so they must authenticate each other. The servers confirm 1
// and 2.
Verdict find_unattended_repair(const Cluster_View& view, const Node_Status& self);

}  // namespace primgr
