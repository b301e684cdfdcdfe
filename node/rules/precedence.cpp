#include "node/rules/precedence.hpp"

namespace primgr {

namespace {

bool is_about(int stored_timeline, int timeline) {
  return stored_timeline != 0 && (timeline == 0 || timeline == stored_timeline);
}

bool is_superseded(const Standing& standing, int timeline) {
  return standing.newer_timeline > timeline;
}

bool waits_for_other_site(const Standing& standing, int timeline, const Rival_Evidence& evidence) {
  return evidence.elsewhere.node != 0 && !has_served(standing, timeline);
}

}  // namespace

bool has_served(const Standing& standing, int timeline) {
  return is_about(standing.served_timeline, timeline);
}

bool is_void(const Standing& standing, int timeline) {
  return is_about(standing.void_timeline, timeline);
}

Standing without_claim(Standing standing) {
  standing.served_timeline = 0;
  standing.is_preferred = false;
  return standing;
}

Standing with_evidence(Standing standing, int timeline, const Rival_Evidence& evidence,
                       const Lease& lease) {
  const auto& [newest, elsewhere] = evidence;
  const bool sees_newer = timeline != 0 && newest.timeline > timeline;
  if (sees_newer && newest.is_confirmed && newest.timeline > standing.newer_timeline) {
    standing.newer_timeline = newest.timeline;
    standing.yields_to_node = newest.node;
  }
  if (timeline != 0) standing.awaited_timeline = 0;
  if (is_superseded(standing, timeline) || is_void(standing, timeline)) return standing;
  if (sees_newer) {
    standing.awaited_timeline = newest.timeline;
    standing.yields_to_node = newest.node;
  } else if (standing.awaited_timeline == 0 && waits_for_other_site(standing, timeline, evidence)) {
    standing.yields_to_node = elsewhere.node;
    if (elsewhere.since && elsewhere.seen_at - *elsewhere.since >= time_until_void(lease))
      standing.void_timeline = timeline;
  }
  return standing;
}

Cause find_precedence(const Standing& standing, int timeline, const Rival_Evidence& evidence) {
  if (is_superseded(standing, timeline) || awaits_server(standing, timeline))
    return Cause::superseded;
  if (is_void(standing, timeline)) return Cause::void_promotion;
  return waits_for_other_site(standing, timeline, evidence) ? Cause::other_site : Cause::none;
}

bool awaits_server(const Standing& standing, int timeline) {
  return standing.awaited_timeline > timeline;
}

}  // namespace primgr
