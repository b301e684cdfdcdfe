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
    problems.emplace_back(formatted("if {} is lost, commits will hang on {}{}",
                                    joined(promotion.indispensable, " or "), primary, cure),
                          Problem::Kind::synchronous_standby);
  }
  const std::vector<std::string> waiting = names_of(promotion.would_wait);
  if (waiting.empty()) return;
  problems.emplace_back(formatted("if {} is lost, commits will hang on {}, waiting for a "
                                  "synchronous standby that is gone{}",
                                  primary, joined(waiting, " or "), cure),
                        Problem::Kind::synchronous_standby);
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
void compare(const std::vector<Node_Status>& nodes, Problems& problems, Problem::Kind kind,
             std::string Node_Status::*value, const std::string& what, const char* remedy) {
  std::map<std::string, std::vector<std::string>> by_value;
  for (const Node_Status& member : nodes) {
    if (!(member.*value).empty()) by_value[member.*value].push_back(member.row.name);
  }
  if (by_value.size() < 2) return;
  std::vector<std::string> values;
  for (const auto& [text, names] : by_value) values.push_back(text + " on " + listed(names));
  problems.emplace_back(what + " differs: " + joined(values), kind);
  problems.back().remedy = remedy;
}

// Mistakes of the set-up that no node sees alone.
void find_mistakes(const std::vector<Node_Status>& nodes, Problems& problems) {
  compare(nodes, problems, Problem::Kind::consensus, &Node_Status::consensus, "consensus",
          "Give consensus the same value in primgr.conf on every node, and restart primgr where "
          "you change it.");
  compare(nodes, problems, Problem::Kind::version, &Node_Status::version, "the version of primgr",
          "Finish the upgrade: install the same version of primgr on every node, one at a time.");
  for (const Left_Out_Node& left_out : find_left_out(nodes)) {
    if (left_out.is_certain) problems.emplace_back(left_out.describe(), Problem::Kind::left_out);
  }
  for (const Node_Status& member : nodes) {
    if (member.is_primary() && commits_wait(member)) {
      problems.emplace_back("commits on " + member.row.name + " wait for a standby that is not " +
                                "streaming: synchronous_standby_names is " +
                                member.notes.synchronous,
                            Problem::Kind::synchronous_standby);
      problems.back().remedy = "Start a standby that synchronous_standby_names on " +
                               member.row.name + " lists, or list one that streams.";
    }
  }

  const bool whole_cluster = std::ranges::any_of(nodes, &Node_Status::votes_for_cluster);
  if (!whole_cluster && std::ranges::all_of(nodes, &Node_Status::is_witness)) {
    problems.emplace_back(
        "this location has only witnesses, so their votes count for no node: give them the "
        "location of the nodes that they are to vote for (location in repmgr.conf, then repmgr "
        "witness register --force)",
        Problem::Kind::location);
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
    problems.emplace_back(listed(names) + " have the same address, " + address +
                              ": if that host fails, no node has a quorum",
                          Problem::Kind::shared_address);
    problems.back().remedy =
        "Move " + names.back() + " to a host of its own, or add voters on other hosts.";
  }
}

// What the votes and repmgrd's election would allow if the primary failed.
struct Succession_Forecast {
  struct Lacking_Standby {
    std::string name;
    Failover_Votes votes;
  };

  std::vector<std::string> candidates;   // as in Outlook
  std::vector<std::string> promotable;   // the candidates that may be promoted
  std::vector<std::size_t> spare_votes;  // of each of `promotable`
  std::vector<Lacking_Standby> lacking;  // the standbys that should get a quorum, and would not
  std::optional<Vote_Count> votes;       // of the site's primary; none: it has no primary
  bool is_ruled_out = false;             // repmgrd would promote none of the candidates
  std::string doubt;                     // why it may fail otherwise; empty: it is not in doubt

  bool works() const { return !is_ruled_out && doubt.empty(); }
};

bool is_lack_of_votes_a_problem(const Node_Status& standby, const Failover_Votes& votes) {
  if (votes.missing.empty() && votes.of == 2) return false;  // the summary advises a witness
  // A standby that is not meant to be promoted may well have higher limits than the others.
  return is_electable(standby) || !standby.failover->enough();
}

Succession_Forecast foresee_succession(const std::vector<Node_Status>& nodes,
                                       const Node_Status* primary, const Promotion& promotion) {
  Succession_Forecast forecast;
  const bool by_repmgrd = promotion.known && !promotion.manual;
  for (const Node_Status& member : nodes) {
    if (member.is_primary() && member.votes.of > 0)
      forecast.votes = count_available_votes(nodes, member);
    const std::optional<Failover_Votes> promoted = foresee_quorum(nodes, member);
    if (!promoted || would_fail_promotion(member)) continue;
    if (!promoted->enough()) {
      if (is_lack_of_votes_a_problem(member, *promoted))
        forecast.lacking.push_back({member.row.name, *promoted});
      continue;
    }
    forecast.candidates.push_back(member.row.name);
    const bool is_never_promoted =
        by_repmgrd && (member.row.priority <= 0 || !member.row.active || member.repmgrd_has_left());
    if (is_never_promoted) continue;
    forecast.promotable.push_back(member.row.name);
    forecast.spare_votes.push_back(promoted->spare());
  }
  if (forecast.candidates.empty()) return forecast;
  forecast.is_ruled_out = by_repmgrd && (promotion.obstacle ||
                                         !std::ranges::contains(forecast.candidates, promotion.by));
  if (forecast.is_ruled_out) return forecast;
  if (primary) forecast.doubt = find_failover_doubt(nodes, *primary);
  if (forecast.doubt.empty() && by_repmgrd) forecast.doubt = find_election_doubt(nodes);
  return forecast;
}

// How many child nodes the primary can lose before repmgrd runs child_nodes_disconnect_command.
// None unless that happens before the primary runs out of votes.
std::optional<std::size_t> find_child_node_limit(const Vote_Count& votes,
                                                 const Promotion& promotion) {
  const std::optional<std::size_t> children = promotion.spare_child_nodes;
  return votes.of != 2 && children && *children < votes.spare() ? children : std::nullopt;
}

// Outlook::losses.
std::optional<std::size_t> count_tolerated_losses(const Succession_Forecast& forecast,
                                                  const Promotion& promotion) {
  if (!forecast.votes) return std::nullopt;
  if (!forecast.works()) return 0;
  const std::size_t losses = count_losses(*forecast.votes, forecast.spare_votes);
  return std::min(losses, find_child_node_limit(*forecast.votes, promotion).value_or(losses));
}

// The nodes that do not answer, and that nobody has declared lost.
std::vector<std::string> find_silent_members(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> silent;
  for (const Node_Status& member : nodes) {
    const bool is_lost = std::ranges::any_of(nodes, [&](const Node_Status& other) {
      return std::ranges::contains(other.lost, member.row.name);
    });
    if (!member.answered && !is_lost) silent.push_back(member.row.name);
  }
  return silent;
}

// The end of the sentence "If n1 fails: …".
std::string describe_succession(const Succession_Forecast& forecast,
                                const std::vector<Node_Status>& nodes, const Node_Status* primary,
                                const Promotion& promotion) {
  if (!forecast.doubt.empty()) return "the failover may not work, because " + forecast.doubt + ".";
  if (forecast.is_ruled_out)
    return "no node takes over, because " + describe_failed_election(nodes, promotion) + ".";
  if (!forecast.candidates.empty()) {
    // Only the forecast for the primary's voters knows whom repmgrd elects, and what prevents that.
    const bool foresees_election = !primary || find_status(nodes, primary->row.name);
    return listed(forecast.promotable) +
           (foresees_election ? " can take over." : " would get a quorum if promoted.");
  }
  const std::vector<std::string> silent = find_silent_members(nodes);
  if (silent.size() < votes_needed(nodes.size())) return describe_lack_of_successor(nodes, primary);
  return "the outcome is unknown, because " + listed(silent) +
         " do not answer this node. Ask one of them.";
}

// The sentences on how many failures the site tolerates and what a failover takes, each after a
// space. Empty if the site has no primary.
std::string describe_tolerance(const Succession_Forecast& forecast,
                               const std::vector<Node_Status>& nodes, const std::string& primary,
                               const Promotion& promotion) {
  const std::optional<std::size_t> losses = count_tolerated_losses(forecast, promotion);
  if (!forecast.votes || !losses) return {};
  const Vote_Count& votes = *forecast.votes;
  if (votes.of == 2) {
    return " With two voters, the cluster cannot tolerate any node failure: add a witness in this "
           "location.";
  }
  const bool has_candidate = !forecast.candidates.empty();
  std::string text;
  if (const std::optional<std::size_t> children = find_child_node_limit(votes, promotion)) {
    text = " If " + primary + " loses " +
           (*children == 0 ? "a child node" : std::to_string(*children + 1) + " child nodes") +
           ", repmgrd runs child_nodes_disconnect_command, and primgr cannot know "
           "whether writes continue.";
  } else if (forecast.works()) {
    text = " " + describe_losses(*losses, votes.spare(), has_candidate, primary);
  }
  if (!forecast.works() || !has_candidate) return text;
  if (promotion.manual) text += " An operator has to promote a standby (failover = manual).";
  const bool uses_setup = std::ranges::none_of(nodes, &Node_Status::lacks_setup);
  if (promotion.times) text += " " + describe_downtime(*promotion.times, uses_setup);
  return text;
}

std::string describe_outlook(const Succession_Forecast& forecast,
                             const std::vector<Node_Status>& nodes, const Node_Status* primary,
                             const Promotion& promotion) {
  const std::string name = primary ? primary->row.name : "";
  return (name.empty() ? "If repmgr promotes a standby: " : "If " + name + " fails: ") +
         describe_succession(forecast, nodes, primary, promotion) +
         describe_tolerance(forecast, nodes, name, promotion);
}

Problems find_site_problems(const Succession_Forecast& forecast,
                            const std::vector<Node_Status>& nodes, const Node_Status* primary,
                            const Promotion& promotion) {
  Problems problems;
  for (const auto& [standby, votes] : forecast.lacking) {
    problems.emplace_back(describe_lack_of_votes(standby, votes), Problem::Kind::too_few_votes,
                          standby);
    problems.back().remedy = describe_remedy_for_votes(standby, votes);
  }
  find_mistakes(nodes, problems);
  for (std::string& lack : describe_lacks(nodes, primary))
    problems.emplace_back(std::move(lack), Problem::Kind::prerequisite);
  describe_waits(promotion, primary ? primary->row.name : "", problems);
  return problems;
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
  const Succession_Forecast forecast = foresee_succession(nodes, primary, promotion);
  return {.candidates = forecast.candidates,
          .losses = count_tolerated_losses(forecast, promotion),
          .works = forecast.works(),
          .is_in_doubt = !forecast.doubt.empty(),
          .summary = describe_outlook(forecast, nodes, primary, promotion),
          .problems = find_site_problems(forecast, nodes, primary, promotion)};
}

}  // namespace primgr
