// The plan of one repair on this host. Making it tests the preconditions, and changes nothing.

#pragma once

#include <functional>
#include <stdexcept>
#include <string>
#include <variant>
#include <vector>

#include "base/json.hpp"
#include "cluster/advice.hpp"
#include "cluster/cluster_view.hpp"
#include "cluster/consent.hpp"
#include "cluster/evidence.hpp"
#include "ops/host/action.hpp"
#include "ops/host/host.hpp"

namespace primgr::ops {

// Why a repair cannot begin, or has failed. what() has whole sentences, and no secret: /node
// publishes it.
struct Repair_Error : std::runtime_error {
  using std::runtime_error::runtime_error;

  std::string log;                // the end of a log or of a program's output, for the terminal
  std::optional<Repair> instead;  // a more drastic repair, towards the same node, that can work
  bool wal_diverged = false;      // as Failed_Repair::wal_diverged
};

[[noreturn]] void fail_with_log(const std::string& cause, std::string log);
[[noreturn]] void fall_back_to(Repair instead, const std::string& cause, std::string log = {});

// Work that is more than one Action: it waits, escalates, or moves many files.
struct Procedure {
  std::string description;  // an imperative sentence without its full stop
  User user;
  std::function<void()> perform;
  Strings command = {};                        // the program that it runs, for display
  std::function<std::string()> progress = {};  // how far it is; called in another process
};

using Repair_Step = std::variant<Action, Procedure>;

struct Repair_Plan {
  Strings checks = {};     // the preconditions that hold
  Strings unchecked = {};  // those that could not be tested
  std::vector<Repair_Step> steps = {};
  Strings warnings = {};  // what can be lost
  Loss loss = Loss::none;
  bool stops_server = false;
  std::string result = {};  // a sentence that is true once all steps are done
  Strings notes = {};       // what remains for the operator to do afterwards

  bool deserves_question() const { return stops_server || !warnings.empty(); }
};

// What a repair is planned from. All of it must outlive the plan.
struct Repair_Context {
  const Host& host;
  const Cluster_View& view;
  const Advice& advice;      // `on` is this node
  const Evidence& evidence;  // empty unless consults_servers()
};

// Throws Repair_Error if a precondition does not hold.
Repair_Plan plan_repair(const Repair_Context& context);

// Carries a step out. Throws Repair_Error.
void perform_step(const Repair_Step& step, const Host& host);

// Whole lines, as for the actions of --setup.
std::string print_step(const Repair_Step& step, std::size_t number, const std::string& node);
Json step_json(const Repair_Step& step);
const std::string& description_of(const Repair_Step& step);

// Runs a program as the server's owner, without a time limit. If it fails, throws Repair_Error with
// `failure` as its cause and the end of the output as its log.
Procedure run_as_owner(const Host& host, const std::string& description, const Strings& command,
                       const Environment& environment, const std::string& failure);

// The last lines of a text, without passwords.
std::string last_lines(const std::string& text);

}  // namespace primgr::ops
