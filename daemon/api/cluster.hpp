// `/cluster`: the documents of all nodes in one answer.

#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/json.hpp"
#include "base/mutex.hpp"
#include "daemon/api/node_document.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

// Answers `/cluster`. Requests `/node` from all peers in parallel, and waits for peer_timeout at
// most, and for no longer than 3 s: a connection has 5 s for a request and its answer.
//
// Thread-safe. The mutex guards the last answer and whether a collection is running. It is not held
// while the peers are asked. A request that comes during a collection, or within 200 ms after it,
// gets the same answer. So many clients cause no more requests to the peers than one client.
class Cluster {
 public:
  Cluster(const Repmgr_Node& node, const Process& process, Http_Get get);

  // Blocks for 4 s at most, and only if `may_wait`. Without `may_wait`, it returns the last answer
  // if that is younger than 5 s and the time for which it waits for peers, else a 503 without
  // "sites".
  Answer get(bool may_wait);

 private:
  Answer collect() const;
  // For how long it waits for the peers.
  Time timeout() const { return std::min<Time>(process_.config.node.peer_timeout, 3s); }

  const Repmgr_Node& node_;
  const Process& process_;
  const Http_Get get_;
  Mutex mutex_;
  Condition changed_;
  bool collecting_ GUARDED_BY(mutex_) = false;
  Deadline collected_at_ GUARDED_BY(mutex_){};
  Answer answer_ GUARDED_BY(mutex_){503, R"({"error":"nothing is known yet"})"};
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
  Json find() const;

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
