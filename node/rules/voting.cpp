#include "node/rules/voting.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace primgr {

Voter_List electorate(const std::vector<Node>& nodes, const std::optional<std::string>& site) {
  Voter_List voters = nodes;
  std::erase_if(voters, [&](const Node& node) { return site && node.site != *site; });
  return voters;
}

bool is_promised_to(const Grant& promise, const Caller& candidate) {
  const bool both_known = !promise.instance.empty() && !candidate.instance.empty();
  return names_equal(promise.to, candidate.name) &&
         (!both_known || promise.instance == candidate.instance);
}

Ballot cast_vote(const Grant& last, std::string_view named, const Caller& candidate, Time now) {
  if (now < last.until && !is_promised_to(last, candidate)) {
    return {.names = last.to, .bound_for = last.until - now};
  }
  const bool granted = !named.empty() && names_equal(named, candidate.name);
  return {.names = std::string(named), .granted = granted};
}

Grant promise_vote(const Grant& last, const Caller& candidate, std::string_view shown,
                   const std::string& fresh, Time until) {
  const std::string& name = candidate.name;
  if (!is_promised_to(last, candidate)) return {name, until, fresh, Time{}, candidate.instance};
  const std::string& instance = candidate.instance.empty() ? last.instance : candidate.instance;
  // A promise is never shortened: the voter may have had a longer vote_lease before.
  const Time later = std::max(until, last.until);
  if (!last.token.empty() && shown == last.token) {
    return {name, later, last.token, last.kept_until, instance};
  }
  return {name, later, fresh, fresh.empty() ? Time{} : last.until, instance};
}

Grant hand_back(const Grant& last, std::string_view candidate, std::string_view token) {
  if (token.empty() || token != last.token || !names_equal(last.to, candidate)) return last;
  return {last.to, std::min(last.until, last.kept_until), "", Time{}, last.instance};
}

Time vote_lifetime(const Lease& lease, Time voters_lease) {
  const Time promised = std::min(lease.vote_lease, voters_lease);
  return promised - promised / 100 - lease.check_delay;
}

const Vote* counted_vote(int voter, const Tally& tally) {
  const auto& [self, votes, lease, now] = tally;
  const auto found = votes.find(voter);
  if (found == votes.end() || !is_counted(found->second, self.id, lease, now)) return nullptr;
  return &found->second;
}

std::optional<Time> elected_until(const Voter_List& list, const Tally& tally) {
  std::vector<Time> sure, all;
  for (const Node& voter : list) {
    const Vote* vote = counted_vote(voter.id, tally);
    if (!vote) continue;
    all.push_back(vote_expiry(*vote, tally.lease));
    if (!vote->forgetful) sure.push_back(all.back());
  }
  std::optional<Time> until;
  if (!list.empty() && all.size() == list.size()) until = *std::ranges::min_element(all);
  const std::size_t needed = votes_needed(list.size());
  if (check_consensus(sure.size(), needed)) {
    std::ranges::sort(sure, std::greater<>());
    until = std::max(until.value_or(sure[needed - 1]), sure[needed - 1]);
  }
  return until;
}

bool names_another(const std::vector<Node>& voters, const Tally& tally) {
  std::vector<Voter> others = describe_voters(voters, tally);
  std::erase_if(others, [](const Voter& voter) { return voter.counts || voter.names.empty(); });
  return std::ranges::any_of(others, [&](const Voter& named) {
    const auto same = std::ranges::count_if(
        others, [&](const Voter& voter) { return names_equal(voter.names, named.names); });
    return check_consensus(static_cast<std::size_t>(same), votes_needed(voters.size()));
  });
}

namespace {

bool has_lease(const Vote& vote) {
  return vote.lease > Time::zero() && vote.lease != Time::max();
}

Reason why_not_counted(const Vote& vote, const Tally& tally) {
  if (!vote.why.empty()) return vote.why;
  if (has_lease(vote) && is_lease_too_short(tally.lease, vote.lease))
    return {Cause::short_lease, tally.self.name};
  if (vote_expiry(vote, tally.lease) <= tally.now) return "its vote has expired";
  // The lease went to this node before its reboot.
  if (vote.bound_until > tally.now) return "is still bound by an earlier lease";
  return "votes for it, but with a different membership";
}

}  // namespace

std::vector<Voter> describe_voters(const std::vector<Node>& voters, const Tally& tally) {
  std::vector<Voter> described;
  for (const Node& node : voters) {
    Voter& voter = described.emplace_back();
    voter.name = node.name;
    voter.self = node.id == tally.self.id;
    const auto found = tally.votes.find(node.id);
    const Vote vote = found == tally.votes.end() ? Vote{.why = "not asked yet"} : found->second;
    const Time expiry = vote_expiry(vote, tally.lease);
    if (has_lease(vote)) voter.lease = vote.lease;
    if (vote.names.empty() || expiry <= tally.now) {
      voter.why = why_not_counted(vote, tally);
      // Only a vote that has just expired keeps its age: see is_vote_only_late().
      if (vote.sent_at != Time() && expiry <= tally.now && tally.now < expiry + 3s)
        voter.age = tally.now - vote.sent_at;
      continue;
    }
    voter.names = vote.names;
    voter.age = tally.now - vote.sent_at;
    voter.left = expiry - tally.now;
    voter.counts = vote.to == tally.self.id;
    voter.forgetful = voter.counts && vote.forgetful;
  }
  return described;
}

namespace {

// Why no node is found by that name.
std::string describe_unlisted(const std::vector<Node>& nodes, const std::string& name) {
  std::string names;
  for (const Node& node : nodes) {
    if (names_equal(node.name, name)) names += (names.empty() ? "" : " and ") + node.name;
  }
  if (names.empty()) {
    return "repmgr.nodes lists no node named \"" + name + "\": register it, or set node_name";
  }
  return "repmgr.nodes lists " + names +
         ", which differ only in case or in - and _, so they count as one name: unregister one of "
         "them, or give it another node_name";
}

}  // namespace

Decision decide(const Facts& facts, const std::string& self_name, const Votes& votes,
                const Lease& lease, Time now, const std::vector<Voter_List>& lists) {
  const auto unknown = [](Reason why) {
    return Decision{State::unknown, Time::max(), std::move(why)};
  };
  if (!facts.reachable) return {State::down, Time::max(), facts.problem};
  if (facts.in_recovery) return {State::standby, Time::max(), "in recovery"};
  if (!facts.nodes_known) {
    return unknown({"repmgr.nodes cannot be read: " + facts.problem, facts.problem.cause()});
  }
  const Node* self = find_node(facts.nodes, self_name);
  if (!self) return unknown(Reason(describe_unlisted(facts.nodes, self_name)));
  if (self->type == "witness") return unknown("a witness is never primary");

  // Valid until so many votes have expired that the rest is no majority of one of the lists.
  Decision decision{State::primary, Time::max(), "it has a quorum"};
  for (const Voter_List& list : lists) {
    const auto until = elected_until(list, {*self, votes, lease, now});
    if (!until) {
      return unknown(
          &list == &lists.front()
              ? "it has no quorum"
              : "it has no quorum in the membership before the last change of repmgr.nodes");
    }
    decision.until = std::min(decision.until, *until);
  }
  return decision;
}

}  // namespace primgr
