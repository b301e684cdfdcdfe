#include "ops/repair/repair_plan.hpp"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/text.hpp"
#include "ops/host/apply.hpp"
#include "ops/host/plan_output.hpp"
#include "ops/repair/planners.hpp"

namespace primgr::ops {

namespace {

using Planner = void (*)(const Repair_Context&, Repair_Plan&);

constexpr std::pair<Repair, Planner> planners[] = {
    {Repair::start, plan_start},
    {Repair::stop, plan_stop},
    {Repair::restart, plan_restart},
    {Repair::promote, plan_promote},
    {Repair::switchover, plan_switchover},
    {Repair::follow, plan_follow},
    {Repair::rejoin, plan_rejoin},
    {Repair::clone, plan_clone},
    {Repair::register_node, plan_register},
    {Repair::unregister_node, plan_unregister},
    {Repair::unpause_repmgrd, plan_unpause_repmgrd},
    {Repair::restart_repmgrd, plan_restart_repmgrd},
    {Repair::enable_failover, plan_enable_failover},
    {Repair::remove_invalid_setting, plan_remove_invalid_setting},
    {Repair::set_node_name, plan_set_node_name},
    {Repair::set_consensus, plan_set_consensus},
    {Repair::reset_conninfo, plan_reset_conninfo},
    {Repair::grant_role, plan_grant_role},
    {Repair::resume_replay, plan_resume_replay},
    {Repair::raise_limits, plan_raise_limits},
    {Repair::clear_recovery_target, plan_clear_recovery_target},
    {Repair::clear_apply_delay, plan_clear_apply_delay},
    {Repair::cancel_queries, plan_cancel_queries},
    {Repair::unlock_nodes, plan_unlock_nodes},
    {Repair::allow_writes, plan_allow_writes},
    {Repair::commit_without_standby, plan_commit_without_standby},
    {Repair::wait_for_any_standby, plan_wait_for_any_standby},
    {Repair::drop_slots, plan_drop_slots},
};

// Turns any other failure of `work` into a Repair_Error.
void with_repair_errors(const std::function<void()>& work, const std::string& context) try {
  work();
} catch (const Repair_Error&) {
  throw;
} catch (const std::runtime_error& error) {
  throw Repair_Error(context + without_passwords(error.what()) + ".");
}

// A procedure is shown like the action that runs its program.
Action shown_as_action(const Procedure& procedure) {
  if (procedure.command.empty()) return {procedure.description, procedure.user, Run_Sql{}};
  return {procedure.description, procedure.user, Run_Program{procedure.command}};
}

}  // namespace

void fail_with_log(const std::string& cause, std::string log) {
  Repair_Error error(cause);
  error.log = std::move(log);
  throw Repair_Error(error);
}

void fall_back_to(Repair instead, const std::string& cause, std::string log) {
  Repair_Error error(cause);
  error.log = std::move(log);
  error.instead = instead;
  throw Repair_Error(error);
}

Repair_Plan plan_repair(const Repair_Context& context) {
  const auto* entry =
      std::ranges::find(planners, context.advice.repair, &std::pair<Repair, Planner>::first);
  if (entry == std::end(planners)) throw Repair_Error("primgr --repair does not do this.");
  Repair_Plan plan;
  if (const std::string risk = context.advice.risk(); !risk.empty()) plan.warnings = {risk};
  with_repair_errors([&] { entry->second(context, plan); }, "A precondition could not be tested: ");

  const Advice& advice = context.advice;
  const std::string& other = advice.other->row.name;
  const std::string contradiction = find_contradiction(context.evidence, advice.repair, other);
  if (!contradiction.empty()) {
    throw Repair_Error(
        "The PostgreSQL servers do not confirm what primgr reports: " + contradiction + ".");
  }
  for (std::string& text : describe_unconfirmed(context.evidence, advice.repair)) {
    plan.unchecked.push_back(std::move(text));
  }
  if (plan.loss != Loss::none && has_own_timeline(context.evidence, other)) {
    plan.loss = Loss::own_timeline;
    plan.warnings.push_back(advice.fill(
        "{other} has an older history than {node}: it has never been on timeline " +
        std::to_string(context.evidence.self.timeline) +
        " of {node}. All commits since the promotion that began this timeline are discarded."));
  }
  return plan;
}

void perform_step(const Repair_Step& step, const Host& host) {
  const auto perform = [&] {
    if (const auto* procedure = std::get_if<Procedure>(&step)) {
      procedure->perform();
    } else {
      apply_action(std::get<Action>(step), Follow_Up_Log(host.agent.instance));
    }
  };
  with_repair_errors(perform, "The step \"" + description_of(step) + "\" failed: ");
}

std::string print_step(const Repair_Step& step, std::size_t number, const std::string& node) {
  const auto* procedure = std::get_if<Procedure>(&step);
  return print_action(procedure ? shown_as_action(*procedure) : std::get<Action>(step), number,
                      node);
}

Json step_json(const Repair_Step& step) {
  const auto* procedure = std::get_if<Procedure>(&step);
  Json json = action_json(procedure ? shown_as_action(*procedure) : std::get<Action>(step));
  json.erase("requirement");
  if (procedure && procedure->command.empty()) json["kind"] = "procedure";
  return json;
}

const std::string& description_of(const Repair_Step& step) {
  return std::visit([](const auto& typed) -> const std::string& { return typed.description; },
                    step);
}

Procedure run_as_owner(const Host& host, const std::string& description, const Strings& command,
                       const Environment& environment, const std::string& failure) {
  const auto run = [owner = host.postgres.owner, command, environment, failure] {
    constexpr Time unlimited = 24h * 365;
    const Program_Result result = run_program(owner, command, environment, unlimited);
    if (result.succeeded()) return;
    fail_with_log(failure + " (" + result.error + ").", last_lines(result.output));
  };
  return {description, host.postgres.owner, run, command};
}

std::string last_lines(const std::string& text) {
  constexpr std::ptrdiff_t most_lines = 12;
  constexpr std::size_t longest_line = 400;
  Strings lines = split(without_passwords(text), '\n');
  std::erase_if(lines, [](const std::string& line) { return trimmed(line).empty(); });
  if (std::ssize(lines) > most_lines) lines.erase(lines.begin(), lines.end() - most_lines);
  for (std::string& line : lines) line = printable(one_line(line).substr(0, longest_line));
  return joined(lines, "\n");
}

}  // namespace primgr::ops
