#include "cli/commands.hpp"

#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <iostream>
#include <nlohmann/json.hpp>
#include <thread>

#include "cli/check_cluster.hpp"
#include "cli/check_config.hpp"
#include "cli/client.hpp"
#include "cli/notes.hpp"
#include "cli/once.hpp"
#include "cli/output.hpp"
#include "cli/repair.hpp"
#include "cli/setup.hpp"
#include "cli/status.hpp"
#include "daemon/run/daemon.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

using Mode = Options::Mode;

// ---- --look

// Reads no file except the configuration, because repmgr's user may not be allowed to read the TLS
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

// ---- --status, --history and --check-cluster

// The daemon that a command asks for /cluster: that of this host, or that of --url.
struct Asked_Daemon {
  Asked_Daemon(const Config& config, const Options& options, const Stderr_Log& log)
      : own(options.url.empty()),
        url(own ? own_daemon_url(config) : parse_url(options.url)),
        tls(url.tls ? config.tls : Tls_Files(), log) {}

  // Returns why there is no answer; empty: there is one, in `text`, and parsed in `cluster`.
  std::string ask() {
    // It may wait for its peers.
    const Http_Reply reply = ask_daemon(tls, url, own, "/cluster", 15s);
    text = reply.body;
    cluster = parse_json(text, 9);
    if (reply.status != 0 && at(cluster, "sites").is_array()) return {};
    return std::string("no answer to /cluster from ") + (url.tls ? "https://" : "http://") +
           print_address(url.address) + ": " +
           (reply.status == 0     ? reply.error
            : reply.status == 200 ? Reason("not an answer of primgr")
                                  : Reason("HTTP status " + std::to_string(reply.status))) +
           (own ? " (--url asks another node)" : "");
  }

  const bool own;
  const Url url;
  const Tls tls;
  std::string text;
  Json cluster;
};

// The answer of this host's daemon to /cluster. Null: there is none.
Json ask_own_cluster(const Config& config) try {
  const Stderr_Log silent(Log_Level::none);
  Asked_Daemon daemon(config, Options(), silent);
  return daemon.ask().empty() ? daemon.cluster : Json();
} catch (const Input_Error&) {
  return nullptr;  // its TLS files cannot be used
}

// What to do if the daemon of this host does not answer.
std::string restart_step(Config config) {
  char host[256] = {};
  gethostname(host, sizeof host - 1);
  try {
    complete_node_name(config);
  } catch (const std::exception&) {
    config.node.node_name = host;  // this user may not read repmgr.conf
    config.found_repmgr_conf = true;
  }
  if (!config.found_repmgr_conf && config.file.empty()) {
    return "\nprimgr runs on the database hosts. Ask one of them:\n"
           "    primgr --status --url http://HOST:5999\n";
  }
  return "\nNext step: Restart primgr on this host.\n    root@" + config.node.node_name +
         "# systemctl restart primgr\n";
}

// With --watch, repeats it every 2 s.
int run_status(const Config& config, const Options& options, const Stderr_Log& log) {
  const bool history = options.mode == Mode::history, terminal = isatty(STDOUT_FILENO);
  Asked_Daemon daemon(config, options, log);
  // main() ignores SIGHUP, but this command must end when its terminal closes.
  if (options.watch) signal(SIGHUP, SIG_DFL);
  for (;; std::this_thread::sleep_for(2s)) {
    const std::string problem = daemon.ask();
    if (options.watch && terminal && !options.json) std::cout << "\x1b[H\x1b[J";
    int status = history || at(daemon.cluster, "realPrimary").is_string() ? 0 : 2;
    if (!problem.empty()) {
      status = report_error(problem);
      if (daemon.own && !options.json) std::cout << restart_step(config);
    } else if (options.json) {
      std::cout << printable_json(daemon.text) << '\n';
    } else {
      const Terminal output = find_terminal(STDOUT_FILENO);  // it may have been resized
      std::cout << (history ? print_changes(daemon.cluster, output)
                            : print_status(daemon.cluster, output));
    }
    if (!options.watch) return status;
    if (!terminal && !options.json) std::cout << '\n';
    flush_output();
  }
}

int run_check_cluster(const Config& config, const Options& options, const Stderr_Log& log) {
  Asked_Daemon daemon(config, options, log);
  const auto ask = [&] {
    if (const std::string problem = daemon.ask(); !problem.empty())
      throw std::runtime_error(problem);
    return daemon.cluster;
  };
  return checks::run_check_cluster(options, ask, find_terminal(STDOUT_FILENO).colour);
}

// ---- all commands

// Throws Input_Error if the status is to be exit_config.
int run_command(const Options& options, const char* httplib_version) {
  const Mode mode = options.mode;
  if (mode == Mode::setup) return run_setup(options, ask_own_cluster);
  if (mode == Mode::look) return run_look(options);
  if (mode == Mode::help) return print_result(usage);
  if (mode == Mode::repair) return run_repair(options);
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
  if (options.is({Mode::status, Mode::history})) return run_status(config, options, log);
  if (mode == Mode::check_cluster) return run_check_cluster(config, options, log);

  // The daemon requires a certificate of a client only if it has tls_ca. So a command of a user who
  // may not read the key sends none.
  const bool has_key = is_daemon || access(config.tls.key.c_str(), R_OK) == 0;
  Tls tls(has_key ? config.tls : Tls_Files(), log);
  if (options.is({Mode::lost, Mode::found})) return run_lost(config, tls, options);
  if (mode == Mode::forget_timeline) return run_forget_timeline(config, tls);
  if (options.is({Mode::drain, Mode::undrain})) return run_drain(config, tls, options);
  if (mode == Mode::once) return run_once(config, tls, options, log);
  return run_daemon(
      config, [&options] { return load_config(options); }, tls, log);
}

}  // namespace

int run(int argc, char** argv, const char* httplib_version) {
  Options options;
  try {
    options = parse_options(argc, argv);
  } catch (const Input_Error& error) {
    report_error(error.what());
    std::cerr << "Try primgr --help\n";
    return exit_usage;
  }
  // A Nagios plugin has one status for all errors, and reports them on standard output.
  const auto fail = [&](const std::exception& error, int status) {
    if (!options.nagios) return report_error(error.what(), status);
    const checks::Plugin_Result result = checks::plugin_failure(error.what());
    std::cout << result.line << '\n';
    return result.status;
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
