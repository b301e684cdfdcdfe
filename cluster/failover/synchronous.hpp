// synchronous_standby_names: how PostgreSQL reads it, and the value that --max-loss 0 needs.

#pragma once

#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Synchronous {
  long needed = 0;  // how many of the standbys a commit waits for
  std::vector<std::string> names = {};

  bool has(const std::string& standby) const;
};

Synchronous parse_synchronous(const std::string& setting);
// What is in effect on that node: nothing, if synchronous_commit is off.
Synchronous synchronous_of(const Node_Status& node);

// A value that lists these nodes, in quotes where PostgreSQL needs them.
std::string print_standby_names(std::vector<std::string> names);

// The standbys for which each commit has to wait, so that no failover can lose it.
//
// Of V voters, a primary needs a quorum of Q. A commit waits for k = V - Q of the voters, so with
// the primary that made it, V - Q + 1 have it, and every quorum includes one of these. A standby
// votes for a node only when it has replayed that node's promotion, which it cannot while it has
// WAL that the node lacks; see has_wal_past_fork(). So a node that lacks the commit gets no quorum,
// whoever has promoted it. Commits stop only when fewer than k standbys are left, and then the
// primary has no quorum either, unless witnesses provide it. prove/loss.cpp model-checks this.
struct Commit_Quorum : Synchronous {
  std::string obstacle =
      {};  // why these nodes cannot keep the promise, as a clause; empty: they can

  std::string setting() const;
  // Whether commits that wait for that many standbys continue after the failure of any one node.
  // After a failover, the new primary needs them without the old one.
  bool tolerates_failure(long standbys) const { return std::ssize(names) >= standbys + 2; }
  // Whether that setting waits for as many standbys, and counts no other server. It may wait for
  // more, as long as it tolerates a failure.
  bool is_met_by(const Synchronous& present) const;
};

// `rows`: all of repmgr.nodes, of which `primary` is one.
Commit_Quorum find_commit_quorum(const std::vector<Node>& rows, const Node& primary,
                                 bool votes_for_cluster);

}  // namespace primgr
