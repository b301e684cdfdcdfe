#include "cli/once.hpp"

#include <cstdlib>
#include <iostream>
#include <nlohmann/json.hpp>
#include <optional>

#include "cli/client.hpp"
#include "cli/output.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/reports/node_status.hpp"
#include "daemon/api/endpoints.hpp"
#include "daemon/run/daemon.hpp"
#include "node/database/conninfo.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

namespace {

// The answer of the daemon of this host to --once. The daemon holds the votes, and may still know
// the nodes that it read before the database went down. None if there is no daemon, or if it is the
// daemon of another node.
std::optional<Answer> ask_own_daemon(const Own_Daemon& daemon, const Config& config, const Tls& tls,
                                     const Stderr_Log& log, const std::string& subject) {
  const std::optional<State> state = parse_state(text_at(daemon.node, "state"));
  log(Log_Level::info, state ? "the daemon of this host answers: " + text_at(daemon.node, "reason")
                             : "no daemon answers on this host: " + daemon.why);
  if (!state) return std::nullopt;
  if (subject == "state") return Answer{0, state_answer(*state).body};
  if (subject == "primary") {
    const Json& primary = at(daemon.node, "primary");
    if (primary.is_string()) return Answer{200, dump(name_body("Primary", primary))};
    return Answer{503, state_answer(*state == State::down ? State::down : State::unknown).body};
  }
  const Http_Reply reply =
      ask_daemon(tls, own_daemon_url(config), true, "/realPrimary", answer_limit);
  const Json answer = parse_json(reply.body, 2);
  const bool is_valid = reply.status == 200 ? at(answer, "realPrimary").is_string()
                                            : answer.is_object() && answer.contains("realPrimary");
  return is_valid ? std::optional(Answer{reply.status, reply.body}) : std::nullopt;
}

// The answer to --once from this process's own look at the database.
Answer look(Repmgr_Node& node, const std::string& subject, const Port_Guess& port) {
  if (subject == "state") return get_reported_state(node);
  if (subject == "primary") return get_reported_primary(node, {});
  return get_reported_real_primary(node, port);
}

bool is_unknown(const Answer& answer) {
  return text_at(parse_json(answer.body, 3), "state") == to_string(State::unknown);
}

bool is_down(const Answer& answer) {
  return text_at(parse_json(answer.body, 3), "state") == to_string(State::down);
}

// Prints on standard error why the answer is Unknown, since a script then skips its work. The usual
// reason is that the daemons of the other nodes do not answer. `doubted_port`: as
// Guesses::peer_port.
void explain_unknown(const Answer& answer, const std::string& subject, const Report& report,
                     bool is_witness, int doubted_port) {
  if (!is_unknown(answer)) return;
  if (subject == "primary" || (subject == "state" && is_witness)) return;
  if (doubted_port != 0) report_error(describe_port_guess(doubted_port));
  if (subject == "state") {
    report_error(describe_decision(report) + describe_checks(report.lists));
    return;
  }
  std::string reason = "no node reports the state Primary";
  for (const auto& [name, why] : report.unanswered)
    reason += "; primgr on " + name + " does not answer (" + why + ")";
  report_error(reason);
}

// Prints on standard error why the server is up but did not return the information: a permission, a
// role or a password is missing. Prints nothing if the server is down. Returns whether it printed.
bool explain_refusal(const Repmgr_Node& node, const std::string& conninfo) {
  const Report report = node.get_report();
  const bool refused = report.decision.state == State::down && is_server_up(conninfo);
  const bool unreadable =
      report.decision.state == State::unknown && !node.get_real_primary().nodes_known;
  if (!refused && !unreadable) return false;
  report_error((refused ? "the server is up, but primgr cannot query it: " : "") +
               report.decision.reason);
  return true;
}

// Prints on standard error that Down or Unknown may be due to a guess of the server or of the name.
void explain_own_guess(const Answer& answer, const Config& config) {
  if (config.name_doubt.empty() || config.found_repmgr_conf) return;
  if (!is_unknown(answer) && (!is_down(answer) || config.has_conninfo)) return;
  report_error("no daemon answers on this host, so this answer rests on a guess (" +
               config.name_doubt + "): start primgr, or " +
               (config.lacks_repmgr_conf ? "set repmgr_conf" : "run this command as root"));
}

// Prints an answer to --once as one word, or as JSON. Returns the exit status.
int print_once(const Answer& answer, const Options& options) {
  const Json body = parse_json(answer.body, 3);
  std::string word;
  for (const char* key : {"node", "Primary", "realPrimary", "state"}) {
    if (word.empty()) word = text_at(body, key);
  }
  if (word.empty()) word = "Unknown";  // several nodes claim to be Primary
  std::cout << (options.json ? answer.body : word) << '\n';
  if (options.subject == "state") return static_cast<int>(parse_state(word).value());
  return answer.status == 200 ? 0 : word == "Down" ? 3 : 2;
}

}  // namespace

int run_once(Config config, const Tls& tls, const Options& options, const Stderr_Log& log) {
  const Own_Daemon daemon = ask_own_node(config, tls);
  if (const auto answer = ask_own_daemon(daemon, config, tls, log, options.subject)) {
    const Node_Status status = read_node_status({}, daemon.node);
    // The daemon's reason for its state has the guess already.
    explain_unknown(*answer, options.subject, status, text_at(daemon.node, "role") == "witness",
                    options.subject == "state" ? 0 : status.guesses.peer_port);
    const bool has_guessed_server = !status.guesses.conninfo.empty();
    if (is_down(*answer) && has_guessed_server && find_failed_guess(status) != Guess::none)
      report_error(status.decision.reason + "; primgr --status has the next step");
    return print_once(*answer, options);
  }
  const std::string unreadable_key = describe_unreadable_key(config);
  const std::string no_daemon = "no daemon answers on this host" +
                                (unreadable_key.empty() ? "" : " (" + unreadable_key + ")");
  with_context(no_daemon + ", and this process cannot query the database: ",
               [&] { complete_node_name(config, ops::read_repmgr_conf_as_owner); });
  config.node.asks_for_votes = false;
  Connected_Node connected(config, tls, log);
  connected.node.run([&] { return connected.node.settled(options.subject == "real-primary"); });
  const Port_Guess port{config.peers, config.listen.port};
  const Answer answer = look(connected.node, options.subject, port);
  const bool is_refused = explain_refusal(connected.node, config.node.conninfo);
  if (!unreadable_key.empty()) {
    // No other node could be asked, so the missing votes say nothing about the quorum.
    if (is_refused || is_unknown(answer)) report_error(unreadable_key);
  } else if (!is_refused) {
    const Report report = connected.node.get_report();
    explain_unknown(answer, options.subject, report, report.self && report.self->type == "witness",
                    port.is_in_doubt(connected.node) ? config.peers.port : 0);
  }
  explain_own_guess(answer, config);
  const int status = print_once(answer, options);
  flush_output();
  // The answer is final. A normal exit would wait for peers that have not answered.
  std::_Exit(status);
}

}  // namespace primgr
