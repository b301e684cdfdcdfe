#include "cluster/status/history_memory.hpp"

#include <algorithm>
#include <utility>

namespace primgr {

void History_Memory::exchange(std::vector<Cluster_Node>& members, Time now) {
  std::map<std::string, Told> kept;
  for (Cluster_Node& node : members) {
    const std::string& name = node.row.name;
    if (node.answered) {
      kept[name] = {{node.history, node.repairs.discarded}, now};
    } else if (const auto found = told_.find(name); found != told_.end()) {
      const Told& told = kept[name] = found->second;
      Past_Report& past = node.past.emplace(told.report);
      past.age = std::max(now - told.at, Time::zero());
      for (Reported_Change& change : past.changes) {
        if (change.ago >= 0s) change.ago += past.age;
      }
    }
  }
  told_ = std::move(kept);
}

}  // namespace primgr
