#include "cluster/status/display.hpp"

#include <algorithm>
#include <utility>

#include "cluster/status/cluster_status.hpp"
#include "cluster/status/shared_texts.hpp"
#include "config/timing.hpp"

namespace primgr {

namespace {

// ---- load balancers

// Why a section keeps its sessions on that node, but sends no new ones. HAProxy reports a server
// that answers 404 as it does one that its own operator has drained.
std::string describe_closed_route(const Cluster_Status& cluster, const Balancer_Section& section,
                                  const std::string& name) {
  for (const Cluster_Node* node : cluster.nodes()) {
    if (node->row.name != name) continue;
    if (node->drain) return "drained";
    const bool refuses = std::ranges::any_of(node->balancers, [&](const Load_Balancer& balancer) {
      return balancer.request == section.request && balancer.status == 404;
    });
    if (refuses && (node->lag.replay > 0U || node->may_be_stale)) return "lagging";
  }
  return "no new sessions";
}

// The nodes to which a load balancer sends clients.
std::string describe_route(const Cluster_Status& cluster, const Balancer_Section& section) {
  if (!section.reports_use) return "unknown";
  std::vector<std::string> used = section.up;
  for (const std::string& node : section.drained)
    used.push_back(node + " (" + describe_closed_route(cluster, section, node) + ")");
  // A section for reads does not report that its clients go to the primary instead.
  if (used.empty()) return section.for_writes ? "no node" : "no standby";
  return joined(used) + (section.some_drained ? " (some get no new sessions)" : "");
}

// ---- notes

// What begins a sentence about that site; empty if it is the only one.
std::string site_prefix(const Cluster_Status& cluster, const Site_Status& site) {
  return cluster.sites.size() > 1 ? "Site " + site.name + ": " : "";
}

// Without a primary, the forecast is of use only if a standby could be the next one. repmgrd holds
// one election for all sites, so a veto concerns them all.
bool is_forecast_moot(const Cluster_Status& cluster, const Site_Status& site) {
  const auto has_veto = [](const Site_Status& any) { return !any.failover.veto.empty(); };
  if (std::ranges::any_of(cluster.sites, has_veto)) return true;
  return cluster.real_primary.empty() && site.failover.candidates.empty() &&
         (std::ranges::any_of(site.nodes, &Cluster_Node::writes) ||
          std::ranges::none_of(site.nodes, &Cluster_Node::is_standby));
}

// Whether a standby that would get a quorum would be promoted, unless that is vetoed.
bool has_successor(const Site_Failover& failover) {
  return failover.works ? !failover.candidates.empty()
                        : std::ranges::contains(failover.candidates, failover.promotes);
}

// Empty if the cluster is not healthy, or its primary reports no timing.
std::string describe_cluster_timing(const Cluster_Status& cluster) {
  if (!cluster.verdict || cluster.verdict->health != Health::healthy) return "";
  const auto nodes = cluster.nodes();
  const auto primary = std::ranges::find_if(nodes, &Cluster_Node::is_primary);
  if (primary == nodes.end() || !(*primary)->timing) return "";
  const Timing& timing = *(*primary)->timing;
  const bool is_shared = std::ranges::all_of(nodes, [&](const Cluster_Node* node) {
    return node->timing && is_same_timing(*node->timing, timing);
  });
  return (is_shared ? "The cluster has " : "The primary has ") + describe_timing(timing) + ".";
}

// Empty: no setting waits. That is no fault, so it is no part of the verdict.
std::string describe_pending_restarts(const Cluster_Status& cluster) {
  Shared_Texts settings;
  for (const Cluster_Node* node : cluster.nodes()) {
    if (!node->notes.pending_restart.empty())
      settings.add(node->row.name, joined(node->notes.pending_restart));
  }
  std::vector<std::string> parts;
  for (const std::string& names : settings.texts())
    parts.push_back(listed(settings.nodes_of(names)) + " (" + names + ")");
  if (parts.empty()) return "";
  return "Changed settings wait for a restart of PostgreSQL on " + joined(parts, ", and on ") + ".";
}

// What a failover would do, the replicas that take no part in it, the settings that wait for a
// restart, the timing, and whether the nodes authenticate each other.
// HAProxy does not report whether such a section has a fallback, so this is no verdict.
std::string describe_empty_read_sections(const Cluster_Status& cluster) {
  std::vector<std::string> empty;
  for (const Balancer_Section& section : cluster.balancers) {
    if (section.reports_use && section.up.empty() && section.request.ends_with(" /replica"))
      empty.push_back(section.name + " (" + section.section + ")");
  }
  if (empty.empty()) return {};
  return "No standby gets new readers from " + listed(empty) +
         ". Reads fail there, unless the section falls back to the primary.";
}

std::vector<Display_Note> compose_notes(const Cluster_Status& cluster) {
  std::vector<Display_Note> notes;
  const auto add = [&](const std::string& text, bool is_warning = false) {
    if (!text.empty()) notes.push_back({text, is_warning});
  };
  for (const Site_Status& site : cluster.sites) {
    if (is_forecast_moot(cluster, site)) continue;
    const Site_Failover& failover = site.failover;
    if (!failover.summary.empty()) add(site_prefix(cluster, site) + failover.summary);
    if (!has_successor(failover)) continue;  // there would be no failover to describe
    add(failover.loss);
    add(failover.unrehearsed);
    add(failover.caveat, true);
  }
  add(describe_empty_read_sections(cluster), true);
  add(cluster.other_replicas);
  add(describe_pending_restarts(cluster));
  add(describe_cluster_timing(cluster));
  add(cluster.authentication.summary);
  return notes;
}

// ---- problems

// Whether that node's own problem says why it has failed.
bool reports_failure(const Cluster_Status& cluster, const std::string& name) {
  return std::ranges::any_of(cluster.nodes(), [&](const Cluster_Node* node) {
    return names_equal(node->row.name, name) && !node->problems.empty() &&
           (node->is(State::down) || !node->answered);
  });
}

// Whether that node's own problem says why it would not vote for a promoted standby.
bool reports_hindrance(const Cluster_Status& cluster, const std::string& name) {
  return reports_failure(cluster, name) ||
         std::ranges::any_of(cluster.nodes(), [&](const Cluster_Node* node) {
           return names_equal(node->row.name, name) && !node->problems.empty() &&
                  (node->replication.paused || (node->writes() && !node->is_primary()));
         });
}

// A node's problems, without what only follows from the failure of another node.
std::vector<std::string> own_problems(const Cluster_Status& cluster, const Cluster_Node& node) {
  const auto all_voters = [&](const auto& is_meant) {
    return std::ranges::all_of(node.voters, [&](const Voter& voter) {
      return !is_meant(voter) || reports_failure(cluster, voter.name);
    });
  };
  const bool lacks_upstream = !node.lag.streaming && reports_failure(cluster, node.primary);
  const bool are_votes_explained = all_voters([](const Voter& voter) { return !voter.counts; });
  const bool is_silence_explained =
      all_voters([](const Voter& voter) { return voter.names.empty(); });
  std::vector<std::string> problems;
  for (const Problem& problem : node.problems) {
    if (problem.cause == Problem::Kind::replication && lacks_upstream) continue;
    if (problem.cause == Problem::Kind::missing_votes && are_votes_explained) continue;
    // The reason lacks only the advice on what to check.
    const bool is_reason_enough = problem.cause == Problem::Kind::no_quorum && is_silence_explained;
    problems.push_back(is_reason_enough ? std::string(node.decision.reason) : std::string(problem));
  }
  return problems;
}

// A site's problems, without the one that is printed as the next step, and without the lack of
// votes whose causes the nodes report. The forecast has the consequence.
std::vector<std::string> own_problems(const Cluster_Status& cluster, const Site_Status& site) {
  Problems problems = site.failover.problems;
  if (!cluster.steps.empty()) std::erase(problems, cluster.steps.front().why);
  const auto is_explained = [&](const Missing_Vote& vote) {
    return reports_hindrance(cluster, vote.name);
  };
  for (const Cluster_Node* node : cluster.nodes()) {
    if (node->failover && !node->failover->missing.empty() &&
        std::ranges::all_of(node->failover->missing, is_explained)) {
      std::erase_if(problems, [&](const Problem& problem) {
        return problem.cause == Problem::Kind::too_few_votes && problem.subject == node->row.name;
      });
    }
  }
  return texts_of(problems);
}

std::vector<Display_Problem> compose_problems(const Cluster_Status& cluster) {
  std::vector<Display_Problem> problems;
  for (const Site_Status& site : cluster.sites) {
    Shared_Texts of_nodes;
    for (const Cluster_Node& node : site.nodes) {
      for (const std::string& text : own_problems(cluster, node)) of_nodes.add(node.row.name, text);
    }
    for (const std::string& text : of_nodes.texts())
      problems.push_back({joined(of_nodes.nodes_of(text)), text, of_nodes.nodes_of(text)});
    const std::string subject = cluster.sites.size() > 1 ? "Site " + site.name : "Cluster";
    for (std::string& text : own_problems(cluster, site))
      problems.push_back({subject, std::move(text)});
  }
  for (const Balancer_Section& balancer : cluster.balancers) {
    if (!balancer.problem.empty())
      problems.push_back({balancer.name + " (" + balancer.section + ")", balancer.problem});
  }
  return problems;
}

}  // namespace

Cluster_Display compose_display(const Cluster_Status& cluster) {
  std::vector<std::string> routes;
  routes.reserve(cluster.balancers.size());
  for (const Balancer_Section& section : cluster.balancers)
    routes.push_back(describe_route(cluster, section));
  return {std::move(routes), describe_unreported(cluster.balancers), compose_notes(cluster),
          compose_problems(cluster)};
}

}  // namespace primgr
