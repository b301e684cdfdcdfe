#include "cli/runner.hpp"

#include "cli/progress.hpp"
#include "cli/question.hpp"
#include "ops/host/actions/apply.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr {

namespace {

// The failure of the plan is what the operator must see, so these may fail in silence.
void clean_up(const ops::Plan& plan, const ops::Follow_Up_Log& log) {
  // A running standby may need what the repair has set up, as soon as the fault has passed.
  if (plan.after_failure.empty() ||
      (ops::find_postmaster(plan.host()) != 0 && ops::has_standby_signal(plan.host())))
    return;
  for (const ops::Action& action : plan.after_failure) {
    try {
      ops::apply_action(action, plan.host(), log);
    } catch (const std::runtime_error&) {
      continue;
    }
  }
}

}  // namespace

Outcome run_plan(const ops::Plan& plan, Consent consent, Reporter& reporter) {
  if (consent == Consent::missing) return Outcome::planned;
  if (consent == Consent::ask) {
    if (!reporter.operator_agrees_to(plan)) return Outcome::declined;
    if (!reporter.is_still_right(plan)) return Outcome::refused;
  }
  const ops::Host& host = plan.host();
  const ops::Follow_Up_Log log(host.agent.instance);
  std::size_t number = 0;
  for (const ops::Action& action : plan.actions()) {
    reporter.begin_action(plan, ++number);
    const Progress progress(is_interactive() ? 5s : 60s,
                            [&] { return ops::describe_progress(action, host); });
    try {
      ops::apply_action(action, host, log);
    } catch (const ops::Plan_Error&) {
      clean_up(plan, log);
      throw;
    } catch (const std::runtime_error& error) {
      clean_up(plan, log);
      throw ops::Plan_Error("The step \"" + action.description +
                            "\" failed: " + ops::without_passwords(error.what()) + ".");
    }
  }
  return Outcome::done;
}

}  // namespace primgr
