// The periods in which a site had no Primary.

#pragma once

#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Outage {
  std::string at;  // when it began
  Time ago{}, lasted{};
  std::string next;                  // the node that became Primary then; empty: none yet
  bool begins_at_last_sign = false;  // of a Primary that ended unexpectedly, at some later time
};

// Finds when a site had no Primary, from the changes of state that its nodes report. They report
// ages, not times, so that a wrong clock on one node shifts nothing. Not thread-safe. Throws
// std::bad_alloc only.
class Outage_Finder {
 public:
  // Adds a node with its changes of state. Those of the last `unknown_for` are not known.
  void add(const std::string& name, const std::vector<Reported_Change>& history,
           Time unknown_for = {});

  // `withoutPrimary` of /cluster, oldest first: the 64 newest times at most. One is left out if its
  // beginning is not known. That is so if another node becomes Primary and does not report how long
  // the handover took, and not all nodes report their changes for the whole period.
  std::vector<Outage> find() const;

 private:
  // A time in which a node was Primary, in seconds before now.
  struct Reign {
    double began, ended;
    std::string node;
    std::optional<double> handover;
    bool ends_at_last_sign = false;
    // The node has not been a standby since its last reign, so it has had no successor.
    bool resumes = false;
  };
  std::vector<Reign> reigns_;
  // Seconds of history that every node reports. 0: one reports none.
  double known_for_ = std::numeric_limits<double>::infinity();
  double unknown_for_ = 0;  // the last seconds, for which some node reports nothing
};

}  // namespace primgr
