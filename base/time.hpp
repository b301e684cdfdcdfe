// Clocks and durations: how they are read, parsed and printed. All functions are thread-safe.

#pragma once

#include <time.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace primgr {

using namespace std::chrono_literals;

// A time by boottime(), or a duration. This clock does not jump, and it counts the time while
// the machine is suspended. Times of different hosts are never compared.
using Time = std::chrono::nanoseconds;
using Clock = std::function<Time()>;

// A time limit for something that runs in real time (not simulated).
using Deadline = std::chrono::steady_clock::time_point;

// CLOCK_BOOTTIME without the corrections that a time service has made since this process first read
// it. These can change the rate of that clock by several percent, and leases allow for 1 %.
Time boottime();

// CLOCK_BOOTTIME itself, for times that another process reads.
Time kernel_boottime();

// A clock that reads `counter`, whose rate is measured against `reference` to within 5 %. That
// takes a millisecond, and is repeated if the thread was stalled at a moment that matters. Empty if
// the counter stands still, or if 100 measurements were all disturbed.
Clock calibrated_clock(std::function<std::uint64_t()> counter, const Clock& reference);

// Clocks for Stop_Detector, to compare CLOCK_BOOTTIME with. While a hypervisor has stopped this
// machine, that clock stops too. The wall clock is corrected afterwards (by NTP or the hypervisor),
// and the cycle counter of x86 goes on, so a pause shows in these. Takes a millisecond, to
// calibrate the cycle counter. That is only used if the kernel lists it in the file `sources`: it
// leaves out a counter that is unstable, which would show pauses that there were not.
std::vector<Clock> other_clocks(
    const char* sources = "/sys/devices/system/clocksource/clocksource0/available_clocksource");

// The time of the wall clock, `ago` before now. In UTC, as in RFC 3339: "2026-01-31T12:00:00.000Z".
std::string print_time(Time ago = {});

// A duration as in postgresql.conf: a number and one of the units us, ms, s, min, h, d; a number
// without a unit is in seconds. Throws Input_Error if the text is not a duration, or not from `low`
// to `high`.
Time parse_duration(const std::string& text, Time low, Time high);

// "200ms": in the largest unit that gives a whole number. parse_duration() reads it back.
std::string print_duration(Time duration);

// For people to read, in at most two units: "0.4 s", "3 min 12 s", "2 d 5 h".
std::string describe_duration(Time duration);

// The same, but in milliseconds below a second: "150 ms".
std::string describe_interval(Time interval);

// In whole milliseconds, without a unit.
std::string print_milliseconds(Time time);

}  // namespace primgr
