// The operations that start and stop this host's PostgreSQL server.

#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>

#include "ops/host/actions/perform.hpp"
#include "ops/host/actions/two_phase_files.hpp"
#include "ops/host/inspection/logs.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/inspection/server_unit.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// Sent as the owner, who chose the process ID by writing postmaster.pid.
void signal_server(const Host& host, int pid, int signal) {
  do_as(host.postgres.owner, [&] {
    if (signal == SIGKILL) {
      for (const int child : children_of(pid)) kill(child, signal);
    }
    kill(pid, signal);
  });
}

// A failure is ignored: a disk that hangs must not prevent the stop, and prevents a rewind anyway.
void mark_stop(const Host& host) {
  const auto mark = [&] {
    std::ofstream(stop_mark_of(host)).close();
    std::filesystem::last_write_time(stop_mark_of(host), last_start_of(host));
    return Strings();
  };
  call_all({{host.postgres.owner, mark}}, 3s);
}

// Its own timeout may be infinite, so this does not wait for it.
void begin_stop_of_unit(const Host& host) {
  run_program({}, {"systemctl", "stop", "--no-block", host.postgres.unit.name + ".service"});
}

// For the server's owner, whose rule for sudo allows no --no-block. The job outlives systemctl.
void begin_stop_with_sudo(const Host& host) {
  const Program_Result stop = run_program(
      host.postgres.owner, {"sudo", "-n", "systemctl", "stop", host.postgres.unit.name}, {}, 5s);
  if (stop.succeeded() || stop.has_timed_out) return;
  throw Plan_Error("systemd would start PostgreSQL again, and " + host.postgres.owner.name +
                   " may not stop " + host.postgres.unit.name + ". Run this command as root.");
}

// A stop replaces the job that would start the unit. The server may have started all the same.
void cancel_pending_start(const Host& host) {
  const auto is_pending = [&] { return inspect_unit(host.postgres.unit.name).is_pending; };
  if (!host.postgres.unit.exists || !is_pending()) return;
  (host.is_root ? begin_stop_of_unit : begin_stop_with_sudo)(host);
  if (holds_within(2min, [&] { return !is_pending() || find_postmaster(host) != 0; })) return;
  throw Plan_Error("systemd does not cancel the start of " + host.postgres.unit.name + ".");
}

bool accepts_connections(const Host& host) {
  const std::string status = read_pid_file(host).status;
  return status == "ready" || status == "standby";
}

// The data directory or pg_wal, if its disk has no room for a WAL segment. Empty: both have.
std::string find_full_directory(const Host& host) {
  const auto find = [&] {
    constexpr std::uintmax_t wal_segment = 16 << 20;
    const std::string& data = host.postgres.data_directory;
    for (const std::string& directory : {data, data + "/pg_wal"}) {
      std::error_code error;
      const std::uintmax_t available = std::filesystem::space(directory, error).available;
      if (!error && available < wal_segment) return Strings{directory};
    }
    return Strings{""};
  };
  return call_as(host.postgres.owner, find).at(0);
}

// Changes when a postmaster has read its configuration and the control file. Empty: not known.
std::string stamp_of_last_start(const Host& host) {
  const auto read = [&] {
    return Strings{std::to_string(last_start_of(host).time_since_epoch().count())};
  };
  return joined(call_all({{host.postgres.owner, read}}).front().values);
}

}  // namespace

void perform(const Host& host, const Stop_Server& stop) {
  if (find_postmaster(host) == 0) cancel_pending_start(host);
  const int pid = find_postmaster(host);
  if (pid == 0) return;
  // This signal comes first, because stopping the unit would begin a fast shutdown.
  if (stop.is_immediate) signal_server(host, pid, SIGQUIT);
  mark_stop(host);
  // The unit is stopped first, so that systemd does not restart the server.
  if (host.is_root && host.postgres.unit.exists) begin_stop_of_unit(host);
  for (const auto& [signal, limit] :
       {std::pair<int, Time>(SIGINT, stop.patience), std::pair<int, Time>(SIGQUIT, 7s),
        std::pair<int, Time>(SIGKILL, 30s)}) {
    if (signal == SIGKILL && !host.is_root && read_crash_policy(host).restart_delay())
      begin_stop_with_sudo(host);
    if (inspect_process(pid)) signal_server(host, pid, signal);
    if (holds_within(limit, [&] { return !inspect_process(pid); })) return;
  }
  throw Plan_Error("PostgreSQL does not end even after SIGKILL, so its disk probably hangs.");
}

void perform(const Host& host, const Start_Server& start) {
  // Crash recovery may take long, and a start command may give up before it has finished.
  constexpr Time longest_start = 1h;
  do_as(host.postgres.owner, [&] { std::filesystem::remove(stop_mark_of(host)); });
  if (!remove_future_two_phase_files(host) && start.was_rewound) {
    fall_back_to(Repair::clone,
                 "This standby could lose prepared transactions, because pg_wal lacks the "
                 "checkpoint at which its recovery starts.");
  }
  // After a series of crashes, systemd refuses every start for a while.
  if (start.by_root) run_program({}, {"systemctl", "reset-failed", host.postgres.unit.name});
  const std::string earlier_start = stamp_of_last_start(host);
  // systemctl may wait for ever (TimeoutSec=0). Killing it does not cancel the start job.
  const Program_Result started =
      start.by_root ? run_program({}, start.command, {}, 20s)
                    : run_program(host.postgres.owner, start.command, {}, longest_start);
  constexpr Time longest_segment = 1min;
  std::set<std::string> segments;
  Time reached = boottime(), looked = reached;
  bool is_queued = started.has_timed_out;  // systemd may not have come to it yet
  const bool has_settled = holds_within(longest_start, [&] {
    const Time before = std::exchange(looked, boottime());
    const int pid = find_postmaster(host);
    if (pid == 0) return !is_queued || boottime() - reached > 5min;
    is_queued = false;
    if (accepts_connections(host)) return true;
    if (!has_standby_signal(host) || shows_progress(read_titles_of_children(pid), segments)) {
      reached = boottime();
      return false;
    }
    // A segment is not known to be missing until the archive has answered.
    if (waits_for_archive(host)) reached += looked - before;
    if (looked - reached < longest_segment) return false;
    fall_back_to(Repair::clone,
                 "PostgreSQL has waited a minute for the WAL segment " + *segments.rbegin() +
                     ", without which it accepts no connections.",
                 server_log(host));
  });
  if (has_settled && find_postmaster(host) != 0) return;
  std::string log = server_log(host);
  if (log.empty()) log = last_lines(started.output);
  if (!has_settled) fail_with_log("PostgreSQL is still starting after an hour.", log);
  if (const std::string full = find_full_directory(host); !full.empty()) {
    fail_with_log("PostgreSQL does not start, and the file system of " + full +
                      " is full. Enlarge it or free some space, but delete nothing in pg_wal.",
                  log);
  }
  // Only root can lift systemd's start limit, which a clone would meet too.
  const Unit& unit = host.postgres.unit;
  const bool may_be_refused =
      !start.by_root && host.repmgr.conf.value("service_start_command").contains("systemctl");
  if (may_be_refused && stamp_of_last_start(host) == earlier_start) {
    fail_with_log(
        "systemd has not started PostgreSQL. After a series of crashes, it refuses to: run "
        "`systemctl reset-failed " +
            unit.name + "` as root, and then this repair again.",
        last_lines(started.output));
  }
  constexpr const char* cause = "PostgreSQL does not start; the end of its log says why.";
  if (start.was_rewound) fall_back_to(Repair::clone, cause, log);
  fail_with_log(cause, log);
}

void perform(const Host& host, const Remove_Pid_File& remove) {
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL has been started meanwhile.");
  do_as(host.postgres.owner, [&] { std::filesystem::remove(remove.path); });
}

}  // namespace primgr::ops
