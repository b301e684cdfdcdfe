#include "node/rules/promise.hpp"

#include <algorithm>

namespace primgr {

Promise::Promise(Lease lease, Grant last, std::optional<Grant> saved)
    : history(lease),
      vote_lease_(lease.vote_lease),
      bound_until_(last.until),
      last_since_(last.until),
      grant_(std::move(last)),
      saved_(std::move(saved)) {}

std::optional<Ballot> Promise::vote(const Vote_Question& question, std::string_view named,
                                    const std::string& fresh, Time now, bool alone) {
  const Grant last = grant_.to.empty() && alone ? Grant{} : grant_;
  Ballot ballot = cast_vote(last, named, question.caller(), now);
  if (!ballot.granted) return ballot;
  Grant promise = promise_vote(last, {ballot.names, question.instance}, question.token, fresh,
                               now + vote_lease_);
  ballot.token = promise.token;
  Awaited vote{std::move(promise), std::move(ballot)};
  if (!saved_ || is_stored(vote.promise)) return give(std::move(vote));
  awaited_ = std::move(vote);
  return std::nullopt;
}

Ballot Promise::stored(std::optional<Grant> saved) {
  if (saved) saved_ = std::move(saved);
  Awaited vote = *std::exchange(awaited_, std::nullopt);
  return is_stored(vote.promise) ? give(std::move(vote)) : no_vote();
}

Ballot Promise::give(Awaited&& vote) noexcept {
  if (!names_equal(grant_.to, vote.promise.to)) last_since_ = bound_until_;
  grant_ = std::move(vote.promise);
  bound_until_ = grant_.until;
  return std::move(vote.ballot);
}

std::optional<Time> Promise::end(std::string_view candidate, std::string_view token, Time now) {
  Grant left = hand_back(grant_, candidate, token);
  if (left == grant_) return std::nullopt;
  grant_ = std::move(left);
  bound_until_ = std::max(grant_.until, now);
  return std::max(grant_.until - now, Time::zero());
}

// ---- who had it before --------------------------------------------------------------------------

void Promise_History::granted(const std::string& to, Time now) {
  if (!names_equal(current_.name, to)) {
    before_ = std::exchange(current_, {to, {}, false});
    granted_at_ = now;
    seen_.reset();
  }
  current_.last_200 = now + lease_.vote_lease - lease_.check_delay;
  current_.handed_back = false;
}

void Promise_History::handed_back(std::string_view by, std::optional<Time> last_200) {
  if (!last_200) {
    current_ = std::exchange(before_, {});
    return;
  }
  // After a restart this voter has the promise from its file, and no history.
  if (!names_equal(current_.name, by)) {
    current_ = {std::string(by), *last_200, true};
    seen_.reset();
  }
  current_.last_200 = std::min(current_.last_200, std::max(*last_200, seen_.value_or(*last_200)));
  current_.handed_back = true;
}

std::optional<Predecessor> Promise_History::before(Time now) const {
  const bool recent = now - granted_at_ < 1min && now - before_.last_200 < 1h;
  return recent && !before_.name.empty() ? std::optional(before_) : std::nullopt;
}

std::optional<Handover> find_handover(const Voter_List& voters, const Tally& tally,
                                      Time named_since, std::optional<Time> own_last_200) {
  std::optional<Predecessor> from;
  Time bound_until{};
  for (const Node& voter : voters) {
    const Vote* vote = counted_vote(voter.id, tally);
    if (!vote) continue;
    bound_until = std::max(bound_until, vote->bound_until);
    if (vote->before && (!from || vote->before->last_200 > from->last_200)) from = vote->before;
  }
  if (!from || names_equal(from->name, tally.self.name)) return std::nullopt;
  if (own_last_200 && *own_last_200 >= from->last_200) return std::nullopt;
  const Time now = tally.now, last_200 = std::min(from->last_200, now);
  const Time named = std::clamp(named_since, last_200, now);
  const Time freed = std::clamp(bound_until, named, now);
  return Handover{from->name, now, named - last_200, freed - named, now - freed, from->handed_back};
}

}  // namespace primgr
