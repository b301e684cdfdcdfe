#include "ops/setup/repmgrd_log.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

bool is_public_file(const std::filesystem::path& file) {
  struct stat status {};
  if (stat(file.c_str(), &status) != 0 || !S_ISREG(status.st_mode)) return false;
  if ((status.st_mode & S_IROTH) == 0) return false;
  for (auto above = file.parent_path(); above.has_relative_path(); above = above.parent_path()) {
    if (stat(above.c_str(), &status) != 0 || (status.st_mode & S_IXOTH) == 0) return false;
  }
  return true;
}

bool has_password_in_conninfo(const Inputs& inputs) {
  const auto has_password = [](const std::string& conninfo) {
    return print_conninfo(conninfo) != print_conninfo(conninfo, true);
  };
  return has_password(inputs.host.repmgr.conf.conninfo) ||
         std::ranges::any_of(inputs.database().nodes, has_password, &Registered_Node::conninfo);
}

// logrotate keeps the mode of the file, but after a deletion repmgrd would create it again, also at
// a reload. It logs its conninfo at each start. UMask= is no remedy: Debian's init script resets
// it, and the operator's commands would inherit it.
void create_log_at_each_start(const Host& host, const std::string& log, Plan& plan) {
  const std::string &unit = host.repmgrd.unit.name, &owner = host.postgres.owner.name;
  if (!host.has_systemd || unit.empty() || !is_safe_user_name(owner) || !is_safe_path(log)) return;
  const std::string text =
      "# Written by primgr --setup. repmgrd would create its log readable for all users.\n"
      "[Service]\nExecStartPre=-+/sbin/runuser -u " +
      owner + " -- /bin/sh -c 'umask 077 && : >>" + log + " && chmod o= " + log + "'\n";
  plan.add(Action{"Keep the log private if repmgrd has to create it again",
                  {},
                  Write_File{"/etc/systemd/system/" + unit + ".service.d/primgr-log.conf", text},
                  {Follow_Up::reload_systemd}});
}

}  // namespace

std::string usual_log_file(const Host& host) {
  const std::string& instance = host.agent.instance;
  return "/var/log/postgresql/repmgrd" + (instance.empty() ? "" : "-" + instance) + ".log";
}

std::vector<Public_Log> find_public_logs(const Host& host) {
  const std::string configured = host.repmgr.conf.value("log_file");
  const std::filesystem::path log = configured.empty() ? usual_log_file(host) : configured;
  const auto list_files = [&] {
    Strings files;
    std::error_code is_missing;
    for (const auto& entry : std::filesystem::directory_iterator(log.parent_path(), is_missing)) {
      if (entry.path().string().starts_with(log.string()) && is_public_file(entry.path()))
        files.push_back(entry.path());
    }
    std::ranges::sort(files);
    return files;
  };
  std::vector<Public_Log> logs;
  for (const std::string& path : call_as(host.postgres.owner, list_files)) {
    struct stat status {};
    const bool is_owners =
        lstat(path.c_str(), &status) == 0 && status.st_uid == host.postgres.owner.uid;
    logs.push_back({path, is_owners});
  }
  return logs;
}

void compare_private_log(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const User& owner = host.postgres.owner;
  const std::string log = planned_value(plan, "log_file");
  if (log.empty()) return plan.skip("repmgrd has no log_file");
  // Other programs may depend on reading a log that the administrator has chosen.
  const bool is_ours = log == usual_log_file(host);
  Strings exposed;
  for (const auto& [path, is_owners] : inputs.probes.public_logs) {
    if (is_ours && is_owners) {
      plan.add(Action{"Keep other users from reading the passwords in repmgrd's log", owner,
                      Run_Program{{"chmod", "600", path}}});
    } else {
      exposed.push_back(path);
    }
  }
  if (!exposed.empty() && has_password_in_conninfo(inputs)) {
    plan.warnings.push_back("Every user of this host can read " + joined(exposed) +
                            ", where repmgrd logs the password in conninfo. Restrict the "
                            "permissions, also in logrotate, and change the password.");
  }
  if (!is_ours) return;
  if (inputs.probes.log_error.empty() && !host.file(owner, log).exists) {
    plan.add(Action{"Create repmgrd's log so that other users cannot read it", owner,
                    Run_Program{{"install", "-m", "600", "/dev/null", log}}});
  }
  create_log_at_each_start(host, log, plan);
}

}  // namespace primgr::ops
