#include "cli/validate_failover.hpp"

#include <unistd.h>

#include <csignal>
#include <iostream>
#include <thread>

#include "base/error.hpp"
#include "cli/client.hpp"
#include "cli/repair.hpp"
#include "ops/host/repmgrd/election.hpp"
#include "ops/host/repmgrd/election_rerun.hpp"
#include "ops/host/repmgrd/recorded_veto.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr {

namespace {

using Result = Validation::Result;

// Of one judgement. repmgrd would wait for ever, as for a disk that hangs. The shell command that
// --setup writes decides what death by that signal means.
constexpr unsigned longest_seconds = 30;
constexpr Time validation_interval = 200ms;

// The daemon also logs a veto for a loss, and raises its metric, when it assesses the cluster.
Cluster_Reply ask_own_daemon(const Config& config) try {
  Cluster_Request request = cluster_request(config);
  request.limit = 5s;
  return fetch_cluster(config, request);
} catch (const std::runtime_error& error) {
  return {std::nullopt, "", error.what()};
}

// Only the daemons know how far the primary had come. `problem`: why there are no reports. Throws
// std::runtime_error.
std::string judge_loss(const ops::Host& host, const Loss_Limit& limit,
                       const Election_Evidence& evidence, const std::string& problem) {
  if (limit.is_size() && !find_status(evidence.reports, host.name()))
    throw std::runtime_error(problem.empty() ? "primgr does not report this node" : problem);
  Wal_Account account = election_account(evidence);
  if (limit.is_zero()) account = ops::gather_account(host, account, evidence.reports);
  const Standby_Wal* self = account.find(host.name());
  if (!self || !evidence.self.in_recovery)
    throw std::runtime_error("this node is no running standby");
  return find_veto(limit, account, *self);
}

Validation judge_failure(const Loss_Limit& limit, const std::exception& error) {
  const std::string cause = ops::without_passwords(error.what());
  if (!limit.allows_any()) {
    return {.result = Result::vetoed,
            .reason = "the loss cannot be determined",
            .cause = Veto_Cause::loss,
            .error = cause};
  }
  std::cerr << "primgr cannot judge this promotion: " << printable(cause) << '\n';
  return {};
}

Validation judge_once(const ops::Host& host, const Loss_Limit& limit, Election_Judge& judge) try {
  alarm(longest_seconds);
  const Cluster_Reply reply = ask_own_daemon(host.agent.config);
  const Election_Evidence evidence =
      ops::gather_election(host, reply.cluster.value_or(Cluster_Status()).diagnosed_nodes());
  Validation validation = judge.judge(evidence, boottime());
  if (validation.result != Result::approved) return validation;
  // Without its daemon, the node would get no writes anyway. A daemon that is logged in to the
  // server listens elsewhere, as after --listen.
  if (reply.is_refused && !ops::has_daemon_session(host)) {
    validation.reason = "primgr is not running on " + host.name();
  } else {
    validation.reason = judge_loss(host, limit, evidence, reply.problem);
    validation.cause = Veto_Cause::loss;
  }
  if (validation.reason.empty()) return {};
  validation.result = Result::vetoed;
  validation.has_successor = evidence.has_promoted_sibling();
  return validation;
} catch (const std::exception& error) {
  return judge_failure(limit, error);
}

Validation await_judgement(const ops::Host& host, const Loss_Limit& limit) {
  Election_Judge judge(read_times(host.repmgr.conf.settings));
  while (true) {
    Validation validation = judge_once(host, limit, judge);
    if (validation.result != Result::pending) return validation;
    std::this_thread::sleep_for(validation_interval);
  }
}

// Returns the exit status. An approval prints nothing, because repmgrd closes the pipe after the
// first line, and the operator's own command may follow.
int announce(const Validation& validation) {
  if (validation.result == Result::approved) return 0;
  // From here on, a hang must not undo the veto.
  static_cast<void>(std::signal(SIGALRM, [](int) { _exit(veto_status); }));
  std::cout << "primgr vetoes this promotion: " << printable(validation.reason)
            << (validation.error.empty() ? "" : ": ") << printable(validation.error)
            << ". See primgr --status.\n"
            << std::flush;
  dup2(STDERR_FILENO, STDOUT_FILENO);
  return veto_status;
}

void act_on_veto(const Options& options, const ops::Host& host, const Loss_Limit& limit,
                 const Validation& veto) try {
  ops::record_veto(host, veto);
  if (veto.has_successor) {
    // repmgrd would repeat the election for ever, and never run follow_command.
    alarm(4 * longest_seconds);
    if (follow_for_repmgrd(options) == 0) return;
  }
  ops::prolong_veto(host, [&] {
    Election_Judge judge(read_times(host.repmgr.conf.settings));
    const Validation validation = judge_once(host, limit, judge);
    if (!validation.reason.empty()) ops::record_veto(host, validation);
    return validation.result != Result::approved;
  });
} catch (const std::exception& error) {
  std::cerr << "primgr: " << printable(ops::without_passwords(error.what())) << '\n';
}

}  // namespace

int run_validate_failover(const Options& options) {
  const Loss_Limit limit = parse_loss_limit(options.validated_limit);
  alarm(longest_seconds);
  ops::Host host;
  try {
    host = inspect_for_repmgrd(options);
  } catch (const std::exception& error) {
    return announce(judge_failure(limit, error));
  }
  const Validation validation = await_judgement(host, limit);
  const int status = announce(validation);
  if (status != 0 && ops::is_run_by_repmgrd()) act_on_veto(options, host, limit, validation);
  return status;
}

}  // namespace primgr
