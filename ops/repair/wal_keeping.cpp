#include "ops/repair/wal_keeping.hpp"

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/archive.hpp"
#include "cluster/guards/objections.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/repair/compare_wal.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// A server archives its new timeline as soon as it is promoted, with or without a quorum. Without a
// restore_command, the next promotion does not see that history file, and takes the same number.
// A standby that has followed this node needs the file for its own rejoin, to find the fork.
// REQUIRES: the fork is known.
void note_abandoned_timeline(const Repair_Context& context, Plan& plan) {
  const int own = context.evidence.self.timeline;
  const int primarys = context.evidence.find(context.advice.other->row.name)->timeline;
  if (own <= primarys || read_archive_command(context.host).empty()) return;
  plan.note(formatted(
      "The archive may have the abandoned timeline {}, which a restore follows by default, and "
      "which can stop the next primary's archiver. First rejoin any other node on that timeline. "
      "Before the next promotion, but never after it, move {} that has them. Until then, restore "
      "with recovery_target_timeline = {}.",
      own, describe_archive_cleanup(history_file_name(primarys + 1), primarys), primarys));
}

}  // namespace

Wal_Keeping::Wal_Keeping(const Repair_Context& context) : context_(context) {
  const Evidence& evidence = context.evidence;
  // After a rewind, whether or not it has finished, pg_wal has the files of the source.
  if (!evidence.control || evidence.has_interrupted_rewind) return;
  segments_ = context.host.own_wal();
  fork_ = find_fork(evidence, context.advice.other->row.name);
  if (!fork_) return;
  const std::string restore_command = read_restore_command(context.host);
  comparison_ = compare_wal(context, segments_, *fork_, restore_command);
  if (may_archive(context.view, context.advice, evidence)) {
    archivable_ = comparison_.is_different()
                      ? find_last_common_segment(context, segments_, *fork_, restore_command)
                      : fork_;
  }
  // This node has then left the cluster's history before the fork, so a count would miss commits.
  if (comparison_.is_different()) return;
  repmgr_files_ = find_repmgr_files(context.host, login_to(context, *context.advice.other));
  commits_ =
      count_diverged_commits(context.host, segments_, *evidence.control, *fork_, repmgr_files_);
  redo_ = find_common_redo_point(context.host, segments_, *evidence.control, *fork_).value_or(0);
}

std::string Wal_Keeping::diverged_name() const {
  return diverged_prefix + std::to_string(fork_->timeline) + "-" +
         joined(split(print_lsn(fork_->position), '/'), "-");
}

std::string Wal_Keeping::unarchived_name() const {
  return unarchived_prefix + context_.evidence.control->system_identifier;
}

// Neither pg_rewind nor any recovery reads these segments again. After a long failure of the
// archive, they may fill most of the disk.
std::set<std::string> Wal_Keeping::names_before_redo() const {
  std::set<std::string> names;
  for (const Wal_Segment& segment : segments_) {
    if (segment.end <= redo_) names.insert(segment.name);
  }
  return names;
}

Keep_Request Wal_Keeping::request(Old_Data old_data) const {
  Keep_Request request{.stamp = context_.host.stamp, .moved = names_before_redo()};
  if (archivable_) {
    request.wal[unarchived_name()] =
        without_diverged(context_.host.postgres.data.unarchived, segments_, *archivable_);
  }
  if (!fork_ || old_data == Old_Data::moved_aside) return request;
  Strings& diverged = request.wal[diverged_name()];
  for (const Wal_Segment& segment : segments_) {
    if (is_diverged(segment, *fork_)) diverged.push_back(segment.name);
    if (old_data == Old_Data::deleted) request.moved.insert(segment.name);
  }
  return request;
}

void Wal_Keeping::check_loss_limit(Plan& plan) const {
  const std::string& other = context_.advice.other->row.name;
  const Loss_Limit limit = context_.host.loss_limit();
  if (limit.allows_any() || !holds_protected_wal(context_.evidence, other, *limit.bytes)) return;
  plan.loss = Loss::beyond_limit;
  plan.warnings.push_back("Clients may have been told that these commits are safe: --max-loss is " +
                          print_loss_limit(limit) + ", and " + other + " has no quorum.");
}

void Wal_Keeping::add_loss_record(const std::string& kept_in, bool is_moved, Plan& plan) const {
  const Host& host = context_.host;
  if (comparison_.is_different()) {
    plan.general_risk = "This discards any commits that exist only on " + host.name() +
                        ". They cannot be counted, because " + describe_other_wal(context_) + ".";
    return check_loss_limit(plan);
  }
  const bool is_running = may_run(host);
  plan.general_risk.clear();
  if (commits_.are_none()) {
    plan.checks.push_back("no commit exists only on " + host.name() +
                          (is_running ? " so far" : "") +
                          (commits_.of_repmgr > 0 ? ", except in repmgr's own tables" : ""));
    if (!is_running && !commits_.deserve_keeping()) return;
  } else {
    const std::string wal = "WAL after " + print_lsn(fork_->position);
    const std::string fate =
        kept_in.empty() ? " The " + wal + " is deleted."
        : is_partly_recycled(segments_, *fork_)
            ? " Part of the " + wal + " has been recycled, and the rest is kept in " + kept_in + "."
            : " The " + wal + " is kept in " + kept_in + ".";
    const bool is_writer = context_.evidence.self.role == Server_Evidence::Role::writer;
    plan.warnings.push_back(
        "This discards what exists only on " + host.name() + ": " + commits_.describe() +
        (is_writer ? ", and what it commits until it is stopped." : ".") + fate);
    check_loss_limit(plan);
  }
  const bool keeps = !is_moved && !kept_in.empty();
  plan.add(Action{keeps ? "Keep the WAL of any commits that are discarded in " + kept_in
                        : "Record the commits that are discarded",
                  host.postgres.owner,
                  Record_Diverged_Wal{*fork_, kept_in, keeps,
                                      is_running ? Diverged_Commits() : commits_, repmgr_files_}});
  if (!host.is_root && (is_running || !commits_.are_none()))
    plan.note("--history shows the loss only after a repair by root.");
}

// The new primary has not archived the WAL that waits here, and point-in-time recovery needs it.
// Crash recovery may add to it, and so may a segment that has lost its mark.
void Wal_Keeping::add_archiving(const std::string& keep, bool is_moved, Plan& plan) const {
  const Host& host = context_.host;
  if (!archivable_) return;
  const std::string command = read_archive_command(host);
  const bool has_archiver =
      !command.empty() || !read_server_setting(host, "archive_library").empty();
  if (!has_archiver && host.postgres.data.unarchived.empty()) return;
  plan.add(Action{"Archive the WAL from before the failover that waits for the archiver",
                  host.postgres.owner,
                  Archive_Wal{command, *archivable_, keep, names_before_redo(), !is_moved}});
  if (keep.empty()) {
    plan.warnings.emplace_back(
        "WAL that cannot be archived is deleted, which leaves a gap in the archive.");
  } else if (!host.is_root) {
    plan.note("If the directory " + keep +
              " exists, it has WAL that could not be archived. Copy it "
              "to the archive, or take a new base backup.");
  }
}

void Wal_Keeping::add_actions(const Area_Survey& survey, Old_Data old_data,
                              const std::string& old_places, Plan& plan) const {
  const Host& host = context_.host;
  if (!context_.evidence.control) return;
  if (!fork_) return plan.add(Unchecked{"how many commits exist only on " + host.name()});
  const auto place_of = [&](const std::string& name) {
    const auto found = survey.wal_places.find(name);
    return found == survey.wal_places.end() ? "" : found->second;
  };
  const std::string diverged = place_of(diverged_name()), unarchived = place_of(unarchived_name());
  add_loss_record(old_places.empty() ? diverged : old_places, old_data != Old_Data::rewound, plan);
  note_abandoned_timeline(context_, plan);
  add_archiving(unarchived, old_data == Old_Data::deleted, plan);
  if (old_data != Old_Data::deleted || survey.wal_places.empty()) return;
  const bool discards_nothing = !commits_.deserve_keeping() && !may_run(host);
  plan.add(Action{"Move the WAL that is kept out of pg_wal, and delete the rest",
                  host.postgres.owner,
                  Move_Kept_Wal{*fork_, discards_nothing ? "" : diverged, unarchived}});
}

}  // namespace primgr::ops
