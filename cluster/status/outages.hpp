// The periods in which a site had no Primary.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Outage {
  std::string at;  // when it began
  Time ago{}, lasted{};
  std::string next;  // the node that became Primary then; empty: none yet
};

// Finds when a site had no Primary, from the changes of state that its nodes report. They report
// ages, not times, so that a wrong clock on one node shifts nothing. Not thread-safe. Throws
// std::bad_alloc only.
class Outage_Finder {
 public:
  // Adds a node with its changes of state.
  void add(const std::string& name, const std::vector<Reported_Change>& history);

  // `withoutPrimary` of /cluster, oldest first: the 64 newest times at most. One is left out if its
  // beginning is not known. That is so if the new Primary does not report how long the handover
  // took, and not all nodes report their changes back to the end of the previous Primary.
  std::vector<Outage> find() const;

 private:
  // A time in which a node was Primary, in seconds before now.
  struct Reign {
    double began, ended;
    std::string node;
    std::optional<double> handover;
  };
  std::vector<Reign> reigns_;
  double known_for_ = 1e15;  // seconds of history that every node reports; 0: one reports none
};

}  // namespace primgr
