#include "cli/cluster_checks.hpp"

#include <iterator>
#include <set>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cli/clock_check.hpp"
#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/advice/routing.hpp"
#include "cluster/advice/settling.hpp"
#include "cluster/status/shared_texts.hpp"

namespace primgr::checks {

namespace {

using Texts = std::vector<std::string>;

// Adds the problems of a check, or `what` holds if it has none.
void add_check(Findings& findings, const char* name, const std::string& what,
               const Texts& problems) {
  if (problems.empty()) findings.push_back({Level::ok, name, what});
  for (const std::string& problem : problems) findings.push_back({Level::problem, name, problem});
}

void add_prefixed(Texts& texts, const Texts& more, const std::string& prefix) {
  for (const std::string& text : more) texts.push_back(prefix + text);
}

// Whether the site's nodes vote with those of another site, which has the forecast for both.
bool shares_forecast(const Site_Status& site) {
  return site.failover.summary.empty();
}

bool has_no_failover(const Site_Status& site) {
  return !shares_forecast(site) && (site.failover.candidates.empty() || !site.failover.works);
}

// Whether a check below reports why the verdict is not HEALTHY.
bool is_explained(const Cluster_Status& cluster, const Cluster_Verdict& verdict) {
  if (cluster.real_primary.empty()) return true;
  const std::vector<const Cluster_Node*> nodes = cluster.nodes();
  if (verdict.cannot_write) {
    return std::ranges::any_of(nodes, [](const Cluster_Node* node) {
      return node->is_primary() && (!node->clients_blocked.empty() || commits_wait(*node));
    });
  }
  const auto node_fails = [](const Cluster_Node* node) {
    return !node->problems.empty() || (node->rehearsal && !node->rehearsal->has_passed());
  };
  const auto site_fails = [](const Site_Status& site) {
    return has_no_failover(site) || !site.failover.problems.empty();
  };
  const auto balancer_fails = [](const Balancer_Section& section) {
    return !section.problem.empty();
  };
  return std::ranges::any_of(nodes, node_fails) || std::ranges::any_of(cluster.sites, site_fails) ||
         std::ranges::any_of(cluster.balancers, balancer_fails);
}

// Whatever --status finds reaches a monitoring system here, without a check of its own.
void check_verdict(const Cluster_Status& before, const Cluster_Status& after, Findings& findings) {
  if (!after.verdict) {
    findings.push_back({Level::unchecked, "verdict",
                        "could not check the health of the cluster, because primgr on " +
                            after.from + " is another version, which gives no verdict"});
    return;
  }
  const Cluster_Verdict& verdict = *after.verdict;
  if (verdict.health == Health::healthy) return;
  if (!verdict.is_settling && is_explained(after, verdict)) return;
  const bool is_outage = verdict.cannot_write && before.verdict && before.verdict->cannot_write;
  const std::string step = after.steps.empty() ? "" : " " + after.steps.front().why;
  findings.push_back({is_outage ? Level::problem : Level::warning, "verdict",
                      verdict.summary + step + " See `primgr --status`."});
}

// What the nodes report of themselves and of each other.
void check_nodes(const Cluster_Status& cluster, Findings& findings) {
  Texts primary, paths;
  Shared_Texts nodes, memory;
  if (cluster.real_primary.empty()) {
    primary.emplace_back(
        !cluster.claimants.empty()
            ? "split brain: more than one node is Primary. See `primgr --status`."
            : "no node is Primary, so clients cannot write. See `primgr --status`.");
  }
  for (const Cluster_Node* node : cluster.nodes()) {
    const std::string& name = node->row.name;
    for (const std::string& problem : node->problems) nodes.add(name, problem);
    for (const Missing_Vote& peer : node->unanswered) {
      paths.push_back(
          formatted("{} does not reach {} ({}). Check the firewall between them, and that primgr "
                    "is running on {}.",
                    name, peer.name, peer.why, peer.name));
    }
    if (!node->answered) continue;
    for (const auto& [path, setting] : {std::pair(node->state_file, "state_file"),
                                        std::pair(node->state_directory, "state_directory")}) {
      if (!path.empty()) continue;
      memory.add(name, std::string(setting) +
                           " is not set, so the node forgets its votes or the membership at a "
                           "restart. Set it in primgr.conf, or run primgr with its systemd unit.");
    }
  }
  add_check(findings, "primary", "exactly one node is the primary and has a quorum", primary);
  add_check(findings, "nodes", "every node answers, and reports no problem", nodes.all());
  add_check(findings, "network", "every node reaches every other node", paths);
  add_check(findings, "state", "every node keeps its votes and the membership across a restart",
            memory.all());
}

// A daemon that cannot read repmgr.conf does not know whether repmgrd should run, and so reports
// nothing about it. Returns the names of the nodes with such a daemon.
Texts check_unread_confs(const Site_Status& site, std::optional<bool> is_automatic,
                         Findings& findings) {
  Texts unread;
  std::vector<Node_Status> nodes;
  for (const Cluster_Node& node : site.nodes) {
    if (!node.answered || node.conf.automatic) continue;
    unread.push_back(node.row.name);
    nodes.push_back(node);
  }
  if (is_automatic == false) return unread;
  for (const std::string& lack : describe_repmgrd_lacks(nodes)) {
    findings.push_back({is_automatic ? Level::problem : Level::warning, "repmgrd", lack});
  }
  return unread;
}

void check_failover(const Site_Status& site, bool several, std::optional<bool> is_automatic,
                    Findings& findings) {
  const Site_Failover& failover = site.failover;
  const std::string prefix = several ? "site " + site.name + ": " : "";
  const std::string summary = prefix + failover.summary;
  const Texts unread = check_unread_confs(site, is_automatic, findings);
  Texts problems;
  if (has_no_failover(site)) problems.push_back(summary);
  add_prefixed(problems, texts_of(failover.problems), prefix);
  const bool is_confirmed = unread.empty() && !shares_forecast(site);
  if (is_confirmed || !problems.empty()) add_check(findings, "failover", summary, problems);
  if (!failover.caveat.empty())
    findings.push_back({Level::warning, "follow-fallback", failover.caveat});
  if (unread.empty()) return;
  const bool is_missing = std::ranges::any_of(site.nodes, [](const Cluster_Node& node) {
    return node.guesses.lacks_repmgr_conf && !node.conf.automatic;
  });
  const char* const cause =
      is_missing ? " has found no repmgr.conf. Set repmgr_conf in primgr's configuration."
                 : " cannot read repmgr.conf. Move any passwords to ~/.pgpass, and make the file "
                   "readable for the group primgr.";
  findings.push_back(
      {Level::unchecked, "failover",
       prefix + "could not check whether repmgrd would promote a standby, because primgr on " +
           joined(unread) + cause});
}

// Load balancers whose checks miss a node, although they reach others of its site. The daemons
// report that only for a node that may be the primary, and after a while.
std::set<std::string> describe_left_out(const Cluster_Status& cluster) {
  std::set<std::string> problems;
  for (const Site_Status& site : cluster.sites) {
    std::vector<Node_Status> nodes;
    std::ranges::copy_if(site.nodes, std::back_inserter(nodes), &Cluster_Node::answered);
    for (const Left_Out_Node& left_out : find_left_out(nodes)) {
      if (!left_out.is_certain) problems.insert(left_out.describe());
    }
  }
  return problems;
}

// Our lines have had `disable-on-404` for as long as they have closed read sessions.
void check_read_sections(const Cluster_Status& cluster, Findings& findings) {
  std::set<std::string> outdated;
  for (const Cluster_Node* node : cluster.nodes()) {
    for (const Load_Balancer& check : node->balancers) {
      if (!check.state || !check.is_recent() || check.takes_404) continue;
      if (!check.request.ends_with(" /replica")) continue;
      const std::string& name = check.state->balancer;
      outdated.insert((name.empty() ? check.address : name) + " (" + check.state->section() + ")");
    }
  }
  for (const std::string& section : outdated) {
    findings.push_back(
        {Level::warning, "load-balancers",
         "the HAProxy " + section +
             " checks /replica without disable-on-404, so read sessions either stay on a promoted "
             "or cut-off standby, or are closed by every drain. Renew its sections, as in "
             "doc/loadbalancer.md#renew-the-sections."});
  }
}

void check_balancers(const Cluster_Status& before, const Cluster_Status& cluster,
                     Findings& findings) {
  const std::string unseen =
      "no load balancer reports its health checks. HAProxy reports them with `http-check "
      "send-state`, as in the configuration that each node serves at /haproxy.cfg.";
  if (find_lack_of_checks(cluster.diagnosed_nodes()).is_since_start) {
    findings.push_back({.level = Level::problem,
                        .check = "load-balancers",
                        .text = unseen + " A virtual IP on the primary needs no load balancer.",
                        .may_be_intended = true});
    return;
  }
  Texts problems;
  bool reports = false;
  for (const Balancer_Section& balancer : cluster.balancers) {
    reports |= balancer.reports_use;
    if (balancer.problem.empty()) continue;
    problems.push_back(balancer.name + " (" + balancer.section + "): " + balancer.problem);
  }
  if (!reports) problems.push_back(unseen);
  if (const std::string unreported = describe_unreported(cluster.balancers);
      reports && !unreported.empty()) {
    findings.push_back({Level::warning, "load-balancers", unreported});
  }
  // Not every node lists a load balancer that has just started.
  const std::set<std::string> earlier = describe_left_out(before);
  for (const std::string& problem : describe_left_out(cluster)) {
    if (earlier.contains(problem)) problems.push_back(problem);
  }
  add_check(findings, "load-balancers", "a load balancer checks the nodes, and reports its results",
            problems);
}

void check_certificates(const Cluster_Status& cluster, Findings& findings) {
  constexpr std::chrono::days notice{14};  // as that of the alert PrimgrCertificateExpires
  Texts lasting;
  for (const Cluster_Node* node : cluster.nodes()) {
    const std::optional<Time> left = node->certificate_left;
    if (!left) continue;
    if (*left >= notice) {
      lasting.push_back(node->row.name);
      continue;
    }
    const std::string when = *left > 0s ? "expires in " + describe_duration(*left) : "has expired";
    findings.push_back({Level::warning, "certificates",
                        node->row.name + ": the TLS certificate " + when +
                            ". Renew it, and any client certificate of the load balancers too."});
  }
  if (lasting.empty()) return;
  findings.push_back({Level::ok, "certificates",
                      joined(lasting) + ": the TLS certificate lasts for at least " +
                          std::to_string(notice.count()) + " more days"});
}

void check_authentication(const Cluster_Status& cluster, Findings& findings) {
  const bool is_settled = cluster.authentication.settled;
  findings.push_back(
      {is_settled ? Level::ok : Level::warning, "authentication", cluster.authentication.summary});
}

Findings check_reports(const Cluster_Status& before, const Cluster_Status& after,
                       std::optional<bool> is_automatic) {
  Findings findings;
  check_verdict(before, after, findings);
  // Nagios shows only the first warning, and those of the later checks may stand for years.
  check_certificates(after, findings);
  check_nodes(after, findings);
  const std::vector<Site_Status>& sites = after.sites;
  for (const Site_Status& site : sites)
    check_failover(site, sites.size() > 1, is_automatic, findings);
  check_authentication(after, findings);
  check_balancers(before, after, findings);
  check_read_sections(after, findings);
  return findings;
}

// What was a problem before the cluster began to settle is not excused, unless a switchover spans
// both samples.
void excuse_passing_problems(const Findings& earlier, const Cluster_Status& after,
                             Findings& findings) {
  const bool is_switchover = std::ranges::any_of(after.nodes(), [](const Cluster_Node* node) {
    return is_within(node->took_over(), time_to_switch_over);
  });
  for (Finding& finding : findings) {
    if (is_switchover || !std::ranges::contains(earlier, finding.text, &Finding::text))
      finding.level = std::min(finding.level, Level::warning);
  }
}

}  // namespace

Findings check_answers(const Cluster_Status& before, const Cluster_Status& after,
                       std::optional<bool> is_automatic) {
  Findings findings = check_reports(before, after, is_automatic);
  const auto is_settling = [](const Cluster_Status& cluster) {
    return cluster.verdict && cluster.verdict->is_settling;
  };
  if (is_settling(after)) {
    excuse_passing_problems(
        is_settling(before) ? Findings() : check_reports(before, before, is_automatic), after,
        findings);
  }
  std::ranges::move(check_clocks(before, after), std::back_inserter(findings));
  return findings;
}

}  // namespace primgr::checks
