#include "daemon/state/note_folder.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/format.hpp"
#include "daemon/state/state_directory.hpp"

namespace primgr {

namespace {

// Whether a daemon has used the folder. The answer at the address is not trusted: it may name any
// folder.
bool has_a_daemon(const std::string& folder) {
  struct stat status {};
  return lstat((folder + "/" + alive_file).c_str(), &status) == 0 ? S_ISREG(status.st_mode)
                                                                  : errno != ENOENT;
}

// Whether a daemon has locked the folder.
bool is_in_use(const std::string& folder) {
  const Descriptor fd(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return fd && flock(fd.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

}  // namespace

std::string folder_of_unit(const std::string& config_file) {
  constexpr const char* folder = "/var/lib/primgr";
  if (config_file.empty() || config_file == default_config_path) return folder;
  const std::filesystem::path path(config_file);
  if (path.parent_path() != "/etc/primgr" || path.extension() != ".conf") return {};
  return std::string(folder) + "/" + path.stem().string();
}

std::expected<std::string, std::string> find_note_folder(const Config& config,
                                                         const Own_Daemon& daemon) {
  const std::string usual = folder_of_unit(config.file), &own = config.state_directory;
  const Json& reported = at(daemon.node, "stateDirectory");
  std::string folder = own.empty() ? usual : own;
  std::error_code error;
  std::string why;
  if (daemon.node.is_object()) {
    folder = reported.is_string() ? reported.get<std::string>() : "";
    if (folder.empty()) {
      why = "the daemon at " + daemon.address +
            " has no state_directory: set it, and restart the daemon";
    } else if (!own.empty() && folder != own && !std::filesystem::equivalent(folder, own, error)) {
      why = formatted(
          "the daemon at {} uses the state_directory {}, but the configuration has {}: restart the "
          "daemon, or set --config to its configuration",
          daemon.address, folder, own);
    } else if (own.empty() && folder != usual && !has_a_daemon(folder)) {
      why = "the daemon at " + daemon.address + " reports the state_directory " + folder +
            ", but no daemon has written there";
    }
  } else if (daemon.answered) {
    why = "at " + daemon.address + ": " + daemon.why +
          ": check that --config is the configuration of the daemon on this host";
  } else if (folder.empty()) {
    why = "no daemon answers at " + daemon.address + ", and " + config.file +
          " does not set state_directory: start the daemon first";
  } else if (is_in_use(folder)) {
    why = formatted("a daemon uses {}, but none answers at {} ({}): check --config and --listen",
                    folder, daemon.address, daemon.why);
  }
  if (!why.empty()) return std::unexpected(why);
  return folder;
}

std::string lock_out_commands(const std::string& folder, Descriptor& lock) {
  const std::string path = folder + "/command";
  lock.reset(open(path.c_str(), O_RDONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0644));
  if (!lock) return "cannot open " + path + ": " + std::strerror(errno);
  // The mode must not depend on the umask of the process that created the file: users other than
  // root may run commands, too.
  fchmod(lock.get(), 0644);
  const int error = lock_file(lock, 30s).error;
  if (error == 0) return {};
  if (error != EWOULDBLOCK) return "cannot lock " + path + ": " + std::strerror(error);
  return "another --drain, --undrain, --lost or --forget-timeline is running in " + folder;
}

}  // namespace primgr
