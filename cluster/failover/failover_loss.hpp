// What a failover would lose or has lost, and whether primgr vetoes it, from what all nodes report
// in /node.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/failover/veto.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// The account of the primary that `judge` names. While that primary runs, it is the account that
// its failure would leave now. The reports are too old to tell whether a standby still hears from
// its upstream.
Wal_Account reported_account(const std::vector<Node_Status>& nodes, const Node_Status& judge);

// Only the primary's own daemon can show that missing WAL holds no transaction. A forecast must
// also hold if that daemon is lost with its host.
enum class Primary_Host { as_reported, may_be_lost };

// Why the candidate must not be promoted without consent; empty: it may be. That is find_veto() for
// that account and the candidate's own limit, or else the veto that stands there by what the
// servers have shown. REQUIRES: it is a standby.
std::string find_loss_veto(const std::vector<Node_Status>& nodes, const Node_Status& candidate,
                           Primary_Host host = Primary_Host::as_reported);

// The same, or what keeps primgr from judging there. Empty if the candidate's repmgrd promotes it
// without asking primgr.
std::string find_reported_veto(const std::vector<Node_Status>& nodes, const Node_Status& candidate,
                               Primary_Host host = Primary_Host::as_reported);

// The smallest size in the --max-loss of any node that has data. The time is each node's own.
Loss_Limit strictest_loss_limit(const std::vector<Node_Status>& nodes);

// How much more WAL than its successor a standby may have, before that is a reason to promote the
// standby in spite of its location and priority.
Lsn tolerated_lead(const std::vector<Node_Status>& nodes);

// What the promotion of a standby would lose if its primary, which is running, failed now.
struct Loss_Forecast {
  std::optional<Lsn> bytes = {};  // none: not known
  std::string sentence = {};
};
Loss_Forecast foresee_loss(const std::vector<Node_Status>& nodes, const Node_Status& primary,
                           const Node_Status& candidate);

// What the failover to this primary has lost, while the node that has that WAL has not rejoined.
std::optional<Lost_Wal> find_unresolved_loss(const std::vector<Node_Status>& nodes,
                                             const Node_Status& primary);

// That loss, and what each old primary that has not rejoined is known to have beyond the promotion
// of this primary. One problem for each of these nodes.
std::vector<std::string> describe_unresolved_losses(const std::vector<Node_Status>& nodes,
                                                    const Node_Status& primary);

}  // namespace primgr
