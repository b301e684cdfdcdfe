#include "cluster/steps.hpp"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/text.hpp"

namespace primgr {

namespace {

// Fills in the command. Without a safe one, leaves only the sentences and returns false.
bool add_command(Step& step) {
  const Repair_Definition* repair = find_repair(step.repair);
  const bool has_prompt = is_plain_name(step.node) && is_word(step.user, "_-");
  step.command = repair && has_prompt ? build_command(*repair, step.targets, step.config) : "";
  if (!step.command.empty()) {
    if (step.yes && repair->is_planned_on_host()) step.command += " --yes";
    return true;
  }
  step.yes = false;
  step.node = step.user = step.repair = step.config = "";
  step.targets.clear();
  return false;
}

// Nearly every repair may have to control a systemd unit or record its failure, and so needs root.
// Unregistering a node does neither.
std::string user_for(const Advice& advice) {
  if (advice.repair != Repair::unregister_node) return "root";
  return is_word(advice.on->conf.user, "_-") ? advice.on->conf.user : "postgres";
}

Json step_to_json(const Step& step) {
  return {{"node", or_null(step.node)},
          {"user", or_null(step.user)},
          {"command", or_null(step.command)},
          {"why", or_null(step.why)},
          {"risk", or_null(step.risk)},
          {"when", or_null(step.when)},
          {"repair", or_null(step.repair)},
          {"targets", step.targets.empty() ? Json() : Json(step.targets)},
          {"yes", step.command.empty() ? Json() : Json(step.yes)},
          {"config", or_null(step.config)}};
}

Json without_nulls(const Json& object) {
  Json result = Json::object();
  for (const auto& item : object.items()) {
    if (!item.value().is_null()) result[item.key()] = item.value();
  }
  return result;
}

}  // namespace

std::string Step::prompt_and_command() const {
  return user + "@" + node + (user == "root" ? "# " : "$ ") + command;
}

Step make_step(const Advice& advice) {
  Step step;
  step.when = advice.fill(advice.when);
  step.why = advice.fill(advice.why);
  step.risk = advice.risk();
  const Repair_Definition* repair = find_repair(advice.repair);
  if (!repair) return step;

  const Node_Status& node = *advice.on;
  const auto add_sentence = [&](std::string_view sentence) {
    step.why += " " + advice.fill(sentence);
  };
  if (repair->is_planned_on_host() && node.answered && !node.can_repair) {
    add_sentence("{node} runs an older version of primgr: run primgr --status there.");
    return step;
  }
  step.node = node.row.name;
  step.user = user_for(advice);
  step.repair = repair->name;
  step.targets = advice.targets();
  step.yes = advice.with_yes;
  if (is_system_config(node.config_file)) {
    step.config = node.config_file;
  } else if (!node.config_file.empty()) {
    add_sentence("Add --config with the file that primgr on {node} was started with.");
  }
  if (node.conf.no_space && advice.repair != Repair::promote && advice.repair != Repair::clone) {
    add_sentence("Its disk is full: free some space first, but delete nothing in pg_wal.");
  }
  if (!add_command(step)) {
    add_sentence("A node name has unusual characters: run primgr --repair on that host.");
  }
  return step;
}

std::vector<Step> make_steps(const Advices& advices) {
  std::vector<Step> steps;
  for (const Advice& advice : advices) steps.push_back(make_step(advice));
  return steps;
}

void write_steps(const std::vector<Step>& steps, Json& cluster) {
  cluster["steps"] = Json::array();
  for (const Step& step : steps) cluster["steps"].push_back(step_to_json(step));
  if (steps.empty()) return;
  Json next = without_nulls(step_to_json(steps.front()));
  next["alternatives"] = Json::array();
  for (std::size_t i = 1; i < steps.size(); ++i) {
    next["alternatives"].push_back(without_nulls(step_to_json(steps[i])));
  }
  cluster["nextStep"] = std::move(next);
}

std::vector<Step> read_steps(const Json& cluster) {
  std::vector<Step> steps;
  for (const Json& json : list_at(cluster, "steps")) {
    Step& step = steps.emplace_back();
    step.node = text_at(json, "node");
    step.user = text_at(json, "user");
    step.repair = text_at(json, "repair");
    step.config = text_at(json, "config");
    step.yes = at(json, "yes") == true;
    for (const Json& target : list_at(json, "targets")) {
      step.targets.push_back(target.is_string() ? target.get<std::string>() : "");
    }
    step.why = trimmed(text_at(json, "why"));
    step.risk = trimmed(text_at(json, "risk"));
    step.when = trimmed(text_at(json, "when"));
    if (!add_command(step) && at(json, "command").is_string()) {
      step.why +=
          " The node that answered runs another version of primgr: run primgr --status "
          "there to see the command.";
    }
  }
  return steps;
}

}  // namespace primgr
