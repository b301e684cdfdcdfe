// The timing with which a campaign plays a seed.

#pragma once

#include <bit>
#include <cstdint>
#include <cstdlib>
#include <string>

// The argument of `lab up --timing`: LAB_TIMING, if that is set. The campaigns choose other things
// by the lowest bits of the seed, and the parity of all bits combines each of those with both
// timings.
inline std::string draw_timing(std::uint64_t seed) {
  const char* const wanted = std::getenv("LAB_TIMING");
  if (wanted != nullptr && *wanted != '\0') return wanted;
  return std::popcount(seed) % 2 == 1 ? "tolerant" : "fast";
}
