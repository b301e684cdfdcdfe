// The clock of the leases, and its times in the state file.

#include "base/unslewed_clock.hpp"

#include <doctest/doctest.h>

#include <utility>

#include "daemon/state/grant_file.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("clock");

namespace {

struct Kernel_Clocks {
  Time raw = 100s, monotonic = 107s, suspended = 30s;
  Time stall{};  // passes once, after CLOCK_BOOTTIME was read

  void pass(Time time, int percent_too_fast = 0) {
    raw += time;
    monotonic += time + time * percent_too_fast / 100;
  }
};

Kernel_Clocks kernel;

Unslewed_Clock make_clock() {
  kernel = {};
  return {[] { return kernel.raw; }, [] { return kernel.monotonic; },
          [] {
            const Time boot = kernel.monotonic + kernel.suspended;
            kernel.pass(std::exchange(kernel.stall, {}));
            return boot;
          }};
}

}  // namespace

TEST_CASE("the clock of the leases ignores a slew of 5 %, and counts a suspend") {
  Unslewed_Clock clock = make_clock();
  CHECK(clock.read() == 137s);
  kernel.pass(10s, -5);
  CHECK(clock.read() == 147s);
  kernel.pass(10s, 5);
  CHECK(clock.read() == 157s);
  kernel.suspended += 60s;
  CHECK(clock.read() == 217s);
}

TEST_CASE("a stall between the kernel's clocks hides no part of a suspend") {
  Unslewed_Clock clock = make_clock();
  const Time before = clock.read();
  kernel.suspended += 60s;
  kernel.stall = 2s;
  CHECK(clock.read() >= before + 60s);
}

TEST_CASE("a stored promise outlasts the real one on a kernel clock that runs 5 % fast") {
  const Grant stored = on_kernel_clock({"n1", 104s, "token"}, 100s, 500s);
  CHECK(stored.until >= 500s + 4200ms);
  CHECK(stored.until <= 500s + 4300ms);
  CHECK(stored.kept_until == 0s);
  CHECK(on_kernel_clock({"n1", 99s}, 100s, 500s).until == 499s);
}

TEST_SUITE_END();
