// One history: when the rules of node/rules/overtaking.hpp are applied, and to what.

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

// The report of the Primary that this node has voted for, and until when this node is known to have
// kept it in that state. None: it is not Primary, is of another site, or runs an older version.
std::optional<std::pair<Absentees, Time>> find_evidence(const Core& core, Now now) {
  const Primary_Timeline& voted = core.voted.last;
  if (voted.node == core.id) {
    const std::optional<Absentees> own = core.absentees(now);
    return own ? std::optional(std::pair(*own, now.time)) : std::nullopt;
  }
  const Known_Node& primary = core.members[voted.node];
  if (!primary.reported || !primary.granted_at) return std::nullopt;
  const auto& [report, asked_at] = *primary.reported;
  if (!report.absentees || are_two_clusters(report.system, voted.system) ||
      report.timeline.value_or(voted.number) != voted.number ||
      !lists::has(core.voters_in(core.scope), voted.node)) {
    return std::nullopt;
  }
  return std::pair(*report.absentees, std::min(asked_at, *primary.granted_at));
}

// find_overtaken() by the latest reports. REQUIRES: the database has been queried.
lists::Members overtaken_among(const Core& core, const lists::Members& suspects) {
  if (suspects.empty()) return {};
  std::map<int, Followed> followed;
  for (const auto& [id, member] : core.members.all) {
    if (member.followed) followed.emplace(id, *member.followed);
  }
  // An earlier process has voted until this one started, at the latest.
  const Time kept_until = core.overtaking.kept_until.value_or(*core.looks.first_over);
  return find_overtaken(suspects, followed, kept_until - grace_period(core.lease()));
}

// The other voter whose promotion is under way or has finished, and is not void; 0: there is none.
int find_valid_promotion(const Core& core) {
  const lists::Members overtaken = overtaken_among(core, core.voted.last.overtaken);
  for (const Node& node : other_database_nodes(core)) {
    if (reports_promotion(core, node.id, core.timeline) && !lists::has(overtaken, node.id))
      return node.id;
  }
  return 0;
}

// A server whose postmaster hangs or shuts down still answers in open sessions. repmgrd is right to
// replace it, so it must not overtake that promotion, however long the voters take to follow.
bool gives_way(const Core& core) {
  return !core.facts.login_problem.empty() && find_valid_promotion(core);
}

bool is_in_membership(const Core& core, int id) {
  return std::ranges::any_of(core.required(),
                             [&](const Voter_List& list) { return find_node(list, id); });
}

bool was_asked_since(const Known_Node& member, Time since) {
  return member.poll(Question_Kind::state).asked_at >= since;
}

}  // namespace

// ---- what this node reports ---------------------------------------------------------------------

void Core_Step::note_following(const Facts& before) {
  const Facts& facts = core_.facts;
  if (facts.reachable && facts.in_recovery && facts.notes.promotion_pending != true) {
    const Node* primary = core_.followed();
    if (core_.id)
      core_.members.all[core_.id].followed = {facts.asked_at, primary ? primary->id : 0};
  }
  const Replication& read = facts.replication;
  const bool is_news = read.standbys_asked_at != before.replication.standbys_asked_at;
  if (!is_news && facts.asked_at - read.standbys_asked_at <= core_.max_peer_age()) return;
  for (const Node& node : core_.nodes) {
    Known_Node& member = core_.members.all[node.id];
    member.confirms = is_news && !facts.in_recovery &&
                      confirms_wal(flushed_by(read, node.name),
                                   flushed_by(before.replication, node.name), read.stored);
    // The confirmation may be as old as the previous reading.
    if (member.confirms) member.unconfirmed = core_.settings.refresh_interval;
  }
}

// REQUIRES: Core::decision is still the previous one.
void Core_Step::count_time_as_primary(const Decision& next) {
  if (!core_.id) return;
  std::optional<Followed>& own = core_.members.all[core_.id].followed;
  if (core_.decision.state == State::primary && own) {
    const Time elapsed =
        std::max(std::min(now_.time, core_.decision.until) - own->at, Time::zero());
    for (auto& [id, member] : core_.members.all) {
      member.unconfirmed = std::min(member.unconfirmed + elapsed, grace_period(core_.lease()));
    }
  }
  if (next.state == State::primary) own = {now_.time, core_.id};
}

std::optional<Absentees> Core::absentees(Now now) const {
  // A server whose standbys have never been read gives no evidence.
  if (state_at(now) != State::primary || facts.replication.standbys_asked_at == Time()) return {};
  Absentees found;
  for (const Node& node : other_database_nodes(*this)) {
    const Known_Node& member = members[node.id];
    if (member.confirms) continue;
    found.absent.push_back(node.id);
    if (member.unconfirmed >= grace_period(lease())) found.overtaken.push_back(node.id);
  }
  return found;
}

bool Core::is_promoting() const {
  if (!facts.reachable) return false;
  if (facts.in_recovery) return facts.notes.promotion_pending == true;
  // Until the next decision it still reports Standby, which hides its new timeline. A daemon that
  // has started during the promotion has no other sign of it.
  if (decision.state == State::standby) return true;
  const std::optional<Followed>& own = members[id].followed;
  return own && own->primary != id;
}

// ---- as a voter ---------------------------------------------------------------------------------

bool Core::is_overtaken(int node_id) const {
  return lists::has(voted.last.overtaken, node_id) || lists::has(overtaking.for_now, node_id);
}

// Like the timeline, the record takes effect at once, even if it cannot be stored.
void Core_Step::watch_overtaking() {
  Core::Overtaking& known = core_.overtaking;
  lists::Members& record = core_.voted.last.overtaken;
  const auto evidence = find_evidence(core_, now_);
  lists::Members suspects = record, absent;
  if (evidence) {
    const auto& [reported, kept_until] = *evidence;
    known.kept_until = std::max(known.kept_until, std::optional(kept_until));
    absent = reported.absent;
    // The Primary says nothing of a node that has left the membership, which this voter's database
    // may still name.
    std::erase_if(suspects, [&](int id) {
      return !lists::has(absent, id) &&
             (is_in_membership(core_, id) || !find_node(core_.nodes, id));
    });
    const lists::Members kept = std::exchange(suspects, {});
    std::ranges::set_union(kept, reported.overtaken, std::back_inserter(suspects));
    std::erase_if(suspects, [&](int id) { return !core_.members.all.contains(id); });
  }
  known.for_now = overtaken_among(core_, absent);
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

// ---- as a primary that returns ------------------------------------------------------------------

// Notes since when this node has had a quorum again without being Primary. `by_votes`: its state if
// it did not look first. A node that has just been promoted does not look, so that no failover is
// delayed. Neither does a daemon that has restarted within its leases.
void Core_Step::note_return(const Decision& by_votes) {
  Core::Overtaking& known = core_.overtaking;
  const bool is_unbroken = core_.decision.state == State::primary
                               ? now_.of_votes() < core_.decision.until
                               : now_.time < known.continues_until;
  const bool returns = by_votes.state == State::primary && core_.settings.asks_for_votes &&
                       core_.settings.promotion_wait > Time::zero() &&
                       ((!is_unbroken && !core_.is_promoting()) || gives_way(core_));
  known.returns_since = returns ? known.returns_since.value_or(now_.time) : std::optional<Time>();
}

// The answer to a question that is under way may be older than the return, so it is not awaited.
void Core_Step::look_before_return() {
  if (!core_.candidate()) return;
  if (core_.state_at(now_) != State::primary) note_return(decide_by_votes());
  const std::optional<Time>& since = core_.overtaking.returns_since;
  for (const Node& node : since ? other_database_nodes(core_) : Voter_List()) {
    Known_Node& member = core_.members.all[node.id];
    if (was_asked_since(member, *since)) continue;
    member.poll(Question_Kind::state).under_way = 0;
    member.poll(Question_Kind::state).asked_at.reset();
  }
}

bool has_to_look(const Core& core) {
  const std::optional<Time>& since = core.overtaking.returns_since;
  return since && core.candidate() &&
         std::ranges::any_of(other_database_nodes(core), [&](const Node& node) {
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
  // A node in the record is asked too, because its answer may clear it.
  for (const Node& node : other_database_nodes(core_)) {
    const Known_Node& member = core_.members[node.id];
    if (std::max(member.something_answered, member.silent) >= since) continue;
    return {"it is asking " + node.name + " whether it has been promoted", Cause::awaited};
  }
  return {};
}

}  // namespace primgr
