#include "ops/setup/by_hand.hpp"

#include "base/text.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "ops/setup/repmgrd_service.hpp"

namespace primgr::ops {

std::string print_changes_by_hand(Plan plan) {
  const Host& host = plan.host();
  plan.reload_systemd();
  plan.reload_postgres();
  if (host.repmgrd.pid && plan.is_due(Follow_Up::restart_repmgrd)) {
    turn_repmgrd_service_on(host, plan);
    plan.restart_repmgrd(host.repmgrd.unit.exists);
  }
  std::string text;
  std::size_t number = 0;
  for (const Action& action : plan.actions()) {
    if (std::holds_alternative<Wait_For_Repmgrd>(action.operation)) continue;
    text += "  " + print_action(action, ++number, host.name());
  }
  if (text.contains(secret_mask)) text += "  Keep your own values in place of the stars.\n";
  return text;
}

}  // namespace primgr::ops
