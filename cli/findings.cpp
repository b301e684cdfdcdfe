#include "cli/findings.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/text.hpp"

namespace primgr::checks {

namespace {

struct Level_Names {
  const char *json, *label;
  Colour colour;
};

// In the order of Level.
constexpr Level_Names level_names[] = {{"ok", "ok", Colour::green},
                                       {"skipped", "skipped", Colour::none},
                                       {"unchecked", "UNKNOWN", Colour::yellow},
                                       {"warning", "WARNING", Colour::yellow},
                                       {"problem", "PROBLEM", Colour::red}};

const Level_Names& names_of(Level level) {
  return level_names[static_cast<std::size_t>(level)];
}

std::string counted(std::size_t number, const std::string& noun) {
  return (number == 0 ? "no" : std::to_string(number)) + " " + noun + (number == 1 ? "" : "s");
}

std::string summary_of(const Findings& findings) {
  const std::size_t unchecked = count_level(findings, Level::unchecked);
  return counted(count_level(findings, Level::problem), "problem") + ", " +
         counted(count_level(findings, Level::warning), "warning") +
         (unchecked == 0 ? "" : ", " + std::to_string(unchecked) + " not checked");
}

// The first of the most severe findings. Null: none needs attention.
const Finding* find_worst(const Findings& findings) {
  const auto worst = std::ranges::max_element(findings, {}, &Finding::level);
  return worst == findings.end() || worst->level <= Level::skipped ? nullptr : &*worst;
}

// To Nagios, a vertical bar begins the performance data.
std::string plugin_text(const std::string& text) {
  return joined(split(printable(text), '|'), "/");
}

}  // namespace

std::size_t count_level(const Findings& findings, Level level) {
  return static_cast<std::size_t>(std::ranges::count(findings, level, &Finding::level));
}

std::string print_findings(Findings findings, const Terminal& terminal) {
  constexpr std::size_t label_width = 9;
  if (terminal.width != 0) std::ranges::stable_sort(findings, {}, &Finding::level);
  std::string text;
  for (const Finding& finding : findings) {
    const Level_Names& names = names_of(finding.level);
    const std::string label = names.label;
    const std::string padding(label_width - label.size(), ' ');
    text += terminal.paragraph(terminal.paint(label, names.colour) + padding,
                               printable(finding.text), label_width);
    text += finding.changes;
  }
  return text + "Summary: " + summary_of(findings) + ".\n";
}

Json findings_json(const Findings& findings) {
  const Finding* const worst = find_worst(findings);
  Json json = {{"ok", count_level(findings, Level::problem) == 0},
               {"level", names_of(worst ? worst->level : Level::ok).json},
               {"summary", summary_of(findings)},
               {"problems", count_level(findings, Level::problem)},
               {"warnings", count_level(findings, Level::warning)},
               {"unchecked", count_level(findings, Level::unchecked)},
               {"checks", Json::array()}};
  for (const Finding& finding : findings) {
    json["checks"].push_back({{"name", finding.check},
                              {"level", names_of(finding.level).json},
                              {"text", finding.text},
                              {"changes", or_null(finding.changes)}});
  }
  return json;
}

Plugin_Result make_plugin_result(Plugin_Status status, const std::string& text,
                                 const std::string& performance) {
  constexpr const char* words[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
  const int number = static_cast<int>(status);
  return {number, std::string("PRIMGR ") + words[number] + " - " + plugin_text(text) +
                      (performance.empty() ? "" : " | " + performance)};
}

std::string print_reachable_nodes(const Cluster_Status& cluster) {
  const std::vector<const Cluster_Node*> nodes = cluster.nodes();
  const auto reachable = std::ranges::count_if(nodes, &Cluster_Node::is_reachable);
  return "reachable_nodes=" + std::to_string(reachable) + ";;;0;" + std::to_string(nodes.size());
}

Plugin_Result plugin_result(Findings findings, const Cluster_Status& cluster) {
  // Only the first warning is shown, and a lasting one must not hide the others.
  std::ranges::stable_sort(findings, {}, &Finding::may_be_intended);
  for (Finding& finding : findings) {
    if (finding.may_be_intended) finding.level = std::min(finding.level, Level::warning);
  }
  const Finding* const worst = find_worst(findings);
  Plugin_Status status = Plugin_Status::ok;
  if (worst)
    status = worst->level == Level::problem ? Plugin_Status::critical : Plugin_Status::warning;
  const std::string detail = worst ? worst->text : "the primary is " + cluster.real_primary;
  const auto number = [&](Level level) { return std::to_string(count_level(findings, level)); };
  return make_plugin_result(status, summary_of(findings) + ": " + detail,
                            "problems=" + number(Level::problem) +
                                ";;0;0 warnings=" + number(Level::warning) +
                                ";0;;0 unchecked=" + number(Level::unchecked) + ";0;;0 " +
                                print_reachable_nodes(cluster));
}

Plugin_Result plugin_failure(const std::string& reason) {
  return make_plugin_result(Plugin_Status::unknown, reason);
}

}  // namespace primgr::checks
