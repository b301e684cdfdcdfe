#include "node/rules/overtaking.hpp"

namespace primgr {

lists::Members find_overtaken(const lists::Members& suspects,
                              const std::map<int, Followed>& followed, Time since) {
  const auto is_recent = [&](int id) {
    const auto found = followed.find(id);
    return found != followed.end() && found->second.at > since;
  };
  lists::Members overtaken = suspects;
  std::erase_if(overtaken, [&](int id) {
    if (!is_recent(id)) return false;
    const int primary = followed.at(id).primary;
    return !lists::has(suspects, primary) || is_recent(primary);
  });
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
