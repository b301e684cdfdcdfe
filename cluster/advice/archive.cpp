// The archive lacks WAL that an old primary had not archived when its data were replaced, or has a
// timeline that the cluster has abandoned.

#include "base/text.hpp"
#include "cluster/advice/situations.hpp"

namespace primgr::situations {

namespace {

// Whether that is the name of the history file of a timeline that the primary has not reached.
bool is_later_history(const std::string& name, const Node_Status& primary) {
  return name.find(".history") == 8 && name.size() == 16 &&
         whole_number(name.substr(0, 8), 16) > timeline_of(primary);
}

// Empty: this standby has not found one, or the primary has passed it since.
std::string find_abandoned_history(const Node_Status& standby, const Node_Status& primary) {
  const std::string& recorded = standby.repairs.abandoned_history;
  if (standby.lacks_setup && is_later_history(recorded, primary)) return recorded;
  if (!standby.rehearsal) return {};
  for (const Rehearsal_Failure& failure : standby.rehearsal->failures) {
    if (failure.check == "timelines" && is_later_history(failure.subject, primary))
      return failure.subject;
  }
  return {};
}

}  // namespace

// A switchover would begin a newer timeline, but repmgr cannot complete it: to attach a node, it
// reads the history of the timeline after that node's own, which is the abandoned one.
Advices timeline_is_abandoned(const Cluster_View& view) {
  if (!view.primary) return {};
  for (const Node_Status* standby : view.standbys) {
    const std::string file = find_abandoned_history(*standby, *view.primary);
    if (file.empty()) continue;
    const char* const look_again =
        standby->lacks_setup ? ", and run primgr --check-cluster there as root, which looks again"
                             : "";
    return {Advice(Repair::by_hand, *view.primary,
                   "Move {value}. Until then, a standby may fail to restart or to follow a new "
                   "primary, and a switchover fails.")
                .with_value(file +
                            ", any later history file, and the WAL of these timelines out of the "
                            "archive. Then delete those history files in pg_wal on each standby" +
                            look_again)};
  }
  return {};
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
