#include "cli/installation_probes.hpp"

#include <filesystem>
#include <future>
#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "cli/check_config.hpp"
#include "cli/client.hpp"
#include "cli/state_access.hpp"
#include "config/timing.hpp"
#include "daemon/api/node_document.hpp"
#include "daemon/state/state_directory.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr {

namespace {

using Peer_Kind = ops::Peer_Daemon::Kind;

// A daemon that is starting answers when it has queried its server once, within db_timeout.
constexpr Time peer_request_limit = 6s;

// Before --setup, a new host has no user primgr.
ops::User find_asking_user(const ops::Host& host) {
  return host.agent.daemon_user.value_or(host.postgres.owner);
}

// Runs in the child.
ops::Peer_Daemon ask_peer_daemon(const ops::Agent& agent, const Node& peer) {
  const Stderr_Log log(Log_Level::error, Log_Format::text);
  const Tls tls(client_tls_files(agent.config), log);
  Peer_Addresses addresses = agent.config.peers;
  addresses.port = ops::planned_peer_port(agent);
  const std::unique_ptr<Http_Client> client = make_http_client(addresses, tls);
  const auto get = [&](const std::string& target) {
    const auto reply = std::make_shared<std::promise<Http_Reply>>();
    client->get(peer, target, peer_request_limit,
                [reply](Http_Reply received) { reply->set_value(std::move(received)); });
    return reply->get_future().get();
  };
  const auto result = [&](Peer_Kind kind, const std::string& why = {}) {
    return ops::Peer_Daemon{.name = peer.name, .kind = kind, .why = why};
  };

  const Http_Reply reply = get("/node?history=0");
  if (reply.error.cause() == Cause::refused) return result(Peer_Kind::absent);
  if (reply.status == 0 && !reply.something_answers) return result(Peer_Kind::silent, reply.error);
  Reason why;
  const Json document = parse_node_document(peer.name, reply, why);
  if (document.is_null()) return result(Peer_Kind::unclear, why);
  const Node_Status status = read_node_status(peer, document);
  lists::Scope scope;
  if (!status.votes_for_cluster()) scope.site = peer.site;
  const auto lists = read_lists_reply(get(print_question({peer, Lists_Question{scope}})));
  if (lists && !lists->served.held.current.number)
    return result(status.is(State::down) ? Peer_Kind::absent : Peer_Kind::new_daemon);
  if (!status.timing) return result(Peer_Kind::unclear, "it runs a version before 2.12.0");
  if (!lists) return result(Peer_Kind::unclear, "its response to /lists is not valid");
  return {.name = peer.name, .kind = Peer_Kind::member, .timing = *status.timing};
}

ops::Strings encode_peer(const ops::Peer_Daemon& peer) {
  return {std::to_string(static_cast<int>(peer.kind)), peer.why,
          print_milliseconds(peer.timing.vote_lease), print_milliseconds(peer.timing.check_delay),
          print_milliseconds(peer.timing.switchover_delay)};
}

ops::Peer_Daemon decode_peer(const std::string& name, const ops::Call_Result& result) {
  const ops::Strings& values = result.values;
  if (values.size() != 5) return {.name = name, .kind = Peer_Kind::unclear, .why = result.error};
  const auto time = [&](std::size_t index) {
    return 1ms * whole_number(values[index]).value_or(0);
  };
  return {.name = name,
          .kind = static_cast<Peer_Kind>(whole_number(values[0]).value_or(0)),
          .timing = {{time(2), time(3)}, time(4)},
          .why = values[1]};
}

// Runs in the child.
Own_Daemon ask_local_daemon(const Config& config) {
  const Stderr_Log log(Log_Level::error, Log_Format::text);
  const Tls tls(client_tls_files(config), log);
  return ask_own_node(config, tls);
}

// As when the example configuration was copied over the file. A file that sets another timing is
// not refused, because an interrupted --install leaves one.
void require_timing_is_not_lost(const ops::Host& host) {
  const ops::Agent& agent = host.agent;
  if (!agent.unit.active || !is_same_timing(agent.config.node.timing(), default_timing)) return;
  const auto find_lost_lines = [&]() -> ops::Strings {
    const Own_Daemon daemon = ask_local_daemon(agent.config);
    if (daemon.node.is_null()) return {};
    const Timing running = read_node_status({}, daemon.node).timing.value_or(default_timing);
    if (is_same_timing(running, default_timing)) return {};
    return {"`vote_lease = " + print_duration(running.vote_lease) + "`",
            "`check_delay = " + print_duration(running.check_delay) + "`",
            "`switchover_delay = " + print_duration(running.switchover_delay) + "`"};
  };
  const ops::Strings lines = ops::call_as(find_asking_user(host), find_lost_lines);
  if (lines.empty()) return;
  throw Input_Error(
      agent.config_path +
      " lacks the timing with which primgr runs, so a restart could stop writes. Set " +
      listed(lines) +
      " there, or follow \"Change the timing\" in the manual's "
      "loadbalancer.md");
}

}  // namespace

bool has_stored_membership(const ops::Agent& agent) {
  std::error_code is_hidden;
  return std::filesystem::exists(agent.state_directory() + "/" + voters_file, is_hidden) ||
         is_hidden;
}

std::vector<ops::Peer_Daemon> ask_peer_daemons(const ops::Host& host) {
  std::vector<Node> others;
  for (const ops::Registered_Node& node : host.postgres.database->nodes) {
    if (&node != host.row()) others.push_back(node);
  }
  std::vector<ops::Call> calls;
  calls.reserve(others.size());
  for (const Node& node : others) {
    calls.push_back(
        {find_asking_user(host), [&] { return encode_peer(ask_peer_daemon(host.agent, node)); }});
  }
  std::vector<ops::Peer_Daemon> peers;
  for (const ops::Call_Result& result : ops::call_all(calls, 3 * peer_request_limit))
    peers.push_back(decode_peer(others.at(peers.size()).name, result));
  return peers;
}

void require_daemon_can_start(const ops::Host& host) {
  const ops::Agent& agent = host.agent;
  const ops::User user = find_asking_user(host);
  const auto check = [&] {
    const Stderr_Log log(Log_Level::error, Log_Format::text);
    check_named_files(read_config(agent.config.file), log);
  };
  with_context("for the user " + user.name + ": ", [&] { ops::do_as(user, check); });
  require_timing_is_not_lost(host);
  const int port = agent.config.listen.port;
  // Without systemd, nothing tells this cluster's daemon from another process.
  const bool may_be_own = agent.unit.active || agent.unit.main_pid != 0 || !host.has_systemd;
  if (may_be_own || find_listeners(port).empty()) return;
  throw std::runtime_error("another process listens on port " + std::to_string(port) +
                           ". Find it with `ss -ltnp 'sport = :" + std::to_string(port) +
                           "'` and stop it, or set listen and peer_port in " + agent.config_path +
                           " on every node");
}

void report_own_daemon(const ops::Host& host, ops::Plan& plan) {
  if (ops::has_task(plan, "service")) return;  // nothing has started it
  const auto find_fault = [&] {
    const Own_Daemon daemon = ask_local_daemon(host.agent.config);
    if (daemon.node.is_null()) return ops::Strings{daemon.why};
    const Node_Status status = read_node_status({}, daemon.node);
    return status.is(State::down) ? ops::Strings{status.decision.reason} : ops::Strings();
  };
  ops::Strings fault;
  const auto works = [&] {
    return (fault = ops::call_as(find_asking_user(host), find_fault)).empty();
  };
  if (ops::holds_within(peer_request_limit, works)) return;
  plan.begin("service");
  plan.add(
      ops::Task{.description = "primgr does not work here yet. This command gives the next step.",
                .commands = {{"root", ops::quote_command(host.primgr_command({"--status"}))}},
                .output = fault.front()});
}

}  // namespace primgr
