#include "daemon/api/cluster.hpp"

#include <algorithm>
#include <exception>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "cluster/authentication.hpp"
#include "cluster/diagnosis.hpp"
#include "cluster/outlook.hpp"
#include "cluster/steps.hpp"
#include "cluster/verdict.hpp"
#include "node/rules/report.hpp"

namespace primgr {

void Outage_Finder::add(const std::string& name, const std::vector<Reported_Change>& history) {
  double known_for = 0;
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Reported_Change& change = history[i];
    if (change.ago < 0s) continue;
    const double ago = in_seconds(change.ago), before = in_seconds(change.lasted);
    // The first change also shows the state before it, which has no change of its own in the list.
    if (i == 0) known_for = ago + before;
    if (i == 0 && change.from == State::primary) {
      reigns_.push_back({ago + before, ago, name, std::nullopt});
    }
    if (change.to != State::primary) continue;
    const double ended = i + 1 < history.size() ? in_seconds(history[i + 1].ago) : 0;
    const auto& handover = change.handover;
    reigns_.push_back({ago, std::clamp(ended, 0.0, ago), name,
                       handover ? std::optional(in_seconds(*handover)) : std::nullopt});
  }
  known_for_ = std::min(known_for_, known_for);
}

Json Outage_Finder::find() const {
  constexpr std::size_t most = 64;
  std::vector<Reign> reigns = reigns_;
  std::ranges::stable_sort(reigns, std::greater(), &Reign::began);
  Json found = Json::array();
  // `next`: the node that became Primary then; empty: none yet.
  const auto add = [&](double began, double ended, const std::string& next) {
    found.push_back({{"at", print_time(from_seconds(began))},
                     {"agoSeconds", in_seconds(from_seconds(began))},
                     {"seconds", in_seconds(from_seconds(began - ended))},
                     {"over", !next.empty()},
                     {"next", or_null(next)}});
    if (found.size() > most) found.erase(0);
  };
  std::optional<double> last_ended;  // the last end of the reigns so far
  const auto told_by_all = [&] { return last_ended && known_for_ >= *last_ended; };
  for (const Reign& next : reigns) {
    std::optional<double> began = next.handover   ? std::optional(next.began + *next.handover)
                                  : told_by_all() ? last_ended
                                                  : std::nullopt;
    if (began && *began > next.began) add(*began, next.began, next.node);
    last_ended = std::min(last_ended.value_or(next.ended), next.ended);
  }
  if (told_by_all() && *last_ended > 0) add(*last_ended, 0, "");
  return found;
}

namespace {

// Builds the answer. Each node's document is serialized as soon as it is added: a thousand JSON
// objects would take much memory.
class Document {
 public:
  // Adds a node with its `document`. If both have a key, the value of `node` is used. `error`: why
  // it gave no usable answer; empty: it did.
  void add(const Node& node, Json document, const Reason& error = {}) {
    Node_Status& told = nodes_.emplace_back(read_node_status(node, document));
    told.error = error;
    if (told.is_primary()) claimants_.push_back(node.name);
    balancers_.add(node.name, told.balancers);
    Site& site = sites_[node.site];
    site.outages.add(node.name, told.history);
    Json entry = {
        {"name", node.name}, {"id", node.id}, {"site", node.site}, {"reachable", error.empty()}};
    if (!error.empty()) {
      const std::string problem = "unreachable: " + with_advice(error, node.name);
      document = {{"role", node.type}, {"error", error}, {"problems", {problem}}};
      document["cause"] = or_null(std::string(to_string(error.cause())));
    } else if (!told.answered) {
      document["problems"] = {"its response contains no state"};
    } else if (!at(document, "problems").is_array()) {
      told.problems = {"its primgr is an older version, which does not report problems"};
      document["problems"] = told.problems;
    }
    entry.insert(document.begin(), document.end());
    site.nodes += (site.nodes.empty() ? "" : ",") + dump(entry);
  }

  // `own`: the rows of this node's own database.
  std::string text(const std::string& from, const std::vector<Node>& own) {
    // A node that does not answer here may be Primary all the same: others know.
    std::set<std::string> claimed;
    for (const Node_Status& node : nodes_) {
      claimed.insert(node.claimants.begin(), node.claimants.end());
    }
    for (Node_Status& node : nodes_) {
      node.is_claimant = !node.answered && claimed.contains(node.row.name);
      if (node.is_claimant) claimants_.push_back(node.row.name);
    }
    use_newest_rows(nodes_, own);
    const Node_Status* primary = claimants_.size() == 1 ? find_last_primary(nodes_) : nullptr;
    const Promotion promotion = primary ? foresee_promotion(nodes_, primary->row) : Promotion();
    Json head = {{"from", from},
                 {"at", print_time()},
                 {"realPrimary", claimants_.size() == 1 ? Json(claimants_[0]) : Json(nullptr)}};
    if (claimants_.size() > 1) head["claimants"] = claimants_;
    const Cluster_Verdict verdict = find_verdict(nodes_);
    head["verdict"] = {{"health", to_string(verdict.health)}, {"summary", verdict.summary}};
    head["oldPrimaries"] = find_old_primaries(nodes_);
    const Cluster_Authentication authentication = summarize_authentication(nodes_);
    head["authentication"] = {{"enforced", authentication.enforced},
                              {"settled", authentication.settled},
                              {"summary", authentication.summary}};
    head["loadBalancers"] = balancers_.list();
    write_steps(make_steps(diagnose(nodes_)), head);
    std::string text = dump(head);
    text.back() = ',';
    text += R"("sites":[)";
    for (const auto& [name, site] : sites_) {
      std::vector<Node_Status> nodes;
      for (const Node_Status& node : nodes_) {
        if (node.row.site == name) nodes.push_back(node);
      }
      const bool is_there = primary && primary->row.site == name;
      const Promotion expected = is_there ? promotion : Promotion();
      const Outlook outlook = find_outlook(nodes, primary, expected);
      const auto estimate = [&](const std::optional<double>& seconds) {
        return expected.unknowns.empty() ? or_null(seconds) : Json();
      };
      if (text.back() != '[') text += ',';
      text += dump({{"site", name},
                    {"withoutPrimary", site.outages.find()},
                    {"failover",
                     {{"summary", outlook.summary},
                      {"candidates", outlook.candidates},
                      {"losses", outlook.losses ? Json(*outlook.losses) : Json(nullptr)},
                      {"works", outlook.works},
                      {"promotes", or_null(expected.by)},
                      {"promotionSeconds", estimate(expected.after_crash)},
                      {"lostHostSeconds", estimate(expected.after_lost_host)},
                      {"dependsOn", expected.unknowns},
                      {"problems", outlook.problems}}}});
      text.back() = ',';
      text += R"("nodes":[)" + site.nodes + "]}";
    }
    return text + "]}";
  }

 private:
  struct Site {
    std::string nodes;  // their JSON, without the brackets
    Outage_Finder outages;
  };
  std::map<std::string, Site> sites_;
  std::vector<std::string> claimants_;
  std::vector<Node_Status> nodes_;
  Balancer_Sections balancers_;
};

}  // namespace

Cluster::Cluster(const Repmgr_Node& node, const Process& process, Http_Get get)
    : node_(node), process_(process), get_(std::move(get)) {}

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

Answer Cluster::collect() const {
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

  const Time timeout = this->timeout();
  std::vector<std::future<Http_Reply>> asked(nodes.size());
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (is_self(nodes[i]) || !get_) continue;
    // A late reply may come when this has already ended.
    const auto promise = std::make_shared<std::promise<Http_Reply>>();
    asked[i] = promise->get_future();
    get_(nodes[i], "/node?history=" + std::to_string(changes), timeout,
         [promise](Http_Reply reply) { promise->set_value(std::move(reply)); });
  }
  const Deadline until = std::chrono::steady_clock::now() + timeout + 100ms;
  std::vector<Http_Reply> replies;
  for (auto& reply : asked) {
    const bool is_there = reply.valid() && reply.wait_until(until) == std::future_status::ready;
    replies.push_back(is_there ? reply.get() : Http_Reply{0, {}, Cause::timed_out, {}});
  }

  // The others know what it did not save.
  for (std::size_t i = 0; is_saved && i < replies.size(); ++i) {
    Reason error;
    for (const Node& row : read_node_status({}, parse_node_document({}, replies[i], error)).nodes) {
      for (Node& node : nodes) {
        if (node.id != row.id) continue;
        node.site = row.site;
        node.type = row.type;
      }
    }
  }

  Document document;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    Reason error;
    Json known = is_self(nodes[i]) ? make_node_document(node_, process_, changes)
                                   : parse_node_document(nodes[i].name, replies[i], error);
    document.add(nodes[i], std::move(known), error);
  }
  if (std::none_of(nodes.begin(), nodes.end(), is_self)) {
    document.add({0, node_.name(), "", "", false, ""}, make_node_document(node_, process_));
  }
  return {nodes.empty() ? 503 : 200, document.text(node_.name(), node_.get_all_nodes())};
}

}  // namespace primgr
