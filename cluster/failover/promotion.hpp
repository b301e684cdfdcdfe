// What repmgrd would do if the primary failed, from what the nodes report. These functions only
// decide; outlook.hpp has the words.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Promotion_Obstacle {
  enum class Kind {
    no_repmgrd,   // on `nodes`
    no_priority,  // on `nodes`
    inactive,     // `nodes`, in repmgr.nodes
    winner_is_manual,
    winner_lacks_repmgrd,
    winner_is_not_ready,  // its repmgrd has that `fault`
    winner_is_paused,
    winner_holds_no_election,
    empty_location,  // `subject` is the primary's
    too_few_visible,
    commits_would_wait,
    is_vetoed,
    would_be_vetoed,  // `subject` is the reason
    lacks_too_much,
  } kind;
  std::string subject = {};  // the winner of the election, unless noted above
  std::vector<std::string> nodes = {};
  std::size_t visible = 0, attached = 0;
  std::string_view fault = {};
};

// What repmgrd would do if the Primary failed: as repmgr 5 elects a node (do_election() there).
struct Promotion {
  std::string by;  // the standby that it would promote; empty: none
  std::optional<Promotion_Obstacle>
      obstacle;      // why it would promote none, or nobody could write there
  std::string veto;  // why primgr vetoes `by`, now that the primary has failed; empty: it does not
  // For how long nobody can write, about: after a crash, and if the host is lost. None: not known,
  // or up to a quarter of an hour.
  std::optional<double> after_crash, after_lost_host;
  // The settings whose effect cannot be computed. If there are any, both times are lower bounds.
  std::vector<std::string> unknowns;
  std::optional<Repmgrd_Times> times;  // from which they follow
  // How many more child nodes the Primary may lose before its repmgrd runs
  // child_nodes_disconnect_command. None: it runs no such command.
  std::optional<std::size_t> spare_child_nodes;
  bool manual = false;  // a person promotes: failover = manual
  // Somebody reported what this rests on. If not, nothing is known of it.
  bool known = false;
  // Mistakes in synchronous_standby_names, which show when one node is lost:
  std::vector<std::string> indispensable;      // the standbys without which commits hang now
  std::vector<const Node_Status*> would_wait;  // those whose commits would hang after a failover
  std::string anybody;  // the value with which none would; empty: there are only two nodes
};
// `nodes`: all nodes of the cluster.
Promotion foresee_promotion(const std::vector<Node_Status>& nodes, const Node& primary);

// `times` with the timeouts of that row's conninfo, which the nodes do not report with their times.
Repmgrd_Times with_limits_of(const Node& row, Repmgrd_Times times);

// Whether commits on this node wait for a synchronous standby that does not stream.
bool commits_wait(const Node_Status& primary);

// Whether synchronous_standby_names of that node has the standby.
bool is_waited_for(const Node_Status& primary, const std::string& standby);

}  // namespace primgr
