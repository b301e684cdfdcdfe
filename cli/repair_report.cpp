#include "cli/repair_report.hpp"

#include <iostream>

#include "base/error.hpp"
#include "base/text.hpp"
#include "cli/output.hpp"

namespace primgr {

namespace {

const char* name_of_outcome(Repair_Report::Outcome outcome) {
  switch (outcome) {
    case Repair_Report::Outcome::done:
      return "done";
    case Repair_Report::Outcome::planned:
      return "planned";
    case Repair_Report::Outcome::not_needed:
      return "notNeeded";
    case Repair_Report::Outcome::refused:
      return "refused";
    case Repair_Report::Outcome::declined:
      return "declined";
    case Repair_Report::Outcome::failed:
      break;
  }
  return "failed";
}

}  // namespace

Repair_Report::Repair_Report(bool as_json, bool dry_run)
    : as_json_(as_json),
      json_({{"outcome", nullptr},
             {"message", nullptr},
             {"changed", false},
             {"dryRun", dry_run},
             {"repair", nullptr},
             {"target", nullptr},
             {"checks", Json::array()},
             {"unchecked", Json::array()},
             {"actions", Json::array()},
             {"warnings", Json::array()},
             {"errors", Json::array()},
             {"notes", Json::array()}}) {}

void Repair_Report::print(const std::string& lines) const {
  if (!as_json_) std::cout << lines << std::flush;
}

void Repair_Report::show_plan(const Advice& advice, const ops::Repair_Plan& plan) {
  const std::vector<std::string> targets = advice.targets();
  json_["repair"] = find_repair(advice.repair)->name;
  json_["target"] = targets.empty() ? Json() : Json(targets.front());
  json_["checks"] = plan.checks;
  json_["unchecked"] = plan.unchecked;
  json_["warnings"] = plan.warnings;
  json_["actions"] = Json::array();

  std::string text = printable(advice.fill(advice.why)) + "\n";
  for (const std::string& check : plan.checks) text += "ok   " + printable(check) + "\n";
  for (const std::string& check : plan.unchecked) text += "not checked: " + printable(check) + "\n";
  text += "\n";
  for (std::size_t i = 0; i < plan.steps.size(); ++i) {
    json_["actions"].push_back(ops::step_json(plan.steps[i]));
    text += ops::print_step(plan.steps[i], i + 1, advice.on->row.name);
  }
  text += "\n";
  for (const std::string& warning : plan.warnings) text += "Warning: " + printable(warning) + "\n";
  print(text);
  // As for --setup, a dry run reports whether a real one would change anything.
  if (json_["dryRun"] == true) json_["changed"] = !plan.steps.empty();
}

void Repair_Report::begin_step(const ops::Repair_Step& step, std::size_t number,
                               std::size_t count) {
  json_["changed"] = true;
  print("[" + std::to_string(number) + "/" + std::to_string(count) + "] " +
        printable(ops::description_of(step)) + "\n");
}

void Repair_Report::show_error(const ops::Repair_Error& error) {
  json_["errors"].push_back({{"cause", error.what()}, {"log", or_null(error.log)}});
  std::string text;
  if (!error.log.empty()) {
    for (const std::string& line : split(error.log, '\n')) text += "  | " + line + "\n";
  }
  print(text);
}

void Repair_Report::show_note(const std::string& note) {
  json_["notes"].push_back(note);
  print(printable(note) + "\n");
}

int Repair_Report::finish(Outcome outcome, const std::string& message) {
  const bool is_success =
      outcome == Outcome::done || outcome == Outcome::planned || outcome == Outcome::not_needed;
  json_["outcome"] = name_of_outcome(outcome);
  json_["message"] = message;
  if (as_json_) std::cout << dump(json_) << '\n';
  if (!is_success) return report_error(message, exit_unavailable);
  print(printable(message) + "\n");
  return 0;
}

}  // namespace primgr
