#include "cluster/veto.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "config/loss_limit.hpp"

namespace primgr {

namespace {

std::string describe_wal(Lsn bytes) {
  return describe_size(static_cast<double>(bytes));
}

std::string veto_for_size(Lsn limit, const Election& election) {
  const std::optional<Lsn> lacking = find_lacking_wal(election);
  if (lacking && *lacking <= limit) return {};
  return describe_lacking_wal(election) + ", and --max-loss is " + print_loss_limit(limit);
}

std::string find_missing_overlap(const Election& election, const std::vector<Standby_Wal>& all) {
  const Synchronous& synchronous = election.synchronous;
  const std::string& primary = election.candidate.primary;
  std::vector<std::string> missing = synchronous.names;
  std::erase_if(missing, [&](const std::string& name) {
    return names_equal(name, primary) || std::ranges::any_of(all, [&](const Standby_Wal& standby) {
             return names_equal(standby.name, name) && standby.received &&
                    names_equal(standby.primary, primary);
           });
  });
  if (std::ssize(missing) < synchronous.needed) return {};
  return "acknowledged commits may exist only on " + joined(missing) +
         ", whose WAL cannot be compared now";
}

std::string veto_for_zero(const Election& election) {
  const Standby_Wal& candidate = election.candidate;
  if (election.synchronous.needed == 0 || election.synchronous.has("*")) {
    return "synchronous_standby_names on " + candidate.name + " does not name the standbys";
  }
  std::vector<Standby_Wal> all = election.others;
  all.push_back(candidate);
  const Standby_Wal furthest = std::ranges::max(all, {}, &Standby_Wal::end);
  if (furthest.end() > candidate.end()) {
    return candidate.name + " lacks " + describe_wal(furthest.end() - candidate.end()) +
           " of WAL that " + furthest.name + " has";
  }
  const auto hearing = std::ranges::find_if(all, &Standby_Wal::hears_primary);
  if (hearing != all.end()) return hearing->name + " still receives WAL from " + hearing->primary;
  return find_missing_overlap(election, all);
}

}  // namespace

std::optional<Lsn> find_lacking_wal(const Election& election) {
  if (!election.primary_position) return std::nullopt;
  const Standby_Wal& candidate = election.candidate;
  Lsn end = std::max(election.primary_position->position.value_or(0), candidate.end());
  for (const Standby_Wal& other : election.others) {
    if (names_equal(other.primary, candidate.primary)) end = std::max(end, other.end());
  }
  return end - candidate.end();
}

std::string describe_lacking_wal(const Election& election) {
  const Standby_Wal& candidate = election.candidate;
  const std::optional<Lsn> lacking = find_lacking_wal(election);
  if (!lacking)
    return "no node knows how much WAL of " + candidate.primary + " " + candidate.name + " lacks";
  return candidate.name +
         (*lacking == 0 ? " has all" : " lacks " + describe_wal(*lacking) + " of") +
         " the WAL that " + candidate.primary + " had when it was last seen, " +
         describe_duration(election.primary_position->age) + " ago";
}

std::string find_veto(Lsn limit, const Election& election) {
  if (limit > 0) return veto_for_size(limit, election);
  const std::string veto = veto_for_zero(election);
  return veto.empty() ? "" : veto + ", and --max-loss is 0";
}

}  // namespace primgr
