// Shows that a long action is still running.

#pragma once

#include <sys/types.h>

#include <functional>
#include <string>

#include "base/time.hpp"

namespace primgr {

// While this object exists, a line with the elapsed time is written to standard error at each
// interval. A process does that, not a thread, because actions fork.
class Progress {
 public:
  // `detail` is called in that process.
  Progress(Time interval, const std::function<std::string()>& detail);
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;
  Progress(Progress&&) = delete;
  Progress& operator=(Progress&&) = delete;
  ~Progress();

 private:
  pid_t pid_ = 0;
};

}  // namespace primgr
