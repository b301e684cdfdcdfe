// What `primgr --repair` prints: text as it goes, or one JSON object at its end.

#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "base/json.hpp"
#include "cli/runner.hpp"
#include "cluster/advice/advice.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr {

// doc/repair.md describes the fields of the JSON object.
class Repair_Report {
 public:
  Repair_Report(bool as_json, bool dry_run);

  void show_plan(const Advice& advice, const ops::Plan& plan);
  void begin_action(const ops::Plan& plan, std::size_t number);
  // Shows the cause and the log of a failure, after which another repair may still follow.
  void show_error(const ops::Plan_Error& error);
  void show_note(const std::string& note);
  // Returns the exit status.
  int finish(Outcome outcome, const std::string& message);

 private:
  void print(const std::string& lines) const;

  bool as_json_;
  Json json_;
};

}  // namespace primgr
