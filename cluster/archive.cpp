// The archive lacks WAL that an old primary had not archived when its data were replaced.

#include "cluster/situations.hpp"

namespace primgr::situations {

Advices archive_has_gap(const Cluster_View& view) {
  for (const Node_Status& node : view.all) {
    const std::optional<Archive_Gap>& gap = node.repairs.archive_gap;
    if (!gap) continue;
    if (gap->kept_in.empty()) {
      return or_else(
          {{Repair::by_hand, node,
            "Take a new base backup: {node} no longer has the WAL that the archive lacks."}},
          "When that backup is complete",
          {{Repair::archive_wal, node, "Record that the gap no longer matters."}});
    }
    return {{Repair::archive_wal, node,
             "Archive the WAL that {node} has kept, as soon as archive_command works there."}};
  }
  return {};
}

}  // namespace primgr::situations
