// Precedence: when the rules of node/rules/precedence.hpp are applied, and to what. The numbers of
// the rules are those of that header.

#include <algorithm>
#include <tuple>

#include "base/format.hpp"
#include "node/core/core_step.hpp"

namespace primgr {

namespace {

bool is_declared_lost(const Core& core, int id) {
  return std::ranges::any_of(core.lost.voters,
                             [&](const Lost_Voter& lost) { return lost.node.id == id; });
}

// The last report of a node in repmgr.nodes. Null if there is none, or if it is no evidence: the
// node is of another cluster, or the operator has given up its commits with --lost.
const std::pair<State_Report, Time>* find_evidence(const Core& core, const Node& node) {
  const auto& reported = core.members[node.id].reported;
  if (node.id == core.id || !reported || is_declared_lost(core, node.id)) return nullptr;
  return are_two_clusters(reported->first.system, core.voted.last.system) ? nullptr : &*reported;
}

// Rule 1: what that node claims. A report from before --forget-timeline confirms nothing, because
// the operator may have stopped that server since.
Rival_Evidence::Served find_claim(const Core& core, const Node& node) {
  const Standing& standing = core.voted.last.standing;
  // The host of a server that is down may be rebooting, which does not end its claim.
  if (node.id == standing.yields_to_node && !core.members[node.id].report().detailed)
    return {.node = node.id, .timeline = standing.is_preferred ? 0 : standing.awaited_timeline};
  const auto* reported = find_evidence(core, node);
  if (!reported) return {};
  const auto& [report, asked_at] = *reported;
  // A daemon that has just started is Down until its first decision, even if its server runs.
  const bool is_down = report.state == State::down && !report.timeline;
  if (is_down && standing.is_preferred) return {};
  const int timeline = report.claim.served_timeline;
  return {.node = node.id,
          .timeline = timeline,
          .is_confirmed = report.timeline == timeline && asked_at >= core.precedence.forgot_at};
}

Rival_Evidence::Served find_newest_timeline(const Core& core) {
  Rival_Evidence::Served newest;
  for (const Node& node : core.nodes) {
    const Rival_Evidence::Served claim = find_claim(core, node);
    const bool is_stronger = std::tie(claim.timeline, claim.is_confirmed) >
                             std::tie(newest.timeline, newest.is_confirmed);
    if (is_stronger && !is_recorded_as_overtaken(core, node.id)) newest = claim;
  }
  return newest;
}

// Rule 2. A sighting outlives one lost reply, or a restart of the daemon that reported it.
Rival_Evidence::Sighting find_primary_elsewhere(const Core& core, Time now) {
  Rival_Evidence::Sighting found = core.precedence.evidence.elsewhere;
  const auto denies = [&](int id) {
    const auto& reported = core.members[id].reported;
    return reported && reported->first.claim.holder_node != id;
  };
  if (now - found.seen_at > core.max_peer_age() || denies(found.node)) found.node = 0;
  for (const Node& node : core.nodes) {
    const auto* reported = find_evidence(core, node);
    const int holder = reported ? reported->first.claim.holder_node : 0;
    if (holder == 0 || holder == core.id || denies(holder)) continue;
    // A Primary that was registered after this node stopped replicating has no row here.
    const Node* row = find_node(core.nodes, holder);
    if (!core.is_elsewhere(row ? *row : node)) continue;
    if (found.node == 0 || reported->second > found.seen_at)
      found = {.node = holder, .seen_at = reported->second, .since = found.since};
  }
  return found.node == 0 ? Rival_Evidence::Sighting() : found;
}

// Rule 3. REQUIRES: the evidence is up to date.
bool sees_successor(const Core& core) {
  const Time down_since = core.precedence.down_since;
  const Rival_Evidence::Sighting& elsewhere = core.precedence.evidence.elsewhere;
  if (elsewhere.node != 0 && elsewhere.seen_at >= down_since) return true;
  return std::ranges::any_of(core.watched(), [&](const Node& node) {
    const auto* reported = find_evidence(core, node);
    return reported && reported->first.state == State::primary && reported->second >= down_since;
  });
}

// --once has no earlier reports, so it waits for the first ones. A silent node of its own site is
// common, and gets less time than a distant site needs.
const Node* find_unanswered_node(const Core& core, Time now) {
  const bool is_patient = now < *core.looks.first_over + core.settings.peer_timeout / 4;
  const auto found = std::ranges::find_if(core.nodes, [&](const Node& node) {
    return node.id != core.id && !core.members[node.id].poll(Question_Kind::state).answered &&
           (is_patient || core.is_elsewhere(node));
  });
  return found == core.nodes.end() ? nullptr : &*found;
}

}  // namespace

// ---- what this node reports ---------------------------------------------------------------------

Claim Core::claim(Now now) const {
  const Standing& standing = voted.last.standing;
  Claim claim;
  const bool is_standby = facts.reachable && facts.in_recovery;
  if (!is_standby && has_served(standing, timeline))
    claim.served_timeline = standing.served_timeline;
  claim.contends = candidate() && claim.served_timeline == 0 &&
                   find_precedence(standing, timeline, {}) == Cause::none;
  claim.is_void = is_void(standing, timeline);
  const int bound_to = id_of(promise.bound_to(now.time));
  const auto& reported = members[bound_to].reported;
  if (state_at(now) == State::primary) {
    claim.holder_node = id;
  } else if (bound_to != id && reported && reported->first.claim.holder_node == bound_to) {
    claim.holder_node = bound_to;
  }
  return claim;
}

// ---- as a candidate -----------------------------------------------------------------------------

// Updates the evidence and the standing before a decision. A standby collects evidence too, so that
// one lost reply at the moment of its promotion hides no Primary.
void Core_Step::watch_precedence() {
  Standing& standing = core_.voted.last.standing;
  Rival_Evidence& evidence = core_.precedence.evidence;
  // A standby has no history of its own, and its next promotion may reuse a timeline's number.
  if (core_.facts.reachable && core_.facts.in_recovery) standing = {};
  if (is_declared_lost(core_, standing.yields_to_node))
    standing = {.served_timeline = standing.served_timeline};
  Time& down_since = core_.precedence.down_since;
  if (!core_.facts.reachable) down_since = std::min(down_since, now_.time);
  if (has_unbroken_quorum(core_, now_)) {
    evidence = {};
    return;
  }
  evidence = {find_newest_timeline(core_), find_primary_elsewhere(core_, now_.time)};
  if (standing != without_claim(standing) && sees_successor(core_))
    standing = without_claim(standing);
  if (!core_.candidate()) return evidence.elsewhere.since.reset();
  if (evidence.elsewhere.node != 0 && !evidence.elsewhere.since) {
    evidence.elsewhere.since = now_.time;
    // In a switchover, that node has stopped since its last report.
    if (find_node(core_.nodes, evidence.elsewhere.node)) ask_state_soon(evidence.elsewhere.node);
  }
  standing = with_evidence(standing, core_.timeline, evidence, core_.lease());
}

void Core_Step::note_service(const Decision& next) {
  Standing& standing = core_.voted.last.standing;
  if (next.state == State::primary) {
    standing = {.served_timeline = core_.timeline != 0 ? core_.timeline : standing.served_timeline,
                .has_quorum = true};
    core_.precedence.down_since = Time::max();
  } else if (now_.time >= core_.overtaking.continues_until) {
    standing.has_quorum = false;
  }
}

void Core_Step::prefer_this_node() {
  core_.voted.last.standing.is_preferred = true;
  core_.precedence.forgot_at = now_.time;
  // The last reports may still show the Primary that the operator has just stopped.
  core_.precedence.down_since = now_.time;
  core_.precedence.evidence.elsewhere.since.reset();
}

Reason Core_Step::why_it_yields() const {
  const Standing& standing = core_.voted.last.standing;
  const Cause cause = find_precedence(standing, core_.timeline, core_.precedence.evidence);
  if (cause != Cause::none) {
    const std::string other = core_.node_of(standing.yields_to_node).name;
    if (!awaits_server(standing, core_.timeline)) return {cause, other};
    return {formatted("it has a quorum, but waits for the server of {}, which has been the primary "
                      "on a newer timeline, and may have commits that this one lacks",
                      other),
            cause};
  }
  if (core_.settings.asks_for_votes) return {};
  const Node* awaited = find_unanswered_node(core_, now_.time);
  if (!awaited) return {};
  return {"it is asking " + awaited->name + " whether another node is the primary", Cause::awaited};
}

}  // namespace primgr
