#include "cli/installation_probes.hpp"

#include <filesystem>
#include <future>
#include <nlohmann/json.hpp>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cli/check_config.hpp"
#include "cli/client.hpp"
#include "cli/state_access.hpp"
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
  const auto document = parse_node_document(peer.name, reply);
  if (!document) return result(Peer_Kind::unclear, document.error());
  const Node_Status status = read_node_status(peer, *document);
  lists::Scope scope;
  if (!status.votes_for_cluster()) scope.site = peer.site;
  const auto lists = read_lists_reply(get(print_question({peer, Lists_Question{scope}})));
  if (lists && !lists->served.held.current.number)
    return result(status.is(State::down) ? Peer_Kind::absent : Peer_Kind::new_daemon);
  if (!status.timing) return result(Peer_Kind::unclear, "it does not report its timing");
  if (!lists) return result(Peer_Kind::unclear, "its response to /lists is not valid");
  return {.name = peer.name, .kind = Peer_Kind::member, .timing = *status.timing};
}

ops::Strings encode_timing(const Timing& timing) {
  return {print_milliseconds(timing.vote_lease), print_milliseconds(timing.check_delay),
          print_milliseconds(timing.switchover_delay)};
}

// From the first three values.
Timing decode_timing(const ops::Strings& values) {
  const auto time = [&](std::size_t index) {
    return 1ms * whole_number(values.at(index)).value_or(0);
  };
  return {{time(0), time(1)}, time(2)};
}

ops::Strings encode_peer(const ops::Peer_Daemon& peer) {
  ops::Strings values = encode_timing(peer.timing);
  values.insert(values.end(), {std::to_string(static_cast<int>(peer.kind)), peer.why});
  return values;
}

ops::Peer_Daemon decode_peer(const std::string& name, const ops::Call_Result& result) {
  const ops::Strings& values = result.values;
  if (values.size() != 5) return {.name = name, .kind = Peer_Kind::unclear, .why = result.error};
  return {.name = name,
          .kind = static_cast<Peer_Kind>(whole_number(values[3]).value_or(0)),
          .timing = decode_timing(values),
          .why = values[4]};
}

// Runs in the child.
Own_Daemon ask_local_daemon(const Config& config) {
  const Stderr_Log log(Log_Level::error, Log_Format::text);
  const Tls tls(client_tls_files(config), log);
  return ask_own_node(config, tls);
}

// What `read` takes from the status of this host's daemon, in a child. Empty: it does not answer.
ops::Strings read_own_status(const ops::Host& host,
                             const std::function<ops::Strings(const Node_Status&)>& read) {
  const auto ask = [&] {
    const Own_Daemon daemon = ask_local_daemon(host.agent.config);
    return daemon.node.is_null() ? ops::Strings() : read(read_node_status({}, daemon.node));
  };
  return ops::call_all({{find_asking_user(host), ask}}).front().values;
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

std::optional<Timing> ask_own_timing(const ops::Host& host) {
  if (!host.agent.unit.active) return std::nullopt;
  const ops::Strings values = read_own_status(host, [](const Node_Status& status) {
    return status.timing ? encode_timing(*status.timing) : ops::Strings();
  });
  return values.size() == 3 ? std::optional(decode_timing(values)) : std::nullopt;
}

std::string describe_traffic_at_stake(const ops::Host& host) {
  const ops::Strings consequence = read_own_status(host, [](const Node_Status& status) {
    if (!status.is_checked()) return ops::Strings();
    return ops::Strings{
        status.is_primary()
            ? "all writes through it stop, because this is the primary"
            : "it sends no clients here, and all writes stop if the primary needs this vote"};
  });
  if (consequence.empty()) return {};
  return "Warning: a load balancer checks " + host.name() + ". Without primgr, " +
         consequence.front() +
         ". To avoid that, reconfigure it first, as \"Remove\" in the manual's setup.md describes.";
}

void require_daemon_can_start(const ops::Host& host) {
  const ops::Agent& agent = host.agent;
  const ops::User user = find_asking_user(host);
  const auto check = [&] {
    const Stderr_Log log(Log_Level::error, Log_Format::text);
    check_named_files(read_config(agent.config.file), log);
  };
  with_context("for the user " + user.name + ": ", [&] { ops::do_as(user, check); });
  const int port = agent.config.listen.port;
  // Without systemd, nothing tells this cluster's daemon from another process.
  const bool may_be_own = agent.unit.active || agent.unit.main_pid != 0 || !host.has_systemd;
  if (may_be_own || find_listeners(port).empty()) return;
  throw std::runtime_error(
      formatted("another process listens on port {}. Find it with `ss -ltnp 'sport = :{}'` and "
                "stop it, or set listen and peer_port in {} on every node",
                port, port, agent.config_path));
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
