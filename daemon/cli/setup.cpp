#include "daemon/cli/setup.hpp"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "base/error.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "daemon/config/repmgrd_times.hpp"
#include "ops/host/apply.hpp"
#include "ops/host/plan_output.hpp"
#include "ops/setup/requirements.hpp"

namespace primgr {

namespace {

// The registered nodes whose status in /cluster has no field of this version. That includes those
// that do not answer.
std::optional<ops::Strings> find_older_nodes(const ops::Inputs& inputs, const Json& cluster) {
  if (cluster.is_null()) return std::nullopt;
  ops::Strings older;
  for (const ops::Registered_Node& node : inputs.database().nodes) older.push_back(node.name);
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      if (at(node, "authentication").is_object()) std::erase(older, text_at(node, "name"));
    }
  }
  return older;
}

// One run of --setup. As text, each action is shown before it is applied; as JSON, all is printed
// at the end.
class Setup_Run {
 public:
  Setup_Run(const Options& options, const std::function<Json(const Config&)>& ask_cluster)
      : options_(options), ask_cluster_(ask_cluster) {}

  void run() {
    if (geteuid() != 0) throw std::runtime_error("run this command as root");
    const Descriptor lock = options_.dry_run ? Descriptor() : ops::lock_host([] {
      std::cerr << "Another command is changing this host. Waiting for it." << std::endl;
    });
    inputs_.host = ops::inspect_host(options_.config_file);
    const ops::Follow_Up_Log log(inputs_.host.agent.instance);
    make_plan(log.pending());
    for (const ops::Action& action : plan_->actions()) {
      ++started_;
      if (!options_.json) std::cout << ops::print_action(action, started_, node()) << std::flush;
      if (options_.dry_run) continue;
      try {
        ops::apply_action(action, log);
      } catch (const std::runtime_error& error) {
        throw std::runtime_error("step " + std::to_string(started_) + " failed: " + error.what() +
                                 ". Correct that, and run --setup again");
      }
      ++applied_;
    }
  }

  void print_ending() const {
    for (const ops::Task& task : plan_->tasks()) std::cout << ops::print_task(task, node());
    for (const ops::Unchecked& unchecked : plan_->unchecked()) {
      std::cout << "Not checked: " << printable(unchecked.reason) << ".\n";
    }
    for (const std::string& note : plan_->notes()) std::cout << printable(note) << '\n';
    if (const std::string line = last_line(); !line.empty()) std::cout << printable(line) << '\n';
  }

  // The fields are described in doc/setup.md.
  Json to_json(const std::string& error) const {
    Json json = {{"node", or_null(node())},
                 {"changed", started_ > 0},
                 {"dryRun", options_.dry_run},
                 {"actions", Json::array()},
                 {"remaining", Json::array()},
                 {"unchecked", Json::array()},
                 {"notes", plan_ ? plan_->notes() : ops::Strings()},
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
          {{"requirement", unchecked.requirement}, {"reason", unchecked.reason}});
    }
    return json;
  }

 private:
  const std::string& node() const { return inputs_.host.name(); }

  void make_plan(const ops::Follow_Ups& pending) {
    if (options_.remove) {
      ops::require_database(inputs_.host);
      ops::plan_removal(inputs_.host, plan_.emplace(inputs_.host, pending, options_.keep));
      return;
    }
    inputs_ = ops::gather_inputs(inputs_.host);
    inputs_.find_older_nodes = [this] {
      return find_older_nodes(inputs_, ask_cluster_(inputs_.host.agent.config));
    };
    if (!options_.outage.empty()) {
      inputs_.outage = parse_duration(options_.outage, shortest_outage, longest_outage);
    }
    ops::Plan& plan = plan_.emplace(inputs_.host, pending, options_.keep);
    ops::plan_setup(inputs_, plan);
    const auto failover = plan.repmgr_settings().find("failover");
    const bool is_automatic =
        failover != plan.repmgr_settings().end() && failover->second == "automatic";
    if (is_automatic && (inputs_.outage || !plan.actions().empty())) {
      for (const std::string& line : split(describe_failover(plan.repmgr_settings()), '\n')) {
        if (!line.empty()) plan.note(line);
      }
    }
  }

  std::string last_line() const {
    const auto& tasks = plan_->tasks();
    const bool is_complete =
        plan_->unchecked().empty() && std::ranges::all_of(tasks, [](const ops::Task& task) {
          return task.requirement == "other-nodes";
        });
    if (plan_->actions().empty()) {
      return (is_complete ? "Nothing is missing on " : "Nothing was changed on ") + node() + ".";
    }
    if (options_.dry_run) return {};
    return "Done on " + node() +
           (tasks.empty() ? ". When all nodes are done: HAProxy, then primgr --check-cluster"
                          : ". See above for what remains to do.");
  }

  const Options& options_;
  const std::function<Json(const Config&)>& ask_cluster_;
  ops::Inputs inputs_;
  std::optional<ops::Plan> plan_;  // refers to `inputs_`
  std::size_t started_ = 0, applied_ = 0;
};

}  // namespace

int run_setup(const Options& options, const std::function<Json(const Config&)>& ask_cluster) {
  Setup_Run setup(options, ask_cluster);
  const auto report_failure = [&](const std::exception& error) {
    if (options.json) std::cout << dump(setup.to_json(error.what())) << std::endl;
    return std::string("--setup: ") + error.what();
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
