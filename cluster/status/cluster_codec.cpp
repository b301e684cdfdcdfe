// The JSON form of Cluster_Status.

#include <nlohmann/json.hpp>
#include <utility>

#include "base/text.hpp"
#include "cluster/reports/fields.hpp"
#include "cluster/status/cluster_status.hpp"

namespace primgr {

void fields(Fields& f, Step& step) {
  bool has_targets = !step.targets.empty(), has_command = !step.command.empty();
  f("node", step.node)("user", step.user)("command", step.command)("why", step.why);
  f("risk", step.risk)("when", step.when)("repair", step.repair);
  f.known("targets", has_targets, step.targets).known("yes", has_command, step.yes);
  f("address", step.address)("config", step.config)("timeoutsIn", step.timeouts_in);
  f("overdue", step.is_overdue);
  if (!f.writes()) rebuild_command(step);
}

void fields(Fields& f, Cluster_Authentication& authentication) {
  f("enforced", authentication.enforced)("settled", authentication.settled);
  f("summary", authentication.summary);
}

void fields(Fields& f, Balancer_Section& balancer) {
  const auto if_reported = [&](const char* key, auto& value) {
    bool is_there = balancer.reports_use;
    f.known(key, is_there, value);
  };
  f.text("name", balancer.name)("section", balancer.section).text("request", balancer.request);
  f("forWrites", balancer.for_writes).known("up", balancer.reports_use, balancer.up);
  if_reported("drained", balancer.drained);
  if_reported("someDrained", balancer.some_drained);
  if_reported("sessions", balancer.sessions);
  f("intervalSeconds", balancer.interval)("problem", balancer.problem);
}

void fields(Fields& f, Outage& outage) {
  f("at", outage.at)("agoSeconds", outage.ago)("seconds", outage.lasted);
  f.shown("over", !outage.next.empty())("next", outage.next);
  f("lastSign", outage.begins_at_last_sign);
}

void fields(Fields& f, Display_Note& note) {
  f.text("text", note.text)("warning", note.is_warning);
}

void fields(Fields& f, Display_Problem& problem) {
  f.text("subject", problem.subject).text("text", problem.text)("nodes", problem.nodes);
}

void fields(Fields& f, Cluster_Display& display) {
  f("routes", display.routes)("unreportedBalancers", display.unreported_balancers);
  f("notes", display.notes)("problems", display.problems);
}

void fields(Fields& f, History_Entry& entry) {
  f.text("at", entry.at).text("site", entry.site)("node", entry.node)("event", entry.event);
  f.text("details", entry.details);
}

void fields(Fields& f, Cluster_History& history) {
  f("entries", history.entries)("omitted", history.omitted)("missing", history.missing);
}

void fields(Fields& f, Site_Failover& failover) {
  f.text("summary", failover.summary)("candidates", failover.candidates);
  f("losses", failover.losses)("works", failover.works)("promotes", failover.promotes);
  f("promotionSeconds", failover.promotion_seconds)("lostHostSeconds", failover.lost_host_seconds);
  f("dependsOn", failover.depends_on);
  problem_fields(f, failover.problems);
  f("loss", failover.loss)("lossBytes", failover.loss_bytes)("veto", failover.veto);
  f("unrehearsed", failover.unrehearsed)("caveat", failover.caveat);
}

namespace {

// The fields of a site but its nodes.
void site_fields(Fields& f, Site_Status& site) {
  f.text("site", site.name)("withoutPrimary", site.outages)("failover", site.failover);
}

void verdict_fields(Fields& f, std::optional<Cluster_Verdict>& verdict) {
  bool is_there = verdict.has_value();
  f.object("verdict", is_there, [&](Fields& v) {
    Cluster_Verdict value = verdict.value_or(Cluster_Verdict());
    std::string word(verdict ? to_string(value.health) : "");
    v("health", word)("summary", value.summary)("cannotWrite", value.cannot_write);
    v("mayBeIntended", value.may_be_intended)("settling", value.is_settling);
    for (const Health health :
         {Health::healthy, Health::degraded, Health::no_primary, Health::split_brain}) {
      value.health = health;
      if (to_string(health) == word) verdict = value;
    }
  });
}

// The fields of the cluster but its sites.
void cluster_fields(Fields& f, Cluster_Status& cluster) {
  f.text("from", cluster.from)("at", cluster.at)("realPrimary", cluster.real_primary);
  if (!f.writes() || !cluster.claimants.empty()) f("claimants", cluster.claimants);
  verdict_fields(f, cluster.verdict);
  f("oldPrimaries", cluster.old_primaries)("authentication", cluster.authentication);
  f("loadBalancers", cluster.balancers)("noLoadBalancer", cluster.no_balancer);
  f("otherReplicas", cluster.other_replicas)("steps", cluster.steps);
  f("collectionSeconds", cluster.collection_time);
  f("display", cluster.display)("history", cluster.history);
}

// `nextStep` has the same as `steps`: the first one, with the others as its alternatives.
Json next_step_of(const Json& steps) {
  Json all = Json::array();
  for (const Json& step : steps) {
    Json& short_form = all.emplace_back(Json::object());
    for (const auto& item : step.items()) {
      if (!item.value().is_null()) short_form[item.key()] = item.value();
    }
  }
  Json next = all.front();
  all.erase(0);
  next["alternatives"] = std::move(all);
  return next;
}

// The object with one more member, a list of values that are JSON already. As one tree of values,
// the nodes of a large cluster would take many times the memory.
std::string dump_with_list(const Json& object, const char* key,
                           const std::vector<std::string>& values) {
  std::string text = dump(object);
  text.back() = ',';
  return text + dump(key) + ":[" + joined(values, ",") + "]}";
}

Cluster_Node read_cluster_node(const Json& entry) {
  Cluster_Node node;
  Fields f(entry);
  fields(f, node);
  f("reachable", node.is_reachable);
  if (!node.is_reachable) f.reason("error", "cause", node.error);
  node.entry = dump(entry);
  const std::string staleness = text_at(at(entry, "replication"), "staleBy");
  node.may_be_stale = !staleness.empty() && staleness != to_string(Staleness_Rule::fresh);
  return node;
}

}  // namespace

Cluster_Node make_cluster_node(const Node& row, Json document, const Reason& error) {
  if (!error.empty()) {
    const std::string problem = "unreachable: " + with_advice(error, row.name);
    document = {{"role", row.type}, {"error", error}, {"problems", {problem}}};
    document["cause"] = or_null(std::string(to_string(error.cause())));
  } else if (!parse_state(text_at(document, "state"))) {
    document["problems"] = {"its response contains no state"};
    document.erase("problemDetails");  // they belong to the problems that it has sent
  }
  // What this node knows of the other one comes first, and wins.
  Json entry = {
      {"name", row.name}, {"id", row.id}, {"site", row.site}, {"reachable", error.empty()}};
  entry.insert(document.begin(), document.end());
  Cluster_Node node = read_cluster_node(entry);
  node.row = row;
  node.error = error;
  return node;
}

Cluster_Status with_display(Cluster_Status cluster) {
  cluster.display = compose_display(cluster);
  cluster.history = compose_history(cluster, most_history_entries);
  return cluster;
}

std::string print_cluster_status(Cluster_Status cluster) {
  cluster = with_display(std::move(cluster));
  std::vector<std::string> sites;
  for (Site_Status& site : cluster.sites) {
    std::vector<std::string> entries;
    for (Cluster_Node& node : site.nodes) entries.push_back(std::move(node.entry));
    Json json;
    Fields f(json);
    site_fields(f, site);
    sites.push_back(dump_with_list(json, "nodes", entries));
  }
  Json json;
  Fields f(json);
  cluster_fields(f, cluster);
  if (!cluster.steps.empty()) f.shown("nextStep", next_step_of(at(json, "steps")));
  return dump_with_list(json, "sites", sites);
}

Cluster_Status read_cluster_status(const Json& json) {
  Cluster_Status cluster;
  Fields f(json);
  cluster_fields(f, cluster);
  cluster.display.routes.resize(cluster.balancers.size());
  for (const Json& site_json : list_at(json, "sites")) {
    Site_Status& site = cluster.sites.emplace_back();
    Fields of_site(site_json);
    site_fields(of_site, site);
    for (const Json& entry : list_at(site_json, "nodes"))
      site.nodes.push_back(read_cluster_node(entry));
  }
  return cluster;
}

std::optional<Cluster_Status> parse_cluster_status(const std::string& text) {
  constexpr int max_depth = 9;
  const Json json = parse_json(text, max_depth);
  if (!at(json, "sites").is_array()) return std::nullopt;
  return read_cluster_status(json);
}

}  // namespace primgr
