#include "cluster/failover/veto.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

std::string describe_wal(Lsn bytes) {
  return describe_size(static_cast<double>(bytes));
}

std::string veto_for_staleness(std::optional<Time> accepted, const Wal_Account& account,
                               const Standby_Wal& candidate) {
  if (!is_too_stale(account, candidate, accepted)) return {};
  const std::string lack = describe_wal(find_lacking_wal(account, candidate).value_or(0));
  const std::optional<Time> span = find_lost_span(account, candidate);
  if (!span) {
    return formatted("{} lacks {} of WAL, and it is not known how far back those commits go",
                     candidate.name, lack);
  }
  return formatted("{} lacks {} of WAL, and would lose the commits of {}, more than {}",
                   candidate.name, lack, describe_duration(*span),
                   describe_duration(longest_lost_span(account, accepted)));
}

std::string veto_for_size(Lsn limit, const Wal_Account& account, const Standby_Wal& candidate) {
  const std::optional<Lsn> lacking = find_lacking_wal(account, candidate);
  if (lacking && *lacking <= limit && account.primary.is_current) return {};
  return describe_lacking_wal(account, candidate);
}

// `owner`: the node that has the setting.
std::string veto_by_setting(const Wal_Account& account, const Standby_Wal& candidate,
                            const Synchronous& synchronous, const std::string& owner) {
  if (synchronous.needed == 0) return "commits on " + owner + " do not wait for any standby";
  if (synchronous.has("*"))
    return "synchronous_standby_names on " + owner + " does not name the standbys";
  const Holders holders = find_holders(account, synchronous, candidate);
  if (!holders.ahead.empty()) {
    const Standby_Wal& furthest = *std::ranges::max(holders.ahead, {}, &Standby_Wal::end);
    return formatted("{} lacks {} of WAL that {} has", candidate.name,
                     describe_wal(furthest.end() - candidate.end()), furthest.name);
  }
  if (!holders.hearing.empty())
    return holders.hearing.front() + " still receives WAL from " + candidate.primary;
  if (holders.unknown.empty()) return {};
  return "acknowledged commits may exist only on " + joined(holders.unknown) +
         ", whose WAL cannot be compared now";
}

std::string veto_for_zero(const Wal_Account& account, const Standby_Wal& candidate) {
  const Primary_Wal& primary = account.primary;
  if (primary.waited_for) {
    std::string veto = veto_by_setting(account, candidate, *primary.waited_for, candidate.primary);
    if (!veto.empty()) return veto;
    if (candidate.end() < primary.waited_since) {
      return formatted("{} lacks {} of WAL from before commits on {} were known to wait",
                       candidate.name, describe_wal(primary.waited_since - candidate.end()),
                       candidate.primary);
    }
  }
  return veto_by_setting(account, candidate, account.configured, candidate.name);
}

}  // namespace

std::string find_veto(const Loss_Limit& limit, const Wal_Account& account,
                      const Standby_Wal& candidate) {
  if (!limit.allows_any()) {
    const std::string veto = limit.is_size() ? veto_for_size(*limit.bytes, account, candidate)
                                             : veto_for_zero(account, candidate);
    if (!veto.empty()) return veto + ", and --max-loss is " + print_loss_limit(limit);
  }
  return veto_for_staleness(limit.span, account, candidate);
}

std::string find_gap_in_proof(const Wal_Account& account, const Standby_Wal& candidate) {
  const Primary_Wal& primary = account.primary;
  if (std::string veto = veto_for_zero(account, candidate); !veto.empty()) return veto;
  if (!primary.waited_for || !primary.is_current) {
    return "no node knows whether commits on " + candidate.primary +
           " waited for standbys until it failed";
  }
  return primary.opted_out.empty() ? "" : describe_opt_out(primary.opted_out);
}

std::string describe_opt_out(const std::string& opted_out) {
  return "synchronous_commit is turned down for " + opted_out;
}

}  // namespace primgr
