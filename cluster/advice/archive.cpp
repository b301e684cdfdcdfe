// The archive lacks WAL that an old primary had not archived when its data were replaced, or has a
// timeline that the cluster has abandoned.

#include "cluster/advice/archive.hpp"

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/situations.hpp"

namespace primgr {

// A promotion also archives the segment in which it left the previous timeline, as a .partial file.
// The next promotion needs the same name if the primary has not completed that segment.
std::string describe_archive_cleanup(const std::string& history, int timeline_of_primary) {
  return formatted(
      "{}, any later history file, the WAL of these timelines, and {:08X}*.partial out of the "
      "archive. Then delete those history files in pg_wal on each standby",
      history, static_cast<unsigned>(timeline_of_primary));
}

}  // namespace primgr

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
    return {
        Advice(Repair::by_hand, *view.primary,
               "Move {value}. Until then, a standby may fail to restart or to follow a new "
               "primary, and a switchover fails.")
            .with_value(describe_archive_cleanup(file, timeline_of(*view.primary)) + look_again)};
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
          {Advice(Repair::archive_wal, node, "Record that the gap no longer matters.")
               .with_symptom(Symptom::gap_is_permanent)});
    }
    return {{Repair::archive_wal, node,
             "Archive the WAL that {node} has kept, as soon as archive_command works there."}};
  }
  return {};
}

}  // namespace primgr::situations
