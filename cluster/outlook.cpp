#include "cluster/outlook.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "cluster/diagnosis.hpp"
#include "cluster/doubts.hpp"
#include "cluster/failover_loss.hpp"
#include "cluster/synchronous.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

std::string listed(const std::vector<std::string>& names) {
  if (names.size() < 2) return joined(names);
  const std::vector<std::string> first(names.begin(), names.end() - 1);
  return joined(first) + " and " + names.back();
}

namespace {

// Whether commits on `primary` wait for ever without that node.
bool waits_without(const std::vector<Node_Status>& nodes, const Node_Status& primary,
                   const std::string& lost) {
  const Synchronous synchronous = synchronous_of(primary);
  if (synchronous.needed == 0) return false;  // most are so, and a cluster may have 1,000 nodes
  return std::ranges::count_if(nodes, [&](const Node_Status& node) {
           return node.is_up() && !node.is_witness() && &node != &primary &&
                  !names_equal(node.row.name, lost) && synchronous.has(node.row.name);
         }) < synchronous.needed;
}

}  // namespace

bool is_waited_for(const Node_Status& primary, const std::string& standby) {
  return synchronous_of(primary).has(standby);
}

bool commits_wait(const Node_Status& primary) {
  return primary.replication.known &&
         std::ranges::count_if(primary.replication.standbys, [](const Attached_Standby& standby) {
           return standby.sync != "async" && standby.sync != "potential";
         }) < synchronous_of(primary).needed;
}

namespace {

// What ends commits when a node is lost, the primary or another one.
void find_waits(const std::vector<Node_Status>& nodes, const Node& primary, Promotion& promotion) {
  std::vector<std::string> needed, all, waiting;
  std::vector<std::string>& problems = promotion.problems;
  const Node_Status* const now = find_status(nodes, primary.name);
  for (const Node_Status& member : nodes) {
    if (member.is_witness()) continue;
    all.push_back(member.row.name);
    if (member.is_standby() && waits_without(nodes, member, primary.name)) {
      waiting.push_back(member.row.name);
      promotion.would_wait.push_back(&member);
    }
    const bool is_lost = now && now != &member && waits_without(nodes, *now, member.row.name);
    if (is_lost && !commits_wait(*now)) needed.push_back(member.row.name);
  }
  if (all.size() <= 2) all.clear();
  promotion.anybody = print_standby_names(all);
  const std::string cure =
      ": on each node, set synchronous_standby_names to '" + promotion.anybody + "'";
  if (!needed.empty()) {
    problems.push_back("if " + joined(needed, " or ") + " is lost, commits will hang on " +
                       primary.name + cure);
  }
  if (!waiting.empty()) {
    problems.push_back("if " + primary.name + " is lost, commits will hang on " +
                       joined(waiting, " or ") +
                       ", waiting for a synchronous standby that is gone" + cure);
  }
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

// After k losses, one of them the Primary, the standby with the k-th most spare votes may be the
// best that is left, and has lost up to k - 1 votes.
std::size_t count_losses(const Vote_Count& now, std::vector<std::size_t> spare) {
  std::sort(spare.begin(), spare.end(), std::greater<>());
  std::size_t survived = 0;
  while (survived < std::min(now.spare(), spare.size()) && spare[survived] >= survived) ++survived;
  return survived;
}

// Reports nodes with different values.
void compare(const std::vector<Node_Status>& nodes, std::vector<std::string>& problems,
             std::string Node_Status::*value, const std::string& what) {
  std::map<std::string, std::vector<std::string>> by_value;
  for (const Node_Status& member : nodes) {
    if (!(member.*value).empty()) by_value[member.*value].push_back(member.row.name);
  }
  if (by_value.size() < 2) return;
  std::vector<std::string> values;
  for (const auto& [text, names] : by_value) values.push_back(text + " on " + listed(names));
  problems.push_back(what + " differs: " + joined(values));
}

// Mistakes of the set-up that no node sees alone.
void find_mistakes(const std::vector<Node_Status>& nodes, std::vector<std::string>& problems) {
  compare(nodes, problems, &Node_Status::consensus, "consensus");
  compare(nodes, problems, &Node_Status::version, "the version of primgr");
  for (const auto& [node, balancer] : find_left_out(nodes))
    problems.push_back(describe_left_out(balancer, node->row.name));
  for (const Node_Status& member : nodes) {
    if (member.is_primary() && commits_wait(member)) {
      problems.push_back("commits on " + member.row.name + " wait for a standby that is not " +
                         "streaming: synchronous_standby_names is " + member.notes.synchronous);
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
  }
}

// The voters that would go on naming the old primary, as no repmgrd lets them follow the new one.
std::vector<std::string> left_behind(const std::vector<Node_Status>& nodes, const Node& primary,
                                     const Node_Status& promoted) {
  std::vector<std::string> names;
  if (!promoted.failover) return names;
  const Failover_Votes& counted = *promoted.failover;
  for (const Node_Status& member : nodes) {
    const bool votes = member.votes_for_cluster() || member.row.site == promoted.row.site;
    // The repmgrd of a witness always does. A standby of another one learns it from that.
    const bool is_told = member.is_witness() || member.row.upstream != primary.id ||
                         (member.notes.repmgrd_paused != true && member.conf.automatic != false);
    const bool follows = member.repmgrd_runs() != false && !member.repmgrd_hangs() && is_told;
    const bool is_other = member.row.id != primary.id && &member != &promoted;
    if (is_other && votes && !follows &&
        !std::ranges::count(counted.missing, member.row.name, &Missing_Vote::name)) {
      names.push_back(member.row.name);
    }
  }
  if (counted.counted >= counted.needed + names.size()) names.clear();
  return names;
}

// A standby votes for `chosen` once it has replayed the promotion. The slowest ones may be spared.
Time replay_time(const std::vector<const Node_Status*>& attached, const Node_Status& chosen) {
  std::vector<Time> voters;
  for (const Node_Status* member : attached) {
    const bool votes = member->votes_for_cluster() || member->row.site == chosen.row.site;
    if (member != &chosen && votes) voters.push_back(member->lag.catch_up.value_or(0s));
  }
  std::ranges::sort(voters, std::greater());
  const std::size_t spare = chosen.failover ? chosen.failover->spare() : 0;
  return std::max(chosen.lag.catch_up.value_or(0s), spare < voters.size() ? voters[spare] : 0s);
}

// The times that decide the write downtime if repmgrd promotes `chosen`. `attached`: the nodes
// that are up and attached to the primary.
Repmgrd_Times deciding_times(const std::vector<const Node_Status*>& attached, const Node& primary,
                             const Node_Status& chosen) {
  const auto with_limits = [&](Repmgrd_Times times) {
    times.connect_timeout = from_seconds(primary.connect_timeout.value_or(0));
    times.user_timeout = from_seconds(primary.user_timeout.value_or(0));
    return times;
  };
  Repmgrd_Times times = with_limits(chosen.conf.times);
  times.standbys = 0;
  // A standby stops its attempts when the winner notifies it, but finishes its election first.
  for (const Node_Status* member : attached) {
    if (!member->is_standby() || member->repmgrd_runs() == false) continue;
    const Repmgrd_Times& other = member->conf.times;
    ++times.standbys;
    times.failover_delay = std::max(times.failover_delay, other.failover_delay);
    times.disconnect_timeout = std::max(times.disconnect_timeout, other.disconnect_timeout);
    times.notification_timeout = std::min(times.notification_timeout, other.notification_timeout);
    for (const std::string& name : other.commands) {
      const bool is_run = name != "promote_command" && name != "service_promote_command";
      if (is_run && !std::ranges::count(times.commands, name)) times.commands.push_back(name);
    }
  }
  // A witness sleeps through all of its attempts before it follows, and votes.
  const bool needs_all_votes = chosen.failover && chosen.failover->spare() == 0;
  const auto longest = [](const Repmgrd_Times& of) {
    return of.after_lost_host().value_or(of.after_crash());
  };
  for (const Node_Status* member : attached) {
    if (!needs_all_votes || !member->is_witness() || member->conf.user.empty()) continue;
    const Repmgrd_Times& own = member->conf.times;
    Repmgrd_Times witness = with_limits({own.attempts, own.interval, own.monitor});
    witness.promote_sleep = 0;
    witness.commands = times.unknowns();
    if (longest(witness) > longest(times)) times = witness;
  }
  times.replay = replay_time(attached, chosen);
  return times;
}

// How many more child nodes the primary may lose before its repmgrd runs
// child_nodes_disconnect_command. None: it runs no such command.
std::optional<std::size_t> spare_child_nodes(const std::vector<Node_Status>& nodes,
                                             const Node& primary) {
  const Node_Status* const status = find_status(nodes, primary.name);
  if (!status || !status->conf.child_nodes || status->repmgrd_runs() == false) return std::nullopt;
  const Child_Node_Limits& limits = *status->conf.child_nodes;
  int registered = 0, connected = 0;
  for (const Node_Status& node : nodes) {
    if (node.row.upstream != primary.id || (node.is_witness() && !limits.include_witness)) continue;
    ++registered;
    if (node.is_witness() ? node.is_up() : node.lag.streaming) ++connected;
  }
  return static_cast<std::size_t>(std::max(connected - limits.required(registered), 0));
}

// Null: there are no candidates.
const Node_Status* find_elected(const std::vector<Node_Status>& nodes,
                                const std::vector<const Node_Status*>& candidates) {
  if (candidates.empty()) return nullptr;
  std::vector<std::string> names;
  for (const Node_Status* candidate : candidates) names.push_back(candidate->row.name);
  const Wal_Account account = reported_account(nodes, *candidates.front());
  const Standby_Wal* winner = find_winner(account, names);
  return winner ? find_status(nodes, winner->name) : candidates.front();
}

}  // namespace

Promotion foresee_promotion(const std::vector<Node_Status>& nodes, const Node& primary) {
  Promotion promotion;
  // With --max-loss 0, commits are meant to wait when too many nodes are lost.
  if (strictest_loss_limit(nodes) != 0U) find_waits(nodes, primary, promotion);
  promotion.spare_child_nodes = spare_child_nodes(nodes, primary);
  std::size_t attached = 0;
  std::vector<const Node_Status*> visible;
  bool automatic = false;   // somewhere
  bool seen_there = false;  // a node in the location of the primary
  std::vector<const Node_Status*> candidates;
  std::vector<std::string> stopped, excluded;
  for (const Node_Status& member : nodes) {
    const bool counts = member.row.active && member.row.upstream == primary.id &&
                        !names_equal(member.row.name, primary.name);
    if (!counts) continue;
    ++attached;
    if (!member.is_up()) continue;
    visible.push_back(&member);
    seen_there = seen_there || member.row.site == primary.site;
    if (!member.is_standby()) continue;
    promotion.known = promotion.known || (member.repmgrd_runs() && member.conf.automatic);
    automatic = automatic || member.conf.automatic == true;
    if (member.repmgrd_runs() != true) stopped.push_back(member.row.name);
    if (member.row.priority > 0) candidates.push_back(&member);
    if (member.row.priority <= 0) excluded.push_back(member.row.name);
  }
  promotion.manual = promotion.known && !automatic;
  if (!promotion.known || promotion.manual) return promotion;
  // Each repmgrd finds the same node. It skips a node whose repmgrd was stopped cleanly, but not
  // one whose repmgrd was killed.
  const Node_Status* const status = find_status(nodes, primary.name);
  const bool has_failed = !status || (!status->writes() && !status->is_primary());
  const bool none_runs = stopped.size() == candidates.size() + excluded.size();
  const bool has_candidates = !candidates.empty();
  std::erase_if(candidates, std::mem_fn(&Node_Status::repmgrd_has_left));
  const Node_Status* const winner = none_runs ? nullptr : find_elected(nodes, candidates);
  if (!winner) {
    promotion.why_not = none_runs || has_candidates ? "repmgrd does not run on " + listed(stopped)
                                                    : "priority = 0 is set on " + listed(excluded);
    return promotion;
  }
  const Node_Status& chosen = *winner;
  if (chosen.conf.automatic == false) {
    promotion.why_not = "failover = manual is set on " + chosen.row.name;
  } else if (chosen.repmgrd_runs() != true || chosen.notes.repmgrd_paused == true ||
             chosen.repmgrd_hangs()) {
    promotion.why_not = (chosen.repmgrd_runs() != true ? "repmgrd does not run on "
                         : chosen.repmgrd_hangs()      ? "repmgrd hangs on "
                                                       : "repmgrd is paused on ") +
                        chosen.row.name + ", which is the node that it would promote";
  } else if (!seen_there) {
    promotion.why_not = "repmgrd would see no node in the primary's location, " + primary.site +
                        ": add a witness there";
  } else if (2 * visible.size() <= attached) {
    promotion.why_not = "repmgrd sees only " + std::to_string(visible.size()) + " of " +
                        std::to_string(attached) + " nodes, and needs more than half";
  } else if (const auto behind = left_behind(nodes, primary, chosen); !behind.empty()) {
    promotion.why_not = "repmgrd promotes " + chosen.row.name + ", but is stopped or paused on " +
                        listed(behind) + ", which would not follow it";
  } else {
    promotion.by = chosen.row.name;
    if (waits_without(nodes, chosen, primary.name)) {
      promotion.why_not = "commits on " + chosen.row.name + " would wait for a lost standby";
      return promotion;
    }
    if (const std::string veto = find_reported_veto(nodes, chosen); !veto.empty()) {
      if (has_failed) promotion.veto = veto;
      promotion.why_not = has_failed ? "primgr vetoes the promotion of " + chosen.row.name
                          : chosen.conf.max_loss == 0U
                              ? "primgr would veto it: " + veto
                              : chosen.row.name + " lacks more WAL than --max-loss allows";
      return promotion;
    }
    if (chosen.repmgrd_is_outdated()) return promotion;  // it goes by other times
    const Repmgrd_Times times = deciding_times(visible, primary, chosen);
    promotion.unknowns = times.unknowns();
    promotion.downtime = describe_downtime(times);
    promotion.after_crash = in_seconds(times.after_crash());
    if (const auto lost = times.after_lost_host()) promotion.after_lost_host = in_seconds(*lost);
  }
  return promotion;
}

std::string describe_lack_of_votes(const std::string& standby, const Failover_Votes& votes) {
  std::string missing;
  for (const auto& [name, why] : votes.missing)
    missing += (missing.empty() ? " (" : "; ") + name + ": " + why;
  return standby + " could not take over: it would have " + std::to_string(votes.counted) + " of " +
         std::to_string(votes.of) + " votes, and needs " + std::to_string(votes.needed) +
         (missing.empty() ? "" : missing + ")");
}

Outlook find_outlook(const std::vector<Node_Status>& nodes, const Node_Status* primary,
                     const Promotion& promotion) {
  Outlook outlook;
  std::vector<std::size_t> spare;
  const Vote_Count* now = nullptr;
  std::vector<std::string> silent, able;
  const bool by_repmgrd = promotion.known && !promotion.manual;
  for (const Node_Status& member : nodes) {
    const auto& promoted = member.failover;
    const bool is_lost = std::ranges::any_of(nodes, [&](const Node_Status& other) {
      return std::ranges::count(other.lost, member.row.name) > 0;
    });
    if (!member.answered && !is_lost) silent.push_back(member.row.name);
    if (member.is_primary() && member.votes.of > 0) now = &member.votes;
    if (!promoted) continue;
    if (promoted->enough()) {
      outlook.candidates.push_back(member.row.name);
      // It is never promoted.
      if (by_repmgrd && (member.row.priority <= 0 || member.repmgrd_has_left())) continue;
      able.push_back(member.row.name);
      spare.push_back(promoted->spare());
      continue;
    }
    if (promoted->missing.empty() && promoted->of == 2) continue;  // said below
    outlook.problems.push_back(describe_lack_of_votes(member.row.name, *promoted));
  }
  const std::string name = primary ? primary->row.name : "";
  const auto& candidates = outlook.candidates;
  const bool is_ruled_out =
      by_repmgrd && !candidates.empty() &&
      (!promotion.why_not.empty() || std::ranges::count(candidates, promotion.by) == 0);
  const std::string doubt = primary ? find_failover_doubt(nodes, *primary) : "";
  outlook.is_in_doubt = !is_ruled_out && !candidates.empty() && !doubt.empty();
  const bool fails = is_ruled_out || outlook.is_in_doubt;
  outlook.summary = name.empty() ? "If repmgr promotes a standby: " : "If " + name + " fails: ";
  outlook.works = !fails;
  if (outlook.is_in_doubt) {
    outlook.summary += "the failover may not work, because " + doubt + ".";
  } else if (fails) {
    const std::string why = promotion.why_not.empty() ? "repmgrd promotes " + promotion.by +
                                                            ", which would have no quorum"
                                                      : promotion.why_not;
    outlook.summary += "no node takes over, because " + why + ".";
  } else if (!candidates.empty()) {
    outlook.summary += listed(able) + " can take over.";
  } else if (silent.size() >= votes_needed(nodes.size())) {
    outlook.summary += "the outcome is unknown, because " + listed(silent) +
                       " do not answer this node. Ask one of them (--url).";
  } else {
    outlook.summary += "no node can take over.";
  }
  find_mistakes(nodes, outlook.problems);
  for (std::string& lack : describe_lacks(nodes, primary)) {
    outlook.problems.push_back(std::move(lack));
  }
  outlook.problems.insert(outlook.problems.end(), promotion.problems.begin(),
                          promotion.problems.end());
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
  if (!promotion.downtime.empty()) outlook.summary += " " + promotion.downtime;
  return outlook;
}

}  // namespace primgr
