// Whether a repair is still the right thing to do, judged by the cluster as it is now. Pure
// functions, which prove/operator.cpp model-checks together with the diagnosis.

#pragma once

#include <optional>
#include <string>

#include "ops/advice/advice.hpp"
#include "ops/advice/cluster_view.hpp"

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
Verdict judge_repair(const Cluster_View& view, const Told_Node& self, Repair repair,
                     const std::string& target);

// The repair that may run without an operator: an old primary rejoins, or a standby follows, and
// only towards a primary with a quorum while repmgrd is not paused.
Verdict find_unattended_repair(const Cluster_View& view, const Told_Node& self);

}  // namespace primgr
