#include "cluster/status/outages.hpp"

#include <algorithm>
#include <functional>

namespace primgr {

void Outage_Finder::add(const std::string& name, const std::vector<Reported_Change>& history,
                        Time unknown_for) {
  const double last_known = in_seconds(unknown_for);
  double known_for = 0;
  bool was_primary = false;  // and has not been a standby since
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Reported_Change& change = history[i];
    if (change.ago < 0s) continue;
    const double ago = in_seconds(change.ago), before = in_seconds(change.lasted);
    // The first change also shows the state before it, which has no change of its own in the list.
    if (i == 0) known_for = ago + before;
    if (i == 0 && change.from == State::primary) {
      reigns_.push_back({ago + before, ago, name, std::nullopt, change.is_last_sign});
    }
    was_primary = (was_primary || change.from == State::primary) && change.to != State::standby;
    if (change.to != State::primary) continue;
    const Reported_Change* next = i + 1 < history.size() ? &history[i + 1] : nullptr;
    const double ended = next ? in_seconds(next->ago) : last_known;
    reigns_.push_back({ago, std::clamp(ended, 0.0, ago), name,
                       change.handover.transform(in_seconds), next && next->is_last_sign,
                       was_primary});
  }
  known_for_ = std::min(known_for_, known_for);
  unknown_for_ = std::max(unknown_for_, last_known);
}

std::vector<Outage> Outage_Finder::find() const {
  constexpr std::size_t most = 64;
  std::vector<Reign> reigns = reigns_;
  std::ranges::stable_sort(reigns, std::greater(), &Reign::began);
  std::vector<Outage> found;
  const auto add = [&](double began, double ended, const std::string& next, bool is_last_sign) {
    if (began <= ended) return;
    found.push_back({print_time(from_seconds(began)), from_seconds(began),
                     from_seconds(began - ended), next, is_last_sign});
    if (found.size() > most) found.erase(found.begin());
  };
  const Reign* last = nullptr;  // of the reigns so far, the one that ended last
  const auto add_if_told_by_all = [&](double ended, const std::string& next) {
    if (last && known_for_ >= last->ended && unknown_for_ <= ended)
      add(last->ended, ended, next, last->ends_at_last_sign);
  };
  for (const Reign& next : reigns) {
    if (next.handover) {
      add(next.began + *next.handover, next.began, next.node, false);
    } else if (next.resumes && last && last->node == next.node) {
      add(last->ended, next.began, next.node, last->ends_at_last_sign);
    } else {
      add_if_told_by_all(next.began, next.node);
    }
    if (!last || next.ended < last->ended) last = &next;
  }
  add_if_told_by_all(0, "");
  return found;
}

}  // namespace primgr
