#include "prove/operator_model.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "cluster/guards/evidence.hpp"
#include "cluster/guards/guards.hpp"
#include "cluster/guards/objections.hpp"

namespace primgr::prove::model {

// ---- what happens by itself ---------------------------------------------------------------------

namespace {

bool is_promoting(const Host& host) {
  return host.standby && host.promoting != Host::no;
}

bool refuses(const Host& voter, int i) {
  return (voter.refused >> i & 1) != 0;
}

bool votes_for(const Cluster& cluster, int v, int i) {
  const Host& voter = cluster.hosts[v];
  const int choice = refuses(voter, voter.named) ? voter.voted_for : voter.named;
  return cluster.is_up(v) && voter.primgr && choice == i && !refuses(voter, i) &&
         voter.voted <= cluster.hosts[i].timeline;
}

// There is no grace period here, so a promotion beside a primary with a quorum is void at once.
void watch_overtaking(Cluster& cluster, int v) {
  Host& voter = cluster.hosts[v];
  if (!cluster.voids || !voter.on || !voter.primgr) return;
  const int primary = cluster.primary();
  const bool keeps_primary = primary >= 0 && votes_for(cluster, v, primary);
  if (keeps_primary) voter.voted_for = primary;
  for (int i = 0; i < size; ++i) {
    const Host& host = cluster.hosts[i];
    const bool follows =
        cluster.is_up(i) && host.standby && !is_promoting(host) && !refuses(voter, host.named);
    if (follows || host.has_quorum || host.witness) {
      voter.refused &= ~(1u << i);
    } else if (keeps_primary) {
      voter.refused |= 1u << i;
    }
  }
}

// The promoted node for which a primary waits before it returns; -1: there is none.
int find_awaited(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  if (!cluster.voids || host.took_over == 0 || host.returns == Host::has_waited) return -1;
  for (int o = 0; o < size; ++o) {
    const Host& other = cluster.hosts[o];
    const bool is_promoted = is_promoting(other) || (other.promoted != 0 && other.took_over == 0);
    if (is_promoted && cluster.is_up(o) && other.primgr && !refuses(host, o)) return o;
  }
  return -1;
}

bool wins_vote(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  if (!cluster.takes_writes(i) || !host.primgr) return false;
  if (host.is_alone) return true;
  int votes = 0, voters = 0;
  for (int v = 0; v < size; ++v) {
    const Host& voter = cluster.hosts[v];
    if (!voter.counts || voter.site != host.site) continue;
    ++voters;
    const bool knows_more = voter.standby && (voter.rows & ~host.rows) != 0;  // lost_wal
    votes += votes_for(cluster, v, i) && !knows_more;
  }
  return votes >= voters / 2 + 1;
}

void archive_wal(Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  if (!cluster.archive || !cluster.takes_writes(i) || host.timeline == 1) return;
  Archive& archive = *cluster.archive;
  if (host.timeline > archive.timeline) {
    for (Host& each : cluster.hosts) each.has_passed_archive = false;
  } else if (host.lineage != archive.lineage) {
    return;
  }
  archive = {host.timeline, host.named, host.lineage, host.rows, host.primaries};
}

// A standby looks for a newer timeline when it starts, and whenever it has run out of WAL.
void restore_wal(Cluster& cluster, int i) {
  Host& host = cluster.hosts[i];
  if (!cluster.archive || !cluster.is_up(i) || !host.standby) return;
  if (host.paused || host.is_stuck || host.has_backlog || host.has_passed_archive) return;
  const Archive& archive = *cluster.archive;
  if (archive.timeline == 1 || host.rows & ~archive.rows || host.lineage & ~archive.lineage) return;
  host.rows = archive.rows;
  host.timeline = archive.timeline;
  host.lineage = archive.lineage;
  host.named = archive.named;
  host.primaries = archive.primaries;
}

void end_backlog(Cluster& cluster, int i) {
  if (std::exchange(cluster.hosts[i].has_backlog, false)) restore_wal(cluster, i);
}

void replicate(Cluster& cluster, int i) {
  Host& host = cluster.hosts[i];
  archive_wal(cluster, i);
  if (!cluster.streams(i)) restore_wal(cluster, i);
  if (host.witness && cluster.is_up(i) && host.repmgrd && cluster.takes_writes(host.named)) {
    host.primaries = cluster.hosts[host.named].primaries;
    host.named = cluster.hosts[host.named].named;
  }
  host.attached &= cluster.streams(i);
  if (!cluster.streams(i) || host.slow) return;
  const Host& upstream = cluster.hosts[host.follows];
  host.rows = upstream.rows;
  if (host.paused) return;
  host.has_passed_archive = cluster.archive && cluster.archive->lineage != upstream.lineage;
  host.timeline = upstream.timeline;
  host.lineage = upstream.lineage;
  host.named = upstream.named;
  host.primaries = upstream.primaries;
}

void gain_quorum(Cluster& cluster, int i) {
  Host& host = cluster.hosts[i];
  host.has_quorum = true;
  ++cluster.clock;
  if (host.took_over == 0) {
    host.took_over = cluster.clock;
    // The operator was promised that starting the old primary would lose no commits.
    for (std::size_t b = 0; b < cluster.batches.size() && host.promoting != Host::overtaken; ++b) {
      const Origin& origin = cluster.batches[b];
      const bool is_succeeded = origin.site == host.site && (origin.lineage & ~host.lineage) == 0;
      if (is_succeeded) cluster.left_behind |= 1u << b & ~host.rows;
    }
  }
  cluster.commit(i);
  for (Host& voter : cluster.hosts) {
    if (voter.named == i) voter.voted = std::max(voter.voted, host.timeline);
  }
}

void ask_for_votes(Cluster& cluster, int i) {
  Host& host = cluster.hosts[i];
  const bool returns = !host.has_quorum && wins_vote(cluster, i);
  const bool waits = returns && find_awaited(cluster, i) >= 0;
  host.returns = waits ? Host::waits : Host::at_once;
  if (returns && !waits) gain_quorum(cluster, i);
}

}  // namespace

bool Cluster::fits(int i, int upstream) const {
  const Host &host = hosts[i], &other = hosts[upstream];
  return i != upstream && is_up(upstream) && !host.lacks_wal && (host.rows & ~other.rows) == 0 &&
         (host.lineage & ~other.lineage) == 0;
}

bool Cluster::streams(int i) const {
  const Host& host = hosts[i];
  return is_up(i) && host.standby && !host.is_stuck && !host.has_backlog &&
         (hosts[host.follows].lets_in || host.attached) && fits(i, host.follows);
}

bool Cluster::is_overtaken(int i) const {
  const Host& host = hosts[i];
  return host.promoted != 0 && host.took_over == 0 &&
         std::ranges::any_of(hosts, [&](const Host& other) {
           return other.has_quorum || other.lost_quorum > host.promoted;
         });
}

bool Cluster::takes_up(int i, int promoted) const {
  const Host &host = hosts[i], &other = hosts[promoted];
  if (!host.standby || host.rows & ~other.rows || host.lineage & ~other.lineage) return false;
  const bool is_archived = archive && archive->lineage == other.lineage;
  return host.lineage == other.lineage || is_archived || (host.follows == promoted && streams(i));
}

int Cluster::primary() const {
  if (std::ranges::count(hosts, true, &Host::has_quorum) != 1) return -1;
  return static_cast<int>(std::ranges::find(hosts, true, &Host::has_quorum) - hosts.begin());
}

bool Cluster::is_healthy() const {
  const int leader = primary();
  if (leader < 0 || hosts[leader].read_only) return false;
  for (int i = 0; i < size; ++i) {
    const Host& host = hosts[i];
    if (!host.on || !host.primgr || !host.repmgrd || host.drained || host.paused || !host.active)
      return false;
    if (i != leader && !streams(i) && !(host.witness && is_up(i) && host.named == leader))
      return false;
  }
  return true;
}

bool Cluster::is_answered() const {
  return std::ranges::any_of(hosts, [](const Host& host) { return host.on && host.primgr; });
}

void Cluster::commit(int i) {
  hosts[i].rows |= 1u << batches.size();
  batches.push_back({hosts[i].site, hosts[i].lineage});
}

void Cluster::promote(int i) {
  Host& host = hosts[i];
  host.standby = host.paused = host.settled = host.is_stuck = host.has_backlog = false;
  host.promoted = ++clock;
  host.promoted_with = static_cast<int>(host.rows);
  host.took_over = host.lost_quorum = 0;
  forks.push_back(host.rows);
  host.lineage |= 1u << forks.size();
  ++host.timeline;
}

void Cluster::take_over(int i) {
  promote(i);
  hosts[i].name(i);
  for (int o = 0; o < size; ++o) {
    Host& other = hosts[o];
    if (!is_up(o) || other.site != hosts[i].site) continue;
    if (other.standby && fits(o, i)) other.follows = i, other.attached = false;
    if (other.witness && other.repmgrd) other.named = i;
  }
}

void Cluster::settle() {
  for (int i = 0; i < size; ++i) {
    Host& host = hosts[i];
    host.was_told_to_stop &= !is_up(i);
    if (is_up(i)) continue;
    host.is_alone = host.is_stuck = host.has_backlog = false;
    if (host.standby) host.promoting = Host::no;
  }
  for (int round = 0; round < size + 1; ++round) {
    for (int i = 0; i < size; ++i) replicate(*this, i);
    for (int i = 0; i < size; ++i) {
      if (!hosts[i].has_quorum || wins_vote(*this, i)) continue;
      hosts[i].has_quorum = false;
      hosts[i].lost_quorum = ++clock;
    }
    for (int i = 0; i < size; ++i) ask_for_votes(*this, i);
    for (int i = 0; i < size; ++i) watch_overtaking(*this, i);
  }
  for (int i = 0; i < size; ++i) hosts[i].wrote = is_up(i) ? takes_writes(i) : hosts[i].wrote;
}

void Cluster::let_time_pass() {
  for (Host& host : hosts) {
    host.settled = true;
    host.slow = false;
    if (host.returns == Host::waits) host.returns = Host::has_waited;
    host.is_stuck = is_promoting(host);
    host.configured = host.configured == Host::now ? Host::since : Host::before;
  }
}

Cluster healthy_cluster(Layout layout, bool voids) {
  Cluster well;
  well.voids = voids;
  Host& third = well.hosts[2];
  if (layout == Layout::witness) {
    third.witness = true;
    third.standby = false;
    third.rows = 0;
  }
  if (layout == Layout::two_sites) third.site = 1;
  if (layout == Layout::archive) well.archive.emplace();
  well.hosts[0].standby = false;
  well.hosts[0].has_quorum = true;
  well.hosts[0].took_over = well.clock;
  well.settle();
  return well;
}

std::string describe(const Cluster& cluster) {
  std::string text;
  for (int i = 0; i < size; ++i) {
    const Host& host = cluster.hosts[i];
    text += " " + name_of(i) + "=" +
            (!host.on                       ? "gone"
             : host.server == Host::stopped ? "stopped"
             : host.server == Host::hangs   ? "hangs"
             : host.has_quorum              ? "Primary"
             : is_promoting(host)           ? "promoting"
             : host.has_backlog             ? "replaying"
             : host.standby                 ? (cluster.streams(i) ? "standby" : "cut off")
                                            : "writes alone");
  }
  return text;
}

// ---- what the nodes tell ------------------------------------------------------------------------

std::string name_of(int i) {
  return "n" + std::to_string(i + 1);
}

namespace {

Lsn position_of(unsigned rows) {
  return Lsn{0x1000000} * static_cast<unsigned>(std::bit_width(rows)) +
         0x1000u * static_cast<unsigned>(std::popcount(rows));
}

Node row_of(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  return {i + 1, name_of(i), host.site == 0 ? "east" : "west", host.witness ? "witness" : "standby",
          true,  name_of(i)};
}

// repmgr.nodes, as the server of that host has it.
std::vector<Node> rows_on(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  std::vector<Node> rows;
  for (int r = 0; r < size; ++r) {
    Node& row = rows.emplace_back(row_of(cluster, r));
    if (host.primaries >> r & 1) row.type = "primary";
    row.active = r == host.named || (row.type != "primary" && cluster.hosts[r].active);
    row.upstream = r == host.named ? 0 : host.named + 1;
  }
  return rows;
}

std::vector<Reported_Change> history_of(const Cluster& cluster, int i, const Known& known) {
  const Host& host = cluster.hosts[i];
  std::vector<Reported_Change> history;
  const auto add = [&](State from, State to, int clock) {
    Reported_Change& change = history.emplace_back();
    change.from = from;
    change.to = to;
    if (clock != 0) change.ago = from_seconds(1000 - 10 * clock);
  };
  const bool has_reigned = host.wrote && host.took_over != 0 && known.reigns;
  if (has_reigned && host.promoted_with != 0) {
    add(State::standby, State::primary, known.order ? host.took_over : cluster.clock + 1);
  }
  if (host.promoted != 0 && host.took_over == 0 && known.promotion_times) {
    add(State::standby, State::unknown, host.promoted);
  }
  if (has_reigned && !host.has_quorum) {
    add(State::primary, State::down, host.lost_quorum);
  } else if (!cluster.is_up(i)) {
    add(host.wrote || host.witness ? State::unknown : State::standby, State::down, 0);
  }
  return history;
}

}  // namespace

std::vector<Node_Status> tell(const Cluster& cluster, const Known& known) {
  // A fault has either just happened, or repmgrd has had all its time.
  const Time outage = known.since > 1s ? 1000s : known.since;
  std::vector<Node_Status> nodes;
  for (int i = 0; i < size; ++i) {
    const Host& host = cluster.hosts[i];
    Node_Status& told = nodes.emplace_back();
    told.row = row_of(cluster, i);
    told.answered = host.on && host.primgr;
    if (!told.answered) {
      told.error = host.on ? Cause::refused : Cause::timed_out;
      continue;
    }
    const bool up = cluster.is_up(i), standby = up && host.standby;
    told.server = up ? Server::up : host.server == Host::stopped ? Server::stopped : Server::silent;
    told.decision.state = !up               ? State::down
                          : standby         ? State::standby
                          : host.has_quorum ? State::primary
                                            : State::unknown;
    told.time_in_state = host.settled ? known.since : 1s;
    told.in_recovery = standby;
    told.nodes = rows_on(cluster, i);
    told.authentication = Authentication{true};
    told.conf.user = "postgres";
    told.conf.no_data = !host.has_data;
    told.consensus = "site";
    told.version = previous_release;
    told.was_stopped_on_purpose = host.was_told_to_stop && known.intent;
    if (const Repair_Definition* failed = find_repair(host.failed)) {
      told.failed_repair = {failed->name, name_of(host.failed_towards), "pg_hba.conf refuses it."};
    }
    if (host.drained) told.drain.emplace();
    if (host.remembers && (host.wrote || host.witness)) told.last_position = position_of(host.rows);
    told.history = history_of(cluster, i, known);
    told.last_vote = {.timeline = host.voted, .primary = name_of(host.voted_for)};
    for (int other = 0; other < size && known.records; ++other) {
      if (!refuses(host, other)) continue;
      told.overtaken.push_back(name_of(other));
      told.overtaken_by = name_of(host.voted_for);
    }
    if (!up) continue;
    told.primary = known.names ? name_of(host.named) : name_of(0);
    told.notes.read_only = host.read_only;
    told.notes.oldest_wal = 0;
    told.notes.promotion_pending = is_promoting(host) && known.promotions;
    told.notes.repmgrd_runs = host.repmgrd;
    told.notes.repmgrd_paused = false;
    told.conf.automatic = true;
    told.conf.times.asks_primgr = true;
    told.replication.known = true;
    told.replication.timeline = host.timeline;
    told.position = position_of(host.rows);
    if (!standby && host.promoted_with) told.notes.promoted_at = position_of(host.promoted_with);
    if (host.returns == Host::waits) {
      told.decision.reason = {Cause::awaits_promotion, name_of(find_awaited(cluster, i))};
    }
    if (standby) {
      told.replication.received = told.position;
      told.replication.position = *told.position - (host.has_backlog && known.backlogs ? 0x100 : 0);
      told.notes.has_restore_command = cluster.archive && known.archives;
      told.replay_idle = 0s;
    }
    if (standby || host.witness)
      told.notes.upstream_seen = cluster.is_up(host.named) ? 0 : in_seconds(outage);
    told.replication.paused = standby && host.paused;
    told.lag.streaming = cluster.streams(i);
    told.streamed = told.lag.streaming ? 0s : 1000s;
    if (told.lag.streaming) told.replication.from = name_of(host.follows);
    told.notes.configured = host.configured == Host::before ? 2000
                            : host.configured == Host::now  ? 1
                                                            : 100;
    if (standby && !cluster.streams(i)) told.lag.stale = outage;
    for (int other = 0; other < size; ++other) {
      const Host& peer = cluster.hosts[other];
      if (peer.lacks_wal) told.notes.oldest_wal = position_of(peer.rows) + 1;
      if (!peer.on || !peer.primgr) told.unanswered.push_back({name_of(other), Cause::timed_out});
      if (cluster.streams(other) && peer.follows == i) {
        Attached_Standby& attached = told.replication.standbys.emplace_back();
        attached.name = name_of(other);
        attached.behind = 0;
        attached.silent = 1s;
      }
      if (cluster.takes_writes(other) && standby && (host.rows & ~peer.rows) && host.named == other)
        told.lost_wal = name_of(other);
      if (standby || host.witness || peer.site != host.site) continue;
      Voter& voter = told.voters.emplace_back();
      voter.name = name_of(other);
      voter.counts = votes_for(cluster, other, i);
      if (!peer.on) voter.why = Cause::timed_out;
      if (peer.voted > host.timeline) voter.why = Cause::newer_timeline;
    }
    told.votes = count_votes(told.voters);
  }
  combine_reports(nodes, {});
  return nodes;
}

std::vector<Node_Status> tell_host(const Cluster& cluster, int i, const Known& known) {
  std::vector<Node_Status> nodes = tell(cluster, known);
  const Host& host = cluster.hosts[i];
  if (host.primgr) return nodes;
  const bool up = cluster.is_up(i);
  const Server state = up                             ? Server::up
                       : host.server == Host::stopped ? Server::stopped
                                                      : Server::starting;
  describe_without_daemon(nodes[i], {state, up && host.standby, host.standby, cluster.streams(i),
                                     up ? name_of(host.named) : ""});
  nodes[i].lacks_daemon = true;
  return nodes;
}

// ---- what the servers show to a repair ----------------------------------------------------------

namespace {

Server_Evidence examine(const Cluster& cluster, int i, bool is_local, const Known& known) {
  using Role = Server_Evidence::Role;
  const Host& host = cluster.hosts[i];
  Server_Evidence server{{.name = name_of(i)}};
  if (!cluster.is_up(i) && !is_local) return server;
  if (host.has_data) {
    server.system_identifier = host.witness ? "2" : "1";
    server.timeline = host.timeline;
    // Each promotion leaves the timeline before it at a position of its own.
    std::vector<Timeline_End>& ancestors = server.ancestors.emplace();
    for (unsigned later = host.lineage & ~1u; later != 0; later &= later - 1) {
      const int promotion = std::countr_zero(later);
      const Lsn fork = position_of(cluster.forks[promotion - 1]) + static_cast<Lsn>(promotion);
      ancestors.push_back({static_cast<int>(ancestors.size()) + 1, known.histories ? fork : 0});
    }
  }
  if (!cluster.is_up(i)) {
    if (host.server == Host::stopped) server.role = Role::stopped;
    return server;
  }
  server.role = host.standby ? Role::standby : Role::writer;
  server.replayed = server.wal_end = position_of(host.rows);
  server.is_streaming = cluster.streams(i);
  server.is_promoting = is_promoting(host) && known.promotions;
  server.rows = rows_on(cluster, i);
  return server;
}

Evidence gather(const Cluster& cluster, int on, const Known& known) {
  Evidence evidence{examine(cluster, on, true, known), {}, cluster.hosts[on].standby};
  if (const Host& host = cluster.hosts[on]; host.has_data) {
    evidence.control = {Control_Data::Shutdown::clean, host.standby,
                        evidence.self.system_identifier, host.timeline, true};
  }
  for (int i = 0; i < size; ++i) {
    if (i != on) evidence.others.push_back(examine(cluster, i, false, known));
  }
  return evidence;
}

}  // namespace

// ---- what a command does ------------------------------------------------------------------------

namespace {

void finish_promotions(Cluster& cluster) {
  for (Host& host : cluster.hosts) host.is_stuck = false;
  for (int i = 0; i < size; ++i) {
    if (is_promoting(cluster.hosts[i])) cluster.take_over(i);
  }
}

bool replaces_data(Repair repair) {
  return repair == Repair::rejoin || repair == Repair::clone;
}

// The effect of a step. What is waited for happens, and what is to be done by hand is done.
void type(Cluster& cluster, Repair repair, int on, int other, const Known& known) {
  Host& host = cluster.hosts[on];
  Host& peer = cluster.hosts[other];
  const auto is = [&](Repair which) { return repair == which; };
  const auto start = [&](Host& one) {
    if (one.server == Host::stopped && one.has_data) one.server = Host::running;
  };
  if (is(Repair::by_hand)) {
    for (Host& each : cluster.hosts) {
      if (each.on) continue;
      each.on = true;  // systemd starts what it has
      start(each);
    }
    if (!host.has_data) host.has_data = true;  // its disk is mounted
    // The failed repair has named pg_hba.conf as the cause.
    if (host.failed != Repair::wait) cluster.hosts[host.failed_towards].lets_in = true;
    host.failed = Repair::wait;
    host.failed_towards = 0;
    return;
  }
  if (is(Repair::wait)) {
    end_backlog(cluster, on);
    return finish_promotions(cluster);
  }
  if (!host.on) return;  // nobody can log in there
  if (is(Repair::restart_primgr)) host.primgr = true;
  if (is(Repair::restart_repmgrd)) host.repmgrd = host.server == Host::running;
  if (is(Repair::undrain)) host.drained = false;
  if (is(Repair::resume_replay)) host.paused = false;
  if (is(Repair::allow_writes)) host.read_only = false, host.configured = Host::now;
  if (is(Repair::register_node) && cluster.is_up(on)) {
    host.active = true;
    if (host.witness && on != other && cluster.is_up(other)) host.named = other;
    if (cluster.takes_writes(on)) host.name(on);
  }
  if (host.witness && (is(Repair::rejoin) || is(Repair::clone))) return;  // never that
  if (makes_standby(repair) && cluster.is_up(other) && !peer.lets_in) {
    if (!known.logs_in_first && !is(Repair::follow)) host.server = Host::stopped;
    host.failed = repair;
    host.failed_towards = other;
    return;
  }
  if (is(Repair::forget_timeline)) host.voted = 1, host.refused = 0;
  if (is(Repair::start)) start(host), host.settled = false;
  // The repair hides an abandoned timeline only from the standby of a primary with a quorum.
  if (is(Repair::start) && cluster.primary() < 0) restore_wal(cluster, on);
  for (Host& each : cluster.hosts) {
    if (is(Repair::start) && cluster.takes_writes(on) && is_promoting(each)) {
      each.promoting = Host::overtaken;
    }
  }
  if (is(Repair::stop)) host.server = Host::stopped, host.was_told_to_stop = true;
  if (is(Repair::restart) && host.server != Host::stopped) {
    host.server = Host::running;
    host.promoting = Host::no;
    host.is_stuck = false;
  }
  if (is(Repair::promote) && cluster.is_up(on) && host.standby) {
    cluster.promote(on);
    host.name(on);
  }
  if (is(Repair::follow)) end_backlog(cluster, on);  // the repair waits for that
  if (is(Repair::follow) && peer.lets_in && cluster.fits(on, other)) host.follows = other;
  if (replaces_data(repair)) {
    if (!cluster.is_up(other)) return;  // its login is a precondition
    peer.primaries &= ~(1u << on);      // it is registered anew
    host.rows = peer.rows;
    host.timeline = peer.timeline;
    host.lineage = peer.lineage;
    host.named = peer.named;
    host.primaries = peer.primaries;
    host.follows = other;
    host.standby = host.has_data = host.active = true;
    if (is(Repair::clone)) host.lacks_wal = false;
    host.wrote = host.paused = host.has_backlog = false;
    host.promoted = 0;
    host.server = Host::running;
    host.promoting = Host::no;
  }
  if (is(Repair::declare_lost) || is(Repair::unregister_node)) {
    for (Host& each : cluster.hosts) each.counts = each.on;
  }
}

}  // namespace

std::string run(Cluster& cluster, const Advice& advice, const Invocation& invocation,
                const Known& known) {
  const int on = advice.on->row.id - 1, other = advice.other->row.id - 1;
  const Host &host = cluster.hosts[on], &peer = cluster.hosts[other];
  const std::string& target = advice.other->row.name;
  Repair repair = advice.repair;
  if (!consults_servers(repair) || !host.on) return type(cluster, repair, on, other, known), "";

  const Evidence evidence = gather(cluster, on, known);
  if (invocation.unattended) {
    Evidence shown = evidence;
    for (Server_Evidence& server : shown.others) {
      // Without the rule, this node passes for a voter that agrees.
      if (known.sites || server.rows.empty()) continue;
      server.rows[on].site = server.rows[other].site;
      shown.self.rows = evidence.find(target)->rows;
    }
    if (!find_doubt(shown, repair, target).empty()) return {};
  }
  Invocation agreed = invocation;
  const std::vector<Node_Status> told = tell_host(cluster, on, known);
  const Cluster_View view(told);
  // A login that fails ends the repair before any objection.
  while (!makes_standby(repair) || peer.lets_in) {
    const auto objection = find_objection(view, {repair, told[on], told[other], ""}, evidence);
    if (!objection) break;
    if (!objection->instead) return objection->cause;
    repair = *objection->instead;
    if (!judge_fallback(view, told[on], repair, target, invocation).approved) return {};
    if (!known.fallbacks_ask) agreed.named = repair;
  }
  std::string contradiction =
      find_contradiction(view, {repair, told[on], told[other], ""}, evidence);
  Loss loss = replaces_data(repair) ? Loss::last_commits : Loss::none;
  if (loss != Loss::none && known.older_histories && has_own_timeline(evidence, target)) {
    loss = Loss::own_timeline;
  }
  if (contradiction.empty() && judge_consent(agreed, loss, false) == Consent::given) {
    type(cluster, repair, on, other, known);
  }
  return contradiction;
}

std::string check_follow_for_repmgrd(const Cluster& cluster, int on, const Known& known) {
  const Host& host = cluster.hosts[on];
  if (!cluster.is_up(on) || !host.standby) return {};
  Evidence evidence = gather(cluster, on, known);
  const Server_Evidence* const only = find_only_writer(evidence);
  if (!only) return {};
  const auto index = static_cast<int>(only - evidence.others.data());
  const int other = index < on ? index : index + 1;
  const Host& writer = cluster.hosts[other];
  const auto at_promotion = static_cast<unsigned>(writer.promoted_with);
  evidence.others[index].replayed = position_of(at_promotion);
  const auto follows = [&] {
    return find_doubt_for_repmgrd(evidence).empty() && !has_own_timeline(evidence, name_of(other));
  };
  Server_Evidence& self = evidence.self;
  ++self.wal_end;  // a partial record
  if (cluster.fits(on, other)) {
    if (host.rows != at_promotion) return {};
    const bool follows_at_first = follows();
    self.timeline = writer.timeline;  // of a copied segment
    self.ancestors.reset();
    return follows_at_first && follows() ? "" : "does not follow for repmgrd past a partial record";
  }
  // It may have received its own commits, and not have replayed them yet.
  if (!follows() && (host.rows & at_promotion) == at_promotion && host.rows != at_promotion) {
    self.replayed = position_of(at_promotion);
    self.is_held_back = known.held_replay;
  }
  return follows() ? "follows for repmgrd, although it has another history" : "";
}

// ---- what breaks --------------------------------------------------------------------------------

namespace {

// Whether repmgrd may promote that node.
bool is_orphan(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  return cluster.is_up(i) && host.standby && !cluster.takes_writes(host.follows) &&
         std::ranges::none_of(cluster.hosts, is_promoting);
}

// The faults that both searches have.
void add_common_faults(int i, std::vector<Fault>& faults) {
  const std::string name = name_of(i);
  const auto add = [&](const std::string& what, const std::string& line,
                       const std::function<void(Cluster&, Host&)>& change) {
    faults.push_back(
        {name + ": " + what, [i, change](Cluster& c) { change(c, c.hosts[i]); }, line});
  };
  add("its server is killed", "kill " + name, [](Cluster&, Host& h) { h.server = Host::stopped; });
  // systemd starts what it has.
  add("it starts again", "postgres@" + name + "$ repmgr node service --action=start",
      [](Cluster&, Host& h) {
        h.on = h.primgr = h.repmgrd = true;
        if (h.server != Host::running && h.has_data) h.server = Host::running, h.settled = false;
      });
  // repmgr.nodes names the old primary.
  add("it is promoted by hand", i ? "postgres@" + name + "$ psql -Xc 'SELECT pg_promote()'" : "",
      [i](Cluster& c, Host& h) {
        if (c.is_up(i) && h.standby) c.promote(i);
      });
  add("it takes over", "", [i](Cluster& c, Host&) {
    if (is_orphan(c, i)) c.take_over(i);
  });
  add("it is told to promote, and restore_command hangs", "", [i](Cluster& c, Host& h) {
    if (!is_orphan(c, i)) return;
    h.promoting = Host::requested;
    for (Host& each : c.hosts) each.is_stuck = each.standby;
  });
  // The primary has written, and what comes next comes before the standby has it.
  add("it lacks the last rows", "", [i](Cluster& c, Host& h) {
    if (c.primary() < 0 || c.primary() == i || !c.streams(i)) return;
    h.slow = true;
    c.commit(c.primary());
  });
}

// The operator restores a backup from the first timeline on that host, promotes it, rebuilds the
// nodes that are up, and runs --forget-timeline. It chooses a timeline number that no node has.
void restore_old_backup(Cluster& cluster, int i) {
  Host& host = cluster.hosts[i];
  if (host.witness || !host.standby || cluster.takes_writes(host.follows)) return;
  host.rows = host.lineage = 1;
  host.server = Host::running;
  for (host.timeline = 1; host.timeline <= cluster.hosts[host.follows].timeline;)
    cluster.promote(i);
  host.name(i);
  for (int o = 0; o < size; ++o) {
    Host& other = cluster.hosts[o];
    other.voted = 1;
    if (o == i || !cluster.is_up(o)) continue;
    other.witness ? void(other.named = i) : type(cluster, Repair::clone, o, i, {});
  }
}

}  // namespace

std::vector<Fault> diverging_faults() {
  std::vector<Fault> faults = {{"restore_command answers again", finish_promotions},
                               {"time passes", [](Cluster& c) { c.let_time_pass(); }}};
  for (int i = 0; i < size; ++i) {
    add_common_faults(i, faults);
    const std::string name = name_of(i);
    faults.push_back({name + ": it starts in a network partition, and declares the others lost",
                      [i](Cluster& c) {
                        Host& host = c.hosts[i];
                        if (host.standby || host.witness || host.has_quorum) return;
                        host.server = Host::running;
                        host.is_alone = true;
                      }});
    faults.push_back({name + ": it is restored from an old backup",
                      [i](Cluster& c) { restore_old_backup(c, i); }});
  }
  return faults;
}

std::vector<Fault> curable_faults() {
  std::vector<Fault> faults;
  for (int i = 0; i < size; ++i) {
    const std::string name = name_of(i), psql = "postgres@" + name + "$ psql -Xc 'SELECT ",
                      root = "root@" + name + "# ";
    const auto add = [&](const std::string& what, const std::string& line,
                         const std::function<void(Host&)>& change) {
      faults.push_back({name + ": " + what, [i, change](Cluster& c) { change(c.hosts[i]); }, line});
    };
    add_common_faults(i, faults);
    faults.push_back({name + ": it is killed with commits that it has not sent", [i](Cluster& c) {
                        if (c.primary() != i) return;
                        c.commit(i);
                        c.hosts[i].server = Host::stopped;
                      }});
    faults.push_back(
        {name + ": it takes over, while the other standby has a backlog", [i](Cluster& c) {
           if (!is_orphan(c, i)) return;
           for (int o = 0; o < size; ++o) c.hosts[o].has_backlog = is_orphan(c, o);
           c.take_over(i);
         }});
    add("its server hangs", "", [](Host& h) {
      if (h.has_data) h.server = Host::hangs;
    });
    add("its host is lost", "", [](Host& h) { h.on = false; });
    add("its primgr is off", root + "systemctl stop primgr", [](Host& h) { h.primgr = false; });
    add("its host was restarted, and its server was not",
        root + "pkill -QUIT -o -x postgres; systemctl restart primgr", [](Host& h) {
          h.server = Host::stopped;
          h.remembers = false;
        });
    add("its repmgrd is off", "", [](Host& h) { h.repmgrd = false; });
    const std::string lose =
        "postgres@" + name + "$ sed -i /repmgr/d \"$(psql -XAtc 'SHOW hba_file')\"; ";
    for (const bool restarted : {true, false}) {
      faults.push_back(
          {name + ": pg_hba.conf lets no " + (restarted ? "" : "further ") + "standby in",
           [i, restarted](Cluster& c) {
             for (int o = 0; o < size; ++o) {
               if (c.hosts[o].follows == i) c.hosts[o].attached = !restarted && c.streams(o);
             }
             c.hosts[i].lets_in = false;
           },
           i ? ""
             : lose + (restarted ? "repmgr node service --action=restart"
                                 : "psql -Xc 'SELECT pg_reload_conf()'")});
    }
    add("it is drained", i ? root + "primgr --drain work" : "", [](Host& h) { h.drained = true; });
    add("replay is paused", i ? psql + "pg_wal_replay_pause()'" : "",
        [](Host& h) { h.paused = h.standby; });
    add("default_transaction_read_only is on",
        i ? ""
          : "postgres@n1$ psql -Xc 'ALTER SYSTEM SET default_transaction_read_only = on' -c "
            "'SELECT "
            "pg_reload_conf()'",
        [](Host& h) { h.read_only = true; });
    add("its row is inactive", "", [](Host& h) { h.active = !h.standby; });
    faults.push_back({name + ": the others remove WAL that it needs", [i](Cluster& c) {
                        if (!c.streams(i) && c.hosts[i].standby) c.hosts[i].lacks_wal = true;
                      }});
    add("its disk is not mounted", "", [](Host& h) {
      h.server = Host::stopped;
      h.has_data = false;
    });
  }
  return faults;
}

}  // namespace primgr::prove::model
