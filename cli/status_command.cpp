#include "cli/status_command.hpp"

#include <signal.h>
#include <unistd.h>

#include <iostream>
#include <thread>

#include "cli/client.hpp"
#include "cli/output.hpp"
#include "cli/status.hpp"
#include "cli/status_plugin.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

namespace {

// What to do if the daemon of this host does not answer.
std::string restart_step(Config config) {
  char host[256] = {};
  gethostname(host, sizeof host - 1);
  try {
    complete_node_name(config, ops::read_repmgr_conf_as_owner);
  } catch (const std::exception&) {
    config.node.node_name = host;  // this user may not read repmgr.conf
  }
  const std::string unit = ops::find_agent_unit(config.file);
  const ops::Unit found = ops::inspect_unit(unit);
  if (config.lacks_repmgr_conf && config.file.empty() && !found.exists) {
    return "\nprimgr runs on the database hosts. Ask one of them:\n"
           "    primgr --status --url http://HOST:5999\n";
  }
  const std::string node = is_plain_name(config.node.node_name) ? config.node.node_name : host;
  if (ops::has_systemd() && !found.exists && !found.is_unknown) {
    return "\nNext step: This host is not set up. Install primgr's service, as the README "
           "describes.\n";
  }
  return "\nNext step: Restart primgr on this host.\n    " +
         with_prompt("root", node, "systemctl restart " + unit) + "\n";
}

int answer_nagios(const Cluster_Reply& reply) {
  const checks::Plugin_Result result =
      reply.cluster ? rate_for_nagios(*reply.cluster) : checks::plugin_failure(reply.problem);
  std::cout << result.line << '\n';
  return result.status;
}

}  // namespace

int run_status(const Config& config, const Options& options) {
  const bool history = options.mode == Options::Mode::history, terminal = isatty(STDOUT_FILENO);
  const Cluster_Request request = cluster_request(config, options.url);
  if (options.nagios) return answer_nagios(fetch_cluster(config, request));
  // main() ignores SIGHUP, but this command must end when its terminal closes.
  if (options.watch) signal(SIGHUP, SIG_DFL);
  for (;; std::this_thread::sleep_for(2s)) {
    const auto [cluster, text, problem, is_too_old] = fetch_cluster(config, request);
    if (options.watch && terminal && !options.json) std::cout << "\x1b[H\x1b[J";
    int status = history || (cluster && !cluster->real_primary.empty()) ? 0 : 2;
    if (!cluster) {
      status = report_error(problem);
      if (request.is_own && !is_too_old && !options.json) std::cout << restart_step(config);
    } else if (options.json) {
      std::cout << printable_json(text) << '\n';
    } else {
      const Terminal output = find_terminal(STDOUT_FILENO);  // it may have been resized
      std::cout << (history ? print_changes(*cluster, output) : print_status(*cluster, output));
    }
    if (!options.watch) return status;
    if (!terminal && !options.json) std::cout << '\n';
    flush_output();
  }
}

}  // namespace primgr
