#include "cli/setup.hpp"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "base/error.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "cli/installation_probes.hpp"
#include "cli/rehearse.hpp"
#include "cli/runner.hpp"
#include "config/installation.hpp"
#include "config/repmgrd_times.hpp"
#include "config/timing.hpp"
#include "ops/host/actions/apply.hpp"
#include "ops/host/actions/lock.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/crash_restart.hpp"
#include "ops/setup/next_steps.hpp"
#include "ops/setup/requirements.hpp"
#include "ops/setup/timing_choice.hpp"

namespace primgr {

namespace {

std::string describe_unchecked(const ops::Unchecked& unchecked) {
  const ops::Requirements& rows = ops::requirements();
  const auto row = std::ranges::find(rows, unchecked.requirement, &ops::Requirement::name);
  if (row == rows.end()) return "Could not check: " + unchecked.with_output().reason + ".";
  return "Could not check " + ops::describe_unchecked(*row, unchecked.with_output()) + ".";
}

std::vector<Descriptor> lock_for_setup(const Options& options) {
  if (options.dry_run) return {};
  return ops::lock_host(ops::inspect_configuration(options.config_file), ops::Lock_Scope::host, [] {
    std::cerr << "Another command is changing this host. Waiting for it." << std::endl;
  });
}

std::string command_name(const Options& options) {
  return options.mode == Options::Mode::install ? "--install" : "--setup";
}

// --install would take the daemon for that of a health check, and leave the rest outdated.
void refuse_managed_node(const Options& options) {
  if (!has_been_set_up(options.config_file)) return;
  ops::Strings command = {ops::primgr_name, "--setup"};
  if (!options.config_file.empty())
    command.insert(command.end(), {"--config", options.config_file});
  if (options.remove) command.emplace_back("--remove");
  throw std::runtime_error("this host is a managed node, so nothing was changed. Run `" +
                           ops::quote_command(command) + "` instead, with this program");
}

Json timing_json(const ops::Timing_Choice& choice) {
  return {{"voteLeaseSeconds", in_seconds(choice.timing.vote_lease)},
          {"checkDelaySeconds", in_seconds(choice.timing.check_delay)},
          {"switchoverDelaySeconds", in_seconds(choice.timing.switchover_delay)},
          {"source", ops::timing_source_names[static_cast<int>(choice.source)]}};
}

// One run of --install or --setup. As text, each action is shown before it is applied; as JSON, all
// is printed at the end.
class Setup_Run : Reporter {
 public:
  explicit Setup_Run(const Options& options) : options_(options) {}

  void run() {
    if (geteuid() != 0) throw std::runtime_error("run this command as root");
    const std::vector<Descriptor> locks = lock_for_setup(options_);
    if (installs_) refuse_managed_node(options_);
    inputs_.host = installs_ ? ops::inspect_host_for_health_check(options_.config_file)
                             : ops::inspect_host(options_.config_file);
    make_plan(ops::Follow_Up_Log(inputs_.host.agent.instance).pending());
    if (options_.dry_run) {
      while (started_ < plan_->actions().size()) begin_action(*plan_, started_ + 1);
      return;
    }
    try {
      run_plan(*plan_, Consent::given, *this);
      applied_ = started_;
    } catch (const ops::Plan_Error& error) {
      applied_ = started_ - 1;
      std::cerr << ops::print_log(error.log);
      throw std::runtime_error(error.what() +
                               (" Correct that, and run " + command_name(options_) +
                                (options_.timing.empty() ? "" : " --timing " + options_.timing)) +
                               " again");
    }
    if (options_.remove) return;
    if (installs_) return report_own_daemon(inputs_.host, *plan_);
    refresh_rehearsal(options_.config_file, applied_ == 0 ? &inputs_ : nullptr);
  }

  void print_ending() const {
    const auto print = [&](const std::string& text) {
      std::cout << terminal_.paragraph("", printable(text), 0);
    };
    const bool has_remarks =
        !plan_->tasks().empty() || !plan_->unchecked().empty() || !plan_->notes().empty();
    if (started_ > 0) std::cout << '\n';
    for (const ops::Task& task : plan_->tasks()) std::cout << fit_task(terminal_, task, node());
    for (const ops::Unchecked& unchecked : plan_->unchecked()) print(describe_unchecked(unchecked));
    for (const std::string& note : plan_->notes()) print(note);
    if (has_remarks) std::cout << '\n';
    print(last_line());
    if (is_failover_manual(*plan_)) print(describe_manual_failover());
  }

  // The fields are described in doc/automation.md.
  Json to_json(const std::string& error) const {
    Json json = {{"node", or_null(node())},
                 {"changed", started_ > 0},
                 {"dryRun", options_.dry_run},
                 {"actions", Json::array()},
                 {"remaining", Json::array()},
                 {"unchecked", Json::array()},
                 {"notes", plan_ ? plan_->notes() : ops::Strings()},
                 {"timing", timing_ ? timing_json(*timing_) : Json()},
                 {"error", or_null(error)}};
    if (!plan_) return json;
    for (const ops::Action& action : plan_->actions()) {
      Json entry = ops::action_json(action);
      entry["applied"] = json["actions"].size() < applied_;
      json["actions"].push_back(std::move(entry));
    }
    for (const ops::Task& task : plan_->tasks()) {
      json["remaining"].push_back(ops::task_json(task, node()));
    }
    for (const ops::Unchecked& unchecked : plan_->unchecked()) {
      json["unchecked"].push_back(
          {{"requirement", unchecked.requirement}, {"reason", unchecked.with_output().reason}});
    }
    return json;
  }

 private:
  const std::string& node() const { return inputs_.host.name(); }

  void begin_action(const ops::Plan& plan, std::size_t number) override {
    started_ = number;
    if (options_.json) return;
    std::cout << fit_action(terminal_, plan.actions().at(number - 1), number, node()) << std::flush;
  }

  // Unlike a note, this is printed before the first action.
  void warn_first(const std::string& warning) {
    if (warning.empty()) return;
    if (options_.json) return plan_->note(warning);
    std::cout << terminal_.paragraph("", printable(warning), 0) << std::endl;
  }

  void make_plan(const ops::Follow_Ups& pending) {
    if (options_.remove) {
      // A node that has left the cluster is stopped, and must not be started for this.
      if (!installs_) ops::require_database_unless_stopped(inputs_.host);
      ops::plan_removal(inputs_.host, plan_.emplace(inputs_.host, pending, options_.keep));
      warn_first(describe_traffic_at_stake(inputs_.host));
      return;
    }
    gather_inputs();
    if (installs_) require_daemon_can_start(inputs_.host);
    ops::Plan plan(inputs_.host, pending, options_.keep);
    ops::plan_setup(inputs_, plan);
    plan.forget_never_tried();
    timing_ = ops::choose_timing(inputs_);
    for (const std::string& warning : plan.warnings) plan.note("Warning: " + warning);
    if (installs_) {
      plan.reload_repmgrd();
      ops::add_next_steps(inputs_, timing_->timing, plan);
    } else {
      note_downtime(timing_->timing, plan);
      ops::add_server_step(inputs_, plan);
      if (options_.json && is_failover_manual(plan)) plan.note(describe_manual_failover());
    }
    plan_.emplace(std::move(plan));
  }

  void gather_inputs() {
    inputs_ = ops::gather_inputs(inputs_.host);
    if (!options_.max_loss.empty()) inputs_.max_loss = parse_loss_limit(joined(options_.max_loss));
    if (!options_.timing.empty()) inputs_.timing = parse_timing_name(options_.timing);
    if (!options_.outage.empty()) {
      inputs_.outage = parse_duration(options_.outage, shortest_outage, longest_outage);
    }
    inputs_.is_installing = true;
    inputs_.auto_rejoin = options_.auto_rejoin;
    inputs_.kept = options_.keep;
    inputs_.has_membership = has_stored_membership(inputs_.host.agent);
    inputs_.ask_own_timing = [this] { return ask_own_timing(inputs_.host); };
    inputs_.ask_peers = [this] {
      if (!peers_) peers_ = ask_peer_daemons(inputs_.host);
      return *peers_;
    };
  }

  void note_downtime(const Timing& timing, ops::Plan& plan) const {
    if (ops::planned_value(plan, "failover") != "automatic" || plan.actions().empty()) return;
    Repmgrd_Times times = read_times(plan.repmgr_settings());
    times.vote_lease = timing.vote_lease;
    times.check_delay = timing.check_delay;
    times.restart_delay = ops::find_planned_restart_delay(plan);
    times.addresses = inputs_.host.most_addresses();
    for (const std::string& line : split(describe_failover(times, inputs_.is_witness()), '\n')) {
      if (!line.empty()) plan.note(line);
    }
  }

  bool is_failover_manual(const ops::Plan& plan) const {
    return !installs_ && !options_.remove && ops::planned_value(plan, "failover") == "manual";
  }

  std::string describe_manual_failover() const {
    const ops::Repmgr& repmgr = inputs_.host.repmgr;
    const auto file = repmgr.conf.files.find("failover");
    return "The failover is manual, so repmgrd on " + node() +
           " neither promotes nor follows a new primary. To make it automatic, set failover = "
           "automatic in " +
           (file == repmgr.conf.files.end() ? repmgr.conf_path : file->second) +
           ", restart repmgrd if it runs, and run --setup again.";
  }

  std::string last_line() const {
    const auto& tasks = plan_->tasks();
    const bool is_complete =
        plan_->unchecked().empty() && std::ranges::all_of(tasks, [](const ops::Task& task) {
          return task.requirement == "other-nodes";
        });
    if (plan_->actions().empty()) {
      const bool is_set_up = is_complete && !options_.remove;
      return (is_set_up ? "Nothing is missing on " : "Nothing was changed on ") + node() + ".";
    }
    if (options_.dry_run) return "This was a dry run. Nothing was changed on " + node() + ".";
    const std::string done = "Done on " + node() + ".";
    if (!tasks.empty()) return done + " See above for what remains to be done.";
    if (options_.remove || installs_) return done;
    return done + " When all nodes are set up, configure HAProxy and run `" +
           ops::quote_command(inputs_.host.primgr_command({"--check-cluster"})) + "`.";
  }

  const Options& options_;
  const bool installs_ = options_.mode == Options::Mode::install;
  const Terminal terminal_ = find_terminal(STDOUT_FILENO);
  ops::Inputs inputs_;
  std::optional<ops::Plan> plan_;                       // refers to `inputs_`
  std::optional<std::vector<ops::Peer_Daemon>> peers_;  // they are asked once at most
  std::optional<ops::Timing_Choice> timing_;
  std::size_t started_ = 0, applied_ = 0;
};

}  // namespace

std::string fit_action(const Terminal& terminal, const ops::Action& action, std::size_t number,
                       const std::string& node) {
  std::string fitted;
  for (const std::string& line : split(ops::print_action(action, number, node), '\n')) {
    const std::size_t indent = line.find_first_not_of(' ');
    if (indent == line.npos) continue;
    fitted += terminal.paragraph(line.substr(0, indent), line, indent + 4);
  }
  return fitted;
}

std::string fit_task(const Terminal& terminal, const ops::Task& task, const std::string& node) {
  const std::string text = ops::print_task(task, node);
  const std::size_t end = text.find('\n');
  return terminal.paragraph("", text.substr(0, end), 2) + text.substr(end + 1);
}

int run_setup(const Options& options) {
  Setup_Run setup(options);
  const auto report_failure = [&](const std::exception& error) {
    if (options.json) std::cout << dump(setup.to_json(error.what())) << std::endl;
    return command_name(options) + ": " + error.what();
  };
  try {
    setup.run();
  } catch (const Input_Error& error) {
    throw Input_Error(report_failure(error));
  } catch (const std::exception& error) {
    throw std::runtime_error(report_failure(error));
  }
  if (options.json) {
    std::cout << dump(setup.to_json("")) << '\n';
  } else {
    setup.print_ending();
  }
  return 0;
}

}  // namespace primgr
