#include "daemon/hook/change_hook.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <functional>
#include <new>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.hpp"
#include "base/text.hpp"
#include "base/time.hpp"

namespace primgr {

namespace {

// ---- one run of the program

// The time from SIGTERM to SIGKILL. It is shorter when primgr stops, so that its end is not delayed
// for long.
constexpr Time kill_delay = 1s;
constexpr Time kill_delay_at_stop = 50ms;

// Variables that systemd sets for this process only, so the program must not inherit them.
constexpr std::string_view not_inherited[] = {"NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC",
                                              "JOURNAL_STREAM"};

// What the program is told: variables, whose values are also its arguments, in this order. The last
// one, the conninfo, is a variable only.
using Told = std::vector<std::pair<std::string, std::string>>;

// How a run ended.
struct Run_End {
  int error = 0;   // errno if it could not be started; 0: it ran, and the other members are valid
  int status = 0;  // its exit status, unless a signal ended it
  int signal = 0;  // the signal that ended it; 0: none
  bool late = false;           // it was ended because its time was over
  bool stopped = false;        // it was ended because `stop` was woken
  std::uint64_t left_out = 0;  // bytes of output that were not passed on
  Time took{};

  bool succeeded() const { return !error && !status && !signal && !late && !stopped; }
};

// An array of pointers as execve(2) needs it. Valid as long as the strings are.
std::vector<char*> pointers(std::vector<std::string>& strings) {
  std::vector<char*> all;
  for (std::string& text : strings) all.push_back(text.data());
  all.push_back(nullptr);
  return all;
}

// Starts the program, which writes to `output`. PATH is not searched, and no shell is used. Returns
// 0 or an errno.
int start(const std::string& path, const Told& told, int output, pid_t& pid) {
  std::vector<std::string> arguments{path}, environment;
  for (const auto& [name, value] : told) {
    arguments.push_back(value);
    environment.push_back(name + "=" + value);
  }
  arguments.pop_back();  // the conninfo
  for (char** variable = environ; variable && *variable; ++variable) {
    const std::string name(*variable, strcspn(*variable, "="));
    if (!std::ranges::contains(told, name, &Told::value_type::first) &&
        !std::ranges::contains(not_inherited, name)) {
      environment.emplace_back(*variable);
    }
  }
  const auto argv = pointers(arguments), envp = pointers(environment);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setpgroup(&attributes, 0);
  posix_spawnattr_setflags(&attributes,
                           POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  int error = posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
  if (!error) error = posix_spawn_file_actions_adddup2(&actions, output, 1);
  if (!error) error = posix_spawn_file_actions_adddup2(&actions, output, 2);
  if (!error) error = posix_spawn_file_actions_addclosefrom_np(&actions, 3);
  if (!error) error = posix_spawn(&pid, argv[0], &actions, &attributes, argv.data(), envp.data());
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  return error;
}

// Splits the output of a program into lines, and limits their length and number.
class Lines {
 public:
  // `left_out`: is increased by the number of bytes that are not passed on.
  Lines(const std::function<void(const std::string&)>& line, std::uint64_t& left_out)
      : line_(line), left_out_(left_out) {
    part_.reserve(max_output_line + 3);
  }

  void add(std::string_view text) {
    while (!text.empty()) {
      const std::string_view line = text.substr(0, text.find('\n'));
      const std::size_t room = full() ? 0 : max_output_line - part_.size();
      part_ += line.substr(0, room);
      cut_ = cut_ || line.size() > room;
      left_out_ += line.size() - std::min(line.size(), room);
      if (line.size() < text.size()) finish();
      text.remove_prefix(std::min(line.size() + 1, text.size()));
    }
  }
  // Passes on the last part, which has no newline yet.
  void finish() {
    if (part_.empty()) return;
    if (cut_) part_ += "...";
    try {
      line_(part_);
    } catch (const std::bad_alloc&) {
      left_out_ += part_.size();
    }
    ++count_;
    cut_ = false;
    part_.clear();
  }
  bool full() const { return count_ == max_output_lines; }

 private:
  const std::function<void(const std::string&)>& line_;
  std::string part_;  // the beginning of the line that has no end yet
  bool cut_ = false;
  std::size_t count_ = 0;
  std::uint64_t& left_out_;
};

// Waits until the program has ended, passes its output on, and reaps it. Ends it when its time is
// over or when `stop` is woken. Until it is reaped, no other process can get its pid, which is also
// the id of its group. So signals cannot reach another process.
void watch(pid_t pid, Descriptor output, Lines& lines, Time timeout, const Wake_Up& stop,
           Run_End& end) {
  std::array<char, 64 * 1024> buffer;  // the size of a pipe's buffer
  // Returns whether there was any data.
  const auto read_output = [&] {
    const ssize_t n = read(output.get(), buffer.data(), buffer.size());
    if (n > 0) {
      lines.add({buffer.data(), static_cast<std::size_t>(n)});
      // A program that writes too much is slowed down, so that it leaves processor time to other
      // processes.
      if (lines.full()) std::this_thread::sleep_for(1ms);
    } else if (n == 0 || (errno != EAGAIN && errno != EINTR)) {
      output.reset();
    }
    return n > 0;
  };
  const auto has_ended = [&] {
    siginfo_t info{};
    if (waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) != 0) {
      return errno != EINTR;
    }
    if (info.si_pid == 0) return false;
    (info.si_code == CLD_EXITED ? end.status : end.signal) = info.si_status;
    return true;
  };
  // To the program's group. Also to the program itself, which may have joined another group.
  const auto send = [pid](int signal) {
    kill(-pid, signal);
    kill(pid, signal);
  };
  bool terminated = false;
  Deadline until = std::chrono::steady_clock::now() + timeout;
  while (!has_ended()) {
    pollfd ready[] = {{output.get(), POLLIN, 0}, {end.stopped ? -1 : stop.fd(), POLLIN, 0}};
    poll(ready, 2, 10);
    if (ready[0].revents) read_output();
    if (ready[1].revents) {
      end.stopped = true;
      if (!std::exchange(terminated, true)) send(SIGTERM);
      until = std::min(until, std::chrono::steady_clock::now() + kill_delay_at_stop);
    }
    if (std::chrono::steady_clock::now() < until || has_ended()) continue;
    send(terminated ? SIGKILL : SIGTERM);
    until = terminated ? Deadline::max() : std::chrono::steady_clock::now() + kill_delay;
    if (!std::exchange(terminated, true)) end.late = true;
  }
  send(SIGKILL);
  // Reads the rest of the pipe. Other processes may still write to it, so the amount is limited.
  for (int i = 0; i < 16 && output && read_output(); ++i) {
  }
  TEMP_FAILURE_RETRY(waitpid(pid, nullptr, 0));
}

// Blocks until the program has ended. `line` is called with each line that the program writes to
// standard output and error, without the newline. A line that ends with "..." was cut.
//
// The program is the leader of a separate process group, to which the signals are sent. Processes
// that it leaves in that group when it ends are killed: another run may follow at once, and must
// not run at the same time as they do. The program's standard input is /dev/null. It inherits no
// other descriptor, and no blocked or ignored signal. It inherits the environment of this process,
// except the variables that systemd sets for this process only.
//
// Waits only for the end of the program, not for the end of its output: other processes may hold
// the output open, and the program may close it. Returns late only if the kernel cannot end the
// program after SIGKILL, or if the kernel hangs while it loads the program (a network file system
// that hangs).
//
// Without memory to start the program, the error is ENOMEM. `line` may throw std::bad_alloc, and
// then the line is lost.
Run_End run_program(const std::string& path, const Told& told, Time timeout, const Wake_Up& stop,
                    const std::function<void(const std::string&)>& line) try {
  Run_End end;
  // If SIGCHLD is ignored (inherited from the parent), the kernel reaps the program, and its pid
  // might be reused.
  ::signal(SIGCHLD, SIG_DFL);
  const auto began = std::chrono::steady_clock::now();
  Lines lines(line, end.left_out);
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return {.error = errno};
  Descriptor output(ends[0]), input(ends[1]);
  fcntl(output.get(), F_SETFL, O_NONBLOCK);
  pid_t pid = 0;
  end.error = start(path, told, input.get(), pid);
  if (end.error) return end;
  input.reset();
  watch(pid, std::move(output), lines, timeout, stop, end);
  lines.finish();
  end.took = std::chrono::steady_clock::now() - began;
  return end;
} catch (const std::bad_alloc&) {
  return {.error = ENOMEM};
}

// ---- what the log says of it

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
  const Told told = {{"PRIMGR_OLD", old},          {"PRIMGR_NEW", now},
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
