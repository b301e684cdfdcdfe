#include "cluster/status/assessment.hpp"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <set>
#include <utility>

#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/advice/routing.hpp"
#include "cluster/advice/settling.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/status/remedies.hpp"
#include "cluster/status/signs_of_life.hpp"

namespace primgr {

namespace {

std::vector<Node_Status> nodes_to_diagnose(const std::vector<Cluster_Node>& members,
                                           const std::vector<Node>& own_rows) {
  // A node that does not answer here may be Primary all the same: others know.
  std::set<std::string> claimed;
  for (const Cluster_Node& node : members)
    claimed.insert(node.claimants.begin(), node.claimants.end());
  std::vector<Node_Status> nodes(members.begin(), members.end());
  for (Node_Status& node : nodes)
    node.is_claimant = !node.answered && claimed.contains(node.row.name);
  combine_reports(nodes, own_rows);
  return nodes;
}

constexpr std::string_view separate_locations =
    "Every node has a location of its own, so a primary needs only its own vote, and nothing "
    "prevents split brain. Set `consensus = cluster` in primgr's configuration on every node, or "
    "give the nodes the same location in repmgr.conf and register them again.";

bool votes_protect_nothing(const std::vector<Node_Status>& nodes) {
  std::set<std::string> sites;
  for (const Node_Status& node : nodes) {
    if (node.row.id == 0 || node.votes_for_cluster()) return false;
    sites.insert(node.row.site);
  }
  return nodes.size() > 1 && sites.size() == nodes.size();
}

// The site under which the forecast and the outages of this node's electorate are reported. With
// `consensus = cluster` there is one electorate, and that is the site of the last primary.
const std::string& reporting_site(const Cluster_View& view, const Node_Status& node) {
  const Node_Status& last = view.last ? *view.last : view.all.front();
  return (have_same_voters(view.all, last, node) ? last : node).row.site;
}

// The nodes that each forecast concerns, by reporting_site().
std::map<std::string, std::vector<Node_Status>> group_by_electorate(const Cluster_View& view) {
  std::map<std::string, std::vector<Node_Status>> groups;
  for (const Node_Status& node : view.all) groups[reporting_site(view, node)].push_back(node);
  // repmgrd may elect a standby of another electorate, whose own voters then decide.
  const Node_Status* winner = view.primary ? view.find(view.promotion.by) : nullptr;
  if (winner && !have_same_voters(view.all, *view.primary, *winner) &&
      foresee_quorum(view.all, *winner).value_or(Failover_Votes()).enough()) {
    groups[view.primary->row.site].push_back(*winner);
  }
  return groups;
}

// For a site whose nodes vote with another one, which has the forecast for both.
Outlook share_outlook(const Cluster_View& view, const Outlook& whole, const std::string& site) {
  Outlook part;
  part.works = whole.works;
  std::ranges::copy_if(whole.candidates, std::back_inserter(part.candidates),
                       [&](const std::string& name) { return view.find(name)->row.site == site; });
  return part;
}

// After a boot, the timer waits for 30 s, and the rehearsal may take 50 s.
constexpr Time first_rehearsal_limit = 80s;

// A boot removes the last result, and starts both the daemon and the server.
bool awaits_first_rehearsal(const Node_Status& node) {
  return !node.rehearsal && node.uptime < first_rehearsal_limit &&
         is_within(node.notes.started, first_rehearsal_limit);
}

// The next step for a cluster that is not healthy, and is in none of the diagnosis's situations.
Advice advise_without_situation(const Assessment& assessment) {
  const Cluster_View& view = assessment.view;
  const Node_Status& anywhere = view.last ? *view.last : view.all.front();
  if (votes_protect_nothing(view.all)) return {Repair::by_hand, anywhere, separate_locations};
  for (const Node_Status* node : view.up_first) {
    if (!node->problems.empty()) return advise_on_node(view, *node);
  }
  for (const Balancer_Section& section : assessment.balancers) {
    if (section.problem.empty()) continue;
    return Advice(Repair::by_hand, anywhere,
                  "Give the section for writes on the load balancer {value} the health check that "
                  "/haproxy.cfg on {node} prints, and reload HAProxy.")
        .with_value(section.name);
  }
  for (const auto& [site, outlook] : assessment.outlooks) {
    if (!outlook.problems.empty()) return advise_on_site(anywhere, outlook.problems.front());
  }
  if (view.promotion.obstacle) return advise_on_obstacle(anywhere, *view.promotion.obstacle);
  for (const Node_Status* standby : view.standbys) {
    if (view.promotion.known || (standby->conf.automatic && standby->notes.repmgrd_runs)) continue;
    if (standby->guesses.lacks_repmgr_conf && !standby->conf.automatic)
      return name_repmgr_conf(*standby);
    if (standby->lacks_setup) return name_unreadable_conf(*standby);
    if (standby->conf.automatic)
      return {Repair::set_up, *standby,
              "primgr on {node} cannot tell whether repmgrd is running. Set the node up again."};
    if (awaits_first_rehearsal(*standby)) {
      return Advice(Repair::wait, *standby,
                    "Wait: {node} has just started, and its first rehearsal will tell within "
                    "{value} whether repmgrd would fail over.")
          .with_value(describe_duration(first_rehearsal_limit - standby->uptime));
    }
    return {Repair::by_hand, *standby,
            "primgr on {node} may not read repmgr.conf, so it does not know whether repmgrd would "
            "fail over. Run primgr --setup there, so that the rehearsal reads that file. If its "
            "timer is masked, let the user primgr read the file too."};
  }
  if (view.primary && view.primary->votes.of == 0)
    return {Repair::set_up, anywhere,
            "primgr on {node} does not report its votes. Set the node up again."};
  if (view.primary && assessment.outlooks.at(view.primary->row.site).losses == 0U) {
    return {Repair::by_hand, anywhere, "Add a standby or a witness in the location of {node}."};
  }
  return {Repair::by_hand, anywhere,
          "Run primgr --check-cluster as root on each node: the reports of the daemons do not show "
          "that the cluster can accept writes after a failure."};
}

// The standby that repmgrd elects, or else the best one that would get a quorum. May be null.
const Node_Status* find_successor(const Cluster_View& view, const Outlook& outlook) {
  if (!view.promotion.by.empty()) return view.find(view.promotion.by);
  const Node_Status* best = view.best_standby();
  const std::vector<std::string>& able = outlook.candidates;
  if (!best || std::ranges::contains(able, best->row.name)) return best;
  const auto other = std::ranges::find_if(view.standbys, [&](const Node_Status* standby) {
    return std::ranges::contains(able, standby->row.name);
  });
  return other == view.standbys.end() ? best : *other;
}

void add_loss(const Cluster_View& view, const std::string& site, Site_Failover& failover) {
  if (!view.last || view.last->row.site != site) return;
  const Node_Status* candidate = find_successor(view, failover);
  if (!candidate) return;
  // The election is not foreseen while too little is known of repmgrd, as after a boot.
  const bool is_next =
      !view.primary && view.writers.empty() && failover.works && !failover.candidates.empty();
  const std::string veto = is_next ? find_reported_veto(view.all, *candidate) : view.promotion.veto;
  if (!veto.empty())
    failover.veto = "primgr vetoes the promotion of " + candidate->row.name + ": " + veto + ".";
  if (!view.primary) return;
  const Loss_Forecast forecast = foresee_loss(view.all, *view.primary, *candidate);
  failover.loss = forecast.sentence;
  failover.loss_bytes = forecast.bytes;
}

Site_Status assess_site(const Assessment& assessment, const std::string& name,
                        std::vector<Cluster_Node> members, const Outage_Finder& outages) {
  const auto outlook = assessment.outlooks.find(name);
  const Promotion promotion = assessment.promotion_in(name);
  const bool has_estimate = promotion.unknowns.empty();
  Site_Failover failover{outlook == assessment.outlooks.end() ? Outlook() : outlook->second,
                         promotion.by, has_estimate ? promotion.after_crash : std::nullopt,
                         has_estimate ? promotion.after_lost_host : std::nullopt,
                         promotion.unknowns};
  add_loss(assessment.view, name, failover);
  if (assessment.view.primary && !failover.candidates.empty())
    failover.unrehearsed = describe_unrehearsed({members.begin(), members.end()});
  if (!promotion.by.empty()) failover.caveat = describe_needed_fallbacks(assessment.view.all);
  if (promotion.manual) failover.caveat = describe_hidden_confs(assessment.view.all);
  return {name, outages.find(), std::move(failover), std::move(members)};
}

// Empty unless every database node that answers has gone without a check for longer than a load
// balancer pauses. This is no part of the verdict, because scripts, a virtual IP and a staged
// rollout need no load balancer.
std::string describe_lack_of_balancer(const std::vector<Node_Status>& nodes) {
  const Time unchecked = find_lack_of_checks(nodes).duration;
  if (unchecked < usual_check_interval) return {};
  const bool do_all_answer = std::ranges::all_of(
      nodes, [](const Node_Status& node) { return node.answered || node.is_witness(); });
  return "In the last " + describe_duration(unchecked) + ", no load balancer has checked any node" +
         (do_all_answer ? "" : " that answers") +
         ". primgr protects only the clients that are routed by its answers.";
}

// This is no part of the verdict either, because no failover depends on such a replica.
std::string describe_other_replicas(const Cluster_View& view) {
  // An unknown name may be that of a node, which then has a step.
  if (!view.primary || !situations::unexpected_standby(view).empty()) return {};
  std::vector<std::string> names = find_unregistered_replicas(*view.primary);
  // pg_basebackup -R sets no application_name.
  std::erase_if(
      names, [](const std::string& name) { return name == "walreceiver" || !is_plain_name(name); });
  if (names.empty()) return {};
  const bool is_one = names.size() == 1;
  return listed(names) + (is_one ? " streams from " : " stream from ") + view.primary->row.name +
         (is_one ? ", but is not a node of repmgr, so it neither votes nor takes over."
                 : ", but are not nodes of repmgr, so they neither vote nor take over.");
}

}  // namespace

Assessment::Assessment(const std::vector<Node_Status>& nodes)
    : view(nodes), advices(diagnose(view)) {
  for (const auto& [site, members] : group_by_electorate(view))
    outlooks[site] = find_outlook(members, view.primary, promotion_in(site));
  Balancer_Sections sections;
  for (const Node_Status& node : nodes) {
    sections.add(node.row.name, node.balancers);
    const std::string& site = node.row.site;
    if (!outlooks.contains(site))
      outlooks[site] = share_outlook(view, outlooks.at(reporting_site(view, node)), site);
  }
  balancers = sections.list();
  // More urgent advice must not hide these.
  if (votes_protect_nothing(nodes)) {
    const Node_Status& anywhere = view.last ? *view.last : nodes.front();
    outlooks[anywhere.row.site].problems.emplace_back(std::string(separate_locations),
                                                      Problem::Kind::location);
  }
  for (const Advice& advice : situations::primgr_is_too_old(view))
    outlooks[advice.on->row.site].problems.emplace_back(advice.fill(advice.why),
                                                        Problem::Kind::version);
  for (const Advice& advice : situations::loss_limit_is_not_kept(view))
    outlooks[view.primary->row.site].problems.emplace_back(advice.fill(advice.why),
                                                           Problem::Kind::loss_limit);
  if (!view.primary) return;
  for (const std::string& loss : describe_unresolved_losses(nodes, *view.primary))
    outlooks[view.primary->row.site].problems.emplace_back(loss, Problem::Kind::lost_wal);
}

std::optional<Advice> Assessment::settling_wait() const {
  if (view.lacks_wal) return std::nullopt;  // that does not settle
  return await_settling(view.all, advices.empty() ? Repair::wait : advices.front().repair);
}

std::vector<Step> Assessment::next_steps(const Cluster_Verdict& verdict) const {
  if (verdict.health == Health::healthy) return {};
  // A drain or a read-only database can last for days, so a fault has its step first.
  const std::vector<Node_Status> nodes =
      verdict.may_be_intended ? view.all : without_intended_states(view);
  const Assessment rest(nodes);
  if (const auto wait = rest.settling_wait(); wait && verdict.is_settling)
    return make_steps({*wait});
  return make_steps(rest.advices.empty() ? Advices{advise_without_situation(rest)} : rest.advices);
}

Promotion Assessment::promotion_in(const std::string& site) const {
  return view.primary && view.primary->row.site == site ? view.promotion : Promotion();
}

Cluster_Status assess_cluster(const std::string& from, std::vector<Cluster_Node> members,
                              const std::vector<Node>& own_rows) {
  const std::vector<Node_Status> nodes = nodes_to_diagnose(members, own_rows);
  const Assessment assessment(nodes);
  const Cluster_View& view = assessment.view;
  Cluster_Status cluster;
  cluster.from = from;
  cluster.at = print_time();
  if (view.primary) {
    cluster.real_primary = view.primary->row.name;
  } else {
    cluster.claimants = names_of(view.primaries);
  }
  cluster.verdict = find_verdict(assessment);
  cluster.old_primaries = find_old_primaries(view);
  cluster.authentication = summarize_authentication(nodes);
  cluster.balancers = assessment.balancers;
  cluster.no_balancer = describe_lack_of_balancer(nodes);
  cluster.other_replicas = describe_other_replicas(view);
  cluster.steps = assessment.next_steps(*cluster.verdict);

  std::map<std::string, std::vector<Cluster_Node>> sites;
  std::map<std::string, Outage_Finder> outages;
  Signs_Of_Life signs;
  for (const Node_Status& node : nodes) signs.add(node);
  for (auto [node, diagnosed] : std::views::zip(members, nodes)) {
    outages[reporting_site(view, diagnosed)].add(node.row.name, signs.dated_changes(node),
                                                 node.past ? node.past->age : 0s);
    const std::string site = node.row.site;
    sites[site].push_back(std::move(node));
  }
  for (auto& [name, of_site] : sites)
    cluster.sites.push_back(assess_site(assessment, name, std::move(of_site), outages[name]));
  return cluster;
}

std::string describe_outdated_source(const Cluster_Status& answer) {
  for (const Cluster_Node* node : answer.nodes()) {
    if (node->row.name == answer.from && node->is_too_old()) return describe_too_old({node});
  }
  return {};
}

}  // namespace primgr
