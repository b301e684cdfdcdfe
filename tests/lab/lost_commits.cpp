#include "tests/lab/lost_commits.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <map>

namespace {

// When the server of a row was promoted to the timeline of that row.
double find_promotion_time(const Row& row, const std::vector<Row>& rows,
                           const std::vector<Seen_Promotion>& promotions) {
  double first_row = row.acknowledged;
  for (const Row& other : rows) {
    if (other.server == row.server && other.timeline == row.timeline)
      first_row = std::min(first_row, other.acknowledged);
  }
  double time = -std::numeric_limits<double>::infinity();
  for (const Seen_Promotion& promotion : promotions) {
    if (promotion.server == row.server && promotion.time <= first_row)
      time = std::max(time, promotion.time);
  }
  return time;
}

}  // namespace

Lost_Rows find_lost_rows(const std::vector<Row>& rows, const std::set<long>& present,
                         const std::vector<Seen_Promotion>& promotions) {
  Lost_Rows lost;
  std::map<long, double> first_late_row;  // by the number of the next surviving row
  for (const Row& row : rows) {
    if (present.contains(row.number)) continue;
    ++lost.count;
    const auto next = std::ranges::find_if(rows, [&](const Row& other) {
      return other.sent > row.acknowledged && present.contains(other.number);
    });
    if (next == rows.end()) continue;
    const double promoted = find_promotion_time(*next, rows, promotions);
    if (row.acknowledged <= promoted) continue;
    const double first = first_late_row.try_emplace(next->number, row.acknowledged).first->second;
    const double since = std::isinf(promoted) ? promoted : first;
    lost.further_seconds = std::max(lost.further_seconds, row.acknowledged - since);
  }
  return lost;
}
