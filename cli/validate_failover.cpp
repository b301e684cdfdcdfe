#include "cli/validate_failover.hpp"

#include <unistd.h>

#include <iostream>

#include "base/error.hpp"
#include "cli/client.hpp"
#include "cli/repair.hpp"
#include "cluster/failover_loss.hpp"
#include "ops/host/election_rerun.hpp"
#include "ops/repair/election.hpp"

namespace primgr {

namespace {

// Of one judgement. repmgrd would wait for ever, as for a disk that hangs.
constexpr unsigned longest_seconds = 30;
constexpr const char* undetermined = "the loss cannot be determined: ";

Cluster_Reply ask_own_daemon(const Config& config) {
  Cluster_Request request = cluster_request(config);
  request.limit = 5s;
  return fetch_cluster(config, request);
}

// Only the daemons know how far the primary had come. The daemon also logs a veto, and raises its
// metric, when it assesses the cluster. Throws std::runtime_error.
Wal_Account ask_for_account(const Config& config) {
  const Cluster_Reply reply = ask_own_daemon(config);
  if (!reply.cluster) throw std::runtime_error(reply.problem);
  const std::vector<Node_Status> nodes = reply.cluster->diagnosed_nodes();
  const Node_Status* self = find_status(nodes, reply.cluster->from);
  if (!self) throw std::runtime_error("primgr does not report this node");
  return reported_account(nodes, *self);
}

Primary_Wal ask_for_primary(const Config& config) try {
  return ask_for_account(config).primary;
} catch (const std::runtime_error&) {
  return {};
}

std::string judge_this_node(const ops::Host& host, Lsn limit) try {
  alarm(longest_seconds);
  if (std::string early = ops::find_premature_election(host); !early.empty()) return early;
  const Config& config = host.agent.config;
  const Wal_Account account =
      limit > 0 ? ask_for_account(config) : ops::gather_account(host, ask_for_primary(config));
  const Standby_Wal* self = account.find(host.name());
  if (!self) throw std::runtime_error("this node is no running standby");
  return find_veto(limit, account, *self);
} catch (const std::runtime_error& error) {
  return undetermined + std::string(error.what());
}

int print_veto(const std::string& veto) {
  std::cout << "primgr vetoes this promotion: " << printable(veto) << ". See primgr --status.\n"
            << std::flush;
  return exit_unavailable;
}

}  // namespace

int run_validate_failover(const Options& options) {
  const Loss_Limit limit = parse_loss_limit(options.validated_limit);
  if (!limit) return 0;
  alarm(longest_seconds);
  ops::Host host;
  try {
    host = ops::inspect_configuration(options.config_file);
  } catch (const std::runtime_error& error) {
    return print_veto(undetermined + std::string(error.what()));
  }
  const std::string veto = judge_this_node(host, *limit);
  // An approval prints nothing, because repmgrd closes the pipe after the first line, and the
  // operator's own command may follow.
  if (veto.empty()) return 0;
  const std::string promoted = ops::find_promoted_sibling(host);
  const int status = print_veto(promoted.empty() ? veto : promoted + " has been promoted already");
  if (!ops::is_run_by_repmgrd()) return status;
  ops::withdraw_notices_in_background(host);
  if (promoted.empty()) {
    ops::prolong_veto(host, [&] { return !judge_this_node(host, *limit).empty(); });
    return status;
  }
  // repmgrd has ignored that node, because it takes a partial record here for WAL that the node
  // lacks. It would repeat the election for ever, and never run follow_command.
  alarm(4 * longest_seconds);
  dup2(STDERR_FILENO, STDOUT_FILENO);
  follow_for_repmgrd(options);
  return status;
}

}  // namespace primgr
