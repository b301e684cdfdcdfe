// The files that a start of PostgreSQL or repmgrd has to write, and that the trial start replaces
// with its own.

#include <strings.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <iomanip>
#include <sstream>

#include "base/text.hpp"
#include "ops/setup/probes.hpp"

namespace primgr::ops {

namespace {

// Empty: this process can write to the file or directory, or create it.
std::string find_access_error(const std::filesystem::path& path) {
  const bool can_write = access(path.c_str(), W_OK) == 0 ||
                         (errno == ENOENT && access(path.parent_path().c_str(), W_OK) == 0);
  return can_write ? "" : std::strerror(errno);
}

// PostgreSQL also takes the beginnings of "true" and "yes".
bool is_true_setting(const std::string& value) {
  return value.find_first_of("tTyY1") == 0 || strcasecmp(value.c_str(), "on") == 0;
}

// The file that the logging collector would open now, or else the directory that it would create.
std::filesystem::path find_collector_path(const std::filesystem::path& directory,
                                          const std::string& pattern) {
  if (access(directory.c_str(), F_OK) != 0)
    return directory.has_filename() ? directory : directory.parent_path();
  const std::time_t now = std::time(nullptr);
  std::tm local{};
  localtime_r(&now, &local);
  std::ostringstream name;
  name << std::put_time(&local, pattern.c_str());
  return directory / name.str();
}

// pg_ctlcluster creates the usual directory again, as root.
std::filesystem::path find_debian_log(const std::string& cluster) {
  const std::filesystem::path settings = "/etc/postgresql/" + cluster;
  std::error_code is_no_link;
  const std::filesystem::path linked = std::filesystem::read_symlink(settings / "log", is_no_link);
  if (!is_no_link) return settings / linked;
  if (access("/var/log/postgresql", F_OK) != 0) return {};
  return "/var/log/postgresql/postgresql-" + joined(split(cluster, '/'), "-") + ".log";
}

}  // namespace

Strings find_unwritable_paths(const Host& host, std::map<std::string, std::string> next) {
  const Postgres& postgres = host.postgres;
  const std::filesystem::path data = postgres.data_directory;
  const auto try_paths = [&] {
    Strings errors;
    const auto try_path = [&](const std::string& purpose, const std::filesystem::path& path) {
      const std::string error = path.empty() ? "" : find_access_error(path);
      if (!error.empty()) errors.push_back(path.string() + " (" + purpose + "): " + error);
    };
    if (!postgres.debian_cluster.empty())
      try_path("the server's log", find_debian_log(postgres.debian_cluster));
    if (is_true_setting(next["logging_collector"])) {
      try_path("log_directory",
               find_collector_path(data / next["log_directory"], next["log_filename"]));
    }
    for (std::string entry : split(next["unix_socket_directories"], ',')) {
      std::erase(entry, '"');
      const std::string_view directory = trimmed(entry);
      if (directory.empty() || directory.starts_with('@')) continue;  // an abstract socket
      // A start replaces the socket and its lock file. With the last slash, a missing directory
      // is an error, too.
      try_path("unix_socket_directories", data / directory / "");
    }
    return errors;
  };
  return call_as(postgres.owner, try_paths);
}

std::string probe_log_file(const Host& host) {
  const std::filesystem::path path = host.repmgr.conf.value("log_file");
  if (!path.is_absolute()) return {};
  const Call_Result result =
      call_all({{host.postgres.owner, [&] { return Strings{find_access_error(path)}; }}}).front();
  return result.values.empty() ? result.error : result.values.front();
}

}  // namespace primgr::ops
