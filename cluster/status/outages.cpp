#include "cluster/status/outages.hpp"

#include <algorithm>
#include <functional>

namespace primgr {

void Outage_Finder::add(const std::string& name, const std::vector<Reported_Change>& history) {
  double known_for = 0;
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Reported_Change& change = history[i];
    if (change.ago < 0s) continue;
    const double ago = in_seconds(change.ago), before = in_seconds(change.lasted);
    // The first change also shows the state before it, which has no change of its own in the list.
    if (i == 0) known_for = ago + before;
    if (i == 0 && change.from == State::primary) {
      reigns_.push_back({ago + before, ago, name, std::nullopt});
    }
    if (change.to != State::primary) continue;
    const double ended = i + 1 < history.size() ? in_seconds(history[i + 1].ago) : 0;
    const auto& handover = change.handover;
    reigns_.push_back({ago, std::clamp(ended, 0.0, ago), name,
                       handover ? std::optional(in_seconds(*handover)) : std::nullopt});
  }
  known_for_ = std::min(known_for_, known_for);
}

std::vector<Outage> Outage_Finder::find() const {
  constexpr std::size_t most = 64;
  std::vector<Reign> reigns = reigns_;
  std::ranges::stable_sort(reigns, std::greater(), &Reign::began);
  std::vector<Outage> found;
  const auto add = [&](double began, double ended, const std::string& next) {
    found.push_back(
        {print_time(from_seconds(began)), from_seconds(began), from_seconds(began - ended), next});
    if (found.size() > most) found.erase(found.begin());
  };
  std::optional<double> last_ended;  // the last end of the reigns so far
  const auto told_by_all = [&] { return last_ended && known_for_ >= *last_ended; };
  for (const Reign& next : reigns) {
    std::optional<double> began = next.handover   ? std::optional(next.began + *next.handover)
                                  : told_by_all() ? last_ended
                                                  : std::nullopt;
    if (began && *began > next.began) add(*began, next.began, next.node);
    last_ended = std::min(last_ended.value_or(next.ended), next.ended);
  }
  if (told_by_all() && *last_ended > 0) add(*last_ended, 0, "");
  return found;
}

}  // namespace primgr
