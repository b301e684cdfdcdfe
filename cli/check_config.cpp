#include "cli/check_config.hpp"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.hpp"
#include "cli/output.hpp"
#include "config/key_file.hpp"
#include "daemon/hook/change_hook.hpp"
#include "daemon/http/tls.hpp"
#include "daemon/state/grant_file.hpp"
#include "daemon/state/state_directory.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

namespace {

// If this is root: the user that the daemon runs as. systemd makes it the owner of its
// state_directory. Null: it is not known.
const passwd* daemon_user(const Config& config) {
  if (geteuid() != 0) return nullptr;
  const std::string folder =
      config.state_directory.empty() ? "/var/lib/primgr" : config.state_directory;
  struct stat status {};
  const bool has_owner = stat(folder.c_str(), &status) == 0 && status.st_uid != 0;
  return has_owner ? getpwuid(status.st_uid) : getpwnam("primgr");
}

}  // namespace

void check_named_files(const Config& config, const Stderr_Log& log) {
  const Tls tls(config.tls, log);
  if (!config.state_file.empty()) Grant_File::check_writable(config.state_file);
  if (!config.state_directory.empty()) State_Directory::check(config.state_directory);
  Change_Hook::check(config.on_change);
  read_key_file(config.cluster_key_file);
}

int run_check_config(const Config& config, const Stderr_Log& log) {
  const passwd* user = daemon_user(config);
  const bool changed = user && initgroups(user->pw_name, user->pw_gid) == 0 &&
                       setgid(user->pw_gid) == 0 && setuid(user->pw_uid) == 0;
  try {
    Config again = config;
    if (config.repmgr_id) again.node.node_name.clear();  // root has read it in repmgr_conf
    if (config.found_repmgr_conf) again.repmgr_conf.clear();
    complete_node_name(again, ops::read_repmgr_conf_as_owner);
    check_named_files(config, log);
  } catch (const Input_Error& error) {
    if (!changed) throw;
    throw Input_Error(std::string(error.what()) + " (for the user " + user->pw_name + ")");
  }
  std::string text = print_config(config);
  if (!config.node.other_users.empty()) {
    text += "# conninfo is not configured: primgr logs in as primgr, else as " +
            joined(config.node.other_users, ", else as ") + ". Its log says as whom.\n";
  }
  if (config.lacks_repmgr_conf)
    text += "# No repmgr.conf was found, so node_name is the host name. Set repmgr_conf.\n";
  if (!config.peers.is_port_set && config.listen.port != config.peers.port)
    text += "# peer_port is not configured, and is not the port of listen.\n";
  return print_result(text);
}

}  // namespace primgr
