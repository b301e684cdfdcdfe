#include "cli/repair.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/cluster_source.hpp"
#include "cli/question.hpp"
#include "cli/repair_report.hpp"
#include "cluster/diagnosis.hpp"
#include "cluster/guards.hpp"
#include "cluster/steps.hpp"
#include "daemon/state/failed_repair.hpp"
#include "ops/repair/gather.hpp"
#include "ops/repair/progress.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/snapshot.hpp"

namespace primgr {

namespace {

using Outcome = Repair_Report::Outcome;

// This host and its cluster at one moment. Advice and plans refer to it.
struct Snapshot {
  // Throws std::runtime_error.
  explicit Snapshot(const Options& options) : host(ops::inspect_host(options.config_file)) {
    const Cluster_Answer answer = ask_authenticated(host);
    if (answer.cluster.is_null()) {
      throw std::runtime_error(
          "--repair: primgr does not run on this host, and no other node gives an answer that is "
          "signed with the cluster key, so the state of the cluster is unknown. Start primgr "
          "first");
    }
    has_daemon = answer.is_own;
    nodes = ops::read_cluster_nodes(answer.cluster);
    const std::size_t index = ops::locate_self(nodes, host, has_daemon);
    self = &nodes[index];
    view = std::make_unique<Cluster_View>(nodes);
  }

  ops::Host host;
  bool has_daemon = false;
  std::vector<Node_Status> nodes;
  const Node_Status* self = nullptr;
  std::unique_ptr<Cluster_View> view;
};

// Keeps other repairs of this cluster out. Root and the server's owner both lock the data
// directory, which no other user can open. It may be missing, so root also takes a lock of its own.
// Throws std::runtime_error.
std::vector<Descriptor> lock_out_repairs(const ops::Host& host) {
  std::vector<Descriptor> locks;
  // The owner chooses this path, and opening a device could have an effect.
  locks.emplace_back(
      open(host.repmgr.conf.data_directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (geteuid() == 0) {
    const std::string path =
        "/run/primgr-repair-" + std::to_string(host.agent.config.listen.port) + ".lock";
    locks.emplace_back(open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  }
  for (const Descriptor& lock : locks) {
    if (lock && flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
      throw std::runtime_error("--repair: another repair is running on this host");
    }
  }
  return locks;
}

std::string target_of(const Advice& advice) {
  const std::vector<std::string> targets = advice.targets();
  return targets.empty() ? "" : targets.front();
}

std::string describe_failure(const ops::Repair_Error& error) {
  if (!error.instead) return error.what();
  return error.what() + std::string(" The repair ") + find_repair(*error.instead)->name +
         " can be used instead.";
}

// One run of the command.
class Repair_Command {
 public:
  Repair_Command(const Options& options, Config config)
      : options_(options), config_(std::move(config)), report_(options.json, options.dry_run) {}

  int run() {
    // The timer runs this every few seconds, and the host need not be inspected each time.
    if (options_.unattended) {
      if (const std::string why = why_nothing_is_due(); !why.empty()) return stand_still(why);
    }
    const std::vector<Descriptor> locks =
        options_.dry_run ? std::vector<Descriptor>()
                         : lock_out_repairs(ops::inspect_configuration(options_.config_file));
    take_snapshot();
    if (options_.unattended) return run_unattended();
    if (options_.repair.empty()) return offer_repair();
    invocation_.named = find_repair(options_.repair)->repair;
    const Verdict verdict = judge(*invocation_.named, options_.repair_target);
    if (!verdict.approved) return refuse(verdict.refusal);
    return carry_out(*verdict.approved);
  }

 private:
  void take_snapshot() { now_ = std::make_unique<Snapshot>(options_); }

  int refuse(const std::string& why) {
    return report_.finish(Outcome::refused, "--repair: nothing was changed: " + why);
  }

  int stand_still(const std::string& why) {
    // In the journal, a line every few seconds would hide those that matter.
    if (!options_.json && !options_.dry_run && isatty(STDOUT_FILENO) == 0) return 0;
    return report_.finish(Outcome::not_needed, "Nothing to do without an operator: " + why + ".");
  }

  Verdict judge(Repair repair, const std::string& target) const {
    // Without its daemon, this node's history is unknown, and so is which server should continue.
    const bool is_safe = repair == Repair::start || repair == Repair::follow;
    if (!now_->has_daemon && !now_->view->primary && !is_safe) {
      return {std::nullopt,
              "no node has a quorum, and primgr is not running here. Start primgr first."};
    }
    return judge_repair(*now_->view, *now_->self, repair, target);
  }

  std::string why_nothing_is_due() const {
    const Json cluster = ask_unauthenticated(config_);
    const std::vector<Node_Status> nodes = ops::read_cluster_nodes(cluster);
    const Node_Status* self = find_status(nodes, text_at(cluster, "from"));
    if (!self) return "primgr is not running on this host";
    return find_unattended_repair(Cluster_View(nodes), *self).refusal;
  }

  int run_unattended() {
    if (!now_->has_daemon) return stand_still("primgr is not running on this host");
    const Verdict verdict = find_unattended_repair(*now_->view, *now_->self);
    if (!verdict.approved) return stand_still(verdict.refusal);
    if (ops::find_postmaster(now_->host) == 0 && !ops::has_crashed(now_->host)) {
      return stand_still("PostgreSQL was stopped on purpose");
    }
    invocation_.named = verdict.approved->repair;
    return carry_out(*verdict.approved);
  }

  int offer_repair() {
    for (const Advice& advice : find_repairs_for(*now_->view, *now_->self)) {
      const bool is_unconditional = advice.when.empty();
      if (is_unconditional && find_repair(advice.repair)->is_planned_on_host() &&
          judge(advice.repair, target_of(advice)).approved) {
        return carry_out(advice);
      }
    }
    const bool is_well = diagnose(now_->nodes).empty();
    return report_.finish(Outcome::not_needed, is_well
                                                   ? "The cluster needs no repair."
                                                   : "No repair is due on " + now_->host.name() +
                                                         ". primgr --status shows the next step.");
  }

  // Runs the repair, and then its fallbacks for as long as they are needed and agreed to.
  int carry_out(Advice advice) {
    requested_ = {find_repair(advice.repair)->name, target_of(advice), ""};
    while (true) {
      const std::string target = advice.other->row.name;
      try {
        return plan_and_run(advice);
      } catch (const ops::Repair_Error& error) {
        report_.show_error(error);
        if (!error.instead || options_.unattended) return fail(error);
        report_.show_note(describe_failure(error));
        // The first attempt may have stopped the server, and the cluster may have changed.
        take_snapshot();
        const Verdict fallback = judge_fallback(*now_->view, *now_->self, *error.instead, target);
        if (!fallback.approved) return fail(error);
        advice = *fallback.approved;
        fallback_cause_ = error.what();
      }
    }
  }

  Evidence gather_evidence_for(const Advice& advice, const ops::Host& host) const {
    if (!consults_servers(advice.repair)) return {};
    return ops::gather_evidence(host, options_.repair_target);
  }

  int plan_and_run(const Advice& advice) {
    const Evidence evidence = gather_evidence_for(advice, now_->host);
    if (options_.unattended) {
      const std::string doubt = find_doubt(evidence, advice.repair, advice.other->row.name);
      if (!doubt.empty()) return stand_still(doubt);
    }
    const ops::Repair_Plan plan = ops::plan_repair({now_->host, *now_->view, advice, evidence});
    report_.show_plan(advice, plan);
    const Consent consent = judge_consent(invocation_, plan.loss, plan.deserves_question());
    if (options_.dry_run || consent == Consent::missing) return end_without_consent(advice, plan);
    if (consent == Consent::ask) {
      const bool is_plan_visible = !options_.json && isatty(STDOUT_FILENO) == 1;
      if (!operator_agrees(is_plan_visible ? ops::Strings() : plan.warnings)) {
        return report_.finish(Outcome::declined, "--repair: declined");
      }
      if (!is_still_right(advice, plan)) {
        return refuse("the cluster has changed. See primgr --status.");
      }
    }

    const Time begin = boottime();
    for (std::size_t i = 0; i < plan.steps.size(); ++i) {
      const ops::Repair_Step& step = plan.steps[i];
      report_.begin_step(step, i + 1, plan.steps.size());
      const auto* procedure = std::get_if<ops::Procedure>(&step);
      const ops::Progress progress(invocation_.is_interactive ? 5s : 60s,
                                   procedure ? procedure->progress : nullptr);
      ops::perform_step(step, now_->host);
    }
    const Time duration = boottime() - begin;
    // The record that this standby has WAL which its primary lost is still needed after its
    // promotion: the old primary must then be cloned, not rewound.
    if (advice.repair != Repair::promote) record_failed_repair(record_path(), std::nullopt);
    await_effect(advice);
    for (const std::string& note : plan.notes) report_.show_note(note);
    return report_.finish(Outcome::done, plan.result + " (" + describe_duration(duration) + ").");
  }

  // Names the command that would run the plan. A bare --repair and a dry run only make an offer.
  int end_without_consent(Advice advice, const ops::Repair_Plan& plan) {
    advice.with_yes = judge_consent({advice.repair}, plan.loss, false) != Consent::given;
    const std::string command = make_step(advice).command;
    if (options_.dry_run || !invocation_.named) {
      return report_.finish(Outcome::planned, "Nothing was changed. To run this: " + command);
    }
    Failed_Repair refusal = requested_;
    refusal.cause = trimmed(fallback_cause_ + " " + joined(plan.warnings, " "));
    refusal.needs_yes = true;
    record_failed_repair(record_path(), refusal);
    return report_.finish(Outcome::refused, "--repair " + refusal.name +
                                                " was refused, because it needs consent: " +
                                                refusal.cause + " To accept that, run: " + command);
  }

  // The operator may have taken long to answer, and has agreed only to the loss that was shown.
  bool is_still_right(const Advice& advice, const ops::Repair_Plan& shown) const {
    const Snapshot later(options_);
    const auto judge_again = fallback_cause_.empty() ? judge_repair : judge_fallback;
    const Verdict verdict = judge_again(*later.view, *later.self, advice.repair, target_of(advice));
    if (!verdict.approved) return false;
    const Evidence evidence = gather_evidence_for(advice, later.host);
    return ops::plan_repair({later.host, *later.view, *verdict.approved, evidence}).loss <=
           shown.loss;
  }

  // Waits until the daemon of this host reports the change, so that the next --status is up to
  // date. Throws Repair_Error if the daemon still suggests this repair.
  void await_effect(const Advice& advice) const {
    const auto is_resolved = [&] {
      const std::vector<Node_Status> nodes = ops::read_cluster_nodes(ask_unauthenticated(config_));
      const Node_Status* self = find_status(nodes, now_->host.name());
      if (!self) return true;
      const Advices repairs = find_repairs_for(Cluster_View(nodes), *self);
      return std::ranges::none_of(repairs, [&](const Advice& due) {
        return due.repair == advice.repair && due.why == advice.why && due.value == advice.value &&
               target_of(due) == target_of(advice);
      });
    };
    if (ops::holds_within(20s, is_resolved)) return;
    throw ops::Repair_Error("All steps succeeded, but the problem remains: " +
                            advice.fill(advice.why));
  }

  std::string record_path() const {
    return failed_repair_path(now_->host.name(), now_->host.agent.config.listen.port);
  }

  int fail(const ops::Repair_Error& error) {
    Failed_Repair failure = requested_;
    failure.cause = describe_failure(error);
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
  Failed_Repair requested_;     // the first repair of this run
  std::string fallback_cause_;  // why the repair before this one could not be used; empty: none
};

}  // namespace

int run_repair(const Options& options) {
  return Repair_Command(options, ops::inspect_config(options.config_file)).run();
}

}  // namespace primgr
