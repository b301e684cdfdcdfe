#include "daemon/api/cluster.hpp"

#include <algorithm>
#include <exception>
#include <nlohmann/json.hpp>
#include <utility>

#include "cluster/status/assessment.hpp"
#include "daemon/api/hedged_request.hpp"
#include "node/rules/report.hpp"

namespace primgr {

Cluster::Cluster(const Repmgr_Node& node, const Process& process, Http_Get get,
                 const Stderr_Log& log)
    : node_(node), process_(process), get_(std::move(get)), log_(log) {}

Answer Cluster::get(bool may_wait) {
  const Mutex_Lock lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  const Time timeout = this->timeout();
  if (!may_wait) {
    Answer answer{503,
                  R"({"error":"too many requests are waiting for the other nodes: try again"})"};
    if (now < collected_at_ + timeout + 5s) answer = answer_;
    if (answer.status == 503) {
      const auto seconds = std::chrono::ceil<std::chrono::seconds>(timeout).count();
      answer.headers.emplace_back("Retry-After", std::to_string(seconds));
    }
    return answer;
  }
  while (collecting_ && changed_.wait_until(mutex_, now + timeout + 1s)) {
  }
  if (collecting_ || now < collected_at_ + 200ms) return answer_;
  Answer answer{503, R"({"error":"out of memory"})"};
  collecting_ = true;
  try {
    answer = unlocked(mutex_, [&] { return collect(); });
    collected_at_ = std::chrono::steady_clock::now();
  } catch (const std::exception&) {
    collected_at_ = {};  // the next request starts a new collection
  }
  collecting_ = false;
  answer_ = std::move(answer);
  changed_.notify_all();
  return answer_;
}

bool Cluster::is_failover_vetoed() {
  const Mutex_Lock lock(mutex_);
  return vetoed_at_ && std::chrono::steady_clock::now() < *vetoed_at_ + 1min;
}

void Cluster::note_veto(const Cluster_Status& cluster) {
  std::string veto;
  for (const Site_Status& site : cluster.sites) veto += site.failover.veto;
  if (!veto.empty() && !is_failover_vetoed())
    log_(Log_Level::warning, veto + " See primgr --status.");
  const Mutex_Lock lock(mutex_);
  vetoed_at_.reset();
  if (!veto.empty()) vetoed_at_ = std::chrono::steady_clock::now();
}

std::optional<Cluster_Verdict> Cluster::poll_verdict() {
  const Time now = boottime();
  std::optional<Cluster_Verdict> verdict;
  {
    const Mutex_Lock lock(mutex_);
    if (now < verdict_asked_at_ + verdict_lifetime) verdict = verdict_;
    if (now < refresh_due_) return verdict;
    refresh_due_ = now + 1s;
  }
  refresher_.run_within([this] { assess(); }, 0ms);
  return verdict;
}

Answer Cluster::collect() {
  Collected collected = assess();
  note_veto(collected.status);
  return {collected.knows_nodes ? 200 : 503, print_cluster_status(std::move(collected.status))};
}

std::vector<Http_Reply> Cluster::ask_peers(const std::vector<Node>& nodes,
                                           const std::string& target) const {
  constexpr int attempts = 3;
  const Time timeout = this->timeout();
  std::vector<Hedged_Request> requests(nodes.size());
  std::vector<std::size_t> awaited, silent;
  const std::vector<Missing_Vote> unanswered = node_.get_report().unanswered;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!get_ || names_equal(nodes[i].name, node_.name())) continue;
    requests[i].send(get_, nodes[i], target, timeout);
    // A late refusal must not pass for silence, which the veto takes for a lost host.
    const bool is_silent = std::ranges::any_of(unanswered, [&](const Missing_Vote& peer) {
      const Cause cause = peer.why.cause();
      return peer.name == nodes[i].name &&
             (cause == Cause::timed_out || cause == Cause::unreachable);
    });
    (is_silent ? silent : awaited).push_back(i);
  }
  const Deadline asked_at = std::chrono::steady_clock::now();
  for (int attempt = 1; attempt < attempts; ++attempt) {
    const Time waited = timeout * attempt / attempts;
    for (const std::size_t i : awaited) {
      if (!requests[i].wait_until(asked_at + waited))
        requests[i].send(get_, nodes[i], target, timeout - waited);
    }
  }
  for (const std::size_t i : silent) requests[i].wait_until(asked_at + 150ms);
  for (const std::size_t i : awaited) requests[i].wait_until(asked_at + timeout + 100ms);
  std::vector<Http_Reply> replies;
  for (Hedged_Request& request : requests) replies.push_back(request.take_reply());
  return replies;
}

Cluster::Collected Cluster::assess() {
  const Time began = boottime();
  std::vector<Node> nodes = node_.get_all_nodes();
  const bool is_saved = nodes.empty();
  if (is_saved) {
    // Its database has not answered since it started. It knows the voters that it saved.
    const auto saved = node_.read([](const Core& core, Now) { return core.addresses(); });
    for (const auto& [id, address] : saved) {
      nodes.push_back({id, address.name, "", "", false, address.host, address.hostaddr});
    }
  }
  // How many changes of state each tells, so that the answer stays small.
  const std::size_t changes =
      std::clamp<std::size_t>(2000 / std::max<std::size_t>(nodes.size(), 1), 4, max_changes);
  const auto is_self = [self = node_.name()](const Node& n) { return names_equal(n.name, self); };

  std::vector<Http_Reply> replies = ask_peers(nodes, "/node?history=" + std::to_string(changes));

  // The daemons of another cluster may have the same names, and describe other servers.
  if (const Port_Guess port = process_.port_guess(); port.is_in_doubt(node_)) {
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      if (replies[i].status != 0 && port.covers(nodes[i].name))
        replies[i] = {0, {}, Cause::guessed_port, {}};
    }
  }

  // The others know what it did not save.
  for (std::size_t i = 0; is_saved && i < replies.size(); ++i) {
    const Json document = parse_node_document({}, replies[i]).value_or(Json());
    for (const Node& row : read_node_status({}, document).nodes) {
      for (Node& node : nodes) {
        if (node.id != row.id) continue;
        node.site = row.site;
        node.type = row.type;
      }
    }
  }

  std::vector<Cluster_Node> members;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    std::expected<Json, Reason> document;
    if (is_self(nodes[i])) {
      document = make_node_document(node_, process_, changes);
    } else {
      document = parse_node_document(nodes[i].name, replies[i]);
    }
    members.push_back(document ? make_cluster_node(nodes[i], std::move(*document), {})
                               : make_cluster_node(nodes[i], nullptr, document.error()));
  }
  if (std::none_of(nodes.begin(), nodes.end(), is_self)) {
    members.push_back(make_cluster_node({0, node_.name(), "", "", false, ""},
                                        make_node_document(node_, process_), {}));
  }
  const Time collection_time = boottime() - began;
  {
    const Mutex_Lock lock(mutex_);
    histories_.exchange(members, began + collection_time);
  }
  Cluster_Status cluster = assess_cluster(node_.name(), std::move(members), node_.get_all_nodes());
  cluster.collection_time = collection_time;
  const Mutex_Lock lock(mutex_);
  // Two assessments may overlap, and the earlier one may end last.
  if (began >= verdict_asked_at_) {
    verdict_asked_at_ = began;
    verdict_ = nodes.empty() ? std::nullopt : cluster.verdict;
  }
  return {std::move(cluster), !nodes.empty()};
}

}  // namespace primgr
