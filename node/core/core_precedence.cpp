// Precedence: when the rules of node/rules/precedence.hpp are applied, and to what. The numbers of
// the rules are those of that header.

#include <algorithm>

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

// Rule 1. A report from before --forget-timeline confirms nothing, because the operator may have
// stopped that server since.
Rival_Evidence::Served find_newest_timeline(const Core& core) {
  Rival_Evidence::Served newest;
  for (const Node& node : core.nodes) {
    const auto* reported = find_evidence(core, node);
    if (!reported) continue;
    const auto& [report, asked_at] = *reported;
    const int served = report.claim.served;
    if (served <= newest.timeline || is_recorded_as_overtaken(core, node.id)) continue;
    newest = {node.id, served, report.timeline == served && asked_at > core.precedence.forgot_at};
  }
  return newest;
}

// Rule 2. A sighting outlives one lost reply, or a restart of the daemon that reported it.
Rival_Evidence::Sighting find_primary_elsewhere(const Core& core, Time now) {
  Rival_Evidence::Sighting found = core.precedence.evidence.elsewhere;
  const auto denies = [&](int id) {
    const auto& reported = core.members[id].reported;
    return reported && reported->first.claim.holder != id;
  };
  if (now - found.seen_at > core.max_peer_age() || denies(found.node)) found.node = 0;
  for (const Node& node : core.nodes) {
    const auto* reported = find_evidence(core, node);
    const int holder = reported ? reported->first.claim.holder : 0;
    if (holder == 0 || holder == core.id || denies(holder)) continue;
    // A Primary that was registered after this node stopped replicating has no row here.
    const Node* row = find_node(core.nodes, holder);
    if (!core.is_elsewhere(row ? *row : node)) continue;
    if (found.node == 0 || reported->second > found.seen_at)
      found = {holder, reported->second, found.since};
  }
  return found.node == 0 ? Rival_Evidence::Sighting() : found;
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
  // After a power cut in both sites, the newer primary may need longer for its crash recovery.
  const bool is_starting = !looks.first_over || facts.problem.cause() == Cause::starting;
  const bool runs = facts.reachable ? !facts.in_recovery : is_starting;
  if (runs && has_served(standing, timeline)) claim.served = standing.served;
  claim.contends = candidate() && claim.served == 0 && state_at(now) != State::primary &&
                   find_precedence(standing, timeline, {}) == Cause::none;
  claim.is_void = is_void(standing, timeline);
  const int bound_to = id_of(promise.bound_to(now.time));
  const auto& reported = members[bound_to].reported;
  if (state_at(now) == State::primary) {
    claim.holder = id;
  } else if (bound_to != id && reported && reported->first.claim.holder == bound_to) {
    claim.holder = bound_to;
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
  if (is_declared_lost(core_, standing.yields_to)) standing = {.served = standing.served};
  if (has_unbroken_quorum(core_, now_)) {
    evidence = {};
    return;
  }
  evidence = {find_newest_timeline(core_), find_primary_elsewhere(core_, now_.time)};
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
  if (next.state == State::primary)
    standing = {.served = core_.timeline != 0 ? core_.timeline : standing.served};
}

Reason Core_Step::why_it_yields() const {
  const Standing& standing = core_.voted.last.standing;
  const Cause cause = find_precedence(standing, core_.timeline, core_.precedence.evidence);
  if (cause != Cause::none) return {cause, core_.node_of(standing.yields_to).name};
  if (core_.settings.asks_for_votes) return {};
  const Node* awaited = find_unanswered_node(core_, now_.time);
  if (!awaited) return {};
  return {"it is asking " + awaited->name + " whether another node is the primary", Cause::awaited};
}

}  // namespace primgr
