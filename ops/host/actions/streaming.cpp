// Waits until a standby streams, and explains why it does not.

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/partial_record.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/logs.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

struct Standby_State {
  std::optional<Lsn> replayed;  // none: the server does not answer
  bool is_streaming = false;
  bool is_delayed = false;
  std::string slot;
  std::string last_received;  // when its newest WAL file was written
  // A delayed standby starts no WAL receiver until it has replayed the WAL that it has.
  bool holds_wal_back = false;
  bool waits_to_retry = false;
  std::optional<int> idle_receiver;  // the process ID of a WAL receiver that is between two streams
};

Standby_State read_standby_state(const Host& host) {
  const std::string sql =
      "SELECT pg_last_wal_replay_lsn(),"
      " EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),"
      " current_setting('recovery_min_apply_delay') <> '0' OR pg_is_wal_replay_paused(),"
      " current_setting('primary_slot_name'), (SELECT max(modification) FROM pg_ls_waldir()),"
      " EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'RecoveryApplyDelay'), " +
      std::string(waits_to_retry_sql) +
      ", (SELECT pid FROM pg_stat_wal_receiver WHERE status = 'waiting')";
  const Rows rows = run_queries({{local_login(host), sql}}).front().rows;
  if (rows.empty()) return {};
  const Strings& row = rows.front();
  return {parse_lsn(row.at(0)), row.at(1) == "t", row.at(2) == "t",       row.at(3), row.at(4),
          row.at(5) == "t",     row.at(6) == "t", whole_number(row.at(7))};
}

void create_missing_slot(const Wait_For_Streaming& wait, const std::string& slot) {
  const Query exists{
      wait.login, "SELECT 1 FROM pg_replication_slots WHERE slot_name = $1::name", {slot}};
  if (run_query(exists).empty()) run_query(slot_creation(wait.replication, slot));
}

bool has_removed_wal(const Login& upstream, Lsn position) {
  return run_queries({{upstream,
                       "SELECT min(right(name, 16)) > right(pg_walfile_name($1::pg_lsn), 16)"
                       " FROM pg_ls_waldir() WHERE length(name) = 24",
                       {print_lsn(position + 1)}}})
             .front()
             .rows == Rows{{"t"}};
}

// Whether recovery_target_timeline keeps the standby on an older timeline than the upstream's.
bool stays_on_old_timeline(const Host& host, const Login& upstream) {
  const Query fixed{local_login(host),
                    "SELECT greatest(timeline_id, min_recovery_end_timeline)"
                    " FROM pg_control_checkpoint(), pg_control_recovery()"
                    " WHERE current_setting('recovery_target_timeline') <> 'latest'"};
  const Rows own = run_queries({fixed}).front().rows;
  if (own.empty()) return false;
  const Rows newest =
      run_query({upstream, "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"});
  return whole_number(own.front().at(0)) < whole_number(newest.at(0).at(0), 16);
}

bool is_attached_to(const Host& host, const Login& upstream) {
  return !run_query({upstream,
                     "SELECT 1 FROM pg_stat_replication WHERE application_name = $1",
                     {host.name()}})
              .empty();
}

// A WAL receiver that has reached the end of a timeline keeps its connection, and PostgreSQL does
// not restart it for a new primary_conninfo. It would ask its former upstream for ever.
void end_misdirected_receiver(const Host& host, const Login& upstream, int pid) {
  if (pid <= 1 || is_attached_to(host, upstream)) return;
  run_program(host.postgres.owner, {"sh", "-c", "kill " + std::to_string(pid)}, {}, 5s);
}

[[noreturn]] void fail_as_diverged(const Host& host, const std::string& upstream, Lsn replayed) {
  Plan_Error error(formatted(
      "{} has replayed WAL up to {}, and the WAL of {} does not continue from there. {} has lost "
      "its last WAL, as after a power failure or a restore from a snapshot.",
      host.name(), print_lsn(replayed), upstream, upstream));
  error.log = server_log(host);
  error.wal_diverged = true;
  throw Plan_Error(error);
}

}  // namespace

void perform(const Host& host, const Wait_For_Streaming& wait) {
  // The WAL receiver tries again every wal_retrieve_retry_interval, by default 5 s.
  constexpr Time longest_standstill = 16s;
  constexpr Time longest_silence = 5min;  // a standby answers once it is consistent
  const Rows flushed = run_query({wait.login, "SELECT pg_current_wal_flush_lsn()"});
  const Lsn goal = parse_lsn(flushed.at(0).at(0)).value_or(0);

  Standby_State state;
  const auto answers = [&] {
    state = read_standby_state(host);
    return state.replayed || find_postmaster(host) == 0;
  };
  if (!holds_within(longest_silence, answers) || !state.replayed) {
    fail_with_log("PostgreSQL does not accept connections as a standby.", server_log(host));
  }
  if (!state.slot.empty()) create_missing_slot(wait, state.slot);

  // A standby that has diverged streams for a moment at each attempt, so one look is not enough.
  int successes = 0;
  const auto has_caught_up = [&] {
    const bool is_done = state.is_streaming ? (state.is_delayed || state.replayed >= goal) &&
                                                  is_attached_to(host, wait.login)
                                            : state.holds_wal_back;
    successes = is_done ? successes + 1 : 0;
    return successes >= 3;
  };
  // A standby needs several attempts to get past a partial record. A reload begins the next one.
  int reloads_left = 4;
  Time advanced = boottime();
  for (Standby_State before = state; successes < 3; before = state) {
    // A standby asks the archive before it streams, however long that takes to answer.
    bool is_archive_slow = false;
    const bool has_advanced = holds_within(longest_standstill, [&] {
      state = read_standby_state(host);
      is_archive_slow = is_archive_slow || waits_for_archive(host);
      if (state.idle_receiver) end_misdirected_receiver(host, wait.login, *state.idle_receiver);
      if (state.waits_to_retry && reloads_left-- > 0)
        run_queries({{local_login(host), "SELECT pg_reload_conf()"}});
      return has_caught_up() || (successes == 0 && state.replayed > before.replayed);
    });
    if (has_advanced) advanced = boottime();
    if (has_advanced || (is_archive_slow && boottime() - advanced < longest_silence)) continue;
    // Otherwise the positions below would show a primary that has failed as one that has lost WAL.
    if (!run_queries({{wait.login}}).front().logged_in) {
      fail_with_log(
          wait.upstream + " no longer answers, so " + host.name() + " cannot stream from it.",
          server_log(host));
    }
    // Such a standby also receives WAL in vain, although the primary has lost none.
    if (stays_on_old_timeline(host, wait.login)) {
      fail_with_log(host.name() +
                        " does not follow a new timeline, because its recovery_target_timeline is "
                        "not latest. The repair clear-recovery-target corrects that.",
                    server_log(host));
    }
    const bool receives_in_vain =
        state.last_received != before.last_received && !state.is_streaming && !state.is_delayed;
    if (state.replayed && (state.replayed > goal || receives_in_vain)) {
      fail_as_diverged(host, wait.upstream, *state.replayed);
    }
    if (state.replayed && has_removed_wal(wait.login, *state.replayed)) {
      fall_back_to(Repair::clone,
                   wait.upstream + " no longer has the WAL that " + host.name() + " needs.",
                   server_log(host));
    }
    fail_with_log(host.name() + " can log in to " + wait.upstream +
                      ", but does not stream from it; the end of its server log says why.",
                  server_log(host));
  }
}

std::string describe_replay(const Host& host) {
  const auto replayed = read_standby_state(host).replayed;
  return replayed ? "replayed up to " + print_lsn(*replayed) : "";
}

}  // namespace primgr::ops
