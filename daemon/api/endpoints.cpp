#include "daemon/api/endpoints.hpp"

#include <openssl/evp.h>
#include <strings.h>

#include <algorithm>
#include <charconv>
#include <iterator>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "daemon/api/haproxy_endpoint.hpp"
#include "daemon/api/host_notes.hpp"
#include "daemon/api/metrics.hpp"
#include "daemon/hook/change_hook.hpp"
#include "node/rules/reads.hpp"

namespace primgr {

struct Endpoints::Endpoint {
  std::string_view path;
  Answer (Endpoints::*get)(const Request&);
  std::optional<Check_For> check;  // none: people, monitoring or other nodes ask it
  // For reads():
  bool or_primary = false;          // 200 on the Primary too
  std::string_view synchrony = {};  // the Sync_Report::sync that a standby must have; empty: any
};

namespace {

// The body of an answer without a state.
std::string error_body(const std::string& error) {
  return dump({{"error", error}});
}

// The limit that `lag` sets, in bytes; none if it is empty, as in Patroni. Patroni also takes no
// limit from 10mb, 10M or 16MiB, so there are checks with these. They get the limit that they mean.
std::optional<Lsn> read_lag(const std::string& value) {
  if (value.empty()) return std::nullopt;
  const std::size_t end = std::min(value.find_first_not_of("0123456789."), value.size());
  const std::string number = value.substr(0, end), unit(trimmed(value.substr(end)));
  for (const std::string prefix : {"k", "M", "G", "T"}) {
    for (const char* rest : {"", "B", "iB"}) {
      if (strcasecmp(unit.c_str(), (prefix + rest).c_str()) == 0) {
        return parse_size(number + prefix + "B");
      }
    }
  }
  return parse_size(value);
}

// Why a standby with this lag is not to be read from; empty: it is. `max_bytes`: how many bytes of
// WAL it may have to replay. `max_delay`: how old the oldest of them may be. `mode=write` is for
// /readiness alone, as in Patroni: there WAL that was received need not be replayed.
std::string read_problem(const Lag& lag, const Request& request, std::optional<Lsn> max_bytes,
                         std::optional<Time> max_delay, Time recent, Time vote_lease) {
  const std::string wanted = param(request.params, "replication_state");
  const std::string is = lag.streaming ? "streaming" : "in archive recovery";  // Patroni's words
  if (lag.known && !wanted.empty() && wanted != is) return "it is " + is + ", not " + wanted;
  if (max_bytes && request.path == "/readiness" && param(request.params, "mode") == "write") {
    if (!lag.receive) return lag.problem;
    if (*lag.receive > *max_bytes) {
      return "it has " + std::to_string(*lag.receive) + " bytes of WAL to receive, more than " +
             std::to_string(*max_bytes);
    }
    max_bytes.reset();
  }
  return lag_problem(lag, max_bytes, max_delay, recent, vote_lease);
}

// The page for browsers, web/page.html.
constexpr std::string_view page =
#include "page.html.inc"
    ;

}  // namespace

// All endpoints. /state comes first, because it is requested most. A test compares these lines with
// doc/http.md.
constexpr Endpoints::Endpoint Endpoints::table[] = {
    {"/state", &Endpoints::call<get_reported_state>, Check_For::writes},
    {"/", &Endpoints::root, Check_For::writes},
    {"/primary", &Endpoints::primary, Check_For::writes},
    {"/leader", &Endpoints::in<State::primary>, Check_For::writes},
    {"/read-write", &Endpoints::in<State::primary>, Check_For::writes},
    {"/master", &Endpoints::in<State::primary>, Check_For::writes},
    {"/realPrimary", &Endpoints::real_primary, {}},
    {"/replica", &Endpoints::reads, Check_For::reads},
    {"/standby", &Endpoints::standby, Check_For::reads},
    {"/read-only", &Endpoints::reads, Check_For::reads, true},
    {"/readiness", &Endpoints::reads, Check_For::reads, true},
    {"/sync", &Endpoints::reads, Check_For::reads, false, "sync"},
    {"/synchronous", &Endpoints::reads, Check_For::reads, false, "sync"},
    {"/read-only-sync", &Endpoints::reads, Check_For::reads, true, "sync"},
    {"/read-only-synchronous", &Endpoints::reads, Check_For::reads, true, "sync"},
    {"/quorum", &Endpoints::reads, Check_For::reads, false, "quorum"},
    {"/read-only-quorum", &Endpoints::reads, Check_For::reads, true, "quorum"},
    {"/async", &Endpoints::reads, Check_For::reads, false, "async"},
    {"/asynchronous", &Endpoints::reads, Check_For::reads, false, "async"},
    {"/lists", &Endpoints::call<get_lists>, {}},
    {"/health", &Endpoints::in<State::primary, State::standby, State::unknown>, Check_For::neither},
    {"/liveness", &Endpoints::liveness, Check_For::neither},
    {"/node", &Endpoints::node, {}},
    {"/cluster", &Endpoints::cluster, {}},
    {"/metrics", &Endpoints::metrics, {}},
    {"/haproxy.cfg", &Endpoints::haproxy, {}},
};

Answer get_reported_state(const Repmgr_Node& node, const Params& params) {
  if (!params.contains("node")) return state_answer(node.get_state());
  const State_Report report = node.read(&Core::state_report);
  const std::string name = node.name();
  return is_state_question(params, name) ? state_answer(report)
                                         : state_answer(report.state, report.id, name);
}

Answer get_reported_primary(Repmgr_Node& node, const Params& params) {
  const auto asked = read_primary_question(params, node.name());
  const auto* vote = std::get_if<Vote_Question>(&asked);
  const auto* handed_back = std::get_if<Handed_Back>(&asked);
  Ballot ballot;  // names no node if the question is not valid, or for another node
  if (handed_back) node.end_promise(*handed_back);
  if (vote && !vote->candidate.empty()) {
    ballot = node.grant_vote(*vote);
  } else if (vote && params.contains("voter")) {
    ballot.names = node.read([](const Core& core, Now now) {
      const Node* supported = core.supported_primary(now);
      return supported ? supported->name : std::string();
    });
  } else if (vote || handed_back) {
    ballot.names = node.get_primary().value_or("");
  }
  return primary_answer(ballot, node.get_state() == State::down);
}

Answer get_lists(const Repmgr_Node& node, const Params& params) {
  const auto scope = read_lists_question(params, node.name());
  if (!scope)
    return {400,
            error_body("use /lists?node=NAME; the optional parameter system must be a number")};
  return lists_answer(node.read([&](const Core& core, Now) {
    return Served_Lists{core.served_lists(*scope), core.addresses()};
  }));
}

Answer get_reported_real_primary(const Repmgr_Node& node, const Port_Guess& port) {
  const bool nodes_known = node.get_real_primary().nodes_known;
  std::vector<std::string> claimants = port.believed_claimants(node);
  const bool is_one = nodes_known && claimants.size() == 1;
  std::string body = is_one ? dump(name_body("realPrimary", claimants[0])) : "";
  if (is_one && body.size() <= max_reply_size) return {200, body};
  if (!nodes_known || claimants.size() < 2) {
    return {503, dump({{"realPrimary", nullptr}, {"state", nodes_known ? "Unknown" : "Down"}})};
  }
  for (;; claimants.pop_back()) {  // as many as max_reply_size allows
    body = dump({{"realPrimary", nullptr}, {"claimants", claimants}});
    if (body.size() <= max_reply_size) return {509, body};
  }
}

Endpoints::Endpoints(const Config& config, Repmgr_Node& node, const Tls& tls, const Stderr_Log& log,
                     Http_Get peers, std::size_t max_waiting, Time least_balancer_time)
    : node_(node),
      log_(log),
      balancers_(least_balancer_time),
      process_{config, balancers_, tls},
      cluster_(node, process_, std::move(peers), log),
      waiting_for_nodes_(max_waiting),
      waiting_for_votes_(max_waiting) {}

Answer Endpoints::answer(const Request& request) {
  const std::string_view method = request.method;  // all endpoints have the same methods
  const bool allowed = method == "GET" || method == "HEAD" || method == "OPTIONS";
  const Endpoint* endpoint =
      allowed ? std::ranges::find(table, request.path, &Endpoint::path) : std::end(table);
  Answer answer;
  if (endpoint != std::end(table)) {
    answer = authenticated(*endpoint, request);
    // GET shows a name, so it is 200 on standbys, too.
    const bool shows_name = request.path == "/primary" && method == "GET";
    if (endpoint->check) {
      note_check(request, shows_name ? Check_For::neither : *endpoint->check, answer.status);
    }
  } else if (allowed) {
    answer = {404, error_body("Not Found")};
  } else if (method.empty()) {
    answer = {400, error_body("Bad Request")};
  } else {
    answer = {405, error_body("Method Not Allowed")};
    answer.headers.emplace_back("Allow", "GET, HEAD, OPTIONS");
  }
  const Mutex_Lock lock(counts_mutex_);
  ++counts_[{endpoint, answer.status}];
  return answer;
}

// Only a request for a vote and the release of a lease change anything, so all other requests are
// answered for any client. Health checks do not involve the Authenticator.
Answer Endpoints::authenticated(const Endpoint& endpoint, const Request& request) {
  const auto respond = [&] { return (this->*endpoint.get)(request); };
  const bool changes_state = request.path == "/primary" && (request.params.contains("candidate") ||
                                                            request.params.contains("handback"));
  if (request.method != "GET" || (request.authentication.empty() && !changes_state))
    return respond();
  return node_.authenticator().serve(
      {request.path, request.params, request.authentication, changes_state}, respond);
}

// Other nodes ask with a parameter that no health check has.
void Endpoints::note_check(const Request& request, Check_For purpose, int status) {
  if (request.abandoned) return;
  for (const char* key : {"node", "candidate", "voter", "name"}) {
    if (request.params.contains(key)) return;
  }
  const auto balancer = balancers_.checked(request, purpose, status, boottime());
  if (balancer && !balancer->dropped.empty())
    return log_(Log_Level::warning, describe_drop(*balancer));
  if (!balancer || !balancer->for_writes) return;
  const Report report = node_.get_report();
  const Time since = report.time_in_state - (boottime() - balancer->last_check);
  const std::string name = "load balancer " + describe_balancer(*balancer);
  log_(Log_Level::info, balancer->state->is_used()
                            ? formatted("{} sends writes here, {} ms after this node became {}",
                                        name, print_milliseconds(std::max(since, Time::zero())),
                                        to_string(report.decision.state))
                            : name + " stopped sending writes here, " +
                                  print_milliseconds(*balancer->used_for) +
                                  " ms after the last 200 of this node");
}

// The page for a browser, else the body of /state. The status is that of /state in both cases,
// because HAProxy's `option httpchk` requests / unless it is configured otherwise.
Answer Endpoints::root(const Request& request) {
  Answer answer = get_reported_state(node_);
  answer.headers.emplace_back("Vary", "Accept");
  if (!request.wants_page) return answer;
  // The policy allows only the page's own style and script, by their hashes, and requests to the
  // node that served the page.
  const auto hash_of = [](const std::string& tag) {
    const auto begin = page.find("<" + tag + ">") + tag.size() + 2;
    const std::string_view text = page.substr(begin, page.find("</" + tag + ">", begin) - begin);
    unsigned char digest[EVP_MAX_MD_SIZE], base64[2 * EVP_MAX_MD_SIZE];
    unsigned size = 0;
    EVP_Digest(text.data(), text.size(), digest, &size, EVP_sha256(), nullptr);
    EVP_EncodeBlock(base64, digest, static_cast<int>(size));
    return " 'sha256-" + std::string(reinterpret_cast<const char*>(base64)) + "'";
  };
  static const std::string policy =
      "default-src 'none'; style-src" + hash_of("style") + "; script-src" + hash_of("script") +
      "; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
      "frame-ancestors 'none'";
  answer.headers.emplace_back("Content-Security-Policy", policy);
  answer.headers.emplace_back("X-Content-Type-Options", "nosniff");
  answer.headers.emplace_back("Referrer-Policy", "no-referrer");
  answer.body = page;
  answer.type = "text/html; charset=utf-8";
  return answer;
}

// Only GET shows the name, so OPTIONS and HEAD can only ask whether this node is the Primary: they
// are the checks of load balancers that were configured for Patroni. A vote blocks until its
// promise is written, and until the earlier votes are written. If too many requests wait, no vote
// is granted.
Answer Endpoints::primary(const Request& request) {
  if (request.method != "GET") return in<State::primary>(request);
  const std::string candidate = param(request.params, "candidate");
  std::optional<Wait_Limiter::Slot> slot;
  if (!candidate.empty() && !slot.emplace(waiting_for_votes_, request.client_address)) {
    return {503, state_answer(State::unknown).body};
  }
  return get_reported_primary(node_, request.params);
}

// 200 on a standby that is to be read from, and is as the row of the table says. 400 if the limits
// are not valid. Else 503 with the reason. With `disable-on-404`, that is 404 if the open sessions
// are to stay. Ignores other parameters, as Patroni does: a check that was written for it may have
// tags, for example.
Answer Endpoints::reads(const Request& request) {
  const Endpoint& endpoint = *std::ranges::find(table, request.path, &Endpoint::path);
  std::optional<Lsn> max_bytes;   // /replica?lag=16MB
  std::optional<Time> max_delay;  // /replica?delay=10s
  for (const auto& [key, value] : request.params) {
    if (key != "lag" && key != "delay") continue;
    try {
      if (request.params.count(key) > 1) throw Input_Error("the parameter is given twice");
      if (key == "lag") max_bytes = read_lag(value);
      if (key == "delay") max_delay = parse_duration(value, 0s, 24h * 365);
    } catch (const Input_Error& error) {
      return {400, error_body((key + ": " + error.what()).substr(0, max_reply_size / 2))};
    }
  }
  const State state = node_.get_state();
  Json body = {{"state", to_string(state)}};
  if (endpoint.or_primary && state == State::primary) return {200, dump(body)};
  const auto drain = node_.get_drain();
  auto [lag, max_age] = node_.read([](const Core& core, Now now) {
    return std::pair(
        core.may_serve_reads(now) ? std::optional(core.lag_at(now.time)) : std::nullopt,
        core.max_peer_age());
  });
  std::string reason;
  if (drain) {
    reason = describe_drain(*drain);
    // An operator who drains a standby and pauses its replay wants a dump or a report to finish.
    if (lag) lag->paused = Time::zero();
  } else if (!lag) {
    reason = "this node is not a standby";
  } else {
    reason =
        read_problem(*lag, request, max_bytes, max_delay, max_age, process_.config.node.vote_lease);
    body["replayLagBytes"] = or_null(lag->replay);
    body["replayLagSeconds"] = or_null(lag->delay);
    body["staleSeconds"] = or_null(lag->stale);
    body["staleBy"] = to_string(lag->rule);
    if (!endpoint.synchrony.empty()) {
      const Sync_Report known = node_.request_synchrony();
      body["synchronous"] = known.sync.empty() ? Json(nullptr) : Json(known.sync == "sync");
      if (reason.empty() && known.sync != endpoint.synchrony) {
        reason =
            known.sync.empty() ? known.why : "the primary reports this standby as " + known.sync;
      }
    }
  }
  if (reason.empty()) return {200, dump(body)};
  body["reason"] = reason;
  const bool keeps_sessions =
      request.params.contains("disable-on-404") && lag &&
      !has_fallen_behind(*lag, max_delay, max_age, process_.config.node.vote_lease);
  return {keeps_sessions ? 404 : 503, dump(body)};
}

Answer Endpoints::standby(const Request& request) {
  // Without `name`, the request is a health check, which is answered as /replica is. With `name`,
  // it is another node's question.
  if (!request.params.contains("name")) return reads(request);
  const std::string name = param(request.params, "name");
  if (name.empty()) return {400, error_body("the parameter name is missing: use /standby?name=n2")};
  return standby_answer(node_.read([&](const Core& core, Now now) {
    if (core.state_at(now) != State::primary)
      return unknown_sync("it is not a primary with a quorum");
    return find_standby(core.facts.replication, name, now.time);
  }));
}

Answer Endpoints::liveness(const Request&) {
  const bool alive = node_.refreshes_in_time();
  return {alive ? 200 : 503, dump({{"alive", alive}})};
}

// `history`: how many changes of state the answer has.
Answer Endpoints::node(const Request& request) {
  std::size_t changes = max_changes;
  const std::string wanted = param(request.params, "history");
  std::from_chars(wanted.data(), wanted.data() + wanted.size(), changes);
  return {200, dump(make_node_document(node_, process_, changes))};
}

Answer Endpoints::cluster(const Request& request) {
  const Wait_Limiter::Slot slot(waiting_for_nodes_, request.client_address);
  return cluster_.get(bool(slot));
}

Answer Endpoints::metrics(const Request&) {
  Metrics metrics;
  const Report report = node_.get_report();
  write_node_metrics(metrics, report, process_, node_.get_history());
  if (const auto verdict = cluster_.poll_verdict()) write_verdict_metrics(metrics, *verdict);
  metrics.gauge("failover_vetoed",
                "1 while primgr vetoes a failover because of the commits that it would lose.",
                report.claimants.empty() && cluster_.is_failover_vetoed());
  metrics.gauge("tls_certificate_expiry_timestamp_seconds",
                "Expiry time of tls_cert, in seconds since the Unix epoch.", process_.tls.expiry());
  metrics.family("http_requests_total", "counter",
                 "HTTP requests answered, by path and status code.");
  // Each answer to a health check takes this mutex, so the text is not made under it.
  const auto counts = [&] {
    const Mutex_Lock lock(counts_mutex_);
    return counts_;
  }();
  for (const auto& [answered, count] : counts) {
    const auto& [endpoint, status] = answered;
    const std::string path(endpoint == std::end(table) ? "other" : endpoint->path);
    metrics.sample(count, {{"path", path}, {"code", std::to_string(status)}});
  }
  metrics.family("on_change_runs_total", "counter", "Runs of the on_change hook.")
      .sample(Change_Hook::runs.load());
  metrics.family("on_change_failures_total", "counter", "Failed runs of the on_change hook.")
      .sample(Change_Hook::failures.load());
  return {200, std::move(metrics.text), "text/plain; version=0.0.4; charset=utf-8"};
}

void Endpoints::note_reload(const Config& read) {
  process_.peers.set(read.peers);
  process_.reloaded_timing.set(read.node.timing());
}

Answer Endpoints::real_primary(const Request&) {
  return get_reported_real_primary(node_, process_.port_guess());
}

void Endpoints::read_conf_ahead(const Report& report) {
  const std::string path = conf_path(report, process_);
  if (std::exchange(conf_read_ahead_, path) == path) return;
  find_host_notes(process_, look_up_conf(process_.repmgr_confs, path, boottime()), boottime());
}

Answer Endpoints::haproxy(const Request& request) {
  const Wait_Limiter::Slot slot(waiting_for_nodes_, request.client_address);
  const auto resolve = [&](const std::string& host, Time timeout) {
    return resolve_(host, slot ? timeout : Time::zero());
  };
  return answer_haproxy_cfg(request, {.nodes = node_.get_all_nodes(),
                                      .primaries = process_.port_guess().believed_claimants(node_),
                                      .config = process_.config,
                                      .peers = process_.peers.get(),
                                      .resolve = resolve});
}

}  // namespace primgr
