#include "cluster/status/verdict.hpp"

#include <algorithm>

#include "cluster/advice/guesses.hpp"
#include "cluster/advice/routing.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/reports/leases.hpp"
#include "cluster/status/assessment.hpp"

namespace primgr {

namespace {

// The nodes that meet a condition, as the subject of a sentence.
class Subject {
 public:
  template <class Condition>
  Subject(const std::vector<Node_Status>& nodes, Condition condition) {
    for (const Node_Status& node : nodes) {
      if (condition(node)) names_.push_back(node.row.name);
    }
  }

  bool empty() const { return names_.empty(); }

  // "n1 is down", "n1 and n2 are down", or "5 nodes are down".
  std::string with(const std::string& singular, const std::string& plural) const {
    constexpr std::size_t most_names = 4;
    if (names_.size() > most_names) return std::to_string(names_.size()) + " nodes " + plural;
    return listed(names_) + " " + (names_.size() == 1 ? singular : plural);
  }

 private:
  std::vector<std::string> names_;
};

Subject writers_without_quorum(const Cluster_View& view) {
  return {view.all, [](const Node_Status& node) { return node.writes() && !node.is_primary(); }};
}

bool is_old_primary(const Cluster_View& view, const Node_Status& node) {
  const bool is_replaced = view.last && view.last != &node && !node.is_primary();
  return is_replaced && node.was_primary() && !node.is_standby();
}

std::string describe_split_brain(const Cluster_View& view) {
  const Subject primaries(view.all, [](const Node_Status& node) { return node.is_primary(); });
  return primaries.with("", "accept writes at the same time, so their data diverges.");
}

std::string describe_missing_primary(const Cluster_View& view) {
  const Subject guessing(
      view.all, [](const Node_Status& node) { return find_failed_guess(node) != Guess::none; });
  if (!guessing.empty() && !situations::guess_has_failed(view).empty()) {
    return "No node is known to have a quorum, and " +
           guessing.with("lacks a setting of primgr.", "lack a setting of primgr.");
  }
  // A witness cannot be the primary, so it does not matter here whether it answers.
  const Subject unknown(
      view.all, [](const Node_Status& node) { return !node.answered && !node.is_witness(); });
  const std::string unreachable =
      unknown.empty() ? "" : " " + unknown.with("is unreachable.", "are unreachable.");
  if (const Subject writers = writers_without_quorum(view); !writers.empty()) {
    return writers.with("runs as a primary, but has no quorum.",
                        "run as primaries, but have no quorum.") +
           unreachable;
  }
  if (!unknown.empty()) return "No reachable node accepts writes." + unreachable;
  if (view.all.size() == 1 && view.all.front().nodes.empty()) {
    return "This node accepts no writes, and has not read the list of the other nodes.";
  }
  return "No node accepts writes.";
}

// The following functions each return the end of the sentence "n1 accepts writes, but …", or
// nothing if they find no such reason.

std::string find_danger_to_data(const Cluster_View& view) {
  if (view.lacks_wal == view.primary) return "it has lost WAL that a standby still has";
  const Subject writers = writers_without_quorum(view);
  if (!writers.empty()) {
    return writers.with("also runs as a primary, without a quorum",
                        "also run as primaries, without a quorum");
  }
  if (situations::checks_are_too_slow(view).empty()) return {};
  return "a load balancer checks it too slowly to prevent split brain";
}

std::string find_old_version(const Cluster_View& view) {
  const Subject old(view.all, [](const Node_Status& node) { return node.is_too_old(); });
  return old.empty() ? "" : old.with("runs", "run") + " a version of primgr that is too old";
}

std::string find_booted_voter(const Cluster_View& view) {
  const Subject booted(view.all, [&](const Node_Status& node) {
    return counts_vote_from_before_boot(*view.primary, node);
  });
  if (booted.empty()) return {};
  return booted.with("has", "have") + " just started, and cannot vote yet";
}

std::string find_lack_of_redundancy(const Cluster_View& view, const Outlook& outlook) {
  if (outlook.losses != 0U) return {};
  if (!std::ranges::all_of(view.all, &Node_Status::is_up))
    return "one more failure could stop them";
  if (outlook.is_in_doubt) return "a failover may not work";
  if (!outlook.works || outlook.candidates.empty())
    return "no standby would take over if it failed";
  return "a single failure could stop them";
}

bool is_drain(const Problem& problem) {
  return problem.cause == Problem::Kind::drain;
}

std::string find_node_in_trouble(const Cluster_View& view) {
  const Subject unreachable(view.all, [](const Node_Status& node) { return !node.answered; });
  if (!unreachable.empty()) return unreachable.with("is unreachable", "are unreachable");
  const Subject down(view.all, [](const Node_Status& node) { return !node.is_up(); });
  if (!down.empty()) return down.with("is down", "are down");
  const Subject others(view.all, [](const Node_Status& node) {
    return !std::ranges::all_of(node.problems, is_drain);
  });
  if (!others.empty()) return others.with("reports a problem", "report problems");
  const Subject drained(view.all, [](const Node_Status& node) { return node.drain.has_value(); });
  return drained.empty() ? "" : drained.with("is drained", "are drained");
}

std::string find_balancer_in_trouble(const std::vector<Balancer_Section>& balancers) {
  const auto has_problem = [](const Balancer_Section& section) { return !section.problem.empty(); };
  return std::ranges::any_of(balancers, has_problem) ? "a load balancer also sends them elsewhere"
                                                     : "";
}

bool is_failover_manual(const Cluster_View& view) {
  return view.promotion.manual || std::ranges::all_of(view.standbys, [](const Node_Status* node) {
           return node->conf.automatic == false;
         });
}

// The most serious reason why a cluster that accepts writes is not healthy.
std::string find_weakness(const Assessment& assessment) {
  const auto& [view, advices, outlooks, balancers] = assessment;
  const Outlook& outlook = outlooks.at(view.primary->row.site);
  for (const std::string& reason :
       {find_danger_to_data(view), find_old_version(view), find_balancer_in_trouble(balancers),
        find_booted_voter(view), find_lack_of_redundancy(view, outlook),
        find_node_in_trouble(view)}) {
    if (!reason.empty()) return reason;
  }
  if (!situations::one_route_fails(view).empty()) return "a load balancer does not send them there";
  if (const Advices wait = situations::repmgrd_is_waking(view); !wait.empty())
    return wait.front().fill("repmgrd on {node} is not ready yet");
  const bool has_problems =
      std::ranges::any_of(outlooks, [](const auto& site) { return !site.second.problems.empty(); });
  if (has_problems || !advices.empty()) return "the cluster needs attention";
  if (!outlook.losses || !(view.promotion.known || is_failover_manual(view))) {
    return "it is not known whether a failover would work";
  }
  return {};
}

Cluster_Verdict judge_with_primary(const Assessment& assessment) {
  const Cluster_View& view = assessment.view;
  const Node_Status& primary = *view.primary;
  const auto degraded = [&](const std::string& predicate) {
    return Cluster_Verdict{Health::degraded, primary.row.name + " " + predicate + "."};
  };
  const auto unwritable = [&](const std::string& predicate) {
    Cluster_Verdict verdict = degraded(predicate);
    verdict.cannot_write = true;
    return verdict;
  };
  if (!primary.answered) {
    return degraded("is the primary according to other nodes, but is unreachable from here");
  }
  if (primary.conf.no_space) return unwritable("is the primary, but its disk is full");
  if (!situations::clients_cannot_write(view).empty()) {
    return unwritable("is the primary, but clients cannot write to it");
  }
  const bool is_routed = situations::writes_are_not_routed(view).empty();
  if (!situations::second_server_is_up(view).empty()) {
    const std::string fault =
        "is the primary, but a load balancer has a second server up for writes";
    return is_routed ? degraded(fault) : unwritable(fault);
  }
  if (!is_routed) return unwritable("is the primary, but no load balancer sends writes to it");
  if (!situations::primary_is_unreachable(view).empty())
    return degraded("is the primary, but a standby cannot connect to it, nor perhaps clients");
  if (const std::string weakness = find_weakness(assessment); !weakness.empty()) {
    return degraded("accepts writes, but " + weakness);
  }
  return {
      Health::healthy,
      primary.row.name + (is_failover_manual(view)
                              ? " accepts writes, and a standby is ready for a manual failover."
                              : " accepts writes, and the cluster can tolerate a node failure.")};
}

// `rest` assesses the nodes of without_intended_states(), because such a state can hide a fault.
bool may_be_intended(Assessment rest) {
  const Node_Status& primary = *rest.view.primary;
  // That situation is the least urgent one, so it hides no other.
  const Advices unexpected = situations::unexpected_standby(rest.view);
  if (!unexpected.empty() && rest.advices.front().is_same_as(unexpected.front()))
    rest.advices.clear();
  // Two voters cannot tolerate a failure, whatever the operator repairs.
  std::optional<std::size_t>& losses = rest.outlooks.at(primary.row.site).losses;
  if (losses && primary.votes.of <= 2) losses = 1;
  return judge_with_primary(rest).health == Health::healthy;
}

}  // namespace

std::string_view to_string(Health health) {
  constexpr std::string_view words[] = {"healthy", "degraded", "noPrimary", "splitBrain"};
  return words[static_cast<std::size_t>(health)];
}

std::vector<Node_Status> without_intended_states(const Cluster_View& view) {
  std::vector<Node_Status> nodes = view.all;
  for (Node_Status& node : nodes) {
    const bool may_pause = view.is_delayed_on_purpose(node);
    std::erase_if(node.problems, [&](const Problem& problem) {
      return is_drain(problem) || (may_pause && problem.cause == Problem::Kind::replay_paused);
    });
    node.drain.reset();
    node.notes.read_only_database.clear();
  }
  return nodes;
}

Cluster_Verdict find_verdict(const Assessment& assessment) {
  const Cluster_View& view = assessment.view;
  if (view.primaries.size() > 1) return {Health::split_brain, describe_split_brain(view), true};
  if (situations::find_voter_of_unreachable_primary(view)) {
    return {Health::degraded,
            view.last->row.name + " is running and renews its votes, but no node reaches it."};
  }
  if (!view.primary) return {Health::no_primary, describe_missing_primary(view), true};
  Cluster_Verdict verdict = judge_with_primary(assessment);
  if (verdict.health == Health::healthy) return verdict;
  const std::vector<Node_Status> nodes = without_intended_states(view);
  const Assessment rest(nodes);
  verdict.may_be_intended = may_be_intended(rest);
  verdict.is_settling = !verdict.cannot_write && !verdict.may_be_intended &&
                        find_balancer_in_trouble(assessment.balancers).empty() &&
                        rest.settling_wait().has_value();
  return verdict;
}

std::vector<std::string> find_old_primaries(const Cluster_View& view) {
  std::vector<std::string> names;
  for (const Node_Status& node : view.all) {
    if (is_old_primary(view, node)) names.push_back(node.row.name);
  }
  return names;
}

}  // namespace primgr
