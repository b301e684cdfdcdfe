// Shows that a long step is still running.

#pragma once

#include <sys/types.h>

#include <functional>
#include <string>

#include "base/time.hpp"

namespace primgr::ops {

// While this object exists, a line with the elapsed time is written to standard error at each
// interval. A process does that, not a thread, because the steps of a repair fork.
class Progress {
 public:
  // `detail` is called in that process, and may be empty.
  Progress(Time interval, const std::function<std::string()>& detail);
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;
  Progress(Progress&&) = delete;
  Progress& operator=(Progress&&) = delete;
  ~Progress();

 private:
  pid_t pid_;
};

}  // namespace primgr::ops
