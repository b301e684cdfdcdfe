#include "ops/setup/timer_units.hpp"

#include <filesystem>

namespace primgr::ops {

namespace {

// `kind`: "timer" or "service".
std::string unit_file(const Unit& timer, const std::string& kind) {
  return std::filesystem::path("/etc/systemd/system/" + timer.name).replace_extension(kind);
}

}  // namespace

std::string find_obstacle_to_owners_unit(const Host& host) {
  const User& owner = host.postgres.owner;
  if (!host.has_systemd) return "this host has no systemd";
  if (!is_safe_user_name(owner.name)) return "a unit cannot name the user " + owner.name;
  if (host.is_config_hidden_from_owner())
    return owner.name + " cannot read " + host.agent.config_path;
  return {};
}

bool Timer_Units::is_masked(const Host& host) const {
  return host.file({}, unit_file(timer, "timer")).link == "/dev/null" ||
         host.file({}, unit_file(timer, "service")).link == "/dev/null";
}

bool Timer_Units::install(const std::string& service_text, const std::string& timer_text,
                          Plan& plan) const {
  if (is_masked(plan.host())) {
    plan.add(Unchecked{.reason = timer.name + " or its service is masked",
                       .kind = Unchecked::Kind::never_tried});
    return false;
  }
  const auto write_unit = [&](const std::string& kind, const std::string& text) {
    const std::string path = unit_file(timer, kind);
    return plan.add(Action{"Install the " + kind + " for " + purpose,
                           {},
                           Write_File{path, text},
                           {Follow_Up::reload_systemd}}) ||
           plan.host().file({}, path).exists;
  };
  const bool has_service = write_unit("service", service_text);
  const bool has_timer = write_unit("timer", timer_text);
  plan.reload_systemd();
  return has_service && has_timer;
}

bool Timer_Units::start(Plan& plan) const {
  if (timer.enabled && timer.active) return false;
  if (timer.is_unknown) {
    plan.add(Unchecked{"only root can inspect the timer on this host"});
    return false;
  }
  return plan.add(Action{
      "Start the timer, now and at each boot", {}, Control_Unit{{"enable", "--now"}, timer.name}});
}

void Timer_Units::remove(Plan& plan) const {
  if (timer.enabled || timer.active) {
    plan.add(Action{"Stop and disable the timer for " + purpose,
                    {},
                    Control_Unit{{"disable", "--now"}, timer.name}});
  }
  for (const std::string kind : {"timer", "service"}) {
    plan.add(Action{"Remove the " + kind + " for " + purpose,
                    {},
                    Remove_Path{unit_file(timer, kind)},
                    {Follow_Up::reload_systemd}});
  }
}

}  // namespace primgr::ops
