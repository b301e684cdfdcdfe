// Whether a site would survive the loss of a node, from what all its nodes report in /node,
// in the words of --status. promotion.hpp decides what repmgrd would do.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "cluster/failover/promotion.hpp"

namespace primgr {

// What would happen to a site if the present Primary of the cluster failed.
struct Outlook {
  // The nodes that would become Primary if repmgr promoted them, and had a majority.
  std::vector<std::string> candidates;
  // How many nodes may be lost, whichever they are, so that one can still be Primary. None: the
  // site has no Primary now.
  std::optional<std::size_t> losses;
  bool works = true;         // false: repmgrd would promote none of the candidates
  bool is_in_doubt = false;  // `works` is false only because of find_failover_doubt()
  std::string summary;       // all this, in words
  Problems problems;         // what keeps standbys from taking over, and other mistakes
};

// `nodes`: the nodes of the site. `primary`: the cluster's Primary; null: there is none, or more
// than one. `promotion`: what repmgrd would do; unknown for a site without the Primary.
Outlook find_outlook(const std::vector<Node_Status>& nodes, const Node_Status* primary,
                     const Promotion& promotion = {});

// The end of the sentence "no node takes over, because …".
std::string describe_obstacle(const Promotion_Obstacle& obstacle);

}  // namespace primgr
