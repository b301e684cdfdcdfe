#include "ops/host/system/process.hpp"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <list>
#include <system_error>
#include <thread>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"

namespace primgr::ops {

namespace {

// Older output of a child process is discarded.
constexpr std::size_t most_output = 16 << 20;

// The bytes that the processes of a session have read and written.
std::uint64_t measure_work(pid_t session) {
  std::uint64_t bytes = 0;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", error)) {
    const auto pid = whole_number(entry.path().filename().string());
    if (!pid || getsid(*pid) != session) continue;
    std::ifstream counters(entry.path() / "io");
    std::string name;
    for (std::uint64_t count = 0; counters >> name >> count;) bytes += count;
  }
  return bytes;
}

// A child process whose standard output and standard error are collected.
class Child {
 public:
  // The body returns the exit status. It gets the reason why the child could not become the user,
  // and must then only report that reason. Throws std::system_error.
  Child(const User& user, const Environment& environment,
        const std::function<int(const std::string& failure)>& body) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0)
      throw std::system_error(errno, std::generic_category(), "pipe");
    output_.reset(ends[0]);
    const Descriptor input(ends[1]);
    fcntl(output_.get(), F_SETFL, O_NONBLOCK);
    const pid_t parent = getpid();
    pid_ = fork();
    if (pid_ < 0) throw std::system_error(errno, std::generic_category(), "fork");
    if (pid_ > 0) return;
    try {
      _exit(body(prepare(user, environment, input.get(), parent)));
    } catch (...) {
      _exit(EXIT_FAILURE);  // the child must never return into the code of its parent
    }
  }
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;
  ~Child() { end(); }

  // Waits for the child, not for the end of its output: a daemon that it started may keep the pipe.
  // With `patience`, the deadline moves for as long as its processes work.
  Program_Result wait(Deadline deadline, Time patience = {}) {
    Program_Result result;
    int status = 0;
    std::uint64_t work = 0;
    for (Time measured = boottime(); waitpid(pid_, &status, WNOHANG) == 0;) {
      if (patience > 0s && boottime() - measured > patience / 10) {
        measured = boottime();
        if (const std::uint64_t now = measure_work(pid_); std::exchange(work, now) != now)
          deadline = std::chrono::steady_clock::now() + patience;
      }
      const bool has_read = read_output(result.output);
      // A child that has finished in time may still be writing its result.
      if (std::chrono::steady_clock::now() > deadline + (has_read ? 1s : 0s)) {
        end();
        result.error = patience > 0s ? "it made no progress for " + describe_duration(patience)
                                     : "it did not finish in time";
        result.has_timed_out = true;
        return result;
      }
      pollfd readable{output_.get(), POLLIN, 0};
      poll(&readable, 1, output_ ? 20 : 1);
    }
    pid_ = 0;
    read_output(result.output);
    if (WIFSIGNALED(status)) result.error = "ended by signal " + std::to_string(WTERMSIG(status));
    if (WIFEXITED(status) && WEXITSTATUS(status) != 0) {
      result.error = "exit status " + std::to_string(WEXITSTATUS(status));
    }
    return result;
  }

 private:
  // Runs in the child. Returns why it failed; empty: it did not.
  static std::string prepare(const User& user, Environment environment, int output, pid_t parent) {
    setsid();
    dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    umask(022);
    for (int number = 1; number < NSIG; ++number) signal(number, SIG_DFL);
    environment.insert({{"HOME", user.home},
                        {"USER", user.name},
                        {"LOGNAME", user.name},
                        {"PATH", search_path()}});
    clearenv();
    for (const auto& [name, value] : environment) setenv(name.c_str(), value.c_str(), 1);
    try {
      become(user);
    } catch (const std::runtime_error& error) {
      return error.what();
    }
    // If the command is killed, its work must not go on beside that of the next run.
    end_with_parent(parent);
    return chdir("/") == 0 ? "" : std::strerror(errno);
  }

  // Reads what the pipe holds now. Returns whether that was anything.
  bool read_output(std::string& text) {
    char buffer[64 * 1024];  // the capacity of a pipe
    const ssize_t size = output_ ? read(output_.get(), buffer, sizeof buffer) : -1;
    if (size == 0) output_.reset();
    if (size <= 0) return false;
    if (text.size() > most_output) text.erase(0, most_output / 2);
    text.append(buffer, static_cast<std::size_t>(size));
    return true;
  }

  void end() {
    if (pid_ <= 0) return;
    kill(-pid_, SIGKILL);
    kill(pid_, SIGKILL);
    // A process that waits for a hanging disk ends only when the disk answers. It runs no more
    // program code, so it is left behind.
    const pid_t pid = std::exchange(pid_, 0);
    holds_within(2s, [&] { return waitpid(pid, nullptr, WNOHANG) != 0; });
  }

  pid_t pid_ = 0;
  Descriptor output_;
};

void write_output(int fd, std::string_view text) {
  while (!text.empty()) {
    const ssize_t size = TEMP_FAILURE_RETRY(write(fd, text.data(), text.size()));
    if (size <= 0) return;
    text.remove_prefix(static_cast<std::size_t>(size));
  }
}

// A result is sent as strings, each as "SIZE:BYTES": the kind of error, the error, and the values.
std::string encode(const Call_Result& result) {
  std::string bytes;
  const auto add = [&](const std::string& text) {
    bytes += std::to_string(text.size()) + ":" + text;
  };
  add(result.is_input_error ? "input" : "");
  add(result.error);
  std::ranges::for_each(result.values, add);
  return bytes;
}

Call_Result decode(std::string_view bytes) {
  Strings strings;
  while (!bytes.empty()) {
    const std::size_t colon = bytes.find(':');
    const auto size = whole_number<std::size_t>(bytes.substr(0, colon));
    if (colon == bytes.npos || !size || *size > bytes.size() - colon - 1) break;
    strings.emplace_back(bytes.substr(colon + 1, *size));
    bytes.remove_prefix(colon + 1 + *size);
  }
  if (!bytes.empty() || strings.size() < 2) return {{}, "its result is too long or malformed"};
  return {Strings(strings.begin() + 2, strings.end()), strings[1], strings[0] == "input"};
}

// Runs in the child.
int answer_call(const Call& call, const std::string& failure) {
  // Libraries write warnings to standard error, which must not get into the result.
  dup2(open("/dev/null", O_WRONLY), STDERR_FILENO);
  Call_Result result{{}, failure};
  try {
    if (failure.empty()) result.values = call.function();
  } catch (const Input_Error& error) {
    result = {{}, error.what(), true};
  } catch (const std::exception& error) {
    result.error = error.what();
  }
  write_output(STDOUT_FILENO, encode(result));
  return EXIT_SUCCESS;
}

// Runs in the child, and returns in a child of that. The parent-death signal reaches only one
// process, but pg_basebackup and others fork. So this one stays, and passes it on to its group.
void supervise_group() {
  signal(SIGTERM, [](int /*number*/) { kill(0, SIGKILL); });
  prctl(PR_SET_PDEATHSIG, SIGTERM);
  const pid_t supervisor = getpid();
  const pid_t program = fork();
  if (program == 0) {
    signal(SIGTERM, SIG_DFL);
    end_with_parent(supervisor);
    return;
  }
  int status = 0;
  if (program < 0 || TEMP_FAILURE_RETRY(waitpid(program, &status, 0)) < 0) _exit(EXIT_FAILURE);
  if (WIFEXITED(status)) _exit(WEXITSTATUS(status));
  signal(SIGTERM, SIG_DFL);
  kill(0, WTERMSIG(status));
  _exit(EXIT_FAILURE);
}

}  // namespace

std::vector<Call_Result> call_all(const std::vector<Call>& calls, Time limit) {
  constexpr std::size_t most_at_once = 32;
  std::vector<Call_Result> results;
  while (results.size() < calls.size()) {
    const Deadline deadline = std::chrono::steady_clock::now() + limit;
    std::list<Child> children;
    for (std::size_t i = results.size(); i < calls.size() && children.size() < most_at_once; ++i) {
      children.emplace_back(calls[i].user, calls[i].environment, [&](const std::string& failure) {
        return answer_call(calls[i], failure);
      });
    }
    for (Child& child : children) {
      const Program_Result ended = child.wait(deadline);
      results.push_back(ended.succeeded() ? decode(ended.output) : Call_Result{{}, ended.error});
    }
  }
  return results;
}

Strings call_as(const User& user, const std::function<Strings()>& function, Time limit) {
  const Call_Result result = call_all({{user, function}}, limit).front();
  if (result.is_input_error) throw Input_Error(result.error);
  if (!result.error.empty()) throw std::runtime_error(result.error);
  return result.values;
}

void do_as(const User& user, const std::function<void()>& function, Time limit) {
  const auto call = [&] {
    function();
    return Strings();
  };
  call_as(user, call, limit);
}

void run_beside(const Call& call, const std::function<void()>& work) {
  const Child child(call.user, call.environment,
                    [&](const std::string& failure) { return answer_call(call, failure); });
  work();
}

namespace {

Program_Result run_with_limits(const User& user, const Strings& arguments,
                               const Environment& environment, Time limit, Time patience) {
  const std::string program = find_program(arguments.at(0), user.is_root());
  if (program.empty()) {
    return {"there is no program " + arguments[0] +
                (user.is_root() ? " that only root can change" : ""),
            {}};
  }
  Child child(user, environment, [&](const std::string& failure) {
    Strings copies = arguments;
    copies[0] = program;
    std::vector<char*> pointers;
    for (std::string& argument : copies) pointers.push_back(argument.data());
    pointers.push_back(nullptr);
    if (failure.empty()) {
      supervise_group();
      execv(program.c_str(), pointers.data());
    }
    write_output(STDERR_FILENO, failure.empty() ? std::strerror(errno) : failure);
    return 127;
  });
  return child.wait(std::chrono::steady_clock::now() + limit, patience);
}

}  // namespace

Program_Result run_program(const User& user, const Strings& arguments,
                           const Environment& environment, Time limit) {
  return run_with_limits(user, arguments, environment, limit, {});
}

Program_Result run_while_working(const User& user, const Strings& arguments,
                                 const Environment& environment, Time patience) {
  return run_with_limits(user, arguments, environment, patience, patience);
}

Program_Result ask_system(const Strings& arguments) {
  User self;
  self.uid = geteuid();
  return run_program(self, arguments);
}

std::string search_path() {
  const char* const inherited = getenv("PATH");
  return (inherited ? inherited + std::string(":") : "") +
         "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin";
}

std::string find_program(const std::string& name, bool for_root, const std::string& directories) {
  const bool is_path = name.contains('/');
  for (const std::string& directory : is_path ? Strings{""} : split(directories, ':')) {
    if (!is_path && !directory.starts_with('/')) continue;
    const std::string path = is_path ? name : directory + "/" + name;
    struct stat status {};
    const bool is_program = stat(path.c_str(), &status) == 0 && S_ISREG(status.st_mode) &&
                            access(path.c_str(), X_OK) == 0;
    if (is_program && (!for_root || control_of(path).root_only)) return path;
  }
  return {};
}

void end_with_parent(int parent) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) raise(SIGKILL);
}

bool holds_within(Time limit, const std::function<bool()>& condition) {
  const Deadline deadline = std::chrono::steady_clock::now() + limit;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(200ms);
  }
  return true;
}

std::optional<Process_Info> inspect_process(int pid) {
  // The format of these files is in proc(5).
  const std::string directory = "/proc/" + std::to_string(pid);
  std::ifstream file(directory + "/stat");
  std::string line;
  std::getline(file, line, '\0');
  const std::size_t open = line.find('('), close = line.rfind(") ");
  if (open == line.npos || close == line.npos) return std::nullopt;
  const Strings fields = split(line.substr(close + 2), ' ');
  constexpr std::size_t start_time = 19;
  if (fields.size() <= start_time || fields[0] == "Z") return std::nullopt;

  std::ifstream status(directory + "/status");
  std::optional<uid_t> uid;
  for (std::string entry; !uid && std::getline(status, entry);) {
    if (entry.starts_with("Uid:\t")) uid = whole_number<uid_t>(split(entry, '\t')[1]);
  }
  const auto ticks = whole_number<long long>(fields[start_time]);
  if (!uid || !ticks) return std::nullopt;
  const Time started = *ticks * (Time(1s) / sysconf(_SC_CLK_TCK));
  return Process_Info{*uid, line.substr(open + 1, close - open - 1), kernel_boottime() - started,
                      whole_number(fields[1]).value_or(0)};
}

std::optional<Process_Info> inspect_process_of(const User& user, int pid) {
  const auto process = inspect_process(pid);
  return process && process->uid == user.uid ? process : std::nullopt;
}

std::vector<int> find_processes(std::string_view name) {
  std::vector<int> found;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", error)) {
    const auto pid = whole_number(entry.path().filename().string());
    const auto process = pid ? inspect_process(*pid) : std::nullopt;
    if (process && process->name.starts_with(name)) found.push_back(*pid);
  }
  return found;
}

std::vector<int> find_processes_of(const User& user, std::string_view name) {
  std::vector<int> found = find_processes(name);
  std::erase_if(found, [&](int pid) { return !inspect_process_of(user, pid); });
  return found;
}

// The program is postgres or postmaster, or postgres.bin behind a wrapper. The test is generous,
// because a running server must not be taken for a stopped one.
bool is_postmaster(const User& owner, int pid) {
  const auto process = inspect_process_of(owner, pid);
  return process && process->name.starts_with("post");
}

}  // namespace primgr::ops
