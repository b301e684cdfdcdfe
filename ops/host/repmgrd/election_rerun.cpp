#include "ops/host/repmgrd/election_rerun.hpp"

#include <algorithm>
#include <filesystem>
#include <thread>

#include "ops/host/inspection/logins.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"

namespace primgr::ops {

int count_repmgrd_descriptors() {
  int count = 0;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    const std::string name = std::filesystem::read_symlink(entry, error).filename();
    if (name.starts_with("repmgr_command.")) ++count;
  }
  return count;
}

void prolong_failure(const std::function<bool()>& still_fails) {
  for (int left = count_repmgrd_descriptors() - 1; left > 0 && still_fails(); --left)
    std::this_thread::sleep_for(1s);
}

void prolong_veto(const Host& host, const std::function<bool()>& is_vetoed) {
  constexpr Time longest_prolongation = 24h;
  const Login own = login_by(host, host.repmgr.conf.conninfo);
  const Time stood =
      read_repmgrd_state(host, own).value_or(Repmgrd_State()).time_without_upstream() -
      read_times(host.repmgr.conf.settings).shortest_fault();
  // The first vetoes return at once: they are logged, and they notify the siblings.
  if (stood < 10s) return;
  const auto has_writer = [&] {
    // The operator may overrule the veto by promoting this very node.
    if (const auto self = read_repmgrd_state(host, own); self && self->writes()) return true;
    return std::ranges::any_of(read_repmgrd_states(host, read_other_nodes(host, own)),
                               &Repmgrd_State::writes);
  };
  const Time end = boottime() + std::min(stood, longest_prolongation);
  while (boottime() < end && !has_writer() && is_vetoed()) std::this_thread::sleep_for(1s);
}

}  // namespace primgr::ops
