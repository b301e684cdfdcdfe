#include "cli/validate_failover.hpp"

#include <unistd.h>

#include <iostream>

#include "base/error.hpp"
#include "cli/client.hpp"
#include "cluster/failover_loss.hpp"
#include "ops/repair/election.hpp"

namespace primgr {

namespace {

Cluster_Reply ask_own_daemon(Config config) {
  Cluster_Request request = cluster_request(config);
  request.limit = 5s;
  // The daemon requires a certificate of a client only if it has tls_ca.
  if (access(config.tls.key.c_str(), R_OK) != 0) config.tls = {};
  return fetch_cluster(config, request);
}

// Only the daemons know how far the primary had come.
Election ask_for_election(const Config& config) {
  const Cluster_Reply reply = ask_own_daemon(config);
  if (!reply.cluster) throw std::runtime_error(reply.problem);
  const std::vector<Node_Status> nodes = reply.cluster->diagnosed_nodes();
  const Node_Status* self = find_status(nodes, reply.cluster->from);
  if (!self || !self->is_standby()) throw std::runtime_error("this node is no running standby");
  return reported_election(nodes, *self);
}

std::string judge_this_node(const std::string& config_file, Lsn limit) try {
  if (limit > 0) return find_veto(limit, ask_for_election(read_config(config_file)));
  const ops::Host host = ops::inspect_configuration(config_file);
  std::string veto = find_veto(0, ops::gather_election(host));
  // The daemon logs a veto, and raises its metric, when it assesses the cluster.
  if (!veto.empty()) ask_own_daemon(host.agent.config);
  return veto;
} catch (const std::runtime_error& error) {
  return std::string("the loss cannot be determined: ") + error.what();
}

}  // namespace

int run_validate_failover(const Options& options) {
  const Loss_Limit limit = parse_loss_limit(options.validated_limit);
  if (!limit) return 0;
  // repmgrd would wait for ever, as for a disk that hangs.
  constexpr unsigned longest_seconds = 30;
  alarm(longest_seconds);
  const std::string veto = judge_this_node(options.config_file, *limit);
  // An approval prints nothing, because repmgrd closes the pipe after the first line, and the
  // operator's own command may follow.
  if (veto.empty()) return 0;
  std::cout << "primgr vetoes this promotion: " << printable(veto) << ". See primgr --status.\n";
  return exit_unavailable;
}

}  // namespace primgr
