#include "cluster/status/signs_of_life.hpp"

namespace primgr {

void Signs_Of_Life::add(const Node_Status& observer) {
  for (const Last_Answer& answer : observer.last_answers) ages_[answer.name].push_back(answer.ago);
}

std::vector<Reported_Change> Signs_Of_Life::dated_changes(const Cluster_Node& node) const {
  std::vector<Reported_Change> changes = node.past ? node.past->changes : node.history;
  const auto signs = ages_.find(node.row.name);
  if (signs == ages_.end()) return changes;
  const Time last_start = node.past ? node.past->age : node.uptime;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    Reported_Change& end = changes[i];
    if (!end.is_last_sign) continue;
    const Time next_start = i + 1 < changes.size() ? changes[i + 1].ago : last_start;
    for (const Time ago : signs->second) {
      if (ago <= next_start || ago >= end.ago) continue;
      end.lasted += end.ago - ago;
      end.ago = ago;
      end.time = print_time(ago);
    }
  }
  return changes;
}

}  // namespace primgr
