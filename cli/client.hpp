// How a command asks a daemon.

#pragma once

#include <optional>
#include <string>

#include "cluster/status/cluster_status.hpp"
#include "config/config.hpp"
#include "daemon/http/tls.hpp"
#include "daemon/state/note_folder.hpp"
#include "ops/host/system/user.hpp"

namespace primgr {

// How long a command waits for an answer of the daemon of this host, which answers from its cache.
constexpr auto answer_limit = 2s;

// The URL of the daemon of this host, by its configuration.
Url own_daemon_url(const Config& config);

// The daemon requires a certificate of a client only if it has tls_ca. So a command of a user who
// may not read the key sends none.
Tls_Files client_tls_files(const Config& config);

// Why client_tls_files() has no files although TLS is configured, and what to do. Empty otherwise.
std::string describe_unreadable_key(const Config& config);

// Its answer to /node, without its history.
Own_Daemon ask_own_node(const Config& config, const Tls& tls);

struct Cluster_Request {
  Url url;
  bool is_own = true;  // the daemon is that of this host
  Time limit = 15s;    // it may wait for its peers
  // If set, a child process of this user asks, so that root opens no TLS file that another has
  // named.
  std::optional<ops::User> user = {};
  // If set, the answer must be signed by `peer`.
  Authenticator* authenticator = nullptr;
  Node peer = {};
};

// To the daemon at the argument of --url; if that is empty, to the daemon of this host.
Cluster_Request cluster_request(const Config& config, const std::string& url = {});

struct Cluster_Reply {
  std::optional<Cluster_Status> cluster;
  std::string text;         // the answer as it came
  std::string problem;      // why there is no `cluster`
  bool is_too_old = false;  // the daemon answers, but predates the previous release
};

// Throws Input_Error if the TLS files cannot be used, and std::runtime_error if the child fails.
Cluster_Reply fetch_cluster(const Config& config, const Cluster_Request& request);

}  // namespace primgr
