// What this node's own server will need at its next start or promotion.

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/file.hpp"
#include "base/format.hpp"
#include "base/socket_address.hpp"
#include "base/text.hpp"
#include "ops/setup/database_needs.hpp"
#include "ops/setup/probes.hpp"
#include "ops/setup/repmgrd_log.hpp"

namespace primgr::ops {

namespace {

// What the server would use after a restart, for the settings that need one, those of TLS and the
// log's path, and a locale.
//
// pg_file_settings would log each file of include_if_exists that is missing. PostgreSQL evaluates
// the subquery with set_config() once, before it reads that view.
constexpr const char* next_settings_sql = R"(
SELECT s.name, CASE WHEN s.source IN ('command line', 'environment variable') THEN s.setting
                    ELSE coalesce(f.setting, s.boot_val) END
FROM pg_settings AS s LEFT JOIN (
  SELECT DISTINCT ON (lower(name)) lower(name) AS name, setting FROM pg_file_settings
  WHERE (SELECT set_config('log_min_messages', 'fatal', true)) IS NOT NULL
  ORDER BY lower(name), seqno DESC) AS f USING (name)
WHERE s.context = 'postmaster' OR s.name LIKE 'ssl%'
  OR s.name IN ('log_directory', 'log_filename', 'lc_monetary'))";

// The place of the first error in the files, the versions of repmgr's extension and package, of
// which repmgr compares two numbers, whether the role $1 could record a promotion, the changed
// settings that the trial start does not try, and the locales of the databases. pg_file_settings
// also calls it an error if a valid setting waits for a restart, or if a recovery target has been
// removed since the start. That row has no file, and the name is only in its message.
constexpr const char* own_server_sql = R"(
WITH errors AS (
  SELECT f.sourcefile, f.sourceline, f.seqno, s.name, s.source FROM pg_file_settings AS f
  LEFT JOIN pg_settings AS s ON s.name = lower(f.name) AND context = 'postmaster'
  WHERE (SELECT set_config('log_min_messages', 'fatal', true)) IS NOT NULL AND error IS NOT NULL
    AND (f.sourcefile IS NOT NULL OR error !~ 'recovery_target'))
SELECT
  (SELECT coalesce(sourcefile || ':' || sourceline, 'postgresql.conf') FROM errors
   WHERE name IS NULL ORDER BY seqno LIMIT 1),
  substring(installed_version FROM '^\d+\.\d+'), substring(default_version FROM '^\d+\.\d+'),
  (SELECT has_table_privilege(oid, 'repmgr.nodes', 'UPDATE') FROM pg_roles WHERE rolname = $1::name),
  (SELECT string_agg(DISTINCT name, ', ') FROM errors WHERE source <> 'command line'
   AND name IN ('data_directory', 'huge_pages', 'port', 'shared_buffers', 'wal_buffers')),
  (SELECT string_agg(DISTINCT locale, chr(31))
   FROM pg_database, unnest(ARRAY[datcollate::text, datctype::text]) AS locale WHERE datallowconn)
FROM (SELECT) AS always LEFT JOIN pg_available_extensions ON name = 'repmgr')";

// A file without a name shows a read-only disk, a quota and a lack of inodes, and leaves nothing.
// Returns the error; empty: there is none.
std::string try_file(const std::string& directory, std::size_t size) {
  const Descriptor file(open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600));
  const std::string bytes(size, '\0');
  const bool takes_files = file ? write(file.get(), bytes.data(), size) >= 0
                                : errno == EOPNOTSUPP && access(directory.c_str(), W_OK) == 0;
  return takes_files ? "" : std::strerror(errno);
}

// The space is only looked at: taking it, even for a moment, could make the server itself run out.
// Empty: the directory takes a file of that size.
std::string find_write_error(const std::string& directory, std::uintmax_t size) {
  const std::uintmax_t available = std::filesystem::space(directory).available;
  if (available < size) {
    return formatted("{} has room for {}, and {} are needed", directory,
                     describe_size(static_cast<double>(available)),
                     describe_size(static_cast<double>(size)));
  }
  constexpr std::size_t block = 4096;
  const std::string error = try_file(directory, block);
  return error.empty() ? "" : "no file can be written in " + directory + ": " + error;
}

// repmgr creates an empty file for the errors of failover_validation_command and of the service
// commands, and takes the command for failed if it cannot. repmgrd's unit may have mounts of its
// own, as with PrivateTmp or ProtectSystem.
std::string probe_temporary_directory(const Host& host) {
  const Repmgrd& repmgrd = host.repmgrd;
  const auto variable = repmgrd.environment.find("TMPDIR");
  std::string directory = variable == repmgrd.environment.end() ? "/tmp" : variable->second;
  if (directory.empty()) directory = "/";
  const auto try_directory = [&] {
    const std::string view =
        "/proc/" + std::to_string(repmgrd.pid) + (directory.starts_with('/') ? "/root" : "/cwd/");
    return Strings{try_file((access(view.c_str(), F_OK) == 0 ? view : "") + directory, 0)};
  };
  const Call_Result result = call_all({{host.postgres.owner, try_directory}}).front();
  const std::string error = result.values.empty() ? result.error : result.values.front();
  return error.empty() ? "" : directory + " (" + error + ")";
}

// A promotion copies the current segment to the new timeline, and soon needs the next one.
std::string probe_disk(const Host& host) {
  const Postgres& postgres = host.postgres;
  const std::uintmax_t segment =
      whole_number<std::uintmax_t>(postgres.database->setting("wal_segment_size")).value_or(0);
  const auto try_directories = [&] {
    constexpr std::uintmax_t small_files = 1 << 20;
    const std::string error = find_write_error(postgres.data_directory + "/pg_wal", 2 * segment);
    return Strings{error.empty() ? find_write_error(postgres.data_directory, small_files) : error};
  };
  const Call_Result result = call_all({{postgres.owner, try_directories}}).front();
  return result.values.empty() ? postgres.data_directory + " cannot be tried: " + result.error
                               : result.values.front();
}

// Whether the name has an address of this host at which other hosts can connect.
bool is_outer_address(const std::string& name) {
  if (name == "*") return true;
  return std::ranges::any_of(find_socket_addresses(name, 0), [](const Socket_Address& address) {
    const std::string ip = address.ip();
    const Descriptor unused(socket(address.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
    return !ip.starts_with("127.") && ip != "::1" &&
           bind(unused.get(), address.get(), address.size) == 0;
  });
}

// The trial start opens no port. The other nodes' logins try the present value.
bool loses_address(const Host& host, const std::string& next) {
  if (next == host.postgres.database->setting("listen_addresses")) return false;
  const auto list_usable = [&] {
    Strings names = split(next, ',');
    std::erase_if(names,
                  [](const auto& name) { return !is_outer_address(std::string(trimmed(name))); });
    return names;
  };
  return call_all({{host.postgres.owner, list_usable}}).front().values.empty();
}

}  // namespace

void probe_own_server(const Host& host, Probes& probes) {
  const Login& login = host.postgres.database->superuser;
  std::map<std::string, std::string> next;
  for (const Strings& row : host.query({login, next_settings_sql})) next[row.at(0)] = row.at(1);
  probes.start = try_start(host, next);
  const std::string role = conninfo_values(host.repmgr.conf.conninfo)["user"];
  const Strings facts =
      host.query({login, own_server_sql, {role.empty() ? host.postgres.owner.name : role}}).at(0);
  probes.settings_error_place = facts.at(0);
  probes.extension_version = facts.at(1);
  probes.package_version = facts.at(2);
  probes.may_update_nodes = facts.at(3) != "f";
  probes.untried_settings = facts.at(4);
  if (probes.settings_error_place.empty()) {
    probes.next_settings = next;
    probes.loses_address = loses_address(host, next["listen_addresses"]);
    probes.unwritable_paths = find_unwritable_paths(host, next);
  }
  probes.disk_error = probe_disk(host);
  probes.temporary_error = probe_temporary_directory(host);
  probes.log_error = probe_log_file(host);
  probe_locales(host, split(facts.at(5), '\x1f'), probes);
  if (host.is_rehearsal) return;
  probes.libraries = probe_libraries(host);
  probes.public_logs = find_public_logs(host);
}

bool has_other_data_path(const Host& host) {
  const std::string of_server = host.postgres.database->setting("data_directory");
  return !of_server.empty() &&
         std::filesystem::path(host.postgres.data_directory).lexically_normal() != of_server;
}

}  // namespace primgr::ops
