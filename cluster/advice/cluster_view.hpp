// What the diagnosis derives from the status of all nodes before it looks at any situation.

#pragma once

#include <string>
#include <vector>

#include "cluster/failover/promotion.hpp"
#include "cluster/reports/contact.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

using Node_Pointers = std::vector<const Node_Status*>;

// Refers to the nodes, which must outlive it.
struct Cluster_View {
  explicit Cluster_View(const std::vector<Node_Status>& nodes);

  // Null: there is no such node.
  const Node_Status* find(const std::string& name) const { return find_status(all, name); }
  bool is_heard(const Node_Status& node) const { return primgr::is_heard(all, node); }
  // Whether a standby streams from the node.
  bool is_followed(const Node_Status& node) const;
  // Whether the node is delayed on purpose, in a location of its own.
  bool is_delayed_on_purpose(const Node_Status& node) const;
  // The standbys that repmgrd might promote if this server stopped.
  Node_Pointers standbys_that_would_replace(const Node_Status& node) const;
  // The standby to promote; null: there is none. It is never one that lacks more than
  // tolerated_lead() of another standby's WAL, whatever its location and priority.
  const Node_Status* best_standby() const;

  const std::vector<Node_Status>& all;
  // Nodes whose server is up come first. So standbys follow the primary before an old primary
  // rejoins, which they might otherwise keep streaming from.
  Node_Pointers up_first;
  Node_Pointers standbys;
  Node_Pointers primaries;                      // with a quorum
  Node_Pointers writers;                        // not in recovery, with or without a quorum
  const Node_Status* primary = nullptr;         // the only primary with a quorum
  const Node_Status* last = nullptr;            // `primary`, or else the node that was it last
  const Node_Status* former_primary = nullptr;  // the most recent one, by the nodes' histories
  const Node_Status* starting = nullptr;
  const Node_Status* lacks_wal = nullptr;  // a primary that has lost WAL which a standby has
  Promotion promotion;                     // what repmgrd does when `last` fails
};

// On any node.
bool is_repmgrd_paused(const Cluster_View& view);
// 0: not known.
int timeline_of(const Node_Status& node);
// Whether repmgr.nodes on `node` names `primary` as the primary.
bool names_as_primary(const Node_Status& node, const Node_Status& primary);
// Whether the primary would lose its quorum without that vote.
bool is_vote_needed(const Node_Status& voter, const Node_Status& primary);
// Whether the standby's WAL receiver is connected to the host of `sender`.
bool receives_from(const Node_Status& standby, const Node_Status& sender);
// Whether pg_stat_replication on `sender` lists the standby.
bool is_attached(const Node_Status& standby, const Node_Status& sender);
// The application_name of each replica that streams from the primary, and has no row in its
// repmgr.nodes.
std::vector<std::string> find_unregistered_replicas(const Node_Status& primary);
// Whether recovery_min_apply_delay makes the node vote for a new primary too late.
bool is_delayed(const Node_Status& node);
// Whether replay on the standby is paused or delayed, or waits for a query.
bool is_held_back(const Node_Status& standby);
// Whether the node's server is stopped, and would start as a standby.
bool is_safe_to_start(const Node_Status& node);
// Whether the standby has replayed all WAL up to the promotion of `writer`, and beyond that has
// received only a part of a record, which is no commit. PostgreSQL can follow the writer then, but
// `repmgr standby follow` refuses to.
bool ends_in_partial_record(const Node_Status& standby, const Node_Status& writer);
// Whether the standby has records of the old primary that `writer` lacked at its promotion.
bool has_wal_past_promotion(const Node_Status& standby, const Node_Status& writer);
// Whether `node` has all WAL that `other` is known to have had.
bool has_all_wal_of(const Node_Status& node, const Node_Status& other);

}  // namespace primgr
