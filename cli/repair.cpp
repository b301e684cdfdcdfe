#include "cli/repair.hpp"

#include <unistd.h>

#include <algorithm>
#include <memory>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cli/audit.hpp"
#include "cli/cluster_source.hpp"
#include "cli/question.hpp"
#include "cli/rehearse.hpp"
#include "cli/repair_report.hpp"
#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/steps.hpp"
#include "cluster/advice/time_limits.hpp"
#include "cluster/guards/guards.hpp"
#include "daemon/state/failed_repair.hpp"
#include "daemon/state/running_repair.hpp"
#include "ops/host/actions/lock.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/repair/gather.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/snapshot.hpp"

namespace primgr {

namespace {

// A primary that has lost WAL is stopped on its daemon's word, without a query. That is safe,
// because the server has no quorum, and its stop discards nothing.
ops::Host inspect_for_repair(const Options& options) {
  const bool may_stop = options.repair.empty() || options.repair == find_repair(Repair::stop)->name;
  if (may_stop && !options.unattended) {
    const auto cluster = ask_unauthenticated(ops::inspect_config(options.config_file));
    if (cluster && names_equal(find_primary_with_lost_wal(*cluster), cluster->from))
      return ops::inspect_host_without_login(options.config_file);
  }
  return ops::inspect_host(options.config_file);
}

// This host and its cluster at one moment. Advice and plans refer to it.
struct Snapshot {
  // Throws std::runtime_error.
  explicit Snapshot(const Options& options) : host(inspect_for_repair(options)) {
    Cluster_Answer answer = ask_authenticated(host);
    if (answer.nodes.empty()) {
      throw std::runtime_error(
          "--repair: primgr does not run on this host, and no other node gives an answer that is "
          "signed with the cluster key, so the state of the cluster is unknown. Start primgr "
          "first");
    }
    nodes = std::move(answer.nodes);
    const std::size_t index = ops::locate_self(nodes, host, answer.has_own);
    self = &nodes[index];
    view = std::make_unique<Cluster_View>(nodes);
  }

  ops::Host host;
  std::vector<Node_Status> nodes;
  const Node_Status* self = nullptr;
  std::unique_ptr<Cluster_View> view;
};

// The cluster will be another one when that command has ended, so a repair does not wait for it.
std::vector<Descriptor> lock_for_repair(const Options& options) {
  if (options.dry_run) return {};
  return ops::lock_host(
      ops::inspect_configuration(options.config_file), ops::Lock_Scope::cluster, [] {
        throw std::runtime_error("--repair: another repair is running on this host, or --setup is");
      });
}

std::string describe_failure(const ops::Plan_Error& error, Repair failed) {
  if (!error.instead || error.instead == failed) return error.what();
  return error.what() + std::string(" The repair ") + find_repair(*error.instead)->name +
         " can be used instead.";
}

// One run of the command.
class Repair_Command : Reporter {
 public:
  Repair_Command(const Options& options, Config config)
      : options_(options), config_(std::move(config)), report_(options.json, options.dry_run) {}

  int run() {
    // The timer runs this every few seconds, so it must be cheap and take no lock.
    if (options_.unattended && !is_for_repmgrd()) {
      if (const std::string why = why_nothing_is_due(); !why.empty()) return stand_still(why);
    }
    const std::vector<Descriptor> locks = lock_for_repair(options_);
    take_snapshot();
    if (is_for_repmgrd()) return run_for_repmgrd();
    if (options_.unattended) return run_unattended();
    if (options_.repair.empty()) return offer_repair();
    invocation_.named = find_repair(options_.repair)->repair;
    const Verdict verdict =
        judge_repair(*now_->view, *now_->self, *invocation_.named, options_.repair_target);
    if (!verdict.approved) return refuse(verdict.refusal);
    if (verdict.approved->symptom == Symptom::lacks_time_limits &&
        lacks_time_limits(conninfo_host(now_->host.repmgr.conf.conninfo))) {
      return refuse("conninfo in " + now_->host.repmgr.conf_path + " lacks `" +
                    std::string(conninfo_timeouts) + "`. Add that first.");
    }
    return carry_out(*verdict.approved);
  }

 private:
  void take_snapshot() { now_ = std::make_unique<Snapshot>(options_); }

  int refuse(const std::string& why) {
    return report_.finish(Outcome::refused, "--repair: nothing was changed: " + why);
  }

  bool is_for_repmgrd() const { return options_.unattended && !options_.repair.empty(); }

  int stand_still(const std::string& why) {
    // In the journal, a line every few seconds would hide those that matter.
    if (!options_.json && !options_.dry_run && isatty(STDOUT_FILENO) == 0) return 0;
    return report_.finish(Outcome::not_needed, "Nothing to do without an operator: " + why + ".");
  }

  std::string why_nothing_is_due() const {
    const Cluster_Status cluster = ask_unauthenticated(config_).value_or(Cluster_Status());
    const std::vector<Node_Status> nodes = cluster.diagnosed_nodes();
    const Node_Status* self = find_status(nodes, cluster.from);
    if (!self) return "primgr is not running on this host";
    return find_unattended_repair(Cluster_View(nodes), *self).refusal;
  }

  // repmgrd has decided to follow, so the daemons' reports play no part.
  int run_for_repmgrd() {
    const Evidence& evidence = gathered_.emplace(ops::gather_evidence_after_promotion(now_->host));
    if (const std::string doubt = find_doubt_for_repmgrd(evidence); !doubt.empty())
      return refuse(doubt + ".");
    const std::string& name = find_only_writer(evidence)->node.name;
    const Node_Status* writer = now_->view->find(name);
    if (!writer) return refuse("primgr does not know " + name + ".");
    invocation_.named = Repair::follow;
    return carry_out({Repair::follow, *now_->self, *writer, "Make {node} stream from {other}."});
  }

  int run_unattended() {
    const Verdict verdict = find_unattended_repair(*now_->view, *now_->self);
    if (!verdict.approved) return stand_still(verdict.refusal);
    invocation_.named = verdict.approved->repair;
    return carry_out(*verdict.approved);
  }

  int offer_repair() {
    if (const auto offer = find_offer(*now_->view, *now_->self)) return carry_out(*offer);
    const bool is_well = diagnose(*now_->view).empty();
    return report_.finish(Outcome::not_needed, is_well
                                                   ? "The cluster needs no repair."
                                                   : "No repair is due on " + now_->host.name() +
                                                         ". primgr --status shows the next step.");
  }

  // Runs the repair, and then its fallbacks for as long as they are needed and agreed to.
  int carry_out(const Advice& first) {
    requested_ = {find_repair(first.repair)->name, first.target(), ""};
    const std::string target = first.other->row.name;
    for (advice_ = first;;) {
      attempted_ = advice_->repair;
      try {
        return plan_and_run(*advice_);
      } catch (const ops::Plan_Error& error) {
        report_.show_error(error);
        if (!error.instead || error.instead == attempted_) return fail(error);
        // The first attempt may have stopped the server, and the cluster may have changed.
        take_snapshot();
        advice_ =
            judge_fallback(*now_->view, *now_->self, *error.instead, target, invocation_).approved;
        if (!advice_) return fail(error);
        report_.show_note(describe_failure(error, attempted_));
        fallback_cause_ = error.what();
      }
    }
  }

  Evidence gather_evidence_for(const Advice& advice, const ops::Host& host) const {
    if (!consults_servers(advice.repair)) return {};
    Evidence evidence = ops::gather_evidence(host, target_);
    evidence.has_typed_address = !options_.repair_address.host.empty();
    return evidence;
  }

  // The command of that repair, with the address that the operator has typed.
  std::string command_of(const Advice& advice) const {
    Step step = make_step(advice);
    if (!options_.repair_address.host.empty())
      step.address = print_address(options_.repair_address);
    rebuild_command(step);
    return step.command;
  }

  int plan_and_run(const Advice& advice) {
    const Evidence evidence = gathered_ ? *gathered_ : gather_evidence_for(advice, now_->host);
    if (options_.unattended && !is_for_repmgrd()) {
      const std::string doubt = find_doubt(evidence, advice.repair, advice.other->row.name);
      if (!doubt.empty()) return stand_still(doubt);
    }
    if (makes_standby(advice.repair)) {
      const Server_Evidence* upstream = evidence.find(advice.other->row.name);
      if (upstream) target_ = upstream->node;
      if (!invocation_.named && evidence.others.empty()) {
        return refuse(
            "while its server is down, this host contacts only a node that you name. Run: " +
            command_of(advice));
      }
    }
    const ops::Plan plan = ops::plan_repair({now_->host, *now_->view, advice, evidence});
    report_.show_plan(advice, plan);
    const Consent consent = options_.dry_run
                                ? Consent::missing
                                : judge_consent(invocation_, plan.loss, plan.deserves_question());
    const Outcome outcome = run_plan(plan, consent, *this);
    if (outcome == Outcome::planned) return end_without_consent(advice, plan);
    if (outcome == Outcome::declined) return report_.finish(outcome, "--repair: declined");
    if (outcome == Outcome::refused) return refuse("the cluster has changed. See primgr --status.");

    const Time duration = boottime() - began_;
    // The record that this standby has WAL which its primary lost is still needed after its
    // promotion: the old primary must then be cloned, not rewound.
    if (advice.repair != Repair::promote) record_failed_repair(record_path(), std::nullopt);
    await_effect(advice);
    refresh_rehearsal(options_.config_file);
    for (const std::string& note : plan.notes()) report_.show_note(note);
    return report_.finish(Outcome::done, plan.result + " (" + describe_duration(duration) + ").");
  }

  // Names the command that would run the plan. A bare --repair and a dry run only make an offer.
  int end_without_consent(Advice advice, const ops::Plan& plan) {
    advice.with_yes = judge_consent({advice.repair}, plan.loss, false) != Consent::given;
    const std::string command = command_of(advice);
    if (options_.dry_run || !invocation_.named) {
      return report_.finish(Outcome::planned, "Nothing was changed. To run this: " + command);
    }
    Failed_Repair refusal = requested_;
    refusal.cause = trimmed(fallback_cause_ + " " + joined(plan.warnings, " "));
    refusal.needs_yes = true;
    record_failed_repair(record_path(), refusal);
    return report_.finish(
        Outcome::refused,
        formatted("--repair {} was refused, because it needs consent: {} To accept that, run: {}",
                  refusal.name, refusal.cause, command));
  }

  bool operator_agrees_to(const ops::Plan& plan) override {
    const bool is_plan_visible = !options_.json && isatty(STDOUT_FILENO) == 1;
    return operator_agrees(is_plan_visible ? ops::Strings() : plan.warnings);
  }

  // The operator may have taken long to answer, and has agreed only to the loss that was shown.
  bool is_still_right(const ops::Plan& shown) override {
    const Snapshot later(options_);
    const Advice& advice = advice_.value();
    const Verdict verdict =
        fallback_cause_.empty()
            ? judge_repair(*later.view, *later.self, advice.repair, advice.target())
            : judge_fallback(*later.view, *later.self, advice.repair, advice.target(), invocation_);
    if (!verdict.approved) return false;
    const Evidence evidence = gather_evidence_for(advice, later.host);
    return ops::plan_repair({later.host, *later.view, *verdict.approved, evidence}).loss <=
           shown.loss;
  }

  void begin_action(const ops::Plan& plan, std::size_t number) override {
    if (number == 1) {
      began_ = boottime();
      running_mark_ = mark_running_repair(
          running_repair_path(now_->host.name(), now_->host.agent.config.listen.port),
          find_repair(attempted_)->name);
      const std::string command = command_of(advice_.value());
      log_command(plan.warnings.empty() ? command : command + ": " + joined(plan.warnings, " "));
    }
    report_.begin_action(plan, number);
  }

  // Waits until the daemon of this host reports the change, so that the next --status is up to
  // date. Throws Plan_Error if the daemon still suggests this repair.
  void await_effect(const Advice& advice) const {
    const auto is_resolved = [&] {
      const std::vector<Node_Status> nodes =
          ask_unauthenticated(config_).value_or(Cluster_Status()).diagnosed_nodes();
      const Node_Status* self = find_status(nodes, now_->host.name());
      return !self || has_taken_effect(Cluster_View(nodes), *self, advice);
    };
    // The advice may last until the node votes again, which can wait for an old lease.
    const Time patience = std::max<Time>(20s, 16s + config_.node.vote_lease);
    if (ops::holds_within(patience, is_resolved)) return;
    throw ops::Plan_Error("All steps succeeded, but the problem remains: " +
                          advice.fill(advice.why));
  }

  std::string record_path() const {
    return failed_repair_path(now_->host.name(), now_->host.agent.config.listen.port);
  }

  int fail(const ops::Plan_Error& error) {
    Failed_Repair failure = requested_;
    failure.cause = describe_failure(error, attempted_);
    failure.wal_diverged = error.wal_diverged;
    if (!options_.dry_run) record_failed_repair(record_path(), failure);
    return report_.finish(Outcome::failed, "--repair " + failure.name + ": " + failure.cause);
  }

  const Options& options_;
  const Config config_;
  Repair_Report report_;
  std::unique_ptr<Snapshot> now_;
  // The terminal is looked at once: it may be lost while the repair runs.
  Invocation invocation_{{}, options_.yes, options_.unattended, is_interactive(), can_ask()};
  // As typed, and later as found: a fallback needs the address after the server was stopped.
  Node target_{.name = options_.repair_target,
               .host = options_.repair_address.host,
               .port = options_.repair_address.port};
  std::optional<Evidence> gathered_;  // for repmgrd: that on which the decision rests
  std::optional<Advice> advice_;      // the repair that is being planned or run
  Repair attempted_{};                // the last such repair
  Time began_ = boottime();           // its first action
  Descriptor running_mark_;           // from then on
  Failed_Repair requested_;           // the first repair of this run
  std::string fallback_cause_;  // why the repair before this one could not be used; empty: none
};

}  // namespace

int run_repair(const Options& options) {
  return Repair_Command(options, ops::inspect_config(options.config_file)).run();
}

ops::Host inspect_for_repmgrd(const Options& options) {
  ops::Host host = ops::inspect_configuration(options.config_file);
  host.repmgrd.environment = ops::read_process_environment(host.postgres.owner, getpid());
  return host;
}

int follow_for_repmgrd(const Options& options) {
  Options follow;
  follow.mode = Options::Mode::repair;
  follow.config_file = options.config_file;
  follow.repair = find_repair(Repair::follow)->name;
  follow.unattended = true;
  return run_repair(follow);
}

}  // namespace primgr
