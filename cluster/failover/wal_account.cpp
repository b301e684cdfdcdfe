#include "cluster/failover/wal_account.hpp"

#include <algorithm>
#include <stdexcept>
#include <tuple>

#include "base/text.hpp"
#include "config/loss_limit.hpp"

namespace primgr {

namespace {

bool is_on_older_timeline(const Standby_Wal& standby, const Standby_Wal& other) {
  return standby.timeline != 0 && standby.timeline < other.timeline;
}

}  // namespace

const Standby_Wal* Wal_Account::find(const std::string& name) const {
  const auto found = std::ranges::find_if(
      standbys, [&](const Standby_Wal& standby) { return names_equal(standby.name, name); });
  return found == standbys.end() ? nullptr : &*found;
}

const Standby_Wal& Wal_Account::at(const std::string& name) const {
  const Standby_Wal* found = find(name);
  if (!found) throw std::out_of_range(name + " is not a standby that answers");
  return *found;
}

const Standby_Wal* find_winner(const Wal_Account& account,
                               const std::vector<std::string>& running) {
  const auto rank = [](const Standby_Wal& standby) {
    return std::tuple(standby.received.value_or(0), standby.priority, -standby.id);
  };
  const Standby_Wal* winner = nullptr;
  for (const Standby_Wal& standby : account.standbys) {
    if (standby.priority <= 0 || standby.is_cascading) continue;
    if (!std::ranges::contains(running, standby.name)) continue;
    if (!winner || rank(standby) > rank(*winner)) winner = &standby;
  }
  return winner;
}

std::optional<Lsn> find_lacking_wal(const Wal_Account& account, const Standby_Wal& candidate) {
  if (!account.primary.end) return std::nullopt;
  Lsn end = std::max(*account.primary.end, candidate.end());
  for (const Standby_Wal& other : account.standbys) {
    if (names_equal(other.primary, candidate.primary)) end = std::max(end, other.end());
  }
  return end - candidate.end();
}

std::string describe_lacking_wal(const Wal_Account& account, const Standby_Wal& candidate) {
  const std::optional<Lsn> lacking = find_lacking_wal(account, candidate);
  if (!lacking)
    return "no node knows how much WAL of " + candidate.primary + " " + candidate.name + " lacks";
  const std::string amount =
      *lacking == 0 ? " has all" : " lacks " + describe_size(static_cast<double>(*lacking)) + " of";
  return candidate.name + amount + " the WAL that " + candidate.primary + " last reported, " +
         describe_duration(account.primary.age) + " ago" +
         (account.primary.is_current
              ? ""
              : ", but " + candidate.primary + " may have written any amount since then");
}

bool lacks_commits(const Wal_Account& account, const Standby_Wal& candidate) {
  const std::optional<Transactions>& ended = account.primary.transactions;
  const std::optional<Transactions>& replayed = candidate.freshness.transactions;
  if (ended && replayed && ended->have_all_ended_on(*replayed)) return false;
  return find_lacking_wal(account, candidate) > 0U;
}

std::optional<Time> find_lost_span(const Wal_Account& account, const Standby_Wal& candidate) {
  std::optional<Time> shortest;
  const auto bound_by = [&](Time span) { shortest = std::min(shortest.value_or(span), span); };
  for (const Standby_Wal& other : account.standbys) {
    if (other.end() > candidate.end() || !names_equal(other.primary, candidate.primary)) continue;
    const Freshness& freshness = other.freshness;
    if (freshness.age) bound_by(*freshness.age);
    if (freshness.received_age) bound_by(*freshness.received_age - account.primary.age);
  }
  return shortest;
}

Time longest_lost_span(const Wal_Account& account, std::optional<Time> accepted) {
  return std::max(default_lost_span(account.primary.interval), accepted.value_or(0s));
}

bool is_too_stale(const Wal_Account& account, const Standby_Wal& candidate,
                  std::optional<Time> accepted) {
  const Time span = find_lost_span(account, candidate).value_or(Time::max());
  return lacks_commits(account, candidate) && span > longest_lost_span(account, accepted);
}

bool is_protected(Lsn limit, const Synchronous& synchronous, const std::string& name, Lsn end,
                  Lsn fork) {
  return end > fork && end - fork > limit && (limit > 0 || synchronous.has(name));
}

Holders find_holders(const Wal_Account& account, const Synchronous& synchronous,
                     const Standby_Wal& candidate) {
  Holders holders;
  for (const std::string& name : synchronous.names) {
    if (names_equal(name, candidate.name) || names_equal(name, candidate.primary)) continue;
    const Standby_Wal* other = account.find(name);
    const bool is_comparable = other && names_equal(other->primary, candidate.primary);
    if (is_comparable && other->end() > candidate.end()) {
      holders.ahead.push_back(other);
    } else if (other && other->hears_upstream && !other->is_cascading) {
      holders.hearing.push_back(name);
    } else if (is_comparable ? !other->received
                             : !other || !account.primary.waited_for ||
                                   !is_on_older_timeline(*other, candidate)) {
      holders.unknown.push_back(name);
    }
  }
  return static_cast<long>(holders.size()) < synchronous.needed ? Holders() : holders;
}

bool is_outranked(Lsn limit, const Wal_Account& account, const Standby_Wal& candidate) {
  if (std::ranges::any_of(account.standbys, [&](const Standby_Wal& other) {
        return candidate.timeline < other.timeline;
      })) {
    return true;
  }
  if (limit == 0 && account.configured.needed > 0)
    return !find_holders(account, account.configured, candidate).ahead.empty();
  const Lsn lead = is_too_stale(account, candidate) ? 0 : limit;
  return std::ranges::any_of(account.standbys, [&](const Standby_Wal& other) {
    return other.timeline == candidate.timeline && other.end() > candidate.end() + lead;
  });
}

}  // namespace primgr
