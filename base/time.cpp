#include "base/time.hpp"

#if defined(__x86_64__)
#include <x86intrin.h>
#endif

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <fstream>
#include <iterator>
#include <string_view>
#include <utility>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "base/unslewed_clock.hpp"

namespace primgr {

namespace {

// From short to long.
struct Time_Unit {
  std::string_view name;
  Time length;
};
constexpr Time_Unit time_units[] = {{"us", 1us},   {"ms", 1ms}, {"s", 1s},
                                    {"min", 1min}, {"h", 1h},   {"d", 24h}};

Time read_clock(clockid_t clock) {
  timespec now{};
  clock_gettime(clock, &now);
  return std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec);
}

}  // namespace

Time boottime() {
  static Unslewed_Clock clock([] { return read_clock(CLOCK_MONOTONIC_RAW); },
                              [] { return read_clock(CLOCK_MONOTONIC); }, kernel_boottime);
  return clock.read();
}

Time kernel_boottime() {
  return read_clock(CLOCK_BOOTTIME);
}

Clock calibrated_clock(std::function<std::uint64_t()> counter, const Clock& reference) {
  // The thread may be stalled between any two calls. So each value of the counter is read between
  // two readings of the reference, and their distance bounds the error.
  struct Sample {
    Time before;
    std::uint64_t count;
    Time after;
  };
  const auto sample = [&] { return Sample{reference(), counter(), reference()}; };
  constexpr int max_attempts = 100;
  for (int attempt = 0; attempt < max_attempts; ++attempt) {
    const Sample first = sample();
    while (reference() < first.after + 1ms) {
    }
    const Sample last = sample();
    const Time shortest = last.before - first.after, longest = last.after - first.before;
    // An error of a few percent is acceptable: see Stop_Detector.
    if (longest - shortest > shortest / 20 || last.count <= first.count) continue;
    const double tick = static_cast<double>((shortest + longest).count()) / 2 /
                        static_cast<double>(last.count - first.count);
    return [counter = std::move(counter), start = first.count, tick] {
      return Time(std::llround(static_cast<double>(counter() - start) * tick));
    };
  }
  return nullptr;
}

std::vector<Clock> other_clocks([[maybe_unused]] const char* sources) {
  std::vector<Clock> clocks = {[] { return read_clock(CLOCK_REALTIME); }};
#if defined(__x86_64__)
  std::string names;
  std::getline(std::ifstream(sources), names);
  if ((" " + names + " ").find(" tsc ") == names.npos) return clocks;
  if (auto counter = calibrated_clock([] { return __rdtsc(); }, boottime)) {
    clocks.push_back(std::move(counter));
  }
#endif
  return clocks;
}

std::string print_time(Time ago) {
  const std::chrono::sys_time<Time> then(read_clock(CLOCK_REALTIME) - ago);
  return formatted("{:%FT%T}Z", std::chrono::floor<std::chrono::milliseconds>(then));
}

Time parse_duration(const std::string& text, Time low, Time high) {
  std::string_view rest = text;
  const auto number = take_number(rest);
  rest.remove_prefix(std::min(rest.find_first_not_of(' '), rest.size()));
  if (rest.empty()) rest = "s";
  const auto* unit = std::ranges::find(time_units, rest, &Time_Unit::name);
  if (!number || unit == std::end(time_units)) {
    throw Input_Error("\"" + text + "\" is not a duration such as 200ms, 3s or 1min");
  }
  const double length = *number * static_cast<double>(unit->length.count());
  if (length < static_cast<double>(low.count()) || length > static_cast<double>(high.count())) {
    throw Input_Error(formatted("\"{}\" is not between {} and {}", text, print_duration(low),
                                print_duration(high)));
  }
  return Time(std::llround(length));
}

std::string print_duration(Time duration) {
  if (duration == 0ns) return "0s";
  const Time_Unit* unit = &time_units[0];
  for (const Time_Unit& u : time_units) {
    if (duration % u.length == 0ns) unit = &u;
  }
  return std::to_string(duration / unit->length) + std::string(unit->name);
}

std::string describe_duration(Time duration) {
  if (duration < 1min) {
    return formatted("{:.1f} s",
                     std::chrono::duration<double>(std::max(duration, Time::zero())).count());
  }
  const Time_Unit* unit = std::end(time_units) - 1;
  while (duration < unit->length) --unit;
  const auto part = [](Time time, const Time_Unit& in) {
    return std::to_string(time / in.length) + " " + std::string(in.name);
  };
  return part(duration, *unit) + " " + part(duration % unit->length, unit[-1]);
}

std::string describe_interval(Time interval) {
  if (interval >= 1s) return describe_duration(interval);
  return std::to_string(std::chrono::round<std::chrono::milliseconds>(interval).count()) + " ms";
}

std::string print_milliseconds(Time time) {
  return std::to_string(time / 1ms);
}

}  // namespace primgr
