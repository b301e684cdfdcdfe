// The operations that rewind or replace the data of a stopped server.

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "base/text.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/server_files/rewind_files.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/session.hpp"

namespace primgr::ops {

namespace {

// How long a program may read and write nothing. pg_basebackup waits for a checkpoint at first.
constexpr Time longest_stall = 30min;

// Every operation here goes through this, because somebody may have started the server meanwhile.
Strings with_stopped_server(const Host& host,
                            const std::function<Strings(const Rewind_Files&)>& work) {
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL has been started meanwhile.");
  return call_as(
      host.postgres.owner, [&] { return work(Rewind_Files(host.postgres.data_directory)); },
      tree_limit);
}

void do_with_stopped_server(const Host& host,
                            const std::function<void(const Rewind_Files&)>& work) {
  with_stopped_server(host, [&](const Rewind_Files& files) {
    work(files);
    return Strings();
  });
}

void end_rewind(const Host& host, const Rewind_Files& files) {
  write_standby_signal(host.postgres.data_directory);
  files.put_own_files_back();
  if (files.stage() == Rewind_Stage::files_aside) files.set_stage(Rewind_Stage::none);
}

void complete_rewind(const std::filesystem::path& data, const Rewind_Data& rewind,
                     const Rewind_Files& files) {
  // pg_rewind changes nothing on a standby that has not replayed past the fork, and so leaves the
  // WAL that it has only received.
  if (rewind.fork && !std::filesystem::exists(data / "backup_label"))
    remove_wal_after(data / "pg_wal", rewind.fork->timeline, rewind.fork->position);
  files.mark_wal_as_archived();
  // These come from the source, where version 2.4.0 has left them. Own ones prevent a rewind.
  for (const auto& entry : std::filesystem::directory_iterator(data)) {
    if (!describe_kept(entry.path().filename()).empty()) std::filesystem::remove_all(entry);
  }
}

// Before version 16, pg_rewind takes the timeline of the last checkpoint for that of the server. So
// it succeeds without a change on a standby that has replayed a newer timeline, but no checkpoint
// of it.
bool has_skipped_rewind(const Host& host, const Rewind_Data& rewind) {
  const Postgres& postgres = host.postgres;
  if (host.file(postgres.owner, postgres.data_directory + "/backup_label").exists) return false;
  const std::optional<Control_Data> control = read_control_data(host);
  return rewind.must_change ||
         (rewind.fork && control && control->replayed > rewind.fork->position);
}

// The oldest segment leaves first. So after an interruption, the server either has all WAL since
// its checkpoint or does not start, and a repeated repair moves the rest.
void move_kept_wal(const std::filesystem::path& wal, const Move_Kept_Wal& move) {
  const Strings waiting = find_unarchived(wal);
  Strings histories;
  for (const std::filesystem::path& file : contents_of(wal)) {
    if (file.extension() == ".history") histories.push_back(file.filename());
  }
  if (!move.diverged.empty()) keep_wal(wal, histories, move.diverged);
  if (!move.unarchived.empty() && !waiting.empty()) create_private_directory(move.unarchived);
  for (const Wal_Segment& segment : read_wal_segments(wal)) {
    const bool waits = std::ranges::binary_search(waiting, segment.name);
    const std::string place = is_diverged(segment, move.fork) ? move.diverged
                              : waits                         ? move.unarchived
                                                              : "";
    if (place.empty()) {
      std::filesystem::remove(wal / segment.name);
    } else {
      move_entry(wal / segment.name, place);
    }
  }
  // The history files of timelines and backups.
  const Strings rest = find_unarchived(wal);
  if (!move.unarchived.empty() && !rest.empty())
    keep_wal(wal, rest, move.unarchived, {rest.begin(), rest.end()});
  flush_file_system(wal);
}

// A base backup begins with a WAL switch and a checkpoint. Unless wal_keep_size keeps a segment,
// that checkpoint recycles the one that the other standbys are still receiving, and they would need
// a clone too. pg_basebackup itself needs two WAL senders and a slot.
bool needs_and_has_room_for_slot(const Login& upstream) {
  constexpr const char* sql = R"(
SELECT pg_size_bytes(current_setting('wal_keep_size')) < pg_size_bytes(current_setting('wal_segment_size'))
  AND (SELECT count(*) + 3 FROM pg_stat_replication) <= current_setting('max_wal_senders')::int
  AND (SELECT count(*) + 2 FROM pg_replication_slots) <= current_setting('max_replication_slots')::int)";
  return run_queries({{upstream, sql}}).front().rows == Rows{{"t"}};
}

// Holds a temporary slot until the checkpoint is over. The slot does not advance, so it would fill
// the source's disk if it lasted for the whole copy.
Call hold_slot(const Take_Base_Backup& backup, const std::string& slot) {
  const auto hold = [&backup, slot] {
    Login login = backup.replication;
    // If this host is lost, these settings make the source end the session and drop the slot.
    login.conninfo["options"] += " -c tcp_keepalives_idle=10 -c tcp_user_timeout=60000";
    Session session(login, [] { return inspection_limit; });
    session.run({login, "CREATE_REPLICATION_SLOT " + slot + " TEMPORARY PHYSICAL RESERVE_WAL"},
                inspection_limit);
    // pg_basebackup creates this directory when it begins to stream WAL.
    const std::filesystem::path status = backup.areas.front().staging() / "pg_wal/archive_status";
    holds_within(longest_stall, [&] {
      session.run({login, "IDENTIFY_SYSTEM"}, longest_stall);  // resets idle_session_timeout
      return std::filesystem::exists(status);
    });
    return Strings();
  };
  return {backup.replication.user, hold, backup.replication.environment};
}

// The slot is a precaution for other nodes, so the backup also runs if it cannot be created.
Program_Result run_base_backup(const Host& host, const Take_Base_Backup& backup) {
  const auto run = [&] {
    return run_while_working(host.postgres.owner, backup.run.arguments, backup.run.environment,
                             longest_stall);
  };
  if (!needs_and_has_room_for_slot(backup.upstream)) return run();
  const std::string slot = "primgr_clone_" + std::to_string(host.repmgr.conf.node_id);
  const Query is_held{
      backup.upstream,
      "SELECT 1 FROM pg_replication_slots WHERE slot_name = $1::name AND restart_lsn IS NOT NULL",
      {slot}};
  Program_Result result;
  run_beside(hold_slot(backup, slot), [&] {
    holds_within(inspection_limit, [&] { return !run_queries({is_held}).front().rows.empty(); });
    result = run();
  });
  return result;
}

}  // namespace

void perform(const Host& host, const Recover_Server& recover) {
  const auto control = read_control_data(host);
  if (control && control->shutdown == Control_Data::Shutdown::clean) return;
  // Single-user mode refuses this file, which an operator may have created after the crash.
  const std::string& data = host.postgres.data_directory;
  do_with_stopped_server(host, [&](const Rewind_Files& /*files*/) {
    std::filesystem::remove(data + "/standby.signal");
  });
  const Program_Result result = run_while_working(host.postgres.owner, recover.command,
                                                  host.postgres.environment, longest_stall);
  do_as(
      host.postgres.owner, [&] { write_standby_signal(data); }, tree_limit);
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "Crash recovery failed (" + result.error + ").",
               last_lines(result.output));
}

void perform(const Host& host, const Rewind_Data& rewind) {
  const std::string& data = host.postgres.data_directory;
  const Strings before = with_stopped_server(host, [&](const Rewind_Files& files) {
    files.set_own_files_aside(host.stamp);
    Strings needed;
    for (const Wal_Segment& segment : read_wal_segments(data + "/pg_wal")) {
      if (rewind.needs(segment)) needed.push_back(segment.name);
    }
    keep_wal(data + "/pg_wal", needed, files.wal_directory());
    // pg_rewind asks `postgres -C` for this one setting.
    if (!rewind.restore_command.empty()) {
      std::ofstream(data + "/postgresql.conf")
          << print_setting(Syntax::repmgr, "restore_command", rewind.restore_command) << '\n';
    }
    files.set_stage(Rewind_Stage::rewinding);
    return Strings{std::to_string(files.fingerprint())};
  });
  Program_Result result = run_while_working(host.postgres.owner, rewind.run.arguments,
                                            rewind.run.environment, longest_stall);
  if (result.succeeded() && has_skipped_rewind(host, rewind))
    result.error =
        "it has changed nothing, although this server may have WAL that the source lacks";
  do_with_stopped_server(host, [&](const Rewind_Files& files) {
    if (result.succeeded()) complete_rewind(data, rewind, files);
    if (result.succeeded() || std::to_string(files.fingerprint()) == before.at(0)) {
      files.set_stage(Rewind_Stage::files_aside);
    }
    if (!rewind.restore_command.empty()) std::filesystem::remove(data + "/postgresql.conf");
    if (!result.succeeded()) end_rewind(host, files);
  });
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "pg_rewind failed (" + result.error + ").",
               last_lines(result.output));
}

void perform(const Host& host, const Restore_Own_Files& /*restore*/) {
  do_with_stopped_server(host, [&](const Rewind_Files& files) { end_rewind(host, files); });
}

// repmgrd reads this file when it first connects to a server that has started, and ignores it if it
// has the ID of another node. repmgr.repmgrd_pause() would not do: it writes no valid ID until
// then.
void perform(const Host& host, const Adopt_Repmgrd_Pause& adopt) {
  const Query query{adopt.primary,
                    "SELECT repmgr.repmgrd_is_paused() OR ($1::boolean AND "
                    "coalesce(repmgr.get_local_node_id(), -1) < 0)",
                    {adopt.is_paused_elsewhere ? "t" : "f"}};
  const bool is_paused = run_query(query) == Rows{{"t"}};
  const Write_File state{host.postgres.data_directory + "/pg_stat/repmgrd_state.txt",
                         std::to_string(host.repmgr.conf.node_id) + (is_paused ? ":1" : ":0")};
  constexpr mode_t mode = 0640;  // the data directory decides whether the group has access
  replace_file(host.postgres.owner, state.path, edit_of(state), mode);
}

void perform(const Host& host, const Move_Kept_Wal& move) {
  do_with_stopped_server(host, [&](const Rewind_Files& /*files*/) {
    move_kept_wal(host.postgres.data_directory + "/pg_wal", move);
  });
}

void perform(const Host& host, const Delete_Old_Data& deletion) {
  do_with_stopped_server(host, [&](const Rewind_Files& files) {
    files.close_work_directory(host.stamp);
    delete_old_data(deletion.areas);
  });
}

void perform(const Host& host, const Take_Base_Backup& backup) {
  const User& owner = host.postgres.owner;
  do_as(
      owner, [&] { prepare_staging(backup.areas); }, tree_limit);
  const Program_Result result = run_base_backup(host, backup);
  if (result.succeeded()) return;
  do_as(
      owner, [&] { remove_staging(backup.areas); }, tree_limit);
  fail_with_log(backup.run.failure + " (" + result.error + ").", last_lines(result.output));
}

void perform(const Host& host, const Install_Copy& install) {
  do_with_stopped_server(host, [&](const Rewind_Files& files) {
    files.close_work_directory(host.stamp);
    write_standby_signal(install.areas.front().staging());
    install_copy(install.areas);
  });
}

std::string describe_copied(const Host& host, const Data_Areas& areas) {
  const auto measure = [&] {
    double copied = 0;
    double needed = 0;
    for (const Data_Area& area : areas) {
      copied += static_cast<double>(size_of_tree(area.staging()));
      needed += static_cast<double>(area.needed);
    }
    return Strings{describe_size(copied) + " of about " + describe_size(needed)};
  };
  return call_as(host.postgres.owner, measure, tree_limit).at(0);
}

}  // namespace primgr::ops
