#include "config/timing.hpp"

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/time.hpp"

namespace primgr {

bool is_same_timing(const Timing& one, const Timing& other) {
  return one.vote_lease == other.vote_lease && one.check_delay == other.check_delay &&
         one.switchover_delay == other.switchover_delay;
}

Timing parse_timing_name(const std::string& name) {
  if (name == "tolerant") return tolerant_timing;
  if (name == "fast") return default_timing;
  throw Input_Error("\"" + name + "\" is not tolerant or fast");
}

std::string timing_name(const Timing& timing) {
  if (is_same_timing(timing, tolerant_timing)) return "tolerant";
  return is_same_timing(timing, default_timing) ? "fast" : "";
}

std::string describe_timing(const Timing& timing) {
  if (const std::string name = timing_name(timing); !name.empty()) return "the " + name + " timing";
  return formatted("a timing of its own (vote_lease = {}, check_delay = {}, switchover_delay = {})",
                   print_duration(timing.vote_lease), print_duration(timing.check_delay),
                   print_duration(timing.switchover_delay));
}

}  // namespace primgr
