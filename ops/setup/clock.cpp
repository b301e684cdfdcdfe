#include "ops/setup/clock.hpp"

#include <sstream>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

constexpr int highest_slew_rate = 5000;  // ppm, in either direction

// The last one counts. None: it is not set.
std::optional<double> find_slew_rate(const std::string& configuration) {
  std::optional<double> found;
  for (const std::string& line : split(configuration, '\n')) {
    std::istringstream words(line);
    std::string directive;
    double rate = 0;
    if (words >> directive >> rate && directive == "maxslewrate") found = rate;
  }
  return found;
}

}  // namespace

void compare_clock_slew(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  for (const auto& [path, unit] :
       {std::pair("/etc/chrony/chrony.conf", "chrony"), std::pair("/etc/chrony.conf", "chronyd")}) {
    const File_State file = host.file({}, path);
    if (!file.exists) continue;
    // With -p, chronyd prints its configuration with all included files, and exits.
    const Program_Result printed =
        host.run({}, {"chronyd", "-p", "-f", path}, {}, inspection_limit);
    const auto rate = find_slew_rate(printed.succeeded() ? printed.output : file.text.value_or(""));
    if (rate > highest_slew_rate) {
      plan.add(Task{.description = "maxslewrate lets chrony change the clock's rate by more than "
                                   "leases allow. Lower it, and restart chrony.",
                    .file = path,
                    .lines = {"maxslewrate 4000"}});
    } else if (!rate) {
      const bool is_set = plan.add(Action{
          "Limit how fast chrony corrects the clock", {}, Append_Line{path, "maxslewrate 4000"}});
      if (is_set && printed.succeeded() && host.has_systemd) {
        plan.add(Action{"Restart chrony, if it runs", {}, Control_Unit{{"try-restart"}, unit}});
      }
    }
  }
}

}  // namespace primgr::ops
