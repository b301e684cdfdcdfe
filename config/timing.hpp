// The two timings that have a name. doc/loadbalancer.md compares them.

#pragma once

#include <string>

#include "node/rules/model.hpp"

namespace primgr {

// The other one is default_timing, which is called fast.
inline constexpr Timing tolerant_timing{{14s, 7s}, 1s};

bool is_same_timing(const Timing& one, const Timing& other);

// The value of --timing. Throws Input_Error.
Timing parse_timing_name(const std::string& name);

// Empty: it has no name.
std::string timing_name(const Timing& timing);

// "the tolerant timing", "the fast timing", or "a timing of its own (vote_lease = 9s, …)".
std::string describe_timing(const Timing& timing);

}  // namespace primgr
