// The part of inspect_host() about the data directory, and the programs that work on it.

#include <sys/stat.h>

#include <filesystem>

#include "base/text.hpp"
#include "ops/host/inspection/inspect.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/server_files/rewind_files.hpp"

namespace primgr::ops {

namespace {

// The real path and the owner of the first file or directory near the top of the data directory
// that another user owns. Empty if there is none.
Strings find_foreign_file(const std::string& data, uid_t owner) {
  for (const char* name :
       {"", "/PG_VERSION", "/base", "/global", "/global/pg_control", "/pg_wal"}) {
    std::error_code error;
    const std::string path = std::filesystem::canonical(data + name, error);
    struct stat status {};
    if (!error && stat(path.c_str(), &status) == 0 && status.st_uid != owner) {
      return {path, std::to_string(status.st_uid)};
    }
  }
  return {};
}

bool has_crashed(const Host& host) {
  const std::optional<Control_Data>& control = host.postgres.data.control;
  if (!control || control->shutdown == Control_Data::Shutdown::clean) return false;
  if (host.postgres.pid != 0 || has_stop_mark(host)) return false;
  // An immediate shutdown is not clean either, but it removes postmaster.pid and exits with 0.
  // Debian's unit also removes that file after a crash. systemd kills a server whose shutdown takes
  // too long.
  if (const Pid_File file = read_pid_file(host); file.pid != 0) return file.status != "stopping";
  if (!host.postgres.unit.exists) return false;
  const auto read_number = [&](const std::string& property) {
    const Program_Result shown = ask_system({"systemctl", "show", "--property=" + property,
                                             "--value", host.postgres.unit.name + ".service"});
    return whole_number(one_line(shown.output)).value_or(0);
  };
  // A restart forgets the status. If it has failed, Debian's unit has had no main process since.
  return read_number("ExecMainStatus") != 0 ||
         (host.postgres.unit.is_failing && read_number("NRestarts") != 0 &&
          read_number("ExecMainPID") == 0);
}

void read_data_facts(Host& host) {
  Postgres& postgres = host.postgres;
  Data_Facts& data = postgres.data;
  const Strings foreign = call_as(postgres.owner, [&] {
    return find_foreign_file(postgres.data_directory, postgres.owner.uid);
  });
  if (!foreign.empty()) {
    data.foreign_file = foreign.at(0);
    data.foreign_owner = user_with_id(whole_number<uid_t>(foreign.at(1)).value_or(0)).name;
    return;
  }
  const Strings found = call_as(postgres.owner, [&] {
    const Rewind_Files files(postgres.data_directory);
    Strings areas = postgres.tablespaces;
    areas.emplace_back("pg_wal");
    Strings facts = find_unarchived(postgres.data_directory + "/pg_wal");
    facts.insert(facts.begin(), {host.repmgr.conf.stale_pid_file(),
                                 std::to_string(static_cast<int>(files.stage())),
                                 files.find_obstacle(areas, postgres.version)});
    return facts;
  });
  const auto stage = static_cast<Rewind_Stage>(whole_number(found.at(1)).value_or(0));
  data.has_stale_pid_file = !found.at(0).empty();
  data.has_interrupted_rewind = stage == Rewind_Stage::rewinding;
  data.has_files_aside = stage == Rewind_Stage::files_aside;
  data.rewind_obstacle = found.at(2);
  data.unarchived.assign(found.begin() + 3, found.end());
  if (postgres.programs.contains("pg_controldata")) data.control = read_control_data(host);
  data.has_crashed = has_crashed(host);
}

}  // namespace

void inspect_data_directory(Host& host) {
  Postgres& postgres = host.postgres;
  const std::string directories = postgres.bindir + ":" + host.repmgr.conf.value("pg_bindir");
  for (const char* name :
       {"postgres", "pg_controldata", "pg_rewind", "pg_basebackup", "pg_waldump"}) {
    const std::string path = find_program(name, false, directories);
    if (!path.empty()) postgres.programs[name] = path;
  }
  if (postgres.data_directory.empty() || !postgres.data.error.empty()) return;
  // A server whose disk hangs can still be stopped.
  try {
    read_data_facts(host);
  } catch (const std::runtime_error& error) {
    postgres.data.error = error.what();
  }
}

}  // namespace primgr::ops
