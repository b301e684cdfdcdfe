#include "node/rules/overtaking.hpp"

#include <algorithm>

namespace primgr {

lists::Members find_overtaken(const lists::Members& suspects,
                              const std::map<int, Followed>& followed, Time since) {
  lists::Members overtaken = suspects;
  const auto is_cleared = [&](int id) {
    const auto found = followed.find(id);
    if (found == followed.end() || found->second.at <= since) return false;
    return found->second.primary == id || !lists::has(overtaken, found->second.primary);
  };
  // A node that is cleared may clear those that have followed it.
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
