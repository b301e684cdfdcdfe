#include "cli/progress.hpp"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <iostream>
#include <thread>

#include "base/json.hpp"
#include "ops/host/system/process.hpp"

namespace primgr {

Progress::Progress(Time interval, const std::function<std::string()>& detail) {
  const pid_t parent = getpid();
  pid_ = fork();
  if (pid_ != 0) return;         // without a process, the action runs silently
  ops::end_with_parent(parent);  // it shares the lock on the data directory
  try {
    const Time begin = boottime();
    while (true) {
      std::this_thread::sleep_for(interval);
      const std::string text = detail();
      std::cerr << "     running for " + describe_duration(boottime() - begin) +
                       (text.empty() ? "" : ": " + printable(text)) + "\n";
    }
  } catch (...) {
    _exit(EXIT_FAILURE);  // the child must never return into the code of its parent
  }
}

Progress::~Progress() {
  if (pid_ <= 0) return;
  kill(pid_, SIGKILL);
  waitpid(pid_, nullptr, 0);
}

}  // namespace primgr
