#include "cli/cluster_source.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "cli/client.hpp"
#include "cli/state_access.hpp"
#include "cluster/advice/cluster_view.hpp"
#include "config/key_file.hpp"
#include "daemon/state/file_texts.hpp"
#include "daemon/state/state_directory.hpp"
#include "node/auth/signature.hpp"
#include "ops/host/inspection/saved_nodes.hpp"
#include "ops/repair/server_keys.hpp"

namespace primgr {

namespace {

// Asks as the user who controls the configuration. None: there is no answer with nodes.
std::optional<Cluster_Status> ask_for_repair(const Config& config, Cluster_Request request) {
  const bool is_chosen_by_file = geteuid() == 0 && !config.file.empty();
  request.user = is_chosen_by_file ? ops::controller_of(std::filesystem::absolute(config.file))
                                   : ops::user_with_id(geteuid());
  request.limit = 6s;
  std::optional<Cluster_Status> cluster = fetch_cluster(config, request).cluster;
  if (cluster && cluster->sites.empty()) cluster.reset();
  return cluster;
}

// No other user can bind the port while a socket listens on it. So the answer is that of the
// socket's owner if the same socket was there before and after the request.
std::optional<Cluster_Status> ask_trusted_listener(const ops::Host& host) {
  const Config& config = host.agent.config;
  const std::vector<Listener> listeners = find_listeners(config.listen.port);
  // systemd keeps the socket over a restart, so it may belong to the daemon's previous user.
  const std::optional<ops::User> shipped_user =
      host.agent.unit.exists ? ops::find_user(ops::primgr_name) : std::nullopt;
  const auto is_trusted = [&](const Listener& listener) {
    return listener.owner == 0 || listener.owner == host.postgres.owner.uid ||
           (shipped_user && listener.owner == shipped_user->uid) ||
           (host.agent.daemon_user && listener.owner == host.agent.daemon_user->uid);
  };
  if (listeners.empty() || !std::ranges::all_of(listeners, is_trusted)) return std::nullopt;
  std::optional<Cluster_Status> cluster = ask_unauthenticated(config);
  return find_listeners(config.listen.port) == listeners ? cluster : std::nullopt;
}

// Gives it the keys of the daemon, and makes it refuse unsigned answers even if the daemon does
// not. Returns false if this user can read no key.
bool load_daemon_keys(const ops::Host& host, Authenticator& authenticator) {
  const ops::Agent& agent = host.agent;
  const ops::User reader = agent.daemon_user.value_or(host.postgres.owner);
  const ops::File_State file = host.file(reader, agent.state_directory() + "/" + keys_file);
  Saved_Keys saved = parse_saved_keys(file.text.value_or("")).value_or(Saved_Keys());
  const auto read_keys = [&] { return read_key_file(agent.config.cluster_key_file); };
  const ops::Strings file_keys = ops::call_all({{reader, read_keys}}).front().values;

  const ops::Strings& older_keys = !saved.accepted.empty()   ? saved.accepted
                                   : !saved.database.empty() ? saved.database
                                                             : file_keys;
  if (older_keys.empty()) return false;
  if (saved.oldest_accepted.empty()) saved.oldest_accepted = fingerprint(older_keys.back());
  authenticator.use_file_keys(file_keys);
  authenticator.restore(saved);
  return true;
}

Url daemon_url_of(const Config& config, const Node& node) {
  const std::vector<Node_Host> hosts = hosts_of(node);
  const Address listed{hosts.empty() ? node.name : hosts.front().name, config.peers.port};
  return {!config.tls.cert.empty(), config.peers.of(node.name).value_or(listed)};
}

// The first signed answer of the known nodes. This host comes first: its daemon may run in a
// container, whose socket is not seen here.
std::optional<Cluster_Status> ask_known_nodes(const ops::Host& host, Authenticator& authenticator,
                                              bool includes_self) {
  const Config& config = host.agent.config;
  const auto is_self = [&](const Node& node) { return names_equal(node.name, host.name()); };
  std::vector<Node> nodes = ops::find_known_nodes(host);
  std::stable_partition(nodes.begin(), nodes.end(), is_self);
  for (const Node& node : nodes) {
    if (is_self(node) && !includes_self) continue;
    const Url url = is_self(node) ? own_daemon_url(config) : daemon_url_of(config, node);
    auto cluster = ask_for_repair(
        config,
        {.url = url, .is_own = is_self(node), .authenticator = &authenticator, .peer = node});
    if (cluster) return cluster;
  }
  return std::nullopt;
}

Cluster_Answer ask_with_own_keys(const ops::Host& host) {
  if (const auto cluster = ask_trusted_listener(host)) return {cluster->diagnosed_nodes(), true};
  Authenticator authenticator;
  if (!load_daemon_keys(host, authenticator)) return {};
  const auto cluster = ask_known_nodes(host, authenticator, true);
  if (!cluster) return {};
  return {cluster->diagnosed_nodes(), names_equal(cluster->from, host.name())};
}

// Empty: no other node answers with one of those keys.
std::vector<Node_Status> ask_with_servers_keys(const ops::Host& host) {
  const ops::Strings keys = ops::read_keys_of_other_servers(host);
  if (keys.empty()) return {};
  Authenticator authenticator;
  authenticator.restore({keys, fingerprint(keys.back())});
  return ask_known_nodes(host, authenticator, false).value_or(Cluster_Status()).diagnosed_nodes();
}

}  // namespace

Cluster_Answer ask_authenticated(const ops::Host& host) {
  Cluster_Answer own = ask_with_own_keys(host);
  const bool may_be_outdated = std::ranges::none_of(own.nodes, &Node_Status::is_primary) &&
                               std::ranges::any_of(own.nodes, &Node_Status::has_other_key);
  if (!own.nodes.empty() && !may_be_outdated) return own;
  std::vector<Node_Status> nodes = ask_with_servers_keys(host);
  if (nodes.empty()) return own;
  // The other nodes do not believe this host's daemon, so its status comes from its own answer.
  const Node_Status* const told = own.has_own ? find_status(own.nodes, host.name()) : nullptr;
  for (Node_Status& node : nodes) {
    if (!told || !names_equal(node.row.name, host.name())) continue;
    const Node row = node.row;
    node = *told;
    node.row = row;
    node.unanswered.clear();
  }
  return {std::move(nodes), told != nullptr};
}

std::optional<Cluster_Status> ask_unauthenticated(const Config& config) {
  return ask_for_repair(config, cluster_request(config));
}

std::string find_primary_with_lost_wal(const Cluster_Status& cluster) {
  const std::vector<Node_Status> nodes = cluster.diagnosed_nodes();
  const Cluster_View view(nodes);
  const Node_Status* lost = view.lacks_wal;
  return lost && lost->writes() && !view.primary ? lost->row.name : "";
}

}  // namespace primgr
