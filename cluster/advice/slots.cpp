// An inactive replication slot makes its server keep WAL until the disk is full.

#include "base/text.hpp"
#include "cluster/advice/situations.hpp"

namespace primgr::situations {

Advices slot_retains_wal(const Cluster_View& view) {
  for (const Node_Status* node : view.up_first) {
    std::vector<std::string> slots;
    Advices advices;
    for (const Replication_Slot& slot : node->notes.slot_details) {
      if (!slot.retains_much_wal()) continue;
      slots.push_back(slot.name + " (" + describe_size(static_cast<double>(slot.retained)) +
                      " retained)");
      advices = or_else(advices, "Only if the consumer of {value} is gone for good",
                        {Advice(Repair::drop_slots, *node, "Drop the slot {value} on {node}.")
                             .with_value(slot.name)});
    }
    if (slots.empty()) continue;
    advices.insert(advices.begin(),
                   Advice(Repair::by_hand, *node,
                          "Start the standby or subscriber that uses the replication slot {value} "
                          "on {node}. Until then, {node} keeps all WAL for it.")
                       .with_value(joined(slots, ", and the one that uses ")));
    return advices;
  }
  return {};
}

}  // namespace primgr::situations
