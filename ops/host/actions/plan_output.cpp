#include "ops/host/actions/plan_output.hpp"

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "cluster/advice/steps.hpp"

namespace primgr::ops {

namespace {

std::string print_typed(const Typed_Command& command, const std::string& node) {
  return "    " + with_prompt(command.user, node, command.text) + "\n";
}

std::string print_lines(const std::string& heading, const Strings& lines) {
  std::string text = "    " + printable(heading) + ":\n";
  for (const std::string& line : lines) text += "      " + printable(line) + "\n";
  return text;
}

}  // namespace

std::string print_action(const Action& action, std::size_t number, const std::string& node) {
  constexpr std::size_t longest_file_shown = 10;  // in lines
  const Operation_Summary summary = summarize(action.operation);
  const std::string heading = std::to_string(number) + ". " + printable(action.description) + ".\n";
  if (!summary.command.empty()) {
    return heading + print_typed({action.user.name, summary.command}, node);
  }
  if (summary.lines.empty()) return heading;
  if (const auto* run = std::get_if<Run_Sql>(&action.operation); run && !run->script.empty())
    return heading + "    SQL: the script " + run->script + ", which --dry-run --json prints\n";
  if (summary.file.empty()) return heading + print_lines("SQL", summary.lines);
  if (summary.lines.size() > longest_file_shown) {
    return heading + "    " + printable(summary.file) + "\n";
  }
  return heading + print_lines(summary.file, summary.lines);
}

std::string print_task(const Task& task, const std::string& node) {
  const std::string where = task.nodes.empty() ? node : joined(task.nodes, ",");
  std::string text = printable("To do on " + where + ": " + task.with_output().description) + "\n";
  if (!task.lines.empty()) text += print_lines(task.file, task.lines);
  for (const Typed_Command& command : task.commands) text += print_typed(command, where);
  return text;
}

std::string print_log(const std::string& log) {
  std::string text;
  for (const std::string& line : log.empty() ? Strings() : split(log, '\n'))
    text += "  | " + line + "\n";
  return text;
}

Json action_json(const Action& action) {
  const Operation_Summary summary = summarize(action.operation);
  return {{"requirement", action.requirement},
          {"description", action.description},
          {"kind", summary.kind},
          {"user", action.user.name},
          {"file", or_null(summary.file)},
          {"lines", summary.lines},
          {"command", or_null(summary.command)}};
}

Json task_json(const Task& task, const std::string& node) {
  Json commands = Json::array();
  for (const Typed_Command& command : task.commands) {
    commands.push_back({{"user", command.user}, {"command", command.text}});
  }
  return {{"requirement", task.requirement},
          {"description", task.with_output().description},
          {"nodes", task.nodes.empty() ? Strings{node} : task.nodes},
          {"file", or_null(task.file)},
          {"lines", task.lines},
          {"commands", commands}};
}

}  // namespace primgr::ops
