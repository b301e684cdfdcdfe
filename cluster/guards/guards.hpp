// Whether a repair is still the right thing to do, judged by the cluster as it is now. Pure
// functions, which prove/operator.cpp model-checks together with the diagnosis.

#pragma once

#include <optional>
#include <string>

#include "cluster/advice/advice.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "cluster/guards/consent.hpp"

namespace primgr {

struct Verdict {
  std::optional<Advice> approved;
  std::string refusal;  // why nothing is approved
};

// What a host knows of its server without the daemon.
struct Local_Server {
  Server state = Server::stopped;
  bool in_recovery = false, has_standby_signal = false, is_streaming = false;
  std::string primary = {};  // by its repmgr.nodes
};

// Fills in the status of a node whose daemon does not answer.
void describe_without_daemon(Node_Status& self, const Local_Server& server);

// Judges a repair that an operator has typed on the host of `self`. `target`: the node or the slot
// that the command names; empty: none.
//
// A repair is approved if the diagnosis has it for this node. In addition, a node that does not
// stream may always follow, rejoin or be cloned from a primary with a quorum, provided that this
// primary does not need its vote and has not lost WAL. Such a primary has every acknowledged commit
// that the cluster still counts, and it keeps its quorum meanwhile. If such a repair was
// interrupted after the node began to stream, `follow` is approved in its place, to do the rest.
//
// Without its daemon, this node's history is unknown, and so is which server should continue. While
// no node has a quorum, it may then only be started or follow, which gives up no commit.
Verdict judge_repair(const Cluster_View& view, const Node_Status& self, Repair repair,
                     const std::string& target);

// The repair that a bare --repair offers: the most urgent one that is approved and has no
// condition.
std::optional<Advice> find_offer(const Cluster_View& view, const Node_Status& self);

// Judges a more drastic repair towards `target`, after the named one has turned out not to work.
// That may have stopped the server, so the diagnosis need not have it. The target must still be the
// primary, or the only server that accepts writes. Nothing falls back without an operator.
Verdict judge_fallback(const Cluster_View& view, const Node_Status& self, Repair repair,
                       const std::string& target, const Invocation& invocation);

// Whether the reports show the effect of a repair that has run on the host of `self`.
bool has_taken_effect(const Cluster_View& view, const Node_Status& self, const Advice& done);

// The repair that may run without an operator: an old primary rejoins, or a standby follows, and
// only towards a primary with a quorum, while repmgrd is not paused and no node's primgr is too
// old. find_doubt() must agree.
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
// and 2. An operator who has stopped the server may want those commits, so it is left alone.
Verdict find_unattended_repair(const Cluster_View& view, const Node_Status& self);

}  // namespace primgr
