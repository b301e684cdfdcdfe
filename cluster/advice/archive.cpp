// The archive lacks WAL that an old primary had not archived when its data were replaced, or has a
// timeline that the cluster has abandoned.

#include "base/text.hpp"
#include "cluster/advice/situations.hpp"

namespace primgr::situations {

namespace {

// Empty: no rehearsal has found one, or the primary has passed it since.
std::string find_abandoned_history(const Cluster_View& view) {
  for (const Node_Status* standby : view.standbys) {
    if (!standby->rehearsal) continue;
    for (const Rehearsal_Failure& failure : standby->rehearsal->failures) {
      const std::string& name = failure.subject;
      if (failure.check == "timelines" && name.find(".history") == 8 && name.size() == 16 &&
          whole_number(name.substr(0, 8), 16) > timeline_of(*view.primary)) {
        return name;
      }
    }
  }
  return {};
}

}  // namespace

// A switchover would begin a newer timeline, but repmgr cannot complete it: to attach a node, it
// reads the history of the timeline after that node's own, which is the abandoned one.
Advices timeline_is_abandoned(const Cluster_View& view) {
  const std::string file = view.primary ? find_abandoned_history(view) : "";
  if (file.empty()) return {};
  return {
      Advice(Repair::by_hand, *view.primary,
             "Move {value}, any later history file, and the WAL of these timelines out of the "
             "archive. Then delete those history files in pg_wal on each standby. Until then, a "
             "standby may fail to restart or to follow a new primary, and a switchover fails.")
          .with_value(file)};
}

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
