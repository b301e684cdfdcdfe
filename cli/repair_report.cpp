#include "cli/repair_report.hpp"

#include <iostream>

#include "base/error.hpp"
#include "base/text.hpp"
#include "cli/output.hpp"
#include "ops/host/actions/plan_output.hpp"

namespace primgr {

namespace {

const char* name_of_outcome(Outcome outcome) {
  switch (outcome) {
    case Outcome::done:
      return "done";
    case Outcome::planned:
      return "planned";
    case Outcome::not_needed:
      return "notNeeded";
    case Outcome::refused:
      return "refused";
    case Outcome::declined:
      return "declined";
    case Outcome::failed:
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

void Repair_Report::show_plan(const Advice& advice, const ops::Plan& plan) {
  json_["repair"] = find_repair(advice.repair)->name;
  json_["target"] = or_null(advice.target());
  json_["checks"] = plan.checks;
  json_["unchecked"] = Json::array();
  json_["warnings"] = plan.warnings;
  json_["actions"] = Json::array();

  std::string text = printable(advice.fill(advice.why)) + "\n";
  for (const std::string& check : plan.checks) text += "ok   " + printable(check) + "\n";
  for (const ops::Unchecked& unchecked : plan.unchecked()) {
    json_["unchecked"].push_back(unchecked.reason);
    text += "not checked: " + printable(unchecked.reason) + "\n";
  }
  text += "\n";
  for (const ops::Action& action : plan.actions()) {
    json_["actions"].emplace_back(ops::action_json(action)).erase("requirement");
    text += ops::print_action(action, json_["actions"].size(), advice.on->row.name);
  }
  text += "\n";
  for (const std::string& warning : plan.warnings) text += "Warning: " + printable(warning) + "\n";
  print(text);
  // As for --setup, a dry run reports whether a real one would change anything.
  if (json_["dryRun"] == true) json_["changed"] = !plan.actions().empty();
}

void Repair_Report::begin_action(const ops::Plan& plan, std::size_t number) {
  json_["changed"] = true;
  print("[" + std::to_string(number) + "/" + std::to_string(plan.actions().size()) + "] " +
        printable(plan.actions().at(number - 1).description) + "\n");
}

void Repair_Report::show_error(const ops::Plan_Error& error) {
  json_["errors"].push_back({{"cause", error.what()}, {"log", or_null(error.log)}});
  print(ops::print_log(error.log));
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
