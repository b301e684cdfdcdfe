// An inactive replication slot makes its server keep WAL until the disk is full.

#include "base/text.hpp"
#include "ops/advice/situations.hpp"

namespace primgr::situations {

Advices slot_retains_wal(const Cluster_View& view) {
  for (const Told_Node* node : view.up_first) {
    for (const Replication_Slot& slot : node->notes.slot_details) {
      if (!slot.retains_much_wal()) continue;
      return or_else(
          {Advice(Repair::by_hand, *node,
                  "Start the standby or subscriber that uses the replication slot {value} on "
                  "{node}. Until then, {node} keeps all WAL for it.")
               .with_value(slot.name + " (" + describe_size(static_cast<double>(slot.retained)) +
                           " retained)")},
          "Only if that consumer is gone for good",
          {{Repair::drop_slots, *node, "Drop the inactive slots on {node} that retain much WAL."}});
    }
  }
  return {};
}

}  // namespace primgr::situations
