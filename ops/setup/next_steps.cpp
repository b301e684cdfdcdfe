#include "ops/setup/next_steps.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "cluster/advice/routing.hpp"
#include "cluster/advice/time_limits.hpp"
#include "config/timing.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/timing_choice.hpp"

namespace primgr::ops {

namespace {

void add_other_nodes(const Inputs& inputs, Plan& plan) {
  plan.begin("other-nodes");
  Task task{.description = "Install primgr on the other nodes, in any order.",
            .commands = {command_for_other_nodes(inputs)}};
  for (const Peer_Daemon& peer : inputs.ask_peers()) {
    if (peer.kind == Peer_Daemon::Kind::absent) task.nodes.push_back(peer.name);
  }
  if (!task.nodes.empty()) plan.add(std::move(task));
  if (const std::string silence = describe_silence(inputs); !silence.empty())
    plan.note("Warning: " + silence + ".");
}

std::string describe_price(const Timing& timing) {
  if (is_same_timing(timing, default_timing))
    return "Sessions can then be closed if the primary's host is silent for half a second.";
  const std::string price =
      "a failover after a crash stops writes for at least " + print_duration(timing.check_delay) +
      ", and after the loss of a host for " + print_duration(timing.vote_lease) + ".";
  return is_same_timing(timing, tolerant_timing)
             ? "Sessions survive 5s of silence from a host, but " + price
             : "With it, " + price;
}

// Those of the findings of --status that repmgr's quickstart leaves, by the same facts.
Strings find_missing_settings(const Inputs& inputs) {
  const Host& host = inputs.host;
  const Repmgr_Conf& conf = host.repmgr.conf;
  Strings missing;
  if (conf.value("failover") != "automatic" || inputs.is_witness()) return missing;
  const bool finds_pg_ctl = std::ranges::any_of(
      conf.paths_of("pg_ctl"),
      [&](const std::string& path) { return host.file(host.postgres.owner, path).exists; });
  if (conf.follows_with_pg_ctl() && !finds_pg_ctl) missing.emplace_back("pg_bindir");
  if (lacks_time_limits(conninfo_host(host.row()->conninfo)))
    missing.emplace_back("timeouts in conninfo");
  return missing;
}

Url own_daemon(const Inputs& inputs) {
  const Config& config = inputs.host.agent.config;
  const std::vector<Node_Host> hosts = hosts_of(*inputs.host.row());
  const std::string host = hosts.empty() ? inputs.host.name() : hosts.front().name;
  return {.tls = !config.tls.cert.empty(), .address = {host, config.listen.port}};
}

// The nodes of a new cluster have no membership until all of them have a daemon.
bool joins_cluster(const Inputs& inputs) {
  return !inputs.has_membership &&
         std::ranges::contains(inputs.ask_peers(), Peer_Daemon::Kind::member, &Peer_Daemon::kind);
}

}  // namespace

void add_server_step(const Inputs& inputs, Plan& plan) {
  if (!inputs.host.row() || inputs.is_witness() || !joins_cluster(inputs)) return;
  const std::string& name = inputs.host.row()->name;
  plan.note("When " + name + " has joined, add it to HAProxy. On HAProxy's host, run `" +
            print_haproxy_command(own_daemon(inputs)) + "` as root, which closes no session.");
}

void add_next_steps(const Inputs& inputs, const Timing& timing, Plan& plan) {
  const Host& host = inputs.host;
  add_other_nodes(inputs, plan);
  if (has_action(plan, "program") && !host.agent.other_units.empty()) {
    plan.note(
        "Run --install with the --config of each other cluster too, or its daemon keeps running "
        "the previous program: " +
        joined(host.agent.other_units) + ".");
  }
  const bool is_new = has_action(plan, "timing") || has_task(plan, "timing");
  plan.note(host.name() + (is_new ? " gets " : " has ") + describe_timing(timing) + ". " +
            describe_price(timing));
  add_server_step(inputs, plan);
  if (!inputs.has_membership && !joins_cluster(inputs)) {
    plan.note("When every node has primgr, copy the program to HAProxy's host, and run `" +
              print_haproxy_command(own_daemon(inputs)) + "` there as root.");
  }
  std::string check =
      "`" + quote_command(host.primgr_command({"--status"})) +
      (inputs.has_two_voters() ? "` cannot say HEALTHY until there is a third voter."
                               : "` must end in HEALTHY, with the votes of all nodes.");
  if (const Strings missing = find_missing_settings(inputs); !missing.empty()) {
    check += " It will report DEGRADED, with the steps, until you give repmgr " +
             joined(missing, " and ") + ".";
  }
  plan.note(check);
}

}  // namespace primgr::ops
