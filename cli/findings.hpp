// The results of --check-cluster, and the three forms in which they are printed.

#pragma once

#include <string>
#include <vector>

#include "base/json.hpp"
#include "cli/terminal.hpp"
#include "cluster/status/cluster_status.hpp"

namespace primgr::checks {

enum class Level {
  ok,
  skipped,    // it does not apply, or cannot be decided here and now
  unchecked,  // it should have been checked here, but could not be
  warning,
  problem,  // only this level changes the exit status
};

struct Finding {
  Level level;
  std::string check;  // its name, for programs
  std::string text;   // what holds, or what is wrong and what to do
  // The changes to make by hand, as indented lines that must not be wrapped.
  std::string changes = {};
  bool may_be_intended = false;  // and may then last for good, so Nagios gets a warning at most
};
using Findings = std::vector<Finding>;

std::size_t count_level(const Findings& findings, Level level);

// A paragraph for each finding, and a summary. On a terminal the most severe findings come last,
// where they stay on the screen.
std::string print_findings(Findings findings, const Terminal& terminal);

// The fields are described in doc/automation.md.
Json findings_json(const Findings& findings);

// The output and the exit status of a Nagios plugin.
struct Plugin_Result {
  int status;
  std::string line;
};
enum class Plugin_Status { ok, warning, critical, unknown };
// Each value of `performance` is NAME=VALUE;WARNING;CRITICAL;MINIMUM;MAXIMUM.
Plugin_Result make_plugin_result(Plugin_Status status, const std::string& text,
                                 const std::string& performance = {});
// The value that --check-cluster and --status both have.
std::string print_reachable_nodes(const Cluster_Status& cluster);
// `cluster`: the answer to /cluster, for the performance data.
Plugin_Result plugin_result(Findings findings, const Cluster_Status& cluster);
// When no check could be made.
Plugin_Result plugin_failure(const std::string& reason);

}  // namespace primgr::checks
