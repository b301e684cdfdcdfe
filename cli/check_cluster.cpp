#include "cli/check_cluster.hpp"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <iostream>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cli/client.hpp"
#include "cli/cluster_checks.hpp"
#include "cli/rehearse.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/by_hand.hpp"

namespace primgr::checks {

namespace {

// A load balancer counts ten seconds after its first check, which may have been just now.
constexpr auto observation_time = 12s;

constexpr const char* host_checks = "the logins and the commands in repmgr.conf";

// One line on a terminal, which is erased in the end.
class Progress {
 public:
  ~Progress() { show(""); }
  void show(const std::string& text) const {
    if (is_terminal_) std::cerr << "\r\x1b[K" << text << std::flush;
  }
  void wait_until(Deadline end) const {
    for (Time left; (left = end - std::chrono::steady_clock::now()) > 0s;) {
      const auto seconds = std::chrono::ceil<std::chrono::seconds>(left);
      show("Watching the nodes and load balancers: " + std::to_string(seconds.count()) + " s left");
      std::this_thread::sleep_until(end - seconds + 1s);
    }
  }

 private:
  const bool is_terminal_ = isatty(STDERR_FILENO);
};

// The inputs of this host, or why there are none.
struct Host_Inspection {
  std::optional<ops::Inputs> inputs = {};
  std::string error = {};
  Time began = {};
};

Host_Inspection inspect_own_host(const Options& options) try {
  const Time began = boottime();
  return {ops::gather_inputs(ops::inspect_host(options.config_file)), "", began};
} catch (const std::exception& error) {
  const char* const hint = geteuid() == 0 ? "" : ". Run this command as root";
  return {std::nullopt, error.what() + std::string(hint)};
}

Findings check_own_host(Host_Inspection& own, const Cluster_Status& cluster) {
  if (own.inputs) {
    add_reports_of_daemons(*own.inputs, cluster, boottime() - own.began);
    return check_requirements(*own.inputs);
  }
  if (own.error.empty()) return {};
  return {{Level::unchecked, "host",
           formatted("{}: could not check {}: {}", cluster.from, host_checks, own.error)}};
}

void note_other_hosts(const Cluster_Status& cluster, bool is_own_host, Findings& findings) {
  std::vector<std::string> names;
  for (const Cluster_Node* node : cluster.nodes()) names.push_back(node->row.name);
  if (is_own_host) std::erase(names, cluster.from);
  if (names.empty()) return;
  findings.push_back(
      {Level::skipped, "other-hosts",
       joined(names) + ": " + host_checks +
           " can only be checked on each node. Run `primgr --check-cluster` there as root."});
}

// Removes what the findings of this host will say again. Returns whether it is rehearsed.
bool leave_out_own_rehearsal(Cluster_Status& cluster) {
  for (Site_Status& site : cluster.sites) {
    for (Cluster_Node& node : site.nodes) {
      if (node.row.name != cluster.from || !node.rehearsal) continue;
      std::erase_if(node.problems, [](const Problem& problem) {
        return problem.cause == Problem::Kind::rehearsal;
      });
      return true;
    }
  }
  return false;
}

// Without a rehearsal, the daemons do not know what the checks of this host have found.
void withdraw_forecast(Findings& findings) {
  for (Finding& finding : findings) {
    if (finding.check != "failover" || finding.level != Level::ok) continue;
    finding.level = Level::warning;
    finding.text = "This holds only after the problems below are solved: " + finding.text;
  }
}

bool warns_of_fallback(const Finding& finding) {
  return finding.check == "follow-fallback" && finding.level == Level::warning;
}

int print_result(const Options& options, const Findings& findings, const Cluster_Status& cluster,
                 const Terminal& terminal) {
  if (options.nagios) {
    const Plugin_Result result = plugin_result(findings, cluster);
    std::cout << result.line << '\n';
    return result.status;
  }
  std::cout << (options.json ? dump(findings_json(findings)) + "\n"
                             : print_findings(findings, terminal));
  return count_level(findings, Level::problem) == 0 ? 0 : 2;
}

void add_findings(const ops::Requirement& requirement, const ops::Inputs& inputs,
                  Findings& findings) {
  const std::string& self = inputs.host.name();
  const Level level =
      requirement.severity == ops::Severity::problem ? Level::problem : Level::warning;
  const std::size_t before = findings.size();
  const auto add = [&](Level of_finding, const std::string& where, const std::string& text) {
    findings.push_back({of_finding, requirement.name, where + ": " + text});
  };
  const ops::Plan plan = ops::compare_alone(requirement, inputs);
  if (!plan.actions().empty() && inputs.lacks_setup) {
    std::string text = requirement.why + std::string(".");
    if (ops::is_part_of_health_check(requirement)) {
      text += " Run `" + ops::quote_command(inputs.host.primgr_command({"--install"})) +
              "` there again, or make these changes.";
    }
    add(level, self, text);
    findings.back().changes = ops::print_changes_by_hand(plan);
  } else if (!plan.actions().empty()) {
    add(level, self, ops::describe_unmet(requirement, inputs));
  }
  for (ops::Task task : plan.tasks()) {
    if (inputs.lacks_setup)
      std::erase_if(task.commands, std::mem_fn(&ops::Typed_Command::is_setup));
    add(level, task.nodes.empty() ? self : joined(task.nodes),
        ops::describe_task(task.with_output()));
  }
  for (const std::string& warning : plan.warnings) add(Level::warning, self, warning);
  for (const std::string& note : plan.notes()) add(Level::warning, self, note);
  for (const ops::Unchecked& unchecked : plan.unchecked()) {
    add(unchecked.kind == ops::Unchecked::Kind::never_tried ? Level::skipped : Level::unchecked,
        self, "could not check " + ops::describe_unchecked(requirement, unchecked.with_output()));
  }
  if (findings.size() != before) return;
  if (plan.skip_reason().empty()) return add(Level::ok, self, requirement.what);
  add(Level::skipped, self, requirement.name + (" does not apply, because " + plan.skip_reason()));
}

}  // namespace

Findings check_requirements(const ops::Inputs& inputs) {
  Findings findings;
  for (const ops::Requirement& requirement : ops::requirements()) {
    if (requirement.severity != ops::Severity::none && requirement.concerns(inputs))
      add_findings(requirement, inputs, findings);
  }
  if (const std::string other = inputs.host.describe_other_conf(); !other.empty()) {
    // What has passed proves nothing, and the changes to make would be for the wrong file.
    std::erase_if(findings, [](const Finding& finding) { return finding.level != Level::problem; });
    findings.push_back(
        {Level::warning, "configuration",
         formatted(
             "{}: {}. Then run `primgr {}` again. Until then, this host cannot be checked in full.",
             inputs.host.name(), other, inputs.lacks_setup ? "--install" : "--setup")});
  }
  if (inputs.lacks_setup) {
    findings.push_back({Level::skipped, "setup",
                        inputs.host.name() +
                            ": only the health check is installed, so what primgr's rehearsal and "
                            "repairs need is not checked. `primgr --setup` would add that."});
  }
  return findings;
}

int run_check_cluster(const Config& config, const Options& options) {
  const auto ask = [&] {
    const Cluster_Reply reply = fetch_cluster(config, cluster_request(config, options.url));
    if (!reply.cluster) throw std::runtime_error(reply.problem);
    return *reply.cluster;
  };
  const bool is_own_host = options.url.empty();
  const Cluster_Status before = ask();
  const Deadline end = std::chrono::steady_clock::now() + observation_time;
  Host_Inspection own;
  {
    const Progress progress;
    progress.show("Trying logins and commands");
    if (is_own_host) own = inspect_own_host(options);
    if (is_own_host) refresh_rehearsal(options.config_file, own.inputs ? &*own.inputs : nullptr);
    progress.wait_until(end);
  }
  Cluster_Status after = ask();
  const bool is_rehearsed = own.inputs && leave_out_own_rehearsal(after);

  std::optional<bool> is_automatic;
  if (own.inputs) is_automatic = own.inputs->host.repmgr.conf.value("failover") == "automatic";
  Findings findings = check_answers(before, after, is_automatic);
  const Findings of_host = check_own_host(own, after);
  if (!is_rehearsed && count_level(of_host, Level::problem) > 0) withdraw_forecast(findings);
  // This host's warning has the line to add. That of the cluster returns once this host has it.
  if (own.inputs && own.inputs->needs_follow_fallback &&
      std::ranges::any_of(of_host, warns_of_fallback)) {
    std::erase_if(findings, warns_of_fallback);
  }
  findings.append_range(of_host);
  note_other_hosts(after, is_own_host, findings);
  return print_result(options, findings, after, find_terminal(STDOUT_FILENO));
}

}  // namespace primgr::checks
