#include "node/rules/precedence.hpp"

namespace primgr {

namespace {

bool is_about(int stored_timeline, int timeline) {
  return stored_timeline != 0 && (timeline == 0 || timeline == stored_timeline);
}

bool is_superseded(const Standing& standing, int timeline) {
  return standing.newer > timeline;
}

bool sees_newer_timeline(int timeline, const Rival_Evidence& evidence) {
  return timeline != 0 && evidence.newest.timeline > timeline;
}

bool waits_for_other_site(const Standing& standing, int timeline, const Rival_Evidence& evidence) {
  return evidence.elsewhere.node != 0 && !has_served(standing, timeline);
}

}  // namespace

bool has_served(const Standing& standing, int timeline) {
  return is_about(standing.served, timeline);
}

bool is_void(const Standing& standing, int timeline) {
  return is_about(standing.voided, timeline);
}

Standing with_evidence(Standing standing, int timeline, const Rival_Evidence& evidence,
                       const Lease& lease) {
  const auto& [newest, elsewhere] = evidence;
  const bool sees_newer = sees_newer_timeline(timeline, evidence);
  if (sees_newer && newest.is_confirmed && newest.timeline > standing.newer) {
    standing.newer = newest.timeline;
    standing.yields_to = newest.node;
  }
  if (is_superseded(standing, timeline) || is_void(standing, timeline)) return standing;
  if (sees_newer) {
    standing.yields_to = newest.node;
  } else if (waits_for_other_site(standing, timeline, evidence)) {
    standing.yields_to = elsewhere.node;
    if (elsewhere.since && elsewhere.seen_at - *elsewhere.since >= time_until_void(lease))
      standing.voided = timeline;
  }
  return standing;
}

Cause find_precedence(const Standing& standing, int timeline, const Rival_Evidence& evidence) {
  if (is_superseded(standing, timeline)) return Cause::superseded;
  if (is_void(standing, timeline)) return Cause::void_promotion;
  if (sees_newer_timeline(timeline, evidence)) return Cause::superseded;
  return waits_for_other_site(standing, timeline, evidence) ? Cause::other_site : Cause::none;
}

}  // namespace primgr
