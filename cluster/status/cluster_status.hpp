// The answer to /cluster as a value, and its one codec. doc/status-fields.md describes the fields.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/advice/steps.hpp"
#include "cluster/reports/node_status.hpp"
#include "cluster/status/authentication.hpp"
#include "cluster/status/display.hpp"
#include "cluster/status/history.hpp"
#include "cluster/status/outages.hpp"
#include "cluster/status/outlook.hpp"
#include "cluster/status/verdict.hpp"

namespace primgr {

// The history that a node told `age` ago. The ages of its changes count from now.
struct Past_Report {
  std::vector<Reported_Change> changes;
  std::vector<Discarded_Commits> discarded;
  Time age{};
};

struct Cluster_Node : Node_Status {
  // Its JSON object. That is passed on as it came, with the fields that only a newer version knows.
  std::string entry;

  bool is_reachable = false;
  bool may_be_stale = false;  // a standby that has no recent proof of being up to date
  // Of a node that does not answer, if the daemon remembers it. It is no field of /cluster.
  std::optional<Past_Report> past = {};
};

struct Site_Failover : Outlook {
  std::string promotes;
  std::optional<double> promotion_seconds, lost_host_seconds;
  std::vector<std::string> depends_on;
  std::string veto = {};  // a sentence; empty: primgr vetoes no promotion now
  std::string loss = {};  // a sentence; empty: there is no primary, or no standby
  std::optional<Lsn> loss_bytes = {};
  std::string unrehearsed = {};  // as describe_unrehearsed()
  std::string caveat = {};       // as describe_needed_fallbacks()
};

struct Site_Status {
  std::string name;
  std::vector<Outage> outages;
  Site_Failover failover;
  std::vector<Cluster_Node> nodes;
};

struct Cluster_Status {
  std::string from, at;                    // the node that answered, and when
  std::string real_primary;                // empty: there is none, or there are several
  std::vector<std::string> claimants;      // if there are several
  std::optional<Cluster_Verdict> verdict;  // none: this version does not know its word
  std::vector<std::string> old_primaries;
  Cluster_Authentication authentication;
  std::vector<Balancer_Section> balancers;
  std::string no_balancer;     // sentences; empty: one checks a node, or may do so
  std::string other_replicas;  // a sentence on those that are no nodes; empty: there are none
  std::vector<Step> steps;
  std::vector<Site_Status> sites;
  std::optional<Time> collection_time;  // within which all nodes have made their reports
  Time fetched_at{};                    // by boottime() of the command that has asked for it
  // Composed from the rest by with_display(), and empty until then.
  Cluster_Display display;
  Cluster_History history;

  // Those of all sites.
  std::vector<const Cluster_Node*> nodes() const;
  // The nodes from which the daemon that answered has made its diagnosis.
  std::vector<Node_Status> diagnosed_nodes() const;
};

// `document`: the node's answer to /node. `error`: why it gave none that is usable.
Cluster_Node make_cluster_node(const Node& row, Json document, const Reason& error);

// Composes `display` and `history` anew. The daemon does that for the commands and the web page.
Cluster_Status with_display(Cluster_Status cluster);

// The answer to /cluster, after with_display().
std::string print_cluster_status(Cluster_Status cluster);

// The answer is not trusted: parts that do not match the manual are ignored, and all texts are
// made printable().
Cluster_Status read_cluster_status(const Json& json);
// None: the text is no answer to /cluster.
std::optional<Cluster_Status> parse_cluster_status(const std::string& text);

}  // namespace primgr
