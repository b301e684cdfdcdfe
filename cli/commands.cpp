#include "cli/commands.hpp"

#include <cerrno>
#include <cstring>
#include <iostream>

#include "cli/check_cluster.hpp"
#include "cli/check_config.hpp"
#include "cli/client.hpp"
#include "cli/haproxy.hpp"
#include "cli/help.hpp"
#include "cli/notes.hpp"
#include "cli/once.hpp"
#include "cli/output.hpp"
#include "cli/rehearse.hpp"
#include "cli/repair.hpp"
#include "cli/setup.hpp"
#include "cli/status_command.hpp"
#include "cli/validate_failover.hpp"
#include "cli/watch_repmgrd.hpp"
#include "daemon/run/daemon.hpp"
#include "node/database/conninfo.hpp"
#include "ops/host/actions/partial_record.hpp"
#include "ops/host/actions/promotion_row.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr {

namespace {

using Mode = Options::Mode;

// Needs no file except the configuration, because repmgr's user may not be allowed to read the TLS
// key or the passfile.
int run_look(const Options& options) {
  // With --listen, the configuration is not needed.
  const int port = options.listen.empty() ? read_config(options.config_file).listen.port
                                          : parse_address(options.listen, true).port;
  const int error = ask_for_look(port);
  if (error == 0) return 0;
  throw std::runtime_error(
      "--look: could not reach the daemon: " +
      (error != ECONNREFUSED
           ? std::strerror(error)
           : "none runs on port " + std::to_string(port) +
                 " of this host (check that primgr runs, and that this is its configuration)"));
}

// If this standby needs no such follow, that is no error: repmgr's own comes next.
int run_prepare_follow(const Options& options) {
  const ops::Host host = inspect_for_repmgrd(options);
  try {
    ops::await_registration(host, options.followed_node);
    if (ops::may_restore_partial_record(host, options.followed_node)) follow_for_repmgrd(options);
  } catch (const std::runtime_error& error) {
    throw std::runtime_error("--prepare-follow: " + ops::without_passwords(error.what()));
  }
  return 0;
}

// Throws Input_Error if the status is to be exit_config.
int run_command(const Options& options, const char* httplib_version) {
  const Mode mode = options.mode;
  if (options.help) return print_result(help_for(mode));
  if (options.is({Mode::install, Mode::setup})) return run_setup(options);
  if (mode == Mode::look) return options.watch ? run_repmgrd_watch(options) : run_look(options);
  if (mode == Mode::haproxy) return run_haproxy(options);
  if (mode == Mode::repair) return run_repair(options);
  if (mode == Mode::validate_failover) return run_validate_failover(options);
  if (mode == Mode::prepare_follow) return run_prepare_follow(options);
  if (mode == Mode::rehearse) return run_rehearse(options);
  if (mode == Mode::example_config) return print_result(example_file);
  if (mode == Mode::version) {
    return print_result("primgr " PRIMGR_VERSION " (cpp-httplib " + std::string(httplib_version) +
                        ", libpq " + libpq_version() + ", " + OpenSSL_version(OPENSSL_VERSION) +
                        ")\n");
  }

  const Config config = load_config(options);
  Stderr_Log log(config.log_level,
                 options.log_format == "json" ? Log_Format::json : Log_Format::text);
  const bool is_daemon = options.is({Mode::daemon, Mode::check_config});
  for (const std::string& warning : config.warnings) {
    if (is_daemon) log(Log_Level::warning, warning);
  }
  if (mode == Mode::check_config) return run_check_config(config, log);
  if (options.is({Mode::status, Mode::history})) return run_status(config, options);
  if (mode == Mode::check_cluster) return checks::run_check_cluster(config, options);

  Tls tls(is_daemon ? config.tls : client_tls_files(config), log);
  if (options.is({Mode::lost, Mode::found})) return run_lost(config, tls, options);
  if (mode == Mode::forget_timeline) return run_forget_timeline(config, tls);
  if (options.is({Mode::drain, Mode::undrain})) return run_drain(config, tls, options);
  if (mode == Mode::once) return run_once(config, tls, options, log);
  return run_daemon(
      config, [&options] { return load_config(options); }, tls, log);
}

// A Nagios plugin has one status for all errors, and reports them on standard output.
int fail_as_plugin(const std::exception& error) {
  const checks::Plugin_Result result = checks::plugin_failure(error.what());
  std::cout << result.line << '\n';
  return result.status;
}

}  // namespace

int run(int argc, char** argv, const char* httplib_version) {
  Options options;
  try {
    options = parse_options(argc, argv);
  } catch (const Input_Error& error) {
    if (asks_for_nagios(argc, argv)) return fail_as_plugin(error);
    report_error(error.what());
    std::cerr << "Try primgr --help\n";
    return exit_usage;
  }
  const auto fail = [&](const std::exception& error, int status) {
    return options.nagios ? fail_as_plugin(error) : report_error(error.what(), status);
  };
  try {
    const int status = run_command(options, httplib_version);
    flush_output();
    return status;
  } catch (const Input_Error& error) {
    return fail(error, exit_config);
  } catch (const std::exception& error) {  // std::system_error for threads, or std::bad_alloc
    return fail(error, exit_unavailable);
  }
}

}  // namespace primgr
