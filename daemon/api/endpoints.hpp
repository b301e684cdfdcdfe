// The endpoints of the HTTP contract, and their answers.

#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/log.hpp"
#include "base/mutex.hpp"
#include "cluster/reports/load_balancers.hpp"
#include "config/config.hpp"
#include "daemon/api/cluster.hpp"
#include "daemon/api/node_document.hpp"
#include "daemon/http/connections.hpp"
#include "daemon/http/http.hpp"
#include "daemon/http/tls.hpp"
#include "repmgr_node.hpp"

namespace primgr {

// `/state`: the state of this node. If the parameter `node` is this node's name, another node asks,
// and the answer also has the other members of State_Report. Thread-safe; reads the cache only.
Answer get_reported_state(const Repmgr_Node& node, const Params& params = {});

// `/primary`: the node that this node's own database names as primary. With the parameter
// `candidate` it is a request for a vote. The candidate must state its membership, and counts the
// vote for no longer than the `lease` of the answer. `voter` is the node that the candidate meant
// to ask. If that is another node, or if the request is not valid, the answer has no name.
// Thread-safe; reads the cache, and blocks for 100 ms at most while a vote is written to
// state_file.
Answer get_reported_primary(Repmgr_Node& node, const Params& params);

// `/realPrimary`: the one node of the whole cluster whose state is Primary. Thread-safe; reads the
// cache only.
Answer get_reported_real_primary(const Repmgr_Node& node, const Port_Guess& port = {});

// `/lists`: the lists of voters that this node holds, of a site or, without the parameter `site`,
// of the whole cluster. `node` is the node that the sender meant to ask. Thread-safe; does not
// block.
Answer get_lists(const Repmgr_Node& node, const Params& params);

// The table of endpoints, and the counters of their answers.
//
// Thread-safe. Votes, /cluster and /haproxy.cfg block (see get_reported_primary(), Cluster and
// haproxy_cfg.hpp), and a Wait_Limiter limits how many wait. /node and /metrics block as
// look_up_conf() does. All other endpoints read the cache.
class Endpoints {
 public:
  // `peers` sends the requests for /cluster. Null: none are sent. `max_waiting`: how many votes,
  // and how many requests for /cluster, may wait at a time. `least_balancer_time`: see
  // Load_Balancers. All references must outlive this object.
  Endpoints(const Config& config, Repmgr_Node& node, const Tls& tls, const Stderr_Log& log,
            Http_Get peers, std::size_t max_waiting, Time least_balancer_time = 10s);

  // Throws std::bad_alloc only.
  Answer answer(const Request& request);
  // The next answers use the addresses of the peers that a reload has read, and report its timing.
  void note_reload(const Config& read);
  // Starts to read repmgr.conf, as soon as its path is known. Otherwise the first answers of /node
  // and /metrics would lack its settings on a busy host. Blocks as look_up_conf() does, once for
  // each path. Call it from one thread only.
  void read_conf_ahead(const Report& report);
  Load_Balancers& balancers() { return balancers_; }

 private:
  struct Endpoint;
  static const Endpoint table[];

  // The functions above as endpoints.
  template <auto function>
  Answer call(const Request& request) {
    return function(node_, request.params);
  }
  // 200 in these states, else 503.
  template <State... states>
  Answer in(const Request&) {
    const State state = node_.get_state();
    return {((state == states) || ...) ? 200 : 503, state_answer(state).body};
  }
  Answer root(const Request& request);
  Answer primary(const Request& request);
  Answer real_primary(const Request& request);
  Answer reads(const Request& request);
  Answer standby(const Request& request);
  Answer liveness(const Request& request);
  Answer node(const Request& request);
  Answer cluster(const Request& request);
  Answer metrics(const Request& request);
  Answer haproxy(const Request& request);
  Answer authenticated(const Endpoint& endpoint, const Request& request);
  void note_check(const Request& request, Check_For purpose, int status);

  Repmgr_Node& node_;
  const Stderr_Log& log_;
  Load_Balancers balancers_;
  Process process_;
  std::string conf_read_ahead_;  // its path
  Cluster cluster_;
  Wait_Limiter waiting_for_nodes_, waiting_for_votes_;
  const Resolve resolve_ = make_resolver();
  Mutex counts_mutex_;
  // The answers, by endpoint and status. The end of the table stands for all other paths.
  std::map<std::pair<const Endpoint*, int>, std::uint64_t> counts_ GUARDED_BY(counts_mutex_);
};

}  // namespace primgr
