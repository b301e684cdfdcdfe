// Whether a site would survive the loss of a node, from what all its nodes report in /node.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "cluster/node_status.hpp"

namespace primgr {

// What repmgrd would do if the Primary failed: as repmgr 5 elects a node (do_election() there).
struct Promotion {
  std::string by;       // the standby that it would promote; empty: none
  std::string why_not;  // why it would promote none, or nobody could write there
  std::string veto;  // why primgr vetoes `by`, now that the primary has failed; empty: it does not
  // For how long nobody can write, about: after a crash, and if the host is lost. None: not known,
  // or up to a quarter of an hour.
  std::optional<double> after_crash, after_lost_host;
  std::optional<double> longest() const { return after_lost_host ? after_lost_host : after_crash; }
  // The settings whose effect cannot be computed. If there are any, both times are lower bounds.
  std::vector<std::string> unknowns;
  std::string downtime;  // both times and the unknowns, in words
  // How many more child nodes the Primary may lose before its repmgrd runs
  // child_nodes_disconnect_command. None: it runs no such command.
  std::optional<std::size_t> spare_child_nodes;
  bool manual = false;  // a person promotes: failover = manual
  // Somebody reported what this rests on. If not, nothing is known of it.
  bool known = false;
  std::vector<std::string> problems;           // commits that would wait for a lost standby
  std::vector<const Node_Status*> would_wait;  // standbys on which they would
  std::string anybody;  // synchronous_standby_names with which they would not
};
// `nodes`: all nodes of the cluster.
Promotion foresee_promotion(const std::vector<Node_Status>& nodes, const Node& primary);

// What would happen to a site if the present Primary of the cluster failed.
struct Outlook {
  // The nodes that would become Primary if repmgr promoted them, and had a majority.
  std::vector<std::string> candidates;
  // How many nodes may be lost, whichever they are, so that one can still be Primary. None: the
  // site has no Primary now.
  std::optional<std::size_t> losses;
  bool works = true;                  // false: repmgrd would promote none of the candidates
  bool is_in_doubt = false;           // `works` is false only because of find_failover_doubt()
  std::string summary;                // all this, in words
  std::vector<std::string> problems;  // what keeps standbys from taking over, and other mistakes
};

// `nodes`: the nodes of the site. `primary`: the cluster's Primary; null: there is none, or more
// than one. `promotion`: what repmgrd would do; unknown for a site without the Primary.
Outlook find_outlook(const std::vector<Node_Status>& nodes, const Node_Status* primary,
                     const Promotion& promotion = {});

// The problem of a standby that would have too few votes after its promotion.
std::string describe_lack_of_votes(const std::string& standby, const Failover_Votes& votes);

// Whether commits on this node wait for a synchronous standby that does not stream.
bool commits_wait(const Node_Status& primary);

// Whether synchronous_standby_names of that node has the standby.
bool is_waited_for(const Node_Status& primary, const std::string& standby);

// "n2", "n2 and n3", "n2, n3 and n4".
std::string listed(const std::vector<std::string>& names);

}  // namespace primgr
