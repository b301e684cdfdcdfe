#include "cli/cluster_checks.hpp"

#include <cmath>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "base/text.hpp"

namespace primgr::checks {

namespace {

using Texts = std::vector<std::string>;

// Adds the problems of a check, or `what` holds if it has none.
void add_check(Findings& findings, const char* name, const std::string& what,
               const Texts& problems) {
  if (problems.empty()) findings.push_back({Level::ok, name, what});
  for (const std::string& problem : problems) findings.push_back({Level::problem, name, problem});
}

void add_problems_of(Texts& texts, const Json& json, const std::string& prefix) {
  for (const Json& text : list_at(json, "problems")) {
    if (text.is_string()) texts.push_back(prefix + text.get<std::string>());
  }
}

// What the nodes report of themselves and of each other.
void check_nodes(const Json& cluster, Findings& findings) {
  Texts primary, nodes, paths, memory;
  if (!at(cluster, "realPrimary").is_string()) {
    primary.emplace_back(
        at(cluster, "claimants").is_array()
            ? "split brain: more than one node is Primary. See `primgr --status`."
            : "no node is Primary, so clients cannot write. See `primgr --status`.");
  }
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      const std::string name = text_at(node, "name");
      add_problems_of(nodes, node, name + ": ");
      for (const Json& other : list_at(node, "unanswered")) {
        const std::string peer = text_at(other, "name");
        paths.push_back(name + " does not reach " + peer + " (" + text_at(other, "error") +
                        "). Check the firewall between them, and that primgr is running on " +
                        peer + ".");
      }
      if (at(node, "reachable") != true || !node.contains("stateFile")) continue;
      for (const auto& [key, setting] :
           {std::pair("stateFile", "state_file"), std::pair("stateDirectory", "state_directory")}) {
        if (!text_at(node, key).empty()) continue;
        memory.push_back(name + ": " + setting +
                         " is not set, so the node forgets its votes or the membership at a "
                         "restart. Set it in primgr.conf, or run primgr with its systemd unit.");
      }
    }
  }
  add_check(findings, "primary", "exactly one node is the primary and has a quorum", primary);
  add_check(findings, "nodes", "every node answers, and reports no problem", nodes);
  add_check(findings, "network", "every node reaches every other node", paths);
  add_check(findings, "state", "every node keeps its votes and the membership across a restart",
            memory);
}

// A daemon that cannot read repmgr.conf does not know whether repmgrd should run, and so reports
// nothing about it. Returns the names of the nodes with such a daemon.
Texts check_unread_confs(const Json& site, std::optional<bool> is_automatic, Findings& findings) {
  Texts unread;
  for (const Json& node : list_at(site, "nodes")) {
    const Json& repmgr = at(node, "repmgr");
    if (!repmgr.is_object() || repmgr.contains("automatic")) continue;
    const std::string name = text_at(node, "name");
    unread.push_back(name);
    const bool is_paused = at(repmgr, "paused") == true;
    if (is_automatic == false || (at(repmgr, "running") == true && !is_paused)) continue;
    findings.push_back(
        {is_automatic ? Level::problem : Level::warning, "repmgrd",
         name + (is_paused ? ": repmgrd is paused. Run `repmgr service unpause`."
                           : ": repmgrd is not running. Run `primgr --setup` there.")});
  }
  return unread;
}

void check_failover(const Json& site, bool several, std::optional<bool> is_automatic,
                    Findings& findings) {
  const Json& failover = at(site, "failover");
  const std::string prefix = several ? "site " + text_at(site, "site") + ": " : "";
  const std::string summary = prefix + text_at(failover, "summary");
  const Texts unread = check_unread_confs(site, is_automatic, findings);
  Texts problems;
  if (list_at(failover, "candidates").empty() || at(failover, "works") == false) {
    problems.push_back(summary);
  }
  add_problems_of(problems, failover, prefix);
  if (unread.empty() || !problems.empty()) add_check(findings, "failover", summary, problems);
  if (unread.empty()) return;
  findings.push_back(
      {Level::unchecked, "failover",
       prefix + "could not check whether repmgrd would promote a standby, because primgr on " +
           joined(unread) +
           " cannot read repmgr.conf. Move any passwords to ~/.pgpass, and make the file readable "
           "for the group primgr."});
}

// Load balancers whose file lacks a node: they check other nodes of its site.
std::set<std::string> find_left_out(const Json& cluster) {
  std::set<std::string> problems;
  for (const Json& site : list_at(cluster, "sites")) {
    std::set<std::string> nodes;
    std::map<std::string, std::set<std::string>> checked;  // by each HAProxy
    for (const Json& node : list_at(site, "nodes")) {
      const std::string name = text_at(node, "name");
      if (!at(node, "loadBalancers").is_array() || text_at(node, "role") == "witness") continue;
      nodes.insert(name);
      for (const Json& balancer : at(node, "loadBalancers")) {
        if (!text_at(balancer, "server").empty()) checked[text_at(balancer, "name")].insert(name);
      }
    }
    for (const auto& [balancer, known] : checked) {
      for (const std::string& node : nodes) {
        if (known.contains(node)) continue;
        problems.insert(balancer + " checks other nodes, and not " + node +
                        ". Download its configuration again from http://NODE:5999/haproxy.cfg, and "
                        "reload HAProxy.");
      }
    }
  }
  return problems;
}

void check_balancers(const Json& before, const Json& cluster, Findings& findings) {
  Texts problems;
  bool reports = false;
  for (const Json& balancer : list_at(cluster, "loadBalancers")) {
    reports |= at(balancer, "section").is_string();
    const std::string problem = text_at(balancer, "problem");
    if (problem.empty()) continue;
    problems.push_back(text_at(balancer, "name") + " (" + text_at(balancer, "section") +
                       "): " + problem);
  }
  if (!reports) {
    problems.emplace_back(
        "no load balancer reports its health checks. HAProxy reports them with `http-check "
        "send-state`, as in the configuration at http://NODE:5999/haproxy.cfg.");
  }
  // A node that has just started does not know its load balancers yet.
  const std::set<std::string> earlier = find_left_out(before);
  for (const std::string& problem : find_left_out(cluster)) {
    if (earlier.contains(problem)) problems.push_back(problem);
  }
  add_check(findings, "load-balancers", "a load balancer checks the nodes, and reports its results",
            problems);
}

// How long each node's primgr has run, in seconds by its clock.
std::map<std::string, double> uptimes(const Json& cluster) {
  std::map<std::string, double> found;
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      if (const auto uptime = number_at(node, "uptimeSeconds")) {
        found[text_at(node, "name")] = *uptime;
      }
    }
  }
  return found;
}

// A vote counts for 1 % less than it is promised, since clocks tick at different rates.
void check_clocks(const Json& before, const Json& after, Findings& findings) {
  constexpr double most = 0.01;
  std::map<std::string, double> passed;  // between the answers, by the clock of each node
  auto to = uptimes(after);
  for (const auto& [name, from] : uptimes(before)) {
    if (to[name] > from) passed[name] = to[name] - from;  // else it was restarted, or is silent now
  }
  const std::string self = text_at(after, "from");
  const auto own = passed.find(self);
  if (own == passed.end()) {
    findings.push_back({Level::unchecked, "clocks",
                        "could not compare the clocks, because primgr on " + self +
                            " was restarted during the check"});
    return;
  }
  Texts problems;
  for (const auto& [name, time] : passed) {
    if (std::abs(time / own->second - 1) <= most) continue;
    char rate[32];
    std::snprintf(rate, sizeof rate, "%+.1f %%", 100 * (time / own->second - 1));
    problems.push_back("the clock of " + name + " differs in rate from that of " + self + " by " +
                       rate +
                       ", but leases allow for only 1 %. Repeat the check while the hosts are "
                       "idle. If the difference remains, check the clock source of that host.");
  }
  add_check(findings, "clocks", "the clocks of the nodes run at the same rate", problems);
}

void check_authentication(const Json& cluster, Findings& findings) {
  const Json& authentication = at(cluster, "authentication");
  const std::string summary = text_at(authentication, "summary");
  if (summary.empty()) {
    findings.push_back({Level::warning, "authentication",
                        "The nodes do not authenticate each other. Upgrade primgr on " +
                            text_at(cluster, "from") + "."});
    return;
  }
  const bool is_settled = at(authentication, "settled") == true;
  findings.push_back({is_settled ? Level::ok : Level::warning, "authentication", summary});
}

}  // namespace

Findings check_answers(const Json& before, const Json& after, std::optional<bool> is_automatic) {
  Findings findings;
  check_nodes(after, findings);
  const Json& sites = list_at(after, "sites");
  for (const Json& site : sites) check_failover(site, sites.size() > 1, is_automatic, findings);
  check_authentication(after, findings);
  check_balancers(before, after, findings);
  check_clocks(before, after, findings);
  return findings;
}

}  // namespace primgr::checks
