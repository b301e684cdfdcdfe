// Timelines. Votes never go back to an older timeline. So this node tracks the timeline, and the
// cluster, of the Primary that it has voted for, and whether that Primary has lost WAL.

#include <climits>
#include <utility>

#include "node/core/core_step.hpp"

namespace primgr {

void Core_Step::forget_timeline() {
  Primary_Timeline& voted = core_.voted.last;
  const int yields_to = voted.standing.yields_to_node;
  if (yields_to != 0) {
    log(Log_Level::warning, "--forget-timeline: this node may become Primary once " +
                                core_.node_of(yields_to).name + " is stopped");
  }
  if (voted.number != 0) {
    log(Log_Level::warning,
        "--forget-timeline: this node may vote again for a Primary on a timeline before " +
            std::to_string(voted.number));
  } else if (yields_to == 0) {
    log(Log_Level::warning,
        "--forget-timeline changed nothing: this node has not voted for a Primary yet");
  }
  voted = {voted.system};
  core_.voted.outdated = 0;
  core_.voted.refused.clear();
  // The operator gives up the WAL that the standbys have and the primary lacks.
  core_.voted.wal.received.at = Time::max();
  core_.voted.wal.doubted = {};
  prefer_this_node();
}

// Updates the timeline and the cluster of the Primary that this node has voted for, from what that
// Primary reports at its own address. This takes effect at once, even if it cannot be stored: it
// can only take votes away, and a failed store is no reason to be without a Primary. REQUIRES:
// nothing waits for the store.
void Core_Step::take_timeline() {
  Primary_Timeline& voted = core_.voted.last;
  if (std::exchange(core_.voted.to_forget, false)) forget_timeline();
  const Node* self = core_.self();
  if (!self) return;
  // A server knows its own cluster. The server of a witness is not part of the cluster. So a
  // witness first uses the cluster of the primary that it names, and later that of the Primary that
  // it votes for.
  const bool witness = self->type == "witness";
  if (!witness) {
    begin_history(core_.facts.system);
  } else if (const Node* named = named_primary(core_.facts.nodes); named && voted.system == 0) {
    begin_history(core_.members[named->id].report().system);
  }

  const Node* promised = find_node(core_.nodes, core_.promise.bound_to(now_.time));
  const State_Report report = promised ? core_.members[promised->id].report() : State_Report();
  Primary_Timeline primary;
  if (promised == self && core_.state_at(now_) == State::primary) {
    primary = {core_.facts.system, core_.timeline, self->id};
  } else if (promised != self && report.state == State::primary) {
    primary = {report.system, report.timeline.value_or(0), promised->id};
  }
  if (primary.number && witness) begin_history(primary.system);
  if (!are_two_clusters(primary.system, voted.system) && primary.number &&
      primary.number >= voted.number) {
    voted.number = primary.number;
    voted.node = primary.node;
  }
  watch_wal();
  watch_overtaking();
}

std::optional<Stored_Wal> Core::stored_wal(Now at) const {
  const Replication& r = facts.replication;
  const Node* row = self();
  const Node* from = facts.in_recovery ? named_primary(facts.nodes) : row;
  if (!facts.reachable || !r.known || !r.stored || !from || !row || row->type == "witness") {
    return std::nullopt;
  }
  return Stored_Wal{*r.stored, at.time - r.asked_at + at.missed, from->id};
}

void Core_Step::watch_own_wal() {
  const Facts& facts = core_.facts;
  const Replication& r = facts.replication;
  Core::Own_Wal& own = core_.own_wal;
  // After a rewind, the next promotion may take the number of the abandoned timeline again.
  if (facts.reachable && facts.in_recovery) own = {};
  if (!facts.reachable || facts.in_recovery || !r.stored || !r.timeline) return;
  if (*r.timeline != own.timeline) own = {.timeline = *r.timeline};
  if (*r.stored < std::exchange(own.stored, *r.stored)) {
    const Core_Settings& settings = core_.settings;
    own.waits_until = now_.time + wait_after_less_wal(core_.lease(), settings.refresh_interval,
                                                      settings.peer_timeout);
  }
}

// Finds out whether the Primary that this node has voted for has lost WAL, by has_lost_wal(): from
// its own server and the reports of standbys, and from that node's own reports.
void Core_Step::watch_wal() {
  Primary_Timeline& voted = core_.voted.last;
  if (core_.members[voted.lost].state() == State::standby) voted.lost = 0;
  // The standbys of a primary that has lost WAL are still tracked, for --forget-timeline.
  const int node = voted.node ? voted.node : voted.lost;
  const int timeline = voted.node ? voted.number : voted.number - 1;
  if (!node || node == core_.id) return;
  Core::Voted::Wal& known = core_.voted.wal;
  if (known.node != node || known.timeline != timeline) known = {node, timeline, {}, {}};
  const auto is_of_it = [&](const State_Report& report) {
    return report.wal && report.wal->from == node && report.timeline == timeline &&
           !are_two_clusters(report.system, voted.system);
  };
  const auto take = [&](const State_Report& report) {
    if (!is_of_it(report) || report.wal->end <= known.received.lsn) return;
    known.received = {now_.time, report.wal->end};
  };
  take(core_.state_report(now_));
  for (const auto& [id, member] : core_.members.all) {
    if (id != node && id != core_.id) take(member.report());
  }
  const auto& reported = core_.members[node].reported;
  if (!voted.node || !reported || !is_of_it(reported->first)) return;
  const Stored_Wal& wal = *reported->first.wal;
  const Time read_at = reported->second - wal.age;
  if (wal.end >= known.doubted.lsn) known.doubted = {};
  if (!known.doubted.lsn) {
    if (has_lost_wal(known.received, wal.end, read_at)) {
      known.doubted = {now_.time, known.received.lsn};
    }
  } else if (has_lost_wal(known.doubted, wal.end, read_at)) {
    log(Log_Level::warning, core_.node_of(node).name + " has lost WAL: it has " +
                                print_lsn(wal.end) + ", and a standby has received " +
                                print_lsn(known.received.lsn) + " from it");
    voted.lost = std::exchange(voted.node, 0);
    if (voted.number < INT_MAX) ++voted.number;
  }
}

// The node that this node names to a candidate.
//
// If its database names a node whose promotion is void, the vote stays with the Primary that has
// overtaken that node.
//
// The database of a witness may go back to an old primary, if its repmgrd finds that one first.
// (The database of a standby has the WAL of the node that it names.) The database is out of date if
// the node that it names takes writes on an older timeline than that of the Primary that this node
// has voted for. Only the report of the named node itself counts. Then the vote stays with that
// Primary; otherwise no node would be Primary. The condition is that this Primary reports that it
// is still on that timeline and is not a standby.
//
// The vote also stays with that Primary while the named node does not answer: that node is no
// Primary by this vote, and the other one may be healthy. Then its last report must be that it is
// Primary.
//
// After a start, none of this is known until both nodes have answered or failed: nullopt. Then the
// candidate gets neither a vote nor a refusal, and keeps the vote that it had.
std::optional<const Node*> Core_Step::named_for(int candidate) {
  const Node* named = core_.primary_at(now_);
  const Node* self = core_.self();
  const Primary_Timeline& voted = core_.voted.last;
  const Node* asks = find_node(core_.nodes, candidate);
  if (named && asks && asks->id == voted.node && has_void_promotion(core_, named->id)) return asks;
  if (!named || !self || self->type != "witness") return named;
  int& outdated = core_.voted.outdated;
  const auto& reported = core_.members[named->id].reported;
  if (outdated != named->id) outdated = 0;
  // Without such a report, what was known before stays.
  if (reported && (reported->first.timeline || !reported->first.detailed)) {
    const State_Report& report = reported->first;
    const bool takes_writes = report.state == State::unknown || report.state == State::primary;
    const bool is_outdated = takes_writes && voted.node &&
                             !are_two_clusters(report.system, voted.system) && report.timeline &&
                             *report.timeline < voted.number;
    if (is_outdated && !outdated) {
      log(Log_Level::warning, "the database names " + named->name +
                                  " as primary, but its WAL is on a timeline older than " +
                                  std::to_string(voted.number) +
                                  ": it is out of date. This node still votes for " +
                                  core_.node_of(voted.node).name);
    }
    outdated = is_outdated ? named->id : 0;
  }
  if (!asks || asks->id != voted.node || asks->id == named->id) return named;
  const bool silent = !outdated && core_.members[named->id].silent_since(Time::min());
  if (!outdated && !silent) return reported ? std::optional(named) : std::nullopt;
  const auto& last = core_.members[asks->id].reported;
  if (!last) return std::nullopt;
  const auto& [report, asked_at] = *last;
  const bool is_there = silent ? report.state == State::primary : report.state != State::standby;
  const bool stays = is_there && !are_two_clusters(report.system, voted.system) &&
                     report.timeline.value_or(0) >= voted.number;
  return stays ? asks : named;
}

// Sets the cluster's system identifier; zero: it is not known. Data without an identifier are of
// the same cluster. Data of another cluster do not apply to this one.
void Core_Step::begin_history(std::uint64_t system) {
  Primary_Timeline& voted = core_.voted.last;
  if (system == 0 || system == voted.system) return;
  if (voted.system) {
    log(Log_Level::warning, "the system identifier of the cluster is now " +
                                std::to_string(system) + "; it was " +
                                std::to_string(voted.system) +
                                ": this is a different cluster, so the stored membership and "
                                "timeline are no longer used");
    voted = {};
  }
  for (lists::Participant& part : core_.parts) {
    if (part.held.scope.system == 0) part.held.scope.system = system;
  }
  core_.scope.system = voted.system = system;
  have_own_part();
  if (core_.list_number()) drop_other_histories();
}

}  // namespace primgr
