// The clock of boottime().

#pragma once

#include <algorithm>
#include <atomic>

#include "base/time.hpp"

namespace primgr {

// Starts at CLOCK_BOOTTIME, and then follows CLOCK_MONOTONIC_RAW, whose rate no time service
// changes. That clock stops in a suspend, so the time of suspends is added. Thread-safe.
class Unslewed_Clock {
 public:
  using Reader = Time (*)();

  Unslewed_Clock(Reader raw, Reader monotonic, Reader boot)
      : raw_(raw), monotonic_(monotonic), boot_(boot), start_(monotonic()) {
    start_ -= raw_();
  }

  Time read() {
    const Time raw = raw_();
    return start_ + raw + suspended();
  }

 private:
  // CLOCK_BOOTTIME less CLOCK_MONOTONIC. They cannot be read at once, so this is the highest lower
  // bound so far, which never falls. A reading that was interrupted is repeated.
  Time suspended() {
    for (;;) {
      const Time before = monotonic_(), boot = boot_(), after = monotonic_();
      Time known = suspended_;
      while (boot - after > known && !suspended_.compare_exchange_weak(known, boot - after)) {
      }
      known = std::max(known, boot - after);
      if (boot - before - known <= 1ms) return known;
    }
  }

  Reader raw_, monotonic_, boot_;
  std::atomic<Time> suspended_{Time::min()};
  Time start_;  // CLOCK_MONOTONIC less CLOCK_MONOTONIC_RAW, at first
};

}  // namespace primgr
