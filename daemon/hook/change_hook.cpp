#include "daemon/hook/change_hook.hpp"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <new>
#include <utility>

#include "base/json.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "daemon/hook/hook_program.hpp"

namespace primgr {

namespace {

// Whether the error may be gone a moment later.
bool is_scarcity(int error) {
  return error == EAGAIN || error == ENOMEM || error == EMFILE || error == ENFILE;
}

std::string why_not_started(int error) {
  std::string why = std::string("cannot be started: ") + strerror(error);
  if (is_scarcity(error)) return why + ": primgr tries again every second";
  if (error == ENOEXEC) return why + ": a script must begin with a line such as #!/bin/sh";
  if (error == ENOENT)
    return why + ": check the path, and the interpreter in the first line of the script";
  return why + ": set a program that the user of primgr may run";
}

// The text of the log about a run.
std::string describe(const Run_End& end, Time timeout) {
  const std::string above = "; its output is in the lines before this one";
  if (end.succeeded()) return "finished after " + print_milliseconds(end.took) + " ms";
  if (end.error) return why_not_started(end.error);
  if (end.stopped) return "was stopped because primgr is shutting down";
  if (end.late) {
    return "was stopped because it took longer than on_change_timeout (" + print_duration(timeout) +
           ")" + above;
  }
  if (end.signal) return std::string("was killed by signal ") + strsignal(end.signal) + above;
  return "failed with exit status " + std::to_string(end.status) + above;
}

}  // namespace

Change_Hook::Change_Hook(const std::string& node, const std::string& conninfo, Logger log) {
  shared_.node = printable(node);
  shared_.conninfo = conninfo;
  shared_.log = std::move(log);
  shared_.latest.primary.reserve(64);  // NAMEDATALEN
  shared_.latest.reason.reserve(max_reason);
}

void Change_Hook::configure(const std::string& path, Time timeout) {
  const Mutex_Lock lock(shared_.mutex);
  shared_.timeout = timeout;
  if (shared_.path == path) return;
  if (!path.empty()) worker_.start(work);
  shared_.path = path;
  shared_.previous = {};
  shared_.waiting = shared_.latest.to.has_value();
  shared_.to_check = true;
  shared_.changed.notify_all();
}

void Change_Hook::notify(const State_Change& change) {
  const Mutex_Lock lock(shared_.mutex);
  // Texts of the usual length fit into the reserved memory. So a change is passed on even when
  // there is no free memory.
  shared_.latest.primary.assign(change.primary);
  shared_.latest.reason.assign(change.reason);
  shared_.latest.to = change.to;
  shared_.waiting = true;
  shared_.changed.notify_all();
}

void Change_Hook::end() {
  shared_.stop.wake();
  worker_.end();
  const Mutex_Lock lock(shared_.mutex);
  shared_.log = [](Log_Level, const std::string&) {};
}

void Change_Hook::check(const std::string& path) {
  if (path.empty()) return;
  struct stat file {};
  if (stat(path.c_str(), &file) == 0 && !S_ISREG(file.st_mode)) {
    throw Input_Error("on_change: " + path + " is not a regular file");
  }
  if (access(path.c_str(), X_OK) == 0) return;
  throw Input_Error("on_change: " + path + ": " + strerror(errno) +
                    ": set a program that the user of primgr may run");
}

void Change_Hook::work(Shared& shared) {
  bool complained = false;  // whether a lack of memory or processes was logged
  const Mutex_Lock lock(shared.mutex);
  while (!shared.ending) {
    if (!shared.to_check && (!shared.waiting || shared.path.empty())) {
      shared.changed.wait(shared.mutex);
      continue;
    }
    try {
      if (work_once(shared, complained)) continue;
    } catch (const std::bad_alloc&) {
      // The change still waits, and is tried again.
    }
    const Deadline until = std::chrono::steady_clock::now() + 1s;
    while (!shared.ending && shared.changed.wait_until(shared.mutex, until)) {
    }
  }
}

bool Change_Hook::work_once(Shared& shared, bool& complained) {
  if (std::exchange(shared.to_check, false)) {
    const std::string path = shared.path;
    try {
      const Mutex_Unlock unlock(shared.mutex);
      check(path);
    } catch (const Input_Error& error) {
      shared.log(Log_Level::error, error.what());
    }
    return true;
  }
  State_Change change = shared.latest;
  if (shared.previous.to == change.to && shared.previous.primary == change.primary) {
    shared.waiting = false;
    return true;
  }
  const std::string old = shared.previous.to ? to_string(*shared.previous.to) : "none";
  const std::string now = to_string(*change.to), primary = printable(change.primary),
                    reason = printable(one_line(change.reason));
  const Hook_Variables told = {{"PRIMGR_OLD", old},          {"PRIMGR_NEW", now},
                               {"PRIMGR_NODE", shared.node}, {"PRIMGR_PRIMARY", primary},
                               {"PRIMGR_REASON", reason},    {"PRIMGR_CONNINFO", shared.conninfo}};
  const std::string path = shared.path;
  const Time timeout = shared.timeout;
  shared.waiting = false;
  const auto log_line = [&](const std::string& line) {
    const Mutex_Lock lock(shared.mutex);
    shared.log(Log_Level::info, "on_change: " + line);
  };
  const Run_End end = unlocked(
      shared.mutex, [&] { return run_program(path, told, timeout, shared.stop, log_line); });
  const bool again = is_scarcity(end.error);
  if (again) {
    shared.waiting = true;
    if (std::exchange(complained, true)) return false;
  } else {
    complained = false;
    ++runs;
    if (!end.succeeded()) ++failures;
    if (shared.path == path) shared.previous = std::move(change);
  }
  if (end.left_out) {
    shared.log(Log_Level::warning, "on_change: " + std::to_string(end.left_out) +
                                       " more bytes of its output are not logged");
  }
  shared.log(end.succeeded() ? Log_Level::info : Log_Level::error,
             "on_change: " + path + " (" + old + ", " + now + ") " + describe(end, timeout));
  return !again;
}

}  // namespace primgr
