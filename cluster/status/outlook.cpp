#include "cluster/status/outlook.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <ranges>
#include <utility>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/doubts.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/reports/contact.hpp"
#include "cluster/reports/leases.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

std::string describe_lack_of_votes(const std::string& standby, const Failover_Votes& votes) {
  std::string missing;
  for (const auto& [name, why] : votes.missing)
    missing += (missing.empty() ? " (" : "; ") + name + ": " + why;
  return standby + " could not take over: it would have " + std::to_string(votes.counted) + " of " +
         std::to_string(votes.of) + " votes, and needs " + std::to_string(votes.needed) +
         (missing.empty() ? "" : missing + ")");
}

std::string describe_remedy_for_votes(const std::string& standby, const Failover_Votes& votes) {
  const auto voters =
      votes.missing | std::views::transform(&Missing_Vote::name) | std::ranges::to<std::vector>();
  if (voters.empty()) return "Add a standby or a witness in the location of " + standby + ".";
  return "Make sure that " + standby + " reaches primgr on " + listed(voters) +
         ", and that PostgreSQL and repmgrd there follow the primary without delay. Otherwise add "
         "a witness in its location.";
}

// Settings with which commits hang when one node is lost.
void describe_waits(const Promotion& promotion, const std::string& primary, Problems& problems) {
  const std::string cure =
      ": on each node, set synchronous_standby_names to '" + promotion.anybody + "'";
  if (!promotion.indispensable.empty()) {
    problems.push_back(formatted("if {} is lost, commits will hang on {}{}",
                                 joined(promotion.indispensable, " or "), primary, cure));
  }
  const std::vector<std::string> waiting = names_of(promotion.would_wait);
  if (waiting.empty()) return;
  problems.push_back(formatted(
      "if {} is lost, commits will hang on {}, waiting for a synchronous standby that is gone{}",
      primary, joined(waiting, " or "), cure));
}

// `spare`: the votes that the Primary has and does not need. `candidate`: another node can take
// over.
std::string describe_losses(std::size_t losses, std::size_t spare, bool candidate,
                            const std::string& primary) {
  if (losses == 0 && spare > 0) return "The cluster tolerates the loss of one other node.";
  if (losses == 0 && candidate) {
    return primary + " has no vote to spare: writes stop if one more voter fails.";
  }
  if (losses == 0) return "The cluster cannot tolerate another node failure.";
  if (losses == 1) return "The cluster tolerates the loss of any one node.";
  return "The cluster tolerates the loss of any " + std::to_string(losses) + " nodes.";
}

Vote_Count count_available_votes(const std::vector<Node_Status>& nodes,
                                 const Node_Status& primary) {
  Vote_Count votes = primary.votes;
  for (const Voter& voter : primary.voters) {
    if (is_vote_only_late(primary, voter)) ++votes.counted;
  }
  for (const Node_Status& voter : nodes) {
    if (votes.counted > 0 && counts_vote_from_before_boot(primary, voter)) --votes.counted;
  }
  return votes;
}

// After k losses, one of them the Primary, the standby with the k-th most spare votes may be the
// best that is left, and has lost up to k - 1 votes.
std::size_t count_losses(const Vote_Count& now, std::vector<std::size_t> spare) {
  std::sort(spare.begin(), spare.end(), std::greater<>());
  std::size_t survived = 0;
  while (survived < std::min(now.spare(), spare.size()) && spare[survived] >= survived) ++survived;
  return survived;
}

// No node that answers would get a quorum. A standby that does not answer may still be promoted.
std::string describe_lack_of_successor(const std::vector<Node_Status>& nodes,
                                       const Node_Status* primary) {
  const Node_Status* cut_off = primary ? find_cut_off_standby(nodes, *primary) : nullptr;
  if (cut_off && cut_off->row.priority > 0) {
    const bool has_veto =
        std::ranges::any_of(nodes, [](const Node_Status& node) { return node.conf.has_veto(); });
    return formatted(
        "{} may take over, although {} cannot reach it. That failover would lose every commit "
        "since the link broke{}",
        cut_off->row.name, primary->row.name, has_veto ? ", unless primgr vetoes it." : ".");
  }
  const bool has_silent_standby = std::ranges::any_of(
      nodes, [](const Node_Status& node) { return !node.answered && node.row.type == "standby"; });
  return has_silent_standby ? "no node that answers can take over." : "no node can take over.";
}

// Why no candidate takes over, although repmgrd would run its election.
std::string describe_failed_election(const std::vector<Node_Status>& nodes,
                                     const Promotion& promotion) {
  if (promotion.obstacle) return describe_obstacle(*promotion.obstacle);
  const Node_Status* winner = find_status(nodes, promotion.by);
  return "repmgrd promotes " + promotion.by +
         (winner && would_fail_promotion(*winner) ? ", which has a recovery target"
                                                  : ", which would have no quorum");
}

// Any standby may be ahead at the moment of a failure, and repmgrd then elects it.
std::string find_election_doubt(const std::vector<Node_Status>& nodes) {
  const auto found = std::ranges::find_if(nodes, [](const Node_Status& node) {
    return would_fail_promotion(node) && node.row.priority > 0 && !node.repmgrd_has_left();
  });
  if (found == nodes.end()) return {};
  return "repmgrd may elect " + found->row.name + ", which has a recovery target";
}

// Reports nodes with different values.
void compare(const std::vector<Node_Status>& nodes, Problems& problems,
             std::string Node_Status::*value, const std::string& what, const char* remedy) {
  std::map<std::string, std::vector<std::string>> by_value;
  for (const Node_Status& member : nodes) {
    if (!(member.*value).empty()) by_value[member.*value].push_back(member.row.name);
  }
  if (by_value.size() < 2) return;
  std::vector<std::string> values;
  for (const auto& [text, names] : by_value) values.push_back(text + " on " + listed(names));
  problems.push_back(what + " differs: " + joined(values));
  problems.back().remedy = remedy;
}

// Mistakes of the set-up that no node sees alone.
void find_mistakes(const std::vector<Node_Status>& nodes, Problems& problems) {
  compare(nodes, problems, &Node_Status::consensus, "consensus",
          "Give consensus the same value in primgr.conf on every node, and restart primgr where "
          "you change it.");
  compare(nodes, problems, &Node_Status::version, "the version of primgr",
          "Finish the upgrade: install the same version of primgr on every node, one at a time.");
  for (const Left_Out_Node& left_out : find_left_out(nodes)) {
    if (left_out.is_certain) problems.push_back(left_out.describe());
  }
  for (const Node_Status& member : nodes) {
    if (member.is_primary() && commits_wait(member)) {
      problems.push_back("commits on " + member.row.name + " wait for a standby that is not " +
                         "streaming: synchronous_standby_names is " + member.notes.synchronous);
      problems.back().remedy = "Start a standby that synchronous_standby_names on " +
                               member.row.name + " lists, or list one that streams.";
    }
  }

  const bool whole_cluster = std::ranges::any_of(nodes, &Node_Status::votes_for_cluster);
  if (!whole_cluster && std::ranges::all_of(nodes, &Node_Status::is_witness)) {
    problems.push_back(
        "this location has only witnesses, so their votes count for no node: give them the "
        "location of the nodes that they are to vote for (location in repmgr.conf, then repmgr "
        "witness register --force)");
  }

  std::map<std::string, std::vector<std::string>> by_address;
  for (const Node_Status& member : nodes) {
    const std::string& address =
        member.row.hostaddr.empty() ? member.row.host : member.row.hostaddr;
    if (!address.empty()) by_address[address].push_back(member.row.name);
  }
  for (const auto& [address, names] : by_address) {
    const std::size_t others = nodes.size() - names.size();
    if (names.size() < 2 || others >= votes_needed(nodes.size())) continue;
    problems.push_back(listed(names) + " have the same address, " + address +
                       ": if that host fails, no node has a quorum");
    problems.back().remedy =
        "Move " + names.back() + " to a host of its own, or add voters on other hosts.";
  }
}

}  // namespace

std::string describe_obstacle(const Promotion_Obstacle& obstacle) {
  using Kind = Promotion_Obstacle::Kind;
  const auto& [kind, subject, nodes, visible, attached, fault] = obstacle;
  const std::string winner = subject + ", which is the node that it would promote";
  switch (kind) {
    case Kind::no_repmgrd:
      return "repmgrd does not run on " + listed(nodes);
    case Kind::no_priority:
      return "priority = 0 is set on " + listed(nodes);
    case Kind::inactive:
      return "repmgr.nodes has " + listed(nodes) + " as inactive";
    case Kind::winner_is_manual:
      return "failover = manual is set on " + subject;
    case Kind::winner_lacks_repmgrd:
      return "repmgrd does not run on " + winner;
    case Kind::winner_is_not_ready:
      return "repmgrd " + std::string(fault) + " on " + winner;
    case Kind::winner_is_paused:
      return "repmgrd is paused on " + winner;
    case Kind::winner_holds_no_election:
      return "repmgrd on " + subject + " has lost the primary, and has held no election lately";
    case Kind::empty_location:
      return "repmgrd would see no node in the primary's location, " + subject +
             ": add a witness there";
    case Kind::too_few_visible:
      return "repmgrd sees only " + std::to_string(visible) + " of " + std::to_string(attached) +
             " nodes, and needs more than half";
    case Kind::commits_would_wait:
      return "commits on " + subject + " would wait for a lost standby";
    case Kind::is_vetoed:
      return "primgr vetoes the promotion of " + subject;
    case Kind::would_be_vetoed:
      return "primgr would veto it: " + subject;
    case Kind::lacks_too_much:
      break;
  }
  return subject + " lacks more WAL than --max-loss allows";
}

Outlook find_outlook(const std::vector<Node_Status>& nodes, const Node_Status* primary,
                     const Promotion& promotion) {
  Outlook outlook;
  std::vector<std::size_t> spare;
  std::optional<Vote_Count> now;
  std::vector<std::string> silent, able;
  const bool by_repmgrd = promotion.known && !promotion.manual;
  for (const Node_Status& member : nodes) {
    const std::optional<Failover_Votes> promoted = foresee_quorum(nodes, member);
    const bool is_lost = std::ranges::any_of(nodes, [&](const Node_Status& other) {
      return std::ranges::contains(other.lost, member.row.name);
    });
    if (!member.answered && !is_lost) silent.push_back(member.row.name);
    if (member.is_primary() && member.votes.of > 0) now = count_available_votes(nodes, member);
    if (!promoted || would_fail_promotion(member)) continue;
    if (promoted->enough()) {
      outlook.candidates.push_back(member.row.name);
      // It is never promoted.
      if (by_repmgrd &&
          (member.row.priority <= 0 || !member.row.active || member.repmgrd_has_left()))
        continue;
      able.push_back(member.row.name);
      spare.push_back(promoted->spare());
      continue;
    }
    if (promoted->missing.empty() && promoted->of == 2) continue;  // said below
    // It is not meant to be promoted, and may well have higher limits than the others.
    if (!is_electable(member) && member.failover->enough()) continue;
    outlook.problems.emplace_back(describe_lack_of_votes(member.row.name, *promoted),
                                  Problem::Kind::too_few_votes, member.row.name);
    outlook.problems.back().remedy = describe_remedy_for_votes(member.row.name, *promoted);
  }
  const std::string name = primary ? primary->row.name : "";
  const auto& candidates = outlook.candidates;
  const bool is_ruled_out =
      by_repmgrd && !candidates.empty() &&
      (promotion.obstacle || !std::ranges::contains(candidates, promotion.by));
  std::string doubt = primary ? find_failover_doubt(nodes, *primary) : "";
  if (doubt.empty() && by_repmgrd) doubt = find_election_doubt(nodes);
  outlook.is_in_doubt = !is_ruled_out && !candidates.empty() && !doubt.empty();
  const bool fails = is_ruled_out || outlook.is_in_doubt;
  outlook.summary = name.empty() ? "If repmgr promotes a standby: " : "If " + name + " fails: ";
  outlook.works = !fails;
  if (outlook.is_in_doubt) {
    outlook.summary += "the failover may not work, because " + doubt + ".";
  } else if (fails) {
    outlook.summary +=
        "no node takes over, because " + describe_failed_election(nodes, promotion) + ".";
  } else if (!candidates.empty()) {
    // Only the forecast for the primary's voters knows whom repmgrd elects, and what prevents that.
    const bool foresees_election = !primary || find_status(nodes, name);
    outlook.summary +=
        listed(able) + (foresees_election ? " can take over." : " would get a quorum if promoted.");
  } else if (silent.size() >= votes_needed(nodes.size())) {
    outlook.summary += "the outcome is unknown, because " + listed(silent) +
                       " do not answer this node. Ask one of them.";
  } else {
    outlook.summary += describe_lack_of_successor(nodes, primary);
  }
  find_mistakes(nodes, outlook.problems);
  for (std::string& lack : describe_lacks(nodes, primary)) {
    outlook.problems.push_back(std::move(lack));
  }
  describe_waits(promotion, name, outlook.problems);
  if (!now) return outlook;

  if (fails) spare.clear();
  outlook.losses = count_losses(*now, std::move(spare));
  if (now->of == 2) {
    outlook.summary +=
        " With two voters, the cluster cannot tolerate any node failure: add a witness in this "
        "location.";
  } else if (const auto children = promotion.spare_child_nodes;
             children && *children < now->spare()) {
    outlook.losses = std::min(*outlook.losses, *children);
    outlook.summary +=
        " If " + name + " loses " +
        (*children == 0 ? "a child node" : std::to_string(*children + 1) + " child nodes") +
        ", repmgrd runs child_nodes_disconnect_command, and primgr cannot know "
        "whether writes continue.";
  } else if (!fails) {
    outlook.summary +=
        " " + describe_losses(*outlook.losses, now->spare(), !candidates.empty(), name);
  }
  if (now->of == 2 || fails || candidates.empty()) return outlook;
  if (promotion.manual)
    outlook.summary += " An operator has to promote a standby (failover = manual).";
  const bool uses_setup = std::ranges::none_of(nodes, &Node_Status::lacks_setup);
  if (promotion.times) outlook.summary += " " + describe_downtime(*promotion.times, uses_setup);
  return outlook;
}

}  // namespace primgr
