#include "ops/host/inspection/trial_start.hpp"

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/text.hpp"
#include "ops/host/inspection/host.hpp"
#include "ops/host/inspection/server_settings.hpp"

namespace primgr::ops {

namespace {

// Relative paths in the configuration lead through links to the node's own files.
Strings make_trial_directory(const Postgres& postgres) {
  namespace fs = std::filesystem;
  char name[] = "/tmp/primgr-trial-XXXXXX";
  if (!mkdtemp(name))
    throw fs::filesystem_error("cannot create", name, {errno, std::generic_category()});
  const fs::path data = postgres.data_directory, trial = fs::path(name) / "data";
  try {
    for (const char* needed : {"base", "global", "pg_dynshmem", "pg_notify", "pg_stat_tmp"})
      fs::create_directories(trial / needed);
    fs::permissions(trial, fs::status(data).permissions());
    fs::copy_file(data / "global/pg_control", trial / "global/pg_control");
    std::ofstream(trial / "PG_VERSION") << postgres.version << '\n';
    for (const fs::path& entry : contents_of(data)) {
      if (belongs_to_node(entry) && !entry.filename().string().starts_with("postmaster."))
        fs::create_symlink(entry, trial / entry.filename());
    }
  } catch (const fs::filesystem_error&) {
    fs::remove_all(name);
    throw;
  }
  return {name};
}

Trial_Start judge_trial(const Program_Result& result) {
  const Strings lines = split(result.output, '\n');
  Strings errors;
  for (const std::string& line : lines) {
    if (line.contains("required WAL directory")) return {};
    // The reason for a wrong setting or rule is logged before the error.
    const bool is_progress = line.contains("starting PostgreSQL") ||
                             line.contains("listening on") ||
                             line.contains("database system is shut down");
    const std::size_t level = line.find(":  ");
    if (!is_progress && !line.empty())
      errors.push_back(line.substr(level == line.npos ? 0 : level + 3));
  }
  if (result.has_timed_out || errors.empty()) return {Trial_Start::Verdict::unknown, result.error};
  return {Trial_Start::Verdict::fails, joined(errors, "; ")};
}

}  // namespace

Trial_Start try_start(const Host& host, std::map<std::string, std::string> next) {
  const Postgres& postgres = host.postgres;
  const Call_Result made =
      call_all({{postgres.owner, [&] { return make_trial_directory(postgres); }}}).front();
  if (made.values.empty()) return {Trial_Start::Verdict::unknown, made.error};
  const std::string& directory = made.values.front();
  const std::string data = directory + "/data";
  Strings command = postgres_command(host, {"-D", data});
  for (const std::string& setting :
       Strings{"config_file=" + postgres.config_file, "data_directory=" + data,
               "external_pid_file=" + directory + "/pid",
               "listen_addresses=", "unix_socket_directories=" + directory, "shared_buffers=1MB",
               "wal_buffers=32kB", "huge_pages=off", "logging_collector=off",
               "log_destination=stderr", "log_line_prefix=", "log_min_messages=log",
               "log_error_verbosity=terse", "lc_messages=C"}) {
    command.insert(command.end(), {"-c", setting});
  }
  // A relative path may lead out of the data directory.
  for (const std::string name : {"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file",
                                 "ssl_crl_dir", "ssl_dh_params_file"}) {
    if (next[name].empty() || next[name].starts_with('/')) continue;
    command.insert(command.end(), {"-c", name + "=" + postgres.data_directory + "/" + next[name]});
  }
  const bool has_passphrase = !next["ssl_passphrase_command"].empty();
  command.insert(command.end(), {"-c", "ssl_passphrase_command="});
  if (has_passphrase) command.insert(command.end(), {"-c", "ssl=off"});
  Environment environment = postgres.environment;
  environment["LC_ALL"] = "C";
  Trial_Start trial = judge_trial(run_program(postgres.owner, command, environment));
  trial.skips_tls = has_passphrase;
  for (std::size_t at = 0; (at = trial.error.find(data, at)) != trial.error.npos; ++at)
    trial.error.replace(at, data.size(), postgres.data_directory);
  do_as(postgres.owner, [&] { std::filesystem::remove_all(directory); });
  return trial;
}

}  // namespace primgr::ops
