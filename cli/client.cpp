#include "cli/client.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "base/text.hpp"
#include "cluster/status/assessment.hpp"
#include "daemon/api/node_document.hpp"
#include "ops/host/system/process.hpp"

namespace primgr {

namespace {

// Why a daemon gave no reply. With tls_ca, it just disconnects a client without a certificate.
std::string explain_silence(const Config& config, const Url& url, const Http_Reply& reply) {
  const bool needs_key = url.tls && !config.tls.ca.empty();
  const std::string unreadable = needs_key ? describe_unreadable_key(config) : "";
  return reply.error + (unreadable.empty() ? "" : "; " + unreadable);
}

// Returns the body, and what is wrong if that is no answer of primgr.
ops::Strings request_cluster(const Config& config, const Cluster_Request& request) {
  const Stderr_Log log(Log_Level::error, Log_Format::text);
  const Tls tls(request.url.tls ? client_tls_files(config) : Tls_Files(), log);
  const auto ask = [&](const std::string& signature) {
    const auto limit = std::chrono::ceil<std::chrono::milliseconds>(request.limit);
    return ask_daemon(tls, request.url, request.is_own, "/cluster", limit, signature);
  };
  const Http_Reply reply = request.authenticator
                               ? request.authenticator->request(request.peer, "/cluster", ask)
                               : ask("");
  if (reply.status == 0) return {"", explain_silence(config, request.url, reply)};
  return {reply.body, reply.status == 200 ? "not an answer of primgr"
                                          : "HTTP status " + std::to_string(reply.status)};
}

}  // namespace

Url own_daemon_url(const Config& config) {
  return {!config.tls.cert.empty(), local_address(config.listen)};
}

Tls_Files client_tls_files(const Config& config) {
  return describe_unreadable_key(config).empty() ? config.tls : Tls_Files();
}

std::string describe_unreadable_key(const Config& config) {
  if (config.tls.key.empty() || access(config.tls.key.c_str(), R_OK) == 0) return {};
  const std::string error = std::strerror(errno);
  return "tls_key: cannot read " + config.tls.key + " (" + error +
         "), which is needed to query the daemons: check that file, or run this command as root";
}

Own_Daemon ask_own_node(const Config& config, const Tls& tls) {
  const Url url = own_daemon_url(config);
  const Http_Reply reply = ask_daemon(tls, url, true, "/node?history=0", answer_limit);
  Own_Daemon daemon;
  daemon.answered = reply.status != 0;
  daemon.address = print_address(url.address);
  // A daemon of another name is rejected, but never because of a guess.
  const std::string name = config.name_doubt.empty() ? config.node.node_name : "";
  const auto document = parse_node_document(name, reply);
  daemon.node = document.value_or(Json());
  daemon.why = document.error_or(Reason());
  if (!daemon.answered) daemon.why = Reason(explain_silence(config, url, reply));
  return daemon;
}

Cluster_Request cluster_request(const Config& config, const std::string& url) {
  return {url.empty() ? own_daemon_url(config) : parse_url(url), url.empty()};
}

Cluster_Reply fetch_cluster(const Config& config, const Cluster_Request& request) {
  const auto ask = [&] { return request_cluster(config, request); };
  const ops::Strings answer = request.user ? ops::call_as(*request.user, ask, 30s) : ask();
  Cluster_Reply reply{parse_cluster_status(answer.at(0)), answer.at(0), {}};
  if (reply.cluster) {
    if (std::string problem = describe_outdated_source(*reply.cluster); !problem.empty())
      return {.cluster = {}, .text = {}, .problem = std::move(problem), .is_too_old = true};
    reply.cluster->fetched_at = boottime();
    return reply;
  }
  reply.problem = std::string("no answer to /cluster from ") +
                  (request.url.tls ? "https://" : "http://") + print_address(request.url.address) +
                  ": " + answer.at(1) + (request.is_own ? " (--url asks another node)" : "");
  return reply;
}

}  // namespace primgr
