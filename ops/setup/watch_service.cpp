#include "ops/setup/watch_service.hpp"

#include "base/text.hpp"
#include "ops/setup/timer_units.hpp"

namespace primgr::ops {

namespace {

std::string watch_unit_path(const Host& host) {
  return "/etc/systemd/system/" + full_unit_name(host.agent.watch_service.name);
}

// The service has no sandbox, because it runs repmgr's commands as repmgrd does. The paths in it
// have passed is_safe_path(), in the row `unit`.
// The previous release compares the whole text, so after a rollback it warns of any change here.
std::string watch_unit_text(const Host& host) {
  const Agent& agent = host.agent;
  const Strings lines = {
      "# Written by primgr --setup.",
      "[Unit]",
      "Description=Keep repmgrd ready for the next failover",
      "Documentation=man:primgr(8)",
      "ConditionFileIsExecutable=" + agent.program,
      "StartLimitIntervalSec=0",
      "",
      "[Service]",
      "User=" + host.postgres.owner.name,
      "ExecStart=" + joined(host.primgr_command({"--look", "--watch"}, agent.program), " "),
      "Restart=always",
      "RestartSec=5s",
      "# 203: the program has been removed.",
      "RestartPreventExitStatus=203",
      "# A server that repmgr starts without systemd must outlive this service.",
      "KillMode=process",
      "",
      "[Install]",
      "WantedBy=multi-user.target"};
  return joined(lines, "\n") + "\n";
}

}  // namespace

void compare_watch_service(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Unit& unit = host.agent.watch_service;
  const std::string path = watch_unit_path(host);
  const File_State present = host.file({}, path);
  if (present.link == "/dev/null") return plan.skip(full_unit_name(unit.name) + " is masked");
  if (const std::string obstacle = find_obstacle_to_owners_unit(host); !obstacle.empty()) {
    plan_watch_removal(host, plan);
    plan.reload_systemd();
    if (host.has_systemd)
      plan.note("Nothing withdraws repmgrd's outdated notices here, because " + obstacle + ".");
    return plan.skip(obstacle);
  }
  const std::string text = watch_unit_text(host);
  const bool is_written = plan.add(Action{"Install the service that watches repmgrd",
                                          {},
                                          Write_File{path, text},
                                          {Follow_Up::reload_systemd}});
  plan.reload_systemd();
  if (!is_written && !present.exists) return;
  if (unit.is_unknown) return plan.add(Unchecked{"only root can inspect its unit on this host"});
  if (unit.active && is_written && present.text != text)
    plan.add(Action{"Restart that service", {}, Control_Unit{{"restart"}, unit.name}});
  if (unit.enabled && unit.active) return;
  plan.add(Action{
      "Watch repmgrd, now and from each boot", {}, Control_Unit{{"enable", "--now"}, unit.name}});
}

void plan_watch_removal(const Host& host, Plan& plan) {
  const Unit& unit = host.agent.watch_service;
  if (unit.enabled || unit.active) {
    plan.add(Action{"Stop and disable the service that watches repmgrd",
                    {},
                    Control_Unit{{"disable", "--now"}, unit.name}});
  }
  plan.add(Action{"Remove the service that watches repmgrd",
                  {},
                  Remove_Path{watch_unit_path(host)},
                  {Follow_Up::reload_systemd}});
}

}  // namespace primgr::ops
