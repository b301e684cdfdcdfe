// The voter's promise: the node to which this node has granted its vote, and the end of the
// promise. And the handover from one Primary to the next, which voters learn from their promises.

#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "node/rules/voting.hpp"

namespace primgr {

// Stores a voter's promise so that it survives the process. Both functions may be empty. Then a
// voter that has just started votes for no node for one vote_lease. They must be thread-safe.
struct Grant_Store {
  std::function<std::optional<Grant>()> load;  // none: the last promise is not known
  // Stores a grant. Returns by `until`, successful or not, the grant that a restart is sure to
  // find. That is this grant, or an earlier one if it could not be stored in time, or an empty one
  // if it is not known.
  std::function<Grant(const Grant&, Deadline until)> save;
};

// The ballot of a voter whose promise could not be stored in time.
inline Ballot no_vote() {
  return {.stored = false};
}

// The node to which a voter's last promise was made, and the node of the promise before that. For
// people and graphs only: no vote depends on it. After a restart it is empty. Not thread-safe.
// Throws std::bad_alloc only.
class Promise_History {
 public:
  explicit Promise_History(const Lease& lease) : lease_(lease) {}

  // A vote was granted to `to` at `now`, or renewed.
  void granted(const std::string& to, Time now);
  // The promise to `by` was handed back. `last_200`: the last 200 of that node, as the hand-back
  // states. Anybody may have sent the hand-back, so a time before that node was last seen to be
  // Primary is not accepted. None: the node states that it has answered no 200, so the node before
  // it was the last Primary as far as this voter knows.
  void handed_back(std::string_view by, std::optional<Time> last_200);
  // The node that has the vote reported at its own address, when it was asked at `seen`, that it is
  // Primary. So its handover is over, and another start of that node is no handover.
  void arrived(Time seen) {
    before_ = {};
    seen_ = std::max(seen_.value_or(seen), seen);
  }
  // The node that had the vote before the node that has it now. None if there was none, or if it is
  // not to be reported any more. It is reported for a minute, as a reply may be lost, and only if
  // that node's last 200 is less than an hour ago.
  std::optional<Predecessor> before(Time now) const;

 private:
  Lease lease_;
  Predecessor current_, before_;  // an empty name: not known
  Time granted_at_{};             // when the vote was first granted to current_.name
  std::optional<Time> seen_;      // when current_ was last seen to be Primary by its own report
};

// The promise, as a value without a clock. A promise must be stored before any node receives it. If
// vote() asks for that, voters vote in turn: the next call must be stored(). Not thread-safe.
// Throws std::bad_alloc only, and then has changed nothing.
class Promise {
 public:
  // A voter that starts, with the promise `last`. `saved`: the grant that a restart is sure to
  // find; none: promises are not stored.
  Promise(Lease lease, Grant last, std::optional<Grant> saved);
  // The promise of a voter that starts at `now` and does not know its last promise.
  static Grant silence(Time vote_lease, Time now) { return {"", now + vote_lease}; }

  // Votes by the rule of cast_vote(). If the vote is granted, the promise is that of
  // promise_vote(). None: the promise has to be stored first, see to_store(). `named`: the node
  // that the voter's own database names; empty: none. `fresh`: a new token. `alone`: there is no
  // other voter, so it need not wait for the end of an unknown promise. REQUIRES: not
  // awaits_store().
  std::optional<Ballot> vote(const Vote_Question& question, std::string_view named,
                             const std::string& fresh, Time now, bool alone = false);
  // Whether `token` is that of the promise. Only the process that received the promise knows it.
  // REQUIRES: not awaits_store().
  bool has_token(std::string_view token) const { return !token.empty() && token == grant_.token; }
  // Renames the node that the voter is bound to. REQUIRES: has_token() of the token that this node
  // showed.
  void rename(const std::string& name) { grant_.to = name; }
  // Whether a ballot waits for the store.
  bool awaits_store() const { return awaited_.has_value(); }
  // The grant to store. It lasts a quarter of a lease longer than promised, so that not every vote
  // needs a write. REQUIRES: awaits_store().
  Grant to_store() const {
    Grant ahead = awaited_->promise;
    ahead.until += vote_lease_ / 4;
    return ahead;
  }
  // The store is sure to hold `saved`; none: the same as before. Returns the ballot; it is
  // no_vote() if `saved` does not cover the promise. The grant may still be written later. After a
  // restart this voter then keeps a promise on which no node relies, which only costs time.
  // REQUIRES: awaits_store().
  Ballot stored(std::optional<Grant> saved);

  // Ends the promise by the rule of hand_back(). Returns for how long this node is still bound to
  // `candidate`; none if the token ended nothing. The store is not changed: after a restart the
  // promise lasts, or ends when it is handed back again. REQUIRES: not awaits_store().
  std::optional<Time> end(std::string_view candidate, std::string_view token, Time now);

  // The node that it is bound to; empty: there is none, or it is not known.
  std::string_view bound_to(Time now) const {
    return now < grant_.until ? std::string_view(grant_.to) : std::string_view();
  }
  // What is left of silence(). None: it is over, or the last promise was known.
  std::optional<Time> silence_left(Time now) const {
    const bool is_silent = grant_.to.empty() && now < grant_.until;
    return is_silent ? std::optional(grant_.until - now) : std::nullopt;
  }
  // Whether it is bound to another node than `candidate`.
  bool is_bound_to_another(const Caller& candidate, Time now) const {
    return now < grant_.until && !is_promised_to(grant_, candidate);
  }
  // The time since which this node has been bound by no promise. None: it is bound, or may be
  // without knowing it. A promise binds it before any node receives that promise.
  std::optional<Time> unbound_since(Time now) const {
    return now < bound_until_ ? std::nullopt : std::optional(bound_until_);
  }
  // The node of the last promise, and the time since which this node has been bound to no other. An
  // empty name: it is not known.
  std::pair<std::string_view, Time> last() const { return {grant_.to, last_since_}; }

  // The nodes that had earlier promises, for people.
  Promise_History history;

 private:
  struct Awaited {
    Grant promise;
    Ballot ballot;
  };

  // kept_until changes with the token only.
  bool is_stored(const Grant& promise) const {
    return promise.to == saved_->to && promise.instance == saved_->instance &&
           promise.token == saved_->token && promise.until <= saved_->until;
  }
  Ballot give(Awaited&& vote) noexcept;

  Time vote_lease_;
  Time bound_until_{};  // when the last promise ends, or ended
  Time last_since_{};   // see last()
  Grant grant_;
  // The grant that the store is sure to hold. Its `until` is later than that of grant_. None:
  // promises are not stored.
  std::optional<Grant> saved_;
  std::optional<Awaited> awaited_;
};

// A handover to this node: how long it took, from the last 200 of the previous Primary to the first
// 200 of this node, and the parts of that time. The old Primary sends its voters the time of its
// last 200, and they send it to the new Primary. For people and graphs only. Times are by this
// node's clock.
struct Handover {
  std::string from;  // the Primary before
  Time at{};         // the first 200 of this node
  // The parts, one after the other; none is negative:
  Time database{};  // from the last 200 of `from` until this node's database named this node
  Time promise{};   // until no voter was known to be bound to another node
  Time votes{};     // until a majority had voted for it
  bool handed_back = false;  // `from` handed its votes back; false: they expired

  Time total() const { return database + promise + votes; }
};

// The handover by which the candidate, one of `voters`, is Primary from now on. It is from the
// previous node with the latest last 200 that a voter for the candidate has reported. None if no
// voter has reported any, if that node is `self`, or if `self` was Primary later than that
// (`own_last_200`). `named_since`: since when its own database has named `self`. Thread-safe.
// Throws std::bad_alloc only.
std::optional<Handover> find_handover(const Voter_List& voters, const Tally& tally,
                                      Time named_since, std::optional<Time> own_last_200);

}  // namespace primgr
