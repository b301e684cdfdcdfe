#include "cli/validate_failover.hpp"

#include <unistd.h>

#include <csignal>
#include <expected>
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

// Of one judgement. repmgrd would wait for ever, as for a disk that hangs.
constexpr unsigned longest_seconds = 30;
constexpr Time validation_interval = 200ms;

// Whatever ends this process, except SIGKILL, ends it with a veto. That includes the alarm, and
// holds under any line that looks for veto_status.
void veto_at_signals() {
  for (const int number : {SIGALRM, SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL, SIGSYS, SIGTRAP,
                           SIGTERM, SIGINT, SIGQUIT, SIGXCPU, SIGXFSZ})
    static_cast<void>(std::signal(number, [](int) { _exit(veto_status); }));
}

// The daemon also logs a veto for a loss, and raises its metric, when it assesses the cluster.
Cluster_Reply ask_own_daemon(const Config& config) try {
  Cluster_Request request = cluster_request(config);
  request.limit = 5s;
  return fetch_cluster(config, request);
} catch (const std::runtime_error& error) {
  return {std::nullopt, "", error.what()};
}

// Only the daemons know how far the primary had come. Throws std::runtime_error.
std::string judge_loss(const ops::Host& host, const Loss_Limit& limit,
                       const Election_Evidence& evidence) {
  Wal_Account account = election_account(evidence);
  if (limit.is_zero()) account = ops::gather_account(host, account, evidence.reports);
  const Standby_Wal* self = account.find(host.name());
  if (!self || !evidence.self.in_recovery)
    throw std::runtime_error("this node is no running standby");
  return find_veto(limit, account, *self);
}

Validation judge_failure(const std::exception& error) {
  return {.result = Result::vetoed,
          .reason = "the loss cannot be determined",
          .cause = Veto_Cause::loss,
          .error = ops::without_passwords(error.what())};
}

Validation judge_once(const ops::Host& host, const Loss_Limit& limit, Election_Judge& judge) try {
  alarm(longest_seconds);
  const Cluster_Reply reply = ask_own_daemon(host.agent.config);
  const Election_Evidence evidence =
      ops::gather_election(host, reply.cluster.value_or(Cluster_Status()).diagnosed_nodes());
  Validation validation = judge.judge(evidence, boottime());
  if (validation.result != Result::approved) return validation;
  validation.reason = find_lack_of_reports(evidence);
  if (validation.reason.empty()) validation.reason = judge_loss(host, limit, evidence);
  if (validation.reason.empty()) return {};
  validation.result = Result::vetoed;
  validation.cause = Veto_Cause::loss;
  validation.error = reply.problem;
  validation.has_successor = evidence.has_promoted_sibling();
  return validation;
} catch (const std::exception& error) {
  return judge_failure(error);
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

std::expected<ops::Host, Validation> inspect_or_veto(const Options& options) try {
  alarm(longest_seconds);
  return inspect_for_repmgrd(options);
} catch (const std::exception& error) {
  return std::unexpected(judge_failure(error));
}

}  // namespace

int run_validate_failover(const Options& options) {
  veto_at_signals();
  const Loss_Limit limit = parse_loss_limit(options.validated_limit);
  const auto host = inspect_or_veto(options);
  const Validation validation = host ? await_judgement(*host, limit) : host.error();
  const int status = announce(validation);
  if (status == 0 || ops::count_repmgrd_descriptors() == 0) return status;
  if (host) {
    act_on_veto(options, *host, limit, validation);
  } else {
    ops::prolong_failure([&] { return !inspect_or_veto(options); });
  }
  return status;
}

}  // namespace primgr
