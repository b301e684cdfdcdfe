// What becomes of this node's WAL when a rewind or a clone replaces its data.

#pragma once

#include <optional>
#include <string>

#include "cluster/guards/common_wal.hpp"
#include "ops/repair/planners.hpp"

namespace primgr::ops {

// What becomes of the rest of its data.
enum class Old_Data { rewound, moved_aside, deleted };

class Wal_Keeping {
 public:
  // Reads pg_wal, and compares it with the WAL of the node that the repair names.
  explicit Wal_Keeping(const Repair_Context& context);

  const Wal_Segments& segments() const { return segments_; }
  // None: it is not known where the histories part.
  const std::optional<Timeline_End>& fork() const { return fork_; }
  // As find_common_redo_point(). 0: it is not known.
  Lsn redo() const { return redo_; }
  // Of the WAL before the fork.
  const Wal_Comparison& comparison() const { return comparison_; }

  // The WAL that needs room. The diverged WAL stays within old data that are moved aside.
  Keep_Request request(Old_Data old_data) const;

  // Says which commits exist only on this node, and adds the actions that record their loss, and
  // that archive the WAL before them. WAL without a place in the survey is deleted, unless the old
  // data are moved to `old_places`. The server must be stopped by then.
  void add_actions(const Area_Survey& survey, Old_Data old_data, const std::string& old_places,
                   Plan& plan) const;

 private:
  void check_loss_limit(Plan& plan) const;
  void add_loss_record(const std::string& kept_in, bool is_moved, Plan& plan) const;
  void add_archiving(const std::string& keep, bool is_moved, Plan& plan) const;
  std::string diverged_name() const;
  std::string unarchived_name() const;
  std::set<std::string> names_before_redo() const;

  const Repair_Context& context_;
  Wal_Segments segments_;
  std::optional<Timeline_End> fork_;
  Lsn redo_ = 0;
  Wal_Comparison comparison_;
  Strings repmgr_files_;
  Diverged_Commits commits_;
  std::optional<Timeline_End> archivable_;  // the WAL before it may be archived; none: no WAL
};

}  // namespace primgr::ops
