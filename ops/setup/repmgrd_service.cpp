#include "ops/setup/repmgrd_service.hpp"

#include <algorithm>
#include <filesystem>

#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

namespace {

const std::string unit_directory = "/etc/systemd/system/";
const std::string debian_defaults = "/etc/default/repmgrd";

// The manual and --status call the service repmgrd, so PGDG's unit gets that name, too.
bool plan_pgdg_unit(const Host& host, Plan& plan) {
  const std::string& name = host.repmgrd.unit.name;
  const std::string usual_conf =
      "/etc/repmgr/" + std::to_string(host.postgres.version) + "/repmgr.conf";
  const std::string drop_in = unit_directory + name + ".service.d/primgr.conf";
  bool is_ready = true;
  if (host.repmgr.conf_path != usual_conf && !host.file({}, drop_in).exists) {
    is_ready = is_safe_path(host.repmgr.conf_path) &&
               plan.add(Action{"Let repmgrd's service read " + host.repmgr.conf_path,
                               {},
                               Write_File{drop_in, "[Service]\nEnvironment=\"REPMGRDCONF=" +
                                                       host.repmgr.conf_path + "\"\n"},
                               {Follow_Up::reload_systemd, Follow_Up::restart_repmgrd}});
  }
  const std::string alias = unit_directory + "repmgrd.service";
  const File_State present = host.file({}, alias);
  const std::string previous = std::filesystem::path(present.link).stem();
  const bool is_of_other_version = previous.starts_with("repmgr-") && previous != name;
  if (!host.agent.instance.empty() || (present.exists && !is_of_other_version)) return is_ready;
  if (is_of_other_version && present.text) {
    plan.add(
        Action{"Disable repmgrd of the previous version", {}, Control_Unit{{"disable"}, previous}});
  }
  plan.add(Action{"Make repmgrd.service an alias of " + name + ".service",
                  {},
                  Make_Link{alias, "/usr/lib/systemd/system/" + name + ".service"},
                  {Follow_Up::reload_systemd}});
  return is_ready;
}

bool plan_debian_defaults(const Host& host, Plan& plan) {
  const std::string text = host.file({}, debian_defaults).text.value_or("");
  Set_Keys set{debian_defaults, Syntax::shell, {}};
  // A value that only a shell can work out is the administrator's.
  const auto want = [&](const std::string& name, const std::string& value) {
    if (shell_variable(text, name).value_or(value) != value) set.settings.emplace_back(name, value);
  };
  want("REPMGRD_ENABLED", "yes");
  const std::string conf = shell_variable(text, "REPMGRD_CONF").value_or(host.repmgr.conf_path);
  if (conf.empty() || !host.file(host.postgres.owner, conf).exists) {
    want("REPMGRD_CONF", host.repmgr.conf_path);
  }
  if (host.postgres.owner.name != "postgres") want("REPMGRD_USER", host.postgres.owner.name);
  // If repmgrd made itself a daemon, the init script would not know its process.
  const std::string foreground = "--daemonize=false";
  const std::string options = shell_variable(text, "REPMGRD_OPTS").value_or(foreground);
  if (!options.contains(foreground)) {
    want("REPMGRD_OPTS", options + (options.empty() ? "" : " ") + foreground);
  }
  return set.settings.empty() ||
         plan.add(Action{"Enable Debian's repmgrd service", {}, set, {Follow_Up::restart_repmgrd}});
}

bool plan_new_unit(const Host& host, Plan& plan) {
  const Repmgrd& repmgrd = host.repmgrd;
  const std::string& user = host.postgres.owner.name;
  if (repmgrd.unit.name.empty() || !is_safe_path(repmgrd.program) || !is_safe_user_name(user) ||
      !is_safe_path(host.repmgr.conf_path)) {
    return false;
  }
  const std::string& server = host.postgres.unit.name;
  // repmgrd exits if its server does not answer yet.
  const std::string text =
      "[Unit]\nDescription=repmgrd for " + host.repmgr.conf_path + "\nAfter=network-online.target" +
      (server.empty() ? "" : " " + server + ".service") +
      "\nStartLimitIntervalSec=0\n\n[Service]\nUser=" + user + "\nExecStart=" + repmgrd.program +
      " -f " + host.repmgr.conf_path +
      " --daemonize=false --no-pid-file\nKillMode=process\nRestart=on-failure\n"
      "RestartSec=5s\n\n[Install]\nWantedBy=multi-user.target\n";
  return plan.add(Action{"Create a unit for this cluster's repmgrd",
                         {},
                         Write_File{unit_directory + repmgrd.unit.name + ".service", text},
                         {Follow_Up::reload_systemd, Follow_Up::restart_repmgrd}});
}

}  // namespace

bool is_repmgrd_service_off(const Host& host) {
  if (host.repmgrd.origin != Repmgrd::Origin::debian) return false;
  const File_State file = host.file({}, debian_defaults);
  if (!file.error.empty()) return false;
  const std::string text = file.text.value_or("");
  // The init script looks only at the first letter.
  const std::string enabled = shell_variable(text, "REPMGRD_ENABLED").value_or("yes");
  return enabled.find_first_of("Yy") != 0 || shell_variable(text, "REPMGRD_CONF") == "";
}

void turn_repmgrd_service_on(const Host& host, Plan& plan) {
  const bool is_planned = std::ranges::any_of(plan.actions(), [](const Action& action) {
    return summarize(action.operation).file == debian_defaults;
  });
  if (!is_planned && is_repmgrd_service_off(host)) plan_debian_defaults(host, plan);
}

bool can_restart_repmgrd(const Host& host) {
  return host.is_root && host.repmgrd.unit.enabled && !is_repmgrd_service_off(host);
}

void plan_repmgrd_restart(const Host& host, Plan& plan) {
  const Repmgrd& repmgrd = host.repmgrd;
  if (repmgrd.unit.is_unknown)
    return plan.add(Unchecked{"only root can inspect its unit on this host"});
  if (!host.has_systemd || repmgrd.origin == Repmgrd::Origin::none || repmgrd.unit.restarts) return;
  const std::string restart =
      "[Unit]\nStartLimitIntervalSec=0\n\n[Service]\nRestart=on-failure\nRestartSec=5s\n";
  const std::string path = unit_directory + repmgrd.unit.name + ".service.d/primgr-restart.conf";
  if (repmgrd.origin == Repmgrd::Origin::administrator) {
    plan.warnings.push_back(
        "The unit " + repmgrd.unit.name +
        " does not start repmgrd again when it has exited, as it does when the primary boots later "
        "than this host. Add Restart=on-failure and StartLimitIntervalSec=0 to the unit.");
    return;
  }
  // systemd does not know the process of an init script unless it is told, and takes the status
  // with which repmgrd reports a failed connection for a success.
  const std::string watch = "PIDFile=/run/repmgrd.pid\nRemainAfterExit=no\nSuccessExitStatus=\n";
  const bool is_init_script = repmgrd.origin == Repmgrd::Origin::debian;
  plan.add(Action{"Let systemd start repmgrd again when it fails",
                  {},
                  Write_File{path, is_init_script ? restart + watch : restart},
                  {Follow_Up::reload_systemd, Follow_Up::restart_repmgrd}});
}

bool plan_repmgrd_unit(const Host& host, Plan& plan, bool is_wanted) {
  if (!host.has_systemd) return false;
  switch (host.repmgrd.origin) {
    case Repmgrd::Origin::pgdg:
      return plan_pgdg_unit(host, plan);
    case Repmgrd::Origin::debian:
      return is_wanted ? plan_debian_defaults(host, plan) : !host.repmgrd.is_stray;
    case Repmgrd::Origin::none:
      return is_wanted && plan_new_unit(host, plan);
    case Repmgrd::Origin::administrator:
      break;
  }
  return true;
}

}  // namespace primgr::ops
