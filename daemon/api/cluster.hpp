// `/cluster`: the documents of all nodes in one answer.

#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/json.hpp"
#include "base/log.hpp"
#include "base/mutex.hpp"
#include "base/threads.hpp"
#include "cluster/status/cluster_status.hpp"
#include "cluster/status/history_memory.hpp"
#include "daemon/api/node_document.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

// Answers `/cluster`. Requests `/node` from all peers in parallel, and waits for peer_timeout at
// most, and for no longer than 3 s: a connection has 5 s for a request and its answer. It hardly
// waits for a peer whose host has been silent for some seconds, because the veto of a failover
// needs this answer while the primary's host is lost. Any other peer that is slow is asked again
// meanwhile, because TCP repeats a lost SYN only after a second.
//
// Thread-safe. The mutex guards the last answer and whether a collection is running. It is not held
// while the peers are asked. A request that comes during a collection, or within 200 ms after it,
// gets the same answer. So many clients cause no more requests to the peers than one client.
//
// The destructor blocks until a refresh of the verdict has ended.
class Cluster {
 public:
  Cluster(const Repmgr_Node& node, const Process& process, Http_Get get, const Stderr_Log& log);

  // Blocks for 4 s at most, and only if `may_wait`. Without `may_wait`, it returns the last answer
  // if that is younger than 5 s and the time for which it waits for peers, else a 503 without
  // "sites".
  Answer get(bool may_wait);

  // Whether a failover was vetoed when the cluster was last assessed, if that was recently.
  // `primgr --validate-failover` causes an assessment in each election. Does not block.
  bool is_failover_vetoed();

  // For /metrics: the last verdict, unless that is older than `verdict_lifetime`. Does not block,
  // and starts a refresh in another thread, once a second at most. That refresh makes its own
  // requests, so get() never waits for it, and never returns what it has found.
  std::optional<Cluster_Verdict> poll_verdict();
  // Longer than Prometheus' default scrape_interval of a minute.
  static constexpr Time verdict_lifetime = 90s;

 private:
  struct Collected {
    Cluster_Status status;
    bool knows_nodes;
  };
  // A reply for each of `nodes`. That for this node is empty.
  std::vector<Http_Reply> ask_peers(const std::vector<Node>& nodes,
                                    const std::string& target) const;
  // Asks the peers, and notes the verdict.
  Collected assess();
  Answer collect();
  void note_veto(const Cluster_Status& cluster);
  // For how long it waits for the peers.
  Time timeout() const { return std::min<Time>(process_.config.node.peer_timeout, 3s); }

  const Repmgr_Node& node_;
  const Process& process_;
  const Http_Get get_;
  const Stderr_Log& log_;
  Mutex mutex_;
  Condition changed_;
  bool collecting_ GUARDED_BY(mutex_) = false;
  Deadline collected_at_ GUARDED_BY(mutex_){};
  std::optional<Deadline> vetoed_at_ GUARDED_BY(mutex_);
  Answer answer_ GUARDED_BY(mutex_){503, R"({"error":"nothing is known yet"})"};
  std::optional<Cluster_Verdict> verdict_ GUARDED_BY(mutex_);
  Time verdict_asked_at_ GUARDED_BY(mutex_){};  // by boottime(), as is the next one
  Time refresh_due_ GUARDED_BY(mutex_){};
  History_Memory histories_ GUARDED_BY(mutex_);
  // The last member, because its thread uses the members above. It has none between two scrapes.
  Thread_Pool refresher_{{.min = 0, .max = 1, .stack_size = 256 << 10, .spare_address_space = 0}};
};

}  // namespace primgr
