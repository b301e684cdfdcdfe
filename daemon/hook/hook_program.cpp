#include "daemon/hook/hook_program.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <new>
#include <string_view>
#include <thread>

namespace primgr {

namespace {

// The time from SIGTERM to SIGKILL. It is shorter when primgr stops, so that its end is not delayed
// for long.
constexpr Time kill_delay = 1s;
constexpr Time kill_delay_at_stop = 50ms;

// Variables that systemd sets for this process only, so the program must not inherit them.
constexpr std::string_view not_inherited[] = {"NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC",
                                              "JOURNAL_STREAM"};

// An array of pointers as execve(2) needs it. Valid as long as the strings are.
std::vector<char*> pointers(std::vector<std::string>& strings) {
  std::vector<char*> all;
  for (std::string& text : strings) all.push_back(text.data());
  all.push_back(nullptr);
  return all;
}

// Starts the program, which writes to `output`. PATH is not searched, and no shell is used. Returns
// 0 or an errno.
int start(const std::string& path, const Hook_Variables& told, int output, pid_t& pid) {
  std::vector<std::string> arguments{path}, environment;
  for (const auto& [name, value] : told) {
    arguments.push_back(value);
    environment.push_back(name + "=" + value);
  }
  arguments.pop_back();  // the conninfo
  for (char** variable = environ; variable && *variable; ++variable) {
    const std::string name(*variable, strcspn(*variable, "="));
    if (!std::ranges::contains(told, name, &Hook_Variables::value_type::first) &&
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

}  // namespace

Run_End run_program(const std::string& path, const Hook_Variables& told, Time timeout,
                    const Wake_Up& stop, const std::function<void(const std::string&)>& line) try {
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

}  // namespace primgr
