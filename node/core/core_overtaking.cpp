// One history: when the rules of node/rules/overtaking.hpp are applied, and to what. The numbers of
// the rules, and the nodes in the examples, are those of that header: n1 is the primary, n2 is
// promoted, and n3 is the other voter, a witness or a standby.

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/core/core_step.hpp"

namespace primgr {

namespace {

// The other voters that can be promoted.
Voter_List other_database_nodes(const Core& core) {
  Voter_List voters = core.nodes_of(core.voters_in(core.scope));
  std::erase_if(voters,
                [&](const Node& node) { return node.id == core.id || node.type == "witness"; });
  return voters;
}

// The nodes that a primary asks before it returns. A witness of another site is among them, because
// it may be the only node there that this one reaches (node/rules/precedence.hpp).
Voter_List nodes_to_look_at(const Core& core) {
  Voter_List nodes = other_database_nodes(core);
  for (const Node& node : core.nodes) {
    if (core.is_elsewhere(node) && !find_node(nodes, node.id)) nodes.push_back(node);
  }
  return nodes;
}

// The most WAL that a standby of that name has flushed.
std::optional<Lsn> flushed_by(const Replication& replication, const std::string& name) {
  std::optional<Lsn> flushed;
  for (const Attached_Standby& standby : replication.standbys) {
    if (standby.state != "logical" && names_equal(standby.name, name)) {
      flushed = std::max(flushed, standby.flushed);
    }
  }
  return flushed;
}

bool reports_promotion(const Core& core, int id, int in_place_of_timeline) {
  const State_Report report = core.members[id].report();
  return !are_two_clusters(report.system, core.voted.last.system) &&
         is_being_promoted({report.state, report.promoting, report.timeline}, in_place_of_timeline);
}

// Rule 1. The end of the quorum does not show the age of its votes, because a voter may have a
// shorter lease than this node.
bool has_recent_quorum(const Core& core, Now now) {
  const Core_Settings& settings = core.settings;
  const Time since =
      now.of_votes() - recent_vote_age(settings.refresh_interval, settings.peer_timeout);
  Votes recent = core.votes();
  std::erase_if(recent, [&](const auto& entry) { return entry.second.sent_at <= since; });
  const Decision decision =
      decide(core.facts, settings.node_name, recent, core.lease(), now.of_votes(), core.required());
  return decision.state == State::primary;
}

// What the Primary that this node has voted for reports of its voters (rule 1).
struct Absence_Report {
  Absentees absentees;
  Time kept_until;  // until when this node's vote is known to have kept it Primary
};

// None: that node has no recent quorum, is of another site, or does not report who is absent.
std::optional<Absence_Report> find_absence_report(const Core& core, Now now) {
  const Primary_Timeline& voted = core.voted.last;
  if (voted.node == core.id) {
    const std::optional<Absentees> own = core.absentees(now);
    return own ? std::optional(Absence_Report{*own, now.time}) : std::nullopt;
  }
  const Known_Node& primary = core.members[voted.node];
  if (!primary.reported || !primary.granted_at) return std::nullopt;
  const auto& [report, asked_at] = *primary.reported;
  if (!report.absentees || are_two_clusters(report.system, voted.system) ||
      report.timeline.value_or(voted.number) != voted.number ||
      !lists::has(core.voters_in(core.scope), voted.node)) {
    return std::nullopt;
  }
  // Both are needed: n3 may grant a vote to an n1 that lacks a quorum, and may see n1 as Primary
  // by the votes of others.
  return Absence_Report{*report.absentees, std::min(asked_at, *primary.granted_at)};
}

// Those of `suspects` that had no regular role during the grace period before this node's last vote
// for a Primary (rule 2), nor since (rule 3). REQUIRES: the database has been queried.
lists::Members overtaken_among(const Core& core, const lists::Members& suspects) {
  if (suspects.empty()) return {};
  std::map<int, Regular_Role> roles;
  for (const auto& [id, member] : core.members.all) {
    if (member.regular_role) roles.emplace(id, *member.regular_role);
  }
  // The record is stored, but the time of the vote is not. Suppose that n3 records n2, and then
  // restarts. Its last vote for n1 may be as late as that restart, so it assumes that moment. An
  // earlier one could let n2 clear itself with a regular role from before its promotion.
  const Time kept_until = core.overtaking.kept_until.value_or(*core.looks.first_over);
  return find_overtaken(suspects, roles, kept_until - grace_period(core.lease()));
}

// The other node whose promotion is under way or has finished, and is not void; 0: there is none.
// It is the node for which rule 6 waits. A node of another site knows itself whether it is void.
int find_valid_promotion(const Core& core) {
  for (const Node& node : other_database_nodes(core)) {
    if (reports_promotion(core, node.id, core.timeline) && !is_recorded_as_overtaken(core, node.id))
      return node.id;
  }
  for (const Node& node : core.nodes) {
    if (core.is_elsewhere(node) && core.members[node.id].report().claim.contends &&
        reports_promotion(core, node.id, core.timeline))
      return node.id;
  }
  return 0;
}

// Rule 6 also for a primary whose quorum is unbroken. Suppose that the postmaster of n1 hangs. Its
// open sessions still answer, so n1 remains Primary, and repmgrd rightly promotes n2. If n3 took
// longer than the grace period to follow, rule 2 would void the only server that admits clients.
bool gives_way(const Core& core) {
  return !core.facts.login_problem.empty() && find_valid_promotion(core);
}

bool is_in_membership(const Core& core, int id) {
  return std::ranges::any_of(core.required(),
                             [&](const Voter_List& list) { return find_node(list, id); });
}

// Rule 3: a recorded node that the Primary no longer reports as absent confirms WAL to it.
//
// That does not hold for a node that has left the membership, because the Primary reports only its
// voters. Suppose that n2 is unregistered on n1, while n3 is a standby of n2, and so still has the
// row that names n2. If n3 cleared n2, it would vote for it.
lists::Members without_confirming_nodes(const Core& core, lists::Members record,
                                        const Absentees& reported) {
  std::erase_if(record, [&](int id) {
    const bool has_left_unnoticed = !is_in_membership(core, id) && find_node(core.nodes, id);
    return !lists::has(reported.absent, id) && !has_left_unnoticed;
  });
  return record;
}

// Rule 2: adds those that the Primary reports as overtaken. A node_id that this voter does not know
// gets no vote anyway.
lists::Members with_reported_nodes(const Core& core, const lists::Members& record,
                                   const Absentees& reported) {
  lists::Members suspects;
  std::ranges::set_union(record, reported.overtaken, std::back_inserter(suspects));
  std::erase_if(suspects, [&](int id) { return !core.members.all.contains(id); });
  return suspects;
}

bool was_asked_since(const Known_Node& member, Time since) {
  return member.poll(Question_Kind::state).asked_at >= since;
}

}  // namespace

// ---- what this node reports ---------------------------------------------------------------------

// After each probe of the database: this node's own regular role as a standby, and for rule 1,
// which standbys confirm WAL to it.
void Core_Step::note_role_and_confirmations(const Facts& before) {
  const Facts& facts = core_.facts;
  if (facts.reachable && facts.in_recovery && facts.notes.promotion_pending != true) {
    const Node* primary = core_.followed();
    if (core_.id)
      core_.members.all[core_.id].regular_role = {facts.asked_at, primary ? primary->id : 0};
  }
  const Replication& read = facts.replication;
  // A probe may repeat the last reading of pg_stat_replication. That would look like standbys that
  // have stopped advancing, so the earlier result stands until the reading is too old.
  const bool is_news = read.standbys_asked_at != before.replication.standbys_asked_at;
  if (!is_news && facts.asked_at - read.standbys_asked_at <= core_.max_peer_age()) return;
  for (const Node& node : core_.nodes) {
    Known_Node& member = core_.members.all[node.id];
    member.confirms = is_news && !facts.in_recovery &&
                      confirms_wal(flushed_by(read, node.name),
                                   flushed_by(before.replication, node.name), read.stored);
    // The time does not restart at zero: n2 may have confirmed just after the previous reading, and
    // been promoted at once.
    if (member.confirms) member.time_unconfirmed = core_.settings.refresh_interval;
  }
}

// Rule 1 counts only the time in which this node was Primary. If n1 is down for a minute, its
// standbys confirm nothing, but it has acknowledged no commit that they could lack.
// REQUIRES: Core::decision is still the previous one.
void Core_Step::count_time_as_primary(const Decision& next) {
  if (!core_.id) return;
  std::optional<Regular_Role>& own = core_.members.all[core_.id].regular_role;
  if (core_.decision.state == State::primary && own) {
    const Time elapsed =
        std::max(std::min(now_.time, core_.decision.until) - own->at, Time::zero());
    for (auto& [id, member] : core_.members.all) {
      member.time_unconfirmed =
          std::min(member.time_unconfirmed + elapsed, grace_period(core_.lease()));
    }
  }
  if (next.state == State::primary) own = {now_.time, core_.id};
}

// Rule 1.
std::optional<Absentees> Core::absentees(Now now) const {
  // A server whose standbys have never been read gives no evidence.
  if (facts.replication.standbys_asked_at == Time()) return {};
  if (state_at(now) != State::primary || !has_recent_quorum(*this, now)) return {};
  Absentees found;
  for (const Node& node : other_database_nodes(*this)) {
    const Known_Node& member = members[node.id];
    if (member.confirms) continue;
    found.absent.push_back(node.id);
    if (member.time_unconfirmed >= grace_period(lease())) found.overtaken.push_back(node.id);
  }
  return found;
}

bool Core::is_promoting() const {
  if (!facts.reachable) return false;
  if (facts.in_recovery) return facts.notes.promotion_pending == true;
  // n2 has just left recovery, and reports Standby until its next decision. If its daemon has
  // started during the promotion, it knows of no regular role either, so n1 would see no promotion
  // at all.
  if (decision.state == State::standby) return true;
  // It was a standby of another node, and has not been Primary since.
  const std::optional<Regular_Role>& own = members[id].regular_role;
  return own && own->primary != id;
}

// ---- as a voter ---------------------------------------------------------------------------------

// Rules 2 and 4. Core_Step::named_for() applies rule 5.
bool Core::is_overtaken(int node_id) const {
  return lists::has(voted.last.overtaken, node_id) || lists::has(overtaking.for_now, node_id);
}

bool is_recorded_as_overtaken(const Core& core, int id) {
  return lists::has(overtaken_among(core, core.voted.last.overtaken), id);
}

bool has_void_promotion(const Core& core, int id) {
  const auto& reported = core.members[id].reported;
  return core.is_overtaken(id) || (reported && reported->first.claim.is_void);
}

// Like the timeline, the record takes effect at once, even if it cannot be stored.
void Core_Step::watch_overtaking() {
  Core::Overtaking& known = core_.overtaking;
  lists::Members& record = core_.voted.last.overtaken;
  const std::optional<Absence_Report> report = find_absence_report(core_, now_);
  if (report) known.kept_until = std::max(known.kept_until, std::optional(report->kept_until));

  // Rule 4: without a report of a Primary, nobody is refused merely for being absent.
  known.for_now = report ? overtaken_among(core_, report->absentees.absent) : lists::Members();

  // Rules 2 and 3. Without such a report, a node leaves the record only by a regular role.
  const lists::Members suspects =
      report
          ? with_reported_nodes(core_, without_confirming_nodes(core_, record, report->absentees),
                                report->absentees)
          : record;
  record = overtaken_among(core_, suspects);
  log_void_promotions();
}

// Most nodes in the record are only down, which is no reason for a warning.
void Core_Step::log_void_promotions() {
  const Primary_Timeline& voted = core_.voted.last;
  lists::Members promoted;
  for (const int id : voted.overtaken) {
    const bool is_logged = lists::has(core_.overtaking.logged, id);
    if (!is_logged && !reports_promotion(core_, id, voted.number)) continue;
    promoted.push_back(id);
    if (is_logged) continue;
    log(Log_Level::warning,
        "the promotion of " + core_.node_of(id).name +
            " is void: another node has been Primary without it, so it may lack acknowledged "
            "commits. It gets no vote. primgr --status shows the next step");
  }
  core_.overtaking.logged = std::move(promoted);
}

// ---- as a primary that returns: rule 6 ----------------------------------------------------------

bool has_unbroken_quorum(const Core& core, Now now) {
  return core.decision.state == State::primary ? now.of_votes() < core.decision.until
                                               : now.time < core.overtaking.continues_until;
}

// Notes since when this node has had a quorum again without being Primary. `by_votes`: its state if
// it did not look first. A node that has just been promoted does not look, so that no failover is
// delayed. Neither does a daemon that has restarted within its leases.
void Core_Step::note_return(const Decision& by_votes) {
  Core::Overtaking& known = core_.overtaking;
  const bool is_unbroken = has_unbroken_quorum(core_, now_);
  const bool returns = by_votes.state == State::primary && core_.settings.asks_for_votes &&
                       core_.settings.promotion_wait > Time::zero() &&
                       ((!is_unbroken && !core_.is_promoting()) || gives_way(core_));
  known.returns_since = returns ? known.returns_since.value_or(now_.time) : std::optional<Time>();
}

// Asks each of nodes_to_look_at() afresh. A request that is under way does not count: n2
// may have answered it as a standby, and been told to promote before n1 returned.
void Core_Step::look_before_return() {
  if (!core_.candidate()) return;
  if (core_.state_at(now_) != State::primary) note_return(decide_by_votes());
  const std::optional<Time>& since = core_.overtaking.returns_since;
  for (const Node& node : since ? nodes_to_look_at(core_) : Voter_List()) {
    Known_Node& member = core_.members.all[node.id];
    if (was_asked_since(member, *since)) continue;
    member.poll(Question_Kind::state).under_way = 0;
    member.poll(Question_Kind::state).asked_at.reset();
  }
}

bool has_to_look(const Core& core) {
  const std::optional<Time>& since = core.overtaking.returns_since;
  return since && core.candidate() &&
         std::ranges::any_of(nodes_to_look_at(core), [&](const Node& node) {
           return !was_asked_since(core.members[node.id], *since);
         });
}

Reason Core_Step::why_return_waits() const {
  const std::optional<Time>& since = core_.overtaking.returns_since;
  if (!since) return {};
  const Time waited = now_.time - *since;
  if (waited >= core_.settings.promotion_wait && !gives_way(core_)) return {};
  if (const int promoted = find_valid_promotion(core_)) {
    return {Cause::awaits_promotion, core_.node_of(promoted).name};
  }
  if (waited >= core_.settings.peer_timeout) return {};
  // A node in the record is awaited too. n2 may have rejoined while n1 was down, and then have been
  // promoted: only its answer shows the regular role that clears it.
  for (const Node& node : nodes_to_look_at(core_)) {
    const Known_Node& member = core_.members[node.id];
    if (std::max(member.something_answered, member.silent) >= since) continue;
    return {"it is asking " + node.name + " whether it has been promoted", Cause::awaited};
  }
  return {};
}

}  // namespace primgr
