#include "cluster/advice/doubts.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/failover/following.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

// A daemon lists a load balancer after ten checks and ten seconds.
Time time_until_listed(const Load_Balancer& balancer) {
  return std::max<Time>(10s, 10 * balancer.interval.value_or(Time::zero())) + 5s;
}

// The sections of that HAProxy whose checks reach the node.
std::set<std::string> find_checking_sections(const Node_Status& node, const std::string& name) {
  std::set<std::string> sections;
  for (const Load_Balancer& balancer : node.balancers) {
    if (balancer.state && balancer.state->balancer == name && balancer.is_recent())
      sections.insert(balancer.state->section());
  }
  return sections;
}

bool has_failed_rehearsal(const Node_Status& node) {
  return node.is_up() && node.rehearsal && !node.rehearsal->has_passed();
}

bool needs_setup(const Rehearsal& rehearsal) {
  return std::ranges::any_of(rehearsal.failures, &Rehearsal_Failure::needs_setup);
}

bool has_failed_login(const Node_Status& node) {
  return has_failed_rehearsal(node) &&
         std::ranges::contains(node.rehearsal->failures, "node-logins", &Rehearsal_Failure::check);
}

std::string registered_database(const Node_Status& node) {
  return conninfo_values(node.row.reached_by)["dbname"];
}

// A primary and its standbys have the same databases. If two of their rows name different ones, the
// wrong row belongs to the node whose own logins still work.
Advices correct_registered_database(const Cluster_View& view, const Node_Status& failing) {
  if (!has_failed_login(failing) || failing.is_witness()) return {};
  const std::string database = registered_database(failing);
  for (const Node_Status& node : view.all) {
    if (!node.is_up() || node.is_witness() || !node.rehearsal || has_failed_login(node)) continue;
    const std::string other = registered_database(node);
    if (database.empty() || other.empty() || other == database) continue;
    return {{Repair::set_up, node, failing,
             "Set {node} up again, which copies its conninfo from repmgr.conf to repmgr.nodes: "
             "that row names another database than the one of {other}."}};
  }
  return {};
}

Advices show_rehearsed_error(const Node_Status& node) {
  return {{Repair::rehearse, node,
           "Correct the error that the rehearsal has met on {node}. This command shows the "
           "details, and tries again."}};
}

}  // namespace

std::vector<Left_Out_Node> find_left_out(const std::vector<Node_Status>& nodes) {
  struct Checks {
    Time until_listed{};               // how long a daemon must have run to list them
    std::set<std::string> for_writes;  // the sections that have checked for so long
  };
  std::map<std::string, Checks> balancers;  // by name
  for (const Node_Status& node : nodes) {
    for (const Load_Balancer& balancer : node.balancers) {
      if (!balancer.state || !balancer.is_recent()) continue;
      Checks& checks = balancers[balancer.state->balancer];
      const Time until_listed = time_until_listed(balancer);
      checks.until_listed = std::max(checks.until_listed, until_listed);
      if (balancer.for_writes && balancer.checked_for >= until_listed)
        checks.for_writes.insert(balancer.state->section());
    }
  }
  std::vector<Left_Out_Node> found;
  for (const auto& [name, checks] : balancers) {
    for (const Node_Status& node : nodes) {
      if (node.is_witness() || node.uptime <= checks.until_listed) continue;
      const std::set<std::string> sections = find_checking_sections(node, name);
      const bool may_lead = node.is_primary() || (node.is_standby() && node.row.priority > 0);
      const bool lacks_writes =
          may_lead && !checks.for_writes.empty() &&
          std::ranges::find_first_of(sections, checks.for_writes) == sections.end();
      if (lacks_writes || sections.empty())
        found.push_back({&node, name, lacks_writes, !sections.empty()});
    }
  }
  return found;
}

// primgr cannot read HAProxy's file, so it knows neither the cause nor the path of the admin
// socket.
std::string Left_Out_Node::describe() const {
  if (is_reached) {
    return balancer + " checks " + node->row.name +
           ", but not in its section for writes. Add that server as in "
           "doc/loadbalancer.md#change-the-list-of-servers.";
  }
  return balancer + " checks other nodes, but no check reaches " + node->row.name +
         ". If HAProxy has no server for that node, add one as in "
         "doc/loadbalancer.md#change-the-list-of-servers. Otherwise check the network between "
         "them, for a "
         "firewall or a round trip that makes the checks time out.";
}

// Any standby may be ahead at the moment of a failure, and any voter's vote may be needed then.
std::string find_failover_doubt(const std::vector<Node_Status>& nodes, const Node_Status& primary) {
  std::vector<std::string> failed;
  for (const Node_Status& node : nodes) {
    if (node.row.id != primary.row.id && node.is_up() && node.rehearsal &&
        node.rehearsal->stops_failover())
      failed.push_back(node.row.name);
  }
  if (!failed.empty()) return "the rehearsal has not passed on " + listed(failed);
  for (const Node_Status& node : nodes) {
    if (node.is_standby() && !node.rehearsal && !node.notes.faults.quoted_setting.empty())
      return "repmgr would corrupt postgresql.auto.conf on " + node.row.name;
  }
  for (const Left_Out_Node& left_out : find_left_out(nodes)) {
    if (left_out.is_certain && left_out.node->is_standby())
      return left_out.balancer + " would send no writes to " + left_out.node->row.name;
  }
  const std::vector<Follow_Obstacle> obstacles = find_decisive_obstacles(nodes);
  if (obstacles.empty()) return {};
  const Follow_Obstacle& first = obstacles.front();
  if (first.kind == Follow_Obstacle::Kind::short_lease)
    return "the vote of " + first.voter->row.name + " would not count: " + first.why;
  return formatted("{} would not follow {}: {}", first.voter->row.name, first.winner->row.name,
                   first.why);
}

std::string describe_needed_fallbacks(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> names = find_needed_fallbacks(nodes);
  std::string hidden = describe_hidden_confs(nodes);
  if (names.empty()) return hidden;
  std::string text =
      "If the primary fails in the middle of a WAL record, as during a bulk load, writes stay "
      "down until an operator acts.";
  // These may have the calls already.
  for (const Node_Status& node : nodes) {
    if (node.conf.is_hidden_from_commands) std::erase(names, node.row.name);
  }
  if (!names.empty()) {
    text += " To prevent that, follow_command on " + listed(names) +
            " needs two calls of primgr, --prepare-follow and --repair follow. `primgr "
            "--check-cluster` there prints the exact line.";
  }
  return hidden.empty() ? text : text + " " + hidden;
}

std::string describe_follow_scripts(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> names;
  for (const Node_Status& node : nodes) {
    if (node.conf.has_fallback_around_script && node.promotes_itself() && !node.is_witness())
      names.push_back(node.row.name);
  }
  if (names.empty()) return {};
  return "On " + listed(names) +
         ", the fallback of follow_command relies on your script to pass on repmgr's exit status.";
}

std::string describe_unrehearsed(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> names, without_setup, sentences;
  std::map<std::string, std::vector<std::string>> unchecked;  // the nodes, by the check
  for (const Node_Status& node : nodes) {
    if (!node.is_up()) continue;
    if (!node.rehearsal) {
      (node.lacks_setup ? without_setup : names).push_back(node.row.name);
    } else if (node.rehearsal->has_passed()) {
      for (const std::string& check : node.rehearsal->unchecked)
        unchecked[check].push_back(node.row.name);
    }
  }
  if (!names.empty()) sentences.push_back("A failover is not rehearsed on " + listed(names) + ".");
  if (!without_setup.empty()) {
    sentences.push_back("A failover is not rehearsed on " + listed(without_setup) +
                        ", where only the health check is installed.");
  }
  for (const auto& [check, on] : unchecked)
    sentences.push_back("On " + listed(on) + ", the rehearsal could not check " + check + ".");
  if (const std::string scripts = describe_follow_scripts(nodes); !scripts.empty())
    sentences.push_back(scripts);
  return joined(sentences, " ");
}

Advices situations::limit_is_too_low(const Cluster_View& view) {
  if (!view.primary) return {};
  for (const auto& [kind, voter, winner, why] : find_decisive_obstacles(view.all)) {
    if (kind != Follow_Obstacle::Kind::low_limit) continue;
    return {Advice(Repair::raise_limits, *voter, *winner,
                   "Raise {value} on {node}, so that it could follow {other} after a failover.")
                .with_value(find_lower_limit(*voter, *winner))};
  }
  return {};
}

Advices situations::rehearsal_has_failed(const Cluster_View& view) {
  if (!view.primary) return {};
  Node_Pointers to_set_up, to_correct;
  for (const Node_Status& node : view.all) {
    if (!has_failed_rehearsal(node)) continue;
    (needs_setup(*node.rehearsal) ? to_set_up : to_correct).push_back(&node);
  }
  if (!to_set_up.empty()) {
    return repeat_on_each(Repair::set_up, to_set_up,
                          "Set {node} up again: its rehearsal has not passed.");
  }
  if (to_correct.empty()) return {};
  const Node_Status& failing = *to_correct.front();
  const Advices correction = correct_registered_database(view, failing);
  return correction.empty() ? show_rehearsed_error(failing) : correction;
}

// An error that stops a failover also ends repmgrd, or makes it mark its node as inactive. With a
// missing row, it is the other way round: the rehearsal fails until the repair has run. The same
// holds for a witness, whose logins fail because of its old rows.
Advices with_cause_first(const Advices& advices) {
  if (advices.empty()) return advices;
  const Node_Status& node = *advices.front().on;
  const Repair repair = advices.front().repair;
  const bool reactivates = repair == Repair::register_node && !node.row.active &&
                           find_node(node.nodes, node.row.name) != nullptr;
  const bool is_consequence =
      (reactivates || repair == Repair::restart_repmgrd) && !node.is_witness();
  const bool has_cause = has_failed_rehearsal(node) && node.rehearsal->stops_failover() &&
                         !needs_setup(*node.rehearsal);
  if (!is_consequence || !has_cause) return advices;
  return or_else(show_rehearsed_error(node), "When that is corrected", advices);
}

}  // namespace primgr
