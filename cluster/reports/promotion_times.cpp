#include "cluster/reports/promotion_times.hpp"

#include <ranges>

namespace primgr {

namespace {

// How long ago the node first ran as a primary after it had been a standby. None: it has not, or
// its history does not go back that far.
std::optional<Time> time_since_promotion(const Node_Status& node) {
  std::optional<Time> ago;
  for (const Reported_Change& change : std::views::reverse(node.history)) {
    if (change.to == State::standby) return ago;
    const bool runs = change.to == State::unknown || change.to == State::primary;
    if (runs && change.ago >= 0s) ago = change.ago;
    if (change.from == State::standby) return ago;
  }
  return std::nullopt;
}

}  // namespace

bool is_promoted_without_quorum(const Node_Status& node) {
  return time_since_promotion(node) && !node.is_primary() && !node.reigned();
}

std::optional<Time> time_past_promotion(const Node_Status& node, const Node_Status& promoted) {
  // Each daemon notices a change a little late, and the reports are not of the same instant.
  constexpr Time inaccuracy = 2s;
  const std::optional<Time> promotion = time_since_promotion(promoted);
  const std::optional<double> end = node.is_primary() ? 0 : node.reigned();
  if (&node == &promoted || !promotion || !end) return std::nullopt;
  const Time time = *promotion - from_seconds(*end);
  return time > inaccuracy ? std::optional(time) : std::nullopt;
}

}  // namespace primgr
