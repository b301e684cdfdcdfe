// The rules of voting: who has a vote, for whom a voter may vote, which votes count, and the state
// that follows from them. Pure functions of their arguments: no I/O, no state. Thread-safe.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// The nodes that vote on a node of that site; no site: the whole cluster votes. Every registered
// node counts, active or not, witnesses too. If only reachable nodes counted, both sides of a
// partition could have a majority.
Voter_List electorate(const std::vector<Node>& nodes, const std::optional<std::string>& site);

// How many votes are a majority of `voters`: floor(n/2)+1.
inline std::size_t votes_needed(std::size_t voters) {
  return voters / 2 + 1;
}

// Whether the counted votes are enough.
inline bool check_consensus(std::size_t votes_counted, std::size_t votes_needed) {
  return votes_counted >= votes_needed;
}

// A voter's answer to a candidate.
struct Ballot {
  std::string names = {};  // the node that it names; empty: none
  bool granted = false;    // `names` is the candidate, and the voter promises to vote for no other
  bool stored = true;      // false: no vote, since the promise could not be stored in time
  // If granted: for how long. max(): the voter runs the Python service, which sends a name only.
  // Zero: the value that was sent is not valid.
  Time lease = Time::max();
  std::string token = {};  // if granted: the token to hand the vote back with; empty: it cannot be
  Time bound_for{};        // how long an earlier promise to `names` lasts; zero: it is free
  // The timeline of a Primary that the voter has voted for, if the candidate is on an older one and
  // gets no vote for that reason; else 0.
  int newer_timeline = 0;
  bool lost_wal = false;   // it gets no vote since it has lost WAL, see has_lost_wal()
  bool overtaken = false;  // it gets no vote since its promotion is void, see overtaking.hpp
  // The voter's reply about lists of voters; none: it sends a name only.
  std::optional<lists::Statement> lists = {};
  // If granted: the node that had the vote before, see Promise_History. Empty: there is none to
  // report.
  std::string before = {};
  Time since{};              // the time since its last 200, at the least; an hour at most
  bool handed_back = false;  // it handed the vote back
};

// Who asks for a vote.
struct Caller {
  std::string name;
  std::string instance = {};  // its Core_Settings::instance; empty: not known
};

// What a candidate says of its cluster's history and of its lists of voters.
struct Candidacy {
  lists::Scope scope;
  lists::Numbers numbers;
  int timeline = 0;                    // of the candidate's WAL; 0: it is not known
  std::optional<Stored_Wal> wal = {};  // that it has; none: not known

  bool operator==(const Candidacy&) const = default;
};

// A candidate asks for a vote.
struct Vote_Question {
  std::string candidate = {};  // empty: it only asks for the primary that the voter names
  std::string token = {};      // of the voter's last vote, or empty
  Candidacy lists = {};
  std::string instance = {};  // as in Caller

  Caller caller() const { return {candidate, instance}; }
};

// A candidate hands a vote back. `ago`: the time since its last 200; none: it never answered 200,
// or does not say so, or the vote was for another site's list.
struct Handed_Back {
  std::string by, token;
  std::optional<Time> ago = {};
};

// Whether the promise is to that candidate. Two nodes may swap their names, so the instance must be
// the same. Two hosts may have the same instance, as where the id of the boot cannot be read, or if
// they were resumed from one snapshot: so the name must be the same, too. A node that is renamed
// shows its token, see Promise::rename().
bool is_promised_to(const Grant& promise, const Caller& candidate);

// The rule of the voter: which node it names to `candidate`, and whether that is a vote, granted
// for vote_lease from `now`. `last` is its last promise. `named` is the node that its own database
// names as primary, empty for none.
//
// Why there are never two primaries:
// 1. A vote counts for a candidate only while its voter is bound by a promise. By is_counted(),
//    the vote expires before the promise does, whatever the network does.
// 2. Two majorities of one electorate share a voter.
// 3. A promise names one node.
// Times are compared only with times of the same clock, so the clocks only need to tick at nearly
// the same rate.
//
// Why a load balancer never uses two: it may use a node for check_delay after the node's last 200.
// A vote expires check_delay before its promise does. A promise that ends early, by hand_back(),
// ends hand_back_delay() after the last 200. So when another node can first answer 200, no client
// of a load balancer can commit on the previous one.
Ballot cast_vote(const Grant& last, std::string_view named, const Caller& candidate, Time now);

// The promise to a candidate to which cast_vote() grants a vote until `until`. A candidate shows
// the token that it received with its last vote. If that is the token of the last promise, the
// promise continues under it. If not, `fresh` is its token. The earlier promise then lasts until
// its end, even if `fresh` is shown: another process may have asked in the candidate's name. With
// an empty `fresh`, nobody can end the promise.
//
// A request without an instance leaves the instance of the promise as it is. Otherwise any client
// could erase the instance with one request, set its own with the next, and so lock the candidate
// out.
Grant promise_vote(const Grant& last, const Caller& candidate, std::string_view shown,
                   const std::string& fresh, Time until);

// The promise after `candidate` has handed its vote back with this token. If the token is that of
// the promise, the promise is over, except for Grant::kept_until. Else it remains.
//
// Why that is safe: before a candidate hands back, it drops all its votes, and ignores the replies
// to questions that it sent before. Votes that it counts later are replies to questions that did
// not show this token. Each of these questions found, or made, a promise with another token, since
// tokens are random. promise_vote() keeps that promise whatever is asked later. So a hand-back that
// is late, repeated or forged ends no promise on which any node relies. A hand-back that is lost
// only costs time.
Grant hand_back(const Grant& last, std::string_view candidate, std::string_view token);

// For how long after its last 200 a former primary in that state keeps its votes.
//
// check_delay covers a load balancer whose checks get no answer. A standby need not wait for that,
// because it commits nothing, whoever routes to it. A server that is Unknown accepts writes, and
// one that is Down may only hang, or start again as a primary.
//
// A standby can be promoted again, however. So switchover_delay must cover the time that a load
// balancer needs to obey a refusal. One exception remains: the standby is promoted again within
// check_delay of its last 200, while a load balancer has missed its refusals.
inline Time hand_back_delay(const Timing& timing, State state) {
  return state == State::standby ? timing.switchover_delay : timing.check_delay;
}

// When a node whose last 200 was written at `last_200` may hand its votes back: that delay and 1 %
// of it later.
inline Time hand_back_due(Time last_200, Time delay) {
  return last_200 + delay + delay / 100;
}

// How long a vote counts. This is shorter than the promise, by 1 %, a margin for clocks that tick
// at different rates, and by check_delay. A voter may have a shorter vote_lease than the candidate,
// and sends it with its vote (`voters_lease`): the shorter one counts. Negative if that leaves no
// time.
Time vote_lifetime(const Lease& lease, Time voters_lease = Time::max());

// Whether a voter's shorter vote_lease makes its votes expire before the candidate can renew them.
// A candidate that is short of votes asks five times a second. No vote depends on this function.
inline bool is_lease_too_short(const Lease& candidates, Time voters_lease) {
  return voters_lease < candidates.vote_lease && vote_lifetime(candidates, voters_lease) < 500ms;
}

// When a vote expires.
inline Time vote_expiry(const Vote& vote, const Lease& lease) {
  return vote.sent_at + vote_lifetime(lease, vote.lease);
}

// The votes on `self` as they count at `now`. REQUIRES: the objects that it refers to outlive it.
struct Tally {
  const Node& self;
  const Votes& votes;
  Lease lease;
  Time now;
};

// The rule of the candidate: whether a vote counts for the node `candidate` at `now`. It counts
// from the moment its question was sent, not from the arrival of the reply: the voter's promise
// began in between.
inline bool is_counted(const Vote& vote, int candidate, const Lease& lease, Time now) {
  return vote.to == candidate && vote_expiry(vote, lease) > now;
}
// The vote of that voter, which may be the candidate itself; null if it does not count.
const Vote* counted_vote(int voter, const Tally& tally);

// Until when the candidate is elected by that list: a majority that has forgotten nothing votes for
// it, or all do (node/rules/lists.hpp, 9). None: it is not elected now.
std::optional<Time> elected_until(const Voter_List& list, const Tally& tally);

// Whether a majority of `voters` names one node other than the candidate.
bool names_another(const std::vector<Node>& voters, const Tally& tally);

// The vote of each of `voters` on the candidate.
std::vector<Voter> describe_voters(const std::vector<Node>& voters, const Tally& tally);

// Why a voter gives no vote to a candidate on an older timeline, or to one that has lost WAL.

// Whether the server of a Primary has lost WAL: at `read_at`, or later, it had `stored` on its
// disk. `received`: up to where a standby has the WAL of that Primary, and since when a voter has
// known that.
//
// Votes never go back, neither in timelines nor within one. A server sends only WAL that is on its
// disk, and that outlives each crash. So a primary that has less than its standby has lost data:
// its machine came back from a snapshot, or its disk lost its last writes. If it took writes, the
// rows that only the standbys have would be thrown away.
//
// Why a healthy primary does not lose a vote by this:
// 1. WAL grows while positions are read. So what a server had counts only if that was read after
//    the voter knew of `received`. What the WAL of another primary has reached does not count.
// 2. If no standby has more, nobody has the lost rows, and the primary goes on.
// 3. A standby that replays a WAL switch skips to the end of the segment, and so do the standbys
//    behind it. The primary may need seconds to flush that padding, which it does in whole pages.
//    So the end of a page within a segment proves nothing. A server that has lost WAL stands at the
//    end of a record, which is rarely that of a page, and only until its next record.
//    One false alarm remains: a standby replays from the archive, and the primary's disk stalls at
//    the very end of a segment (doc/guarantees.md#timelines).
//
// A server that writes on soon has more WAL again, but not the same. So a voter that has seen this
// in two reports of the server itself remembers it, and votes only for a Primary on a newer
// timeline: that of a standby that was promoted. One report is not enough: the clock of a machine
// that was stopped makes it look newer than it is.
inline bool has_lost_wal(const Wal_Sample& received, Lsn stored, Time read_at) {
  constexpr Lsn page = 0x2000, usual_segment = 0x1000000;
  const bool may_be_switching = stored % page == 0 && stored % usual_segment != 0;
  return stored < received.lsn && read_at >= received.at && !may_be_switching;
}

// For how long a server is not Primary after its own daemon has seen it with less WAL than before.
//
// By 1. above, the voters need time to see a loss, and a vote that they give meanwhile counts until
// it expires. So a server that is back within seconds would take writes, although it is refused
// afterwards. A voter learns of a standby's position within two refresh_intervals and a
// peer_timeout. It refuses a candidate whose position was read at least a peer_timeout after that,
// and the candidate reads it once a refresh_interval.
//
// The daemon only waits, because it cannot tell whether a standby has the lost WAL (2.). WAL that
// is on the disk outlives a crash, so this wait never follows an ordinary restart.
inline Time wait_after_less_wal(const Lease& lease, Time refresh_interval, Time peer_timeout) {
  return 3 * refresh_interval + 2 * peer_timeout + vote_lifetime(lease);
}

// The state of the node `self_name`, from what is known at `now` (doc/concepts.md#node-states).
// `lists`: the lists of voters of which it needs a majority each. REQUIRES: there is one, if the
// database lists nodes.
Decision decide(const Facts& facts, const std::string& self_name, const Votes& votes,
                const Lease& lease, Time now, const std::vector<Voter_List>& lists);

}  // namespace primgr
