#include <doctest/doctest.h>

#include <fstream>

#include "base/error.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("units");

TEST_CASE("durations are those of postgresql.conf") {
  const auto read = [](const char* text) { return parse_duration(text, 0s, 1000h); };
  CHECK(read("3") == 3s);
  CHECK(read("3s") == 3s);
  CHECK(read("3 s") == 3s);
  CHECK(read("200ms") == 200ms);
  CHECK(read("1500us") == 1500us);
  CHECK(read("2min") == 120s);
  CHECK(read("1h") == 1h);
  CHECK(read("1d") == 24h);
  CHECK(read("0.5s") == 500ms);
  CHECK(print_duration(1500ms) == "1500ms");
  CHECK(print_duration(60s) == "1min");
}

TEST_CASE("a stall at any moment of the calibration does not change the rate of a counter") {
  // Each call takes 10 us. A calibration makes about 110 calls.
  for (int stalled_call = 1; stalled_call < 130; ++stalled_call) {
    CAPTURE(stalled_call);
    Time now = 1000s;
    int calls = 0;
    const auto reference = [&] { return now += 10us + (++calls == stalled_call ? 13ms : 0ms); };
    const Clock clock = calibrated_clock(
        [&] { return 3 * static_cast<std::uint64_t>(reference().count()); }, reference);
    REQUIRE(clock);
    calls = stalled_call;
    const Time before = clock();
    now += 10s;
    CHECK(std::chrono::abs(clock() - before - 10s) < 500ms);
  }
}

TEST_CASE("a counter that stands still, or cannot be read undisturbed, is no clock") {
  Time now = 1000s;
  const auto reference = [&] { return now += 10us; };
  CHECK_FALSE(calibrated_clock([] { return std::uint64_t{7}; }, reference));
  CHECK_FALSE(calibrated_clock([&] { return static_cast<std::uint64_t>((now += 13ms).count()); },
                               reference));
}

#if defined(__x86_64__)
TEST_CASE("the cycle counter is a clock if the kernel lists it as one") {
  const State_Folder folder;
  const std::string sources = folder.path("available_clocksource");
  std::ofstream(sources) << "hpet acpi_pm \n";
  CHECK(other_clocks(sources.c_str()).size() == 1);
  std::ofstream(sources) << "kvm-clock tsc hpet acpi_pm \n";
  CHECK(other_clocks(sources.c_str()).size() == 2);
  CHECK(other_clocks("/nonexistent").size() == 1);
}
#endif

TEST_CASE("positions in the WAL") {
  CHECK(parse_lsn("16/B374D848") == Lsn{0x16'B374D848});
  CHECK(parse_lsn("0/0") == Lsn{0});
  CHECK(parse_lsn("FFFFFFFF/FFFFFFFF") == ~Lsn{0});
  CHECK(print_lsn(0x16'B374D848) == "16/B374D848");
  for (const char* text : {"", "/", "1", "1/", "/1", "1/2/3", "1/g", "100000000/1", "-1/1", "1/ 1"})
    CHECK_FALSE(parse_lsn(text));
}

TEST_CASE("sizes are those of postgresql.conf") {
  CHECK(parse_size("0") == 0);
  CHECK(parse_size("1024") == 1024);
  CHECK(parse_size("16kB") == 16 << 10);
  CHECK(parse_size("1.5MB") == 3 << 19);
  CHECK(parse_size("2GB") == 2LL << 30);
  CHECK(parse_size("1TB") == 1LL << 40);
  for (const char* text :
       {"", "MB", "16mb", "16 MB", "-1", "1e30", "nan", "inf", "0x10", "16MBB"}) {
    CAPTURE(text);
    CHECK_THROWS_AS(parse_size(text), Input_Error);
  }
}

TEST_CASE("a duration in words") {
  CHECK(describe_duration(-1s) == "0.0 s");
  CHECK(describe_duration(59'940ms) == "59.9 s");
  CHECK(describe_duration(60s) == "1 min 0 s");
  CHECK(describe_duration(192s) == "3 min 12 s");
  CHECK(describe_duration(24h + 61min) == "1 d 1 h");
  CHECK(describe_duration(3h + 4min + 5s) == "3 h 4 min");
}

TEST_SUITE_END();
