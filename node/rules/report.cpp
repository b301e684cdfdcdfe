#include "node/rules/report.hpp"

#include <algorithm>
#include <utility>

#include "base/format.hpp"
#include "base/text.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// At most `most` of these. If there are more, those that matter come first, after the first `kept`.
auto shortened(auto all, std::size_t most, int kept, const auto& matters) {
  if (all.size() > most) {
    std::stable_partition(all.begin() + kept, all.end(), matters);
    all.resize(most);
  }
  return all;
}

// Votes that are missing, and other nodes that claim to be Primary.
void add_primary_problems(const Report& report, Problems& problems) {
  if (std::string missing = describe_missing_votes(report); !missing.empty())
    problems.emplace_back(std::move(missing), Problem::Kind::missing_votes);
  for (const std::string& name : report.claimants) {
    if (!names_equal(name, report.name))
      problems.emplace_back(name + " also reports the state Primary", Problem::Kind::rival_primary);
  }
  for (const std::string& name : report.other_primaries) {
    if (std::ranges::contains(report.claimants, name)) continue;
    problems.emplace_back(name + " also reports the state Primary", Problem::Kind::rival_primary);
  }
}

void add_standby_problems(const Report& report, Problems& problems) {
  const bool keeps_up_from_archive = report.lag.known && !report.lag.streaming &&
                                     report.notes.replay_on_schedule &&
                                     report.notes.has_restore_command;
  if (!report.lag.problem.empty() && !keeps_up_from_archive)
    problems.emplace_back(report.lag.problem, Problem::Kind::replication);
  if (report.notes.promotion_pending == true) {
    problems.emplace_back(
        "its promotion is pending, and waits for " + report.notes.promotion_waits_for,
        Problem::Kind::promotion_pending);
  }
  if (report.replication.paused)
    problems.emplace_back("replay is paused", Problem::Kind::replay_paused);
  if (report.self && report.nodes_age && report.primary.empty()) {
    problems.emplace_back(report.decision.reason, Problem::Kind::no_primary);
  }
  const bool comparable = report.claimants.size() == 1 && !report.primary.empty();
  if (comparable && !names_equal(report.claimants[0], report.primary)) {
    problems.emplace_back("its database names " + report.primary + " as primary, but " +
                              report.claimants[0] + " has the quorum",
                          Problem::Kind::wrong_primary);
  }
}

}  // namespace

Failover_Votes foresee_votes(const std::vector<Voter_List>& lists, std::string_view primary,
                             const std::function<Reason(const Node& voter)>& why_not) {
  Failover_Votes worst;
  for (const Voter_List& list : lists) {
    Failover_Votes votes{{0, votes_needed(list.size()), list.size()}, {}};
    for (const Node& voter : list) {
      if (names_equal(voter.name, primary)) continue;
      const Reason why = why_not(voter);
      if (why.empty()) ++votes.counted;
      if (!why.empty()) votes.missing.push_back({voter.name, why});
    }
    // Compares counted - needed, which may be negative.
    if (worst.of == 0 || votes.counted + worst.needed < worst.counted + votes.needed) {
      worst = std::move(votes);
    }
  }
  return worst;
}

std::string describe_checks(const std::vector<std::vector<Voter>>& lists) {
  std::vector<std::pair<std::string_view, std::vector<std::string>>> checks;  // and their voters
  for (const auto& voters : lists) {
    for (const Voter& voter : voters) {
      const std::string_view check =
          voter.names.empty() ? what_to_check(voter.why.cause()) : std::string_view();
      if (check.empty()) continue;
      auto same = std::ranges::find(checks, check, [](const auto& c) { return c.first; });
      if (same == checks.end()) same = checks.insert(same, {check, {}});
      if (!std::ranges::contains(same->second, voter.name)) same->second.push_back(voter.name);
    }
  }
  std::string text;
  for (const auto& [check, names] : checks) {
    text = and_then(text, joined(names) + ": " + std::string(check));
  }
  return text;
}

bool is_vote_only_late(const Report& primary, const Voter& voter) {
  return !voter.counts && voter.why.cause() == Cause::timed_out && voter.age &&
         !std::ranges::contains(primary.unanswered, voter.name, &Missing_Vote::name);
}

std::string describe_missing_votes(const Report& primary) {
  std::vector<std::string> missing;
  for (const Voter& voter : primary.voters) {
    if (voter.counts || is_vote_only_late(primary, voter)) continue;
    missing.push_back(voter.name + (voter.names.empty() ? " is not voting (" + voter.why + ")"
                                                        : " votes for " + voter.names));
  }
  return missing.empty() ? "" : joined(missing) + describe_checks({primary.voters});
}

Vote_Count count_votes(const std::vector<Voter>& voters) {
  if (voters.empty()) return {};
  const auto counted = static_cast<std::size_t>(std::ranges::count_if(voters, &Voter::counts));
  // As in elected_until(): the votes of the other voters are a majority, or all agree.
  const auto forgetful = static_cast<std::size_t>(std::ranges::count_if(voters, &Voter::forgetful));
  return {counted, std::min(votes_needed(voters.size()) + forgetful, voters.size()), voters.size()};
}

std::string describe_decision(const Report& report) {
  if (report.lists.empty()) return report.decision.reason;
  return report.decision.reason + " (" + describe_lists(report.lists) + ")";
}

std::vector<std::vector<Voter>> listed_lists(std::vector<std::vector<Voter>> lists) {
  return shortened(std::move(lists), 3, 1,
                   [](const auto& voters) { return !count_votes(voters).enough(); });
}

std::string describe_lists(const std::vector<std::vector<Voter>>& lists) {
  std::string text;
  for (const auto& voters : listed_lists(lists)) {
    if (!text.empty()) text += "; in the previous membership: ";
    const auto [counted, needed, of] = count_votes(voters);
    text += std::to_string(counted) + " of " + std::to_string(of) + " votes, " +
            std::to_string(needed) + " needed: ";
    const char* separator = "";
    for (const Voter& voter : voters) {
      text += std::exchange(separator, ", ") + voter.name;
      if (voter.self) text += " (this node)";
      text += voter.names.empty() ? ": " + voter.why : " votes for " + voter.names;
      if (voter.late) text += " (it is lagging, and sees a promotion late)";
      if (voter.forgetful)
        text += " (it has lost its stored membership, so that counts only if all voters agree)";
    }
  }
  return text;
}

std::string describe_old_list(const std::string& problem, Time age) {
  return "repmgr.nodes cannot be used (" + problem + "): primgr still uses the rows that it read " +
         describe_duration(age) + " ago";
}

std::string describe_too_many_rows(std::size_t rows) {
  return "repmgr.nodes has " + std::to_string(rows) + " rows, and primgr supports at most " +
         std::to_string(max_nodes) + " nodes: unregister the nodes that do not exist";
}

std::string describe_drain(const Drain& drain) {
  return "drained since " + drain.since + (drain.reason.empty() ? "" : ": " + drain.reason);
}

std::string describe_loss(const Lost_Wal& lost) {
  return "the failover lost at least " + describe_size(static_cast<double>(lost.bytes)) +
         " of WAL that " + lost.primary + " had written";
}

Problems find_problems(const Report& report) {
  Problems problems;
  const State state = report.decision.state;
  // A witness is always Unknown, which is not a problem.
  const bool witness = report.self && report.self->type == "witness";
  if (state == State::primary) add_primary_problems(report, problems);
  if (state == State::standby) add_standby_problems(report, problems);
  if (state == State::unknown && !witness) {
    problems.emplace_back(describe_decision(report) + describe_checks(report.lists),
                          Problem::Kind::no_quorum);
  }
  if (state == State::down) problems.emplace_back(describe_decision(report), Problem::Kind::down);
  if (!report.clients_blocked.empty())
    problems.emplace_back(report.clients_blocked, Problem::Kind::clients_blocked);
  if (report.refuses_own_login) {
    problems.emplace_back(
        "PostgreSQL refuses new logins of primgr, so this node will be Down after the next restart "
        "of PostgreSQL or primgr",
        Problem::Kind::login_refused);
  }
  if (report.notes.faults.archiver_fails == true) {
    problems.emplace_back(
        "WAL archiving fails or hangs, so pg_wal grows and the archive lacks the latest commits: "
        "see archive_command and the server log",
        Problem::Kind::archiver);
  }
  if (report.drain) {
    problems.emplace_back(
        describe_drain(*report.drain) +
            (state == State::primary ? " (this has no effect while the node is the primary)" : ""),
        Problem::Kind::drain);
  }
  if (report.cannot_store) {
    problems.emplace_back(
        "state_directory cannot be written, so the membership cannot change: see the log of this "
        "node",
        Problem::Kind::state_directory);
  }
  for (const int id : report.namesakes) {
    problems.emplace_back(
        "the node with node_id " + std::to_string(id) +
            " is ignored: its name differs from that of another node only in case, or in "
            "- and _. Give it another node_name",
        Problem::Kind::namesake);
  }
  if (report.ignored_rows) {
    problems.emplace_back(describe_too_many_rows(report.nodes.size() + report.ignored_rows) +
                              ". Until then, primgr ignores " +
                              std::to_string(report.ignored_rows) + " of them",
                          Problem::Kind::too_many_nodes);
  }
  for (const auto& [name, at, listed] : report.elsewhere) {
    problems.emplace_back(formatted("{} answers at {}, and not at {} as repmgr.nodes says", name,
                                    at, listed.empty() ? "any host" : listed),
                          Problem::Kind::moved_node);
  }
  for (const std::string& text : report.answering_lost)
    problems.emplace_back(text, Problem::Kind::lost_voter);
  if (!report.nodes_problem.empty() && state != State::down) {
    problems.emplace_back(
        describe_old_list(report.nodes_problem, report.nodes_age.value_or(Time::zero())),
        Problem::Kind::old_node_list);
  }
  return problems;
}

}  // namespace primgr
