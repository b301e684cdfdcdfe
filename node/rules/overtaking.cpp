#include "node/rules/overtaking.hpp"

#include <algorithm>

namespace primgr {

lists::Members find_overtaken(const lists::Members& suspects,
                              const std::map<int, Regular_Role>& roles, Time since) {
  lists::Members overtaken = suspects;
  const auto is_cleared = [&](int id) {
    const auto found = roles.find(id);
    if (found == roles.end() || found->second.at <= since) return false;
    return found->second.primary == id || !lists::has(overtaken, found->second.primary);
  };
  // One pass is not enough. If n3 is a standby of n2 and both are suspects, n3 is cleared only
  // after n2 has been.
  for (;;) {
    const auto cleared = std::ranges::find_if(overtaken, is_cleared);
    if (cleared == overtaken.end()) break;
    overtaken.erase(cleared);
  }
  return overtaken;
}

bool is_being_promoted(const Reported_Server& server, int own_timeline) {
  if (server.state == State::down) return false;
  if (server.state == State::standby || !server.timeline || own_timeline == 0) {
    return server.promoting;
  }
  return *server.timeline > own_timeline || (server.promoting && *server.timeline == own_timeline);
}

}  // namespace primgr
