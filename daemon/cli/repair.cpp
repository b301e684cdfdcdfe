#include "daemon/cli/repair.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <memory>

#include "base/file.hpp"
#include "base/log.hpp"
#include "base/text.hpp"
#include "daemon/cli/commands.hpp"
#include "daemon/cli/repair_report.hpp"
#include "daemon/http/http.hpp"
#include "daemon/http/tls.hpp"
#include "ops/advice/diagnosis.hpp"
#include "ops/advice/guards.hpp"
#include "ops/advice/steps.hpp"
#include "ops/repair/progress.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/snapshot.hpp"

namespace primgr {

namespace {

using Outcome = Repair_Report::Outcome;

// Asks daemons for /cluster.
class Cluster_Source {
 public:
  explicit Cluster_Source(const Config& config) : config_(config), user_(asking_user(config)) {}

  // Null: the daemon of this host does not answer.
  Json ask_own() const { return ask(own_daemon_url(config_), true); }

  // The answer of the first of these nodes that gives one; null: none does.
  Json ask_any(const std::vector<Node>& nodes) const {
    for (const Node& node : nodes) {
      const std::vector<Node_Host> hosts = hosts_of(node);
      const Address listed{hosts.empty() ? node.name : hosts.front().name, config_.peers.port};
      const Url url{!config_.tls.cert.empty(), config_.peers.of(node.name).value_or(listed)};
      if (Json cluster = ask(url, false); !cluster.is_null()) return cluster;
    }
    return nullptr;
  }

 private:
  // Root does not open TLS files that another user has named in the configuration.
  static ops::User asking_user(const Config& config) {
    const bool is_chosen_by_file = geteuid() == 0 && !config.file.empty();
    return ops::user_with_id(is_chosen_by_file
                                 ? ops::control_of(std::filesystem::absolute(config.file)).owner
                                 : geteuid());
  }

  Json ask(const Url& url, bool own) const {
    const auto request = [&] {
      const Stderr_Log log(Log_Level::error, Log_Format::text);
      const Tls tls(config_.tls, log);
      return ops::Strings{ask_daemon(tls, url, own, "/cluster", 6s).body};
    };
    Json cluster = parse_json(ops::call_as(user_, request, 30s).at(0), 9);
    return list_at(cluster, "sites").empty() ? Json() : cluster;
  }

  Config config_;
  ops::User user_;
};

// This host and its cluster at one moment. Advice and plans refer to it.
struct Snapshot {
  // `target`: a node that may answer if no other is known. Throws std::runtime_error.
  Snapshot(const Options& options, const Cluster_Source& source, const std::string& target)
      : host(ops::inspect_host(options.config_file)) {
    Json cluster = source.ask_own();
    has_daemon = !cluster.is_null();
    if (!has_daemon) {
      addresses = ops::find_addresses(host, "");
      std::vector<Node> peers = addresses;
      if (!target.empty() && !find_node(peers, target)) peers.push_back({0, target});
      std::stable_partition(peers.begin(), peers.end(),
                            [&](const Node& n) { return n.name == target; });
      cluster = source.ask_any(peers);
    }
    if (cluster.is_null()) {
      throw std::runtime_error(
          "--repair: primgr answers neither on this host nor on another node, so the state of the "
          "cluster is unknown. Start primgr first");
    }
    nodes = ops::read_cluster_nodes(cluster);
    const std::size_t index = ops::locate_self(nodes, host, has_daemon);
    self = &nodes[index];
    if (has_daemon) addresses = ops::find_addresses(host, self->state_directory);
    view = std::make_unique<Cluster_View>(nodes);
  }

  ops::Host host;
  bool has_daemon = false;
  std::vector<Node> addresses;
  std::vector<Told_Node> nodes;
  const Told_Node* self = nullptr;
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

bool is_interactive() {
  return isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1;
}

bool operator_agrees() {
  std::cerr << "Continue? [y/N] " << std::flush;
  std::string answer;
  std::getline(std::cin, answer);
  const std::string_view word = trimmed(answer);
  return word == "y" || word == "Y" || word == "yes";
}

std::string target_of(const Advice& advice) {
  const std::vector<std::string> targets = advice.targets();
  return targets.empty() ? "" : targets.front();
}

// One run of the command.
class Repair_Command {
 public:
  Repair_Command(const Options& options, const Config& config)
      : options_(options), source_(config), report_(options.json, options.dry_run) {}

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
    const Verdict verdict = judge(find_repair(options_.repair)->repair, options_.repair_target);
    if (!verdict.approved) return refuse(verdict.refusal);
    return carry_out(*verdict.approved);
  }

 private:
  void take_snapshot() {
    now_ = std::make_unique<Snapshot>(options_, source_, options_.repair_target);
  }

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

  // Only the daemon of this host is believed here, because it authenticates the other nodes.
  std::string why_nothing_is_due() const {
    const Json cluster = source_.ask_own();
    const std::vector<Told_Node> nodes = ops::read_cluster_nodes(cluster);
    const Told_Node* self = find_told(nodes, text_at(cluster, "from"));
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
    const Failed_Repair requested{find_repair(advice.repair)->name, target_of(advice), ""};
    while (true) {
      const std::string target = advice.other->row.name;
      try {
        return plan_and_run(advice);
      } catch (const ops::Repair_Error& error) {
        report_.show_error(error);
        if (!error.instead || options_.unattended) return fail(requested, error);
        report_.show_note(error.what() + std::string(" The repair ") +
                          find_repair(*error.instead)->name + " can be used instead.\n");
        // The first attempt may have stopped the server, and the cluster may have changed.
        take_snapshot();
        const Told_Node* upstream = now_->view->find(target);
        const Cluster_View& view = *now_->view;
        const bool is_only_writer = view.writers == Node_Pointers{upstream};
        if (!upstream || (upstream != view.primary && !is_only_writer) ||
            upstream == view.lacks_wal) {
          return fail(requested, error);
        }
        advice =
            Advice(*error.instead, *now_->self, *upstream, "Make {node} a standby of {other}.");
        is_fallback_ = true;
      }
    }
  }

  int plan_and_run(const Advice& advice) {
    const ops::Repair_Plan plan =
        ops::plan_repair({now_->host, *now_->view, advice, now_->addresses});
    report_.show_plan(advice, plan);
    // Naming a repair without a terminal is consent; a bare --repair only makes an offer.
    const bool is_named = !options_.repair.empty() || options_.unattended;
    if (options_.dry_run || (!is_named && !options_.yes && !is_interactive())) {
      return report_.finish(Outcome::planned,
                            "Nothing was changed. To run this: " + make_step(advice).command);
    }
    if (!options_.yes && !options_.unattended && is_interactive() &&
        (plan.needs_consent() || !is_named)) {
      if (!operator_agrees()) return report_.finish(Outcome::declined, "--repair: declined");
      if (!is_still_right(advice)) return refuse("the cluster has changed. See primgr --status.");
    }

    const Time begin = boottime();
    for (std::size_t i = 0; i < plan.steps.size(); ++i) {
      const ops::Repair_Step& step = plan.steps[i];
      report_.begin_step(step, i + 1, plan.steps.size());
      const auto* procedure = std::get_if<ops::Procedure>(&step);
      const ops::Progress progress(is_interactive() ? 5s : 60s,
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

  // The operator may have taken long to answer.
  bool is_still_right(const Advice& advice) const {
    const Snapshot later(options_, source_, options_.repair_target);
    if (!is_fallback_) {
      return judge_repair(*later.view, *later.self, advice.repair, target_of(advice))
          .approved.has_value();
    }
    const Told_Node* upstream = later.view->find(advice.other->row.name);
    return upstream && upstream->writes() && upstream->is_primary() == advice.other->is_primary();
  }

  // Waits until the daemon of this host reports the change, so that the next --status is up to
  // date. Throws Repair_Error if the daemon still suggests this repair.
  void await_effect(const Advice& advice) const {
    const auto is_resolved = [&] {
      const std::vector<Told_Node> nodes = ops::read_cluster_nodes(source_.ask_own());
      const Told_Node* self = find_told(nodes, now_->host.name());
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

  int fail(Failed_Repair failure, const ops::Repair_Error& error) {
    failure.cause = error.what();
    failure.wal_diverged = error.wal_diverged;
    if (error.instead) {
      failure.cause +=
          std::string(" The repair ") + find_repair(*error.instead)->name + " can be used instead.";
    }
    if (!options_.dry_run) record_failed_repair(record_path(), failure);
    return report_.finish(Outcome::failed, "--repair " + failure.name + ": " + failure.cause);
  }

  const Options& options_;
  Cluster_Source source_;
  Repair_Report report_;
  std::unique_ptr<Snapshot> now_;
  bool is_fallback_ = false;
};

}  // namespace

int run_repair(const Options& options) {
  return Repair_Command(options, ops::inspect_config(options.config_file)).run();
}

}  // namespace primgr
