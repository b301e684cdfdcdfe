#include "cluster/advice/steps.hpp"

#include <ranges>

#include "base/text.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

// Empty if a part of the step does not fit its pattern.
std::string build_step_command(const Repair_Definition& repair, const Step& step) {
  if (step.timeouts_in.empty())
    return build_command(repair, step.targets, step.address, step.config);
  if (repair.repair != Repair::register_node) return {};
  return build_timeouts_command(step.timeouts_in, step.config);
}

// Fills in the command. Without a safe one, leaves only the sentences and returns false.
bool add_command(Step& step) {
  const Repair_Definition* repair = find_repair(step.repair);
  const bool has_prompt = is_plain_name(step.node) && is_word(step.user, "_-");
  step.command = repair && has_prompt ? build_step_command(*repair, step) : "";
  if (!step.command.empty()) {
    if (step.yes && repair->is_planned_on_host()) step.command += " --yes";
    return true;
  }
  step.yes = false;
  step.node = step.user = step.repair = step.address = step.config = step.timeouts_in = "";
  step.targets.clear();
  return false;
}

// While its server is stopped, a host has at most the addresses from its last --setup. A rejoin or
// a clone stops the server, and the same command must work again after an interruption. A witness
// may have lost its copy of repmgr.nodes.
bool may_need_address(const Advice& advice) {
  const bool registers_witness = advice.repair == Repair::register_node &&
                                 advice.on->is_witness() && advice.other != advice.on;
  return advice.repair == Repair::rejoin || advice.repair == Repair::clone || registers_witness;
}

// The address of the target's server. Empty: the repair finds it by the target's name and this
// node's port. None: it is not known, or cannot stand in a command.
std::optional<std::string> find_needed_address(const Advice& advice) {
  const Node own = conninfo_host(advice.on->row.reached_by);
  const Node target = conninfo_host(advice.other->row.reached_by);
  const std::string host = split(target.host, ',').front();
  if (host == advice.other->row.name && target.port == own.port) return "";
  const std::string address = print_address({host, target.port});
  return is_server_address(address) ? std::optional(address) : std::nullopt;
}

}  // namespace

std::string with_prompt(const std::string& user, const std::string& node,
                        const std::string& command) {
  return printable(user + "@" + node + (user == "root" ? "# " : "$ ") + command);
}

Step make_step(const Advice& advice) {
  Step step;
  step.when = advice.fill(advice.when);
  step.why = advice.fill(advice.why) + (advice.remark.empty() ? "" : " " + advice.remark);
  step.risk = advice.risk();
  step.is_overdue = advice.is_overdue;
  const Repair_Definition* repair = find_repair(advice.repair);
  if (!repair) return step;

  const Node_Status& node = *advice.on;
  const auto add_sentence = [&](std::string_view sentence) {
    step.why += " " + advice.fill(sentence);
  };
  step.node = node.row.name;
  step.user = "root";  // for systemd, the record of a failure, and the TLS key
  step.repair = repair->name;
  step.targets = advice.targets();
  if (may_need_address(advice)) {
    const std::optional<std::string> address = find_needed_address(advice);
    step.address = address.value_or("");
    if (!address && node.lacks_setup)
      add_sentence("Add the HOST:PORT of PostgreSQL on {other} after its name.");
  }
  step.yes = advice.with_yes;
  step.timeouts_in = advice.timeouts_in;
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
  return advices | std::views::transform(make_step) | std::ranges::to<std::vector>();
}

void rebuild_command(Step& step) {
  const bool had_command = !step.command.empty();
  for (std::string* text : {&step.why, &step.risk, &step.when}) *text = std::string(trimmed(*text));
  if (add_command(step) || !had_command) return;
  step.why +=
      " The node that answered runs another version of primgr: run primgr --status there to see "
      "the command.";
}

}  // namespace primgr
