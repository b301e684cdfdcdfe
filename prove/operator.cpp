#include "prove/operator.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <functional>
#include <random>
#include <set>
#include <utility>

#include "ops/advice/diagnosis.hpp"
#include "ops/advice/guards.hpp"
#include "ops/advice/steps.hpp"

namespace primgr::prove {

namespace {

constexpr int size = 3, most_steps = 14;

// What a host has, and what its processes do. Nodes are numbers from 0 on.
struct Host {
  bool on = true, primgr = true, repmgrd = true;
  enum { running, stopped, hangs } server = running;
  bool witness = false;   // of repmgr: it has no rows of the cluster
  bool standby = true;    // it has standby.signal
  bool lets_in = true;    // pg_hba.conf has the lines for standbys
  bool attached = false;  // it streams since before those lines were gone
  // Its server has read that since standbys were cut off: just now, or some time ago.
  enum { before, now, since } configured = before;
  bool paused = false, drained = false, has_data = true;
  bool lacks_wal = false;                 // the others have removed WAL that it needs
  bool read_only = false, active = true;  // default_transaction_read_only; in repmgr.nodes
  bool slow = false;                      // it has not received the last rows yet
  bool settled = true;                    // some time has passed since its server changed
  bool remembers = true;                  // its primgr knows where the WAL of its server ended
  int timeline = 1, promoted_with = 0;    // the rows that it had then
  int follows = 0, named = 0;             // by primary_conninfo; by its repmgr.nodes
  unsigned primaries = 1;  // those that have the type primary there: one that is lost keeps it
  int voted = 1;           // the newest timeline for which it voted
  int reign = 0;           // when it was Primary last: the higher, the later
  bool wrote = false;      // its server took writes before it stopped
  bool counts = true;      // it was not declared lost
  unsigned rows = 1;       // a bit for each batch
  Repair failed = Repair::wait;  // the repair that has just failed here; wait: none
  int failed_towards = 0;

  auto operator<=>(const Host&) const = default;
  void name(int self) {  // as the primary
    active = true;
    named = self;
    primaries |= 1u << self;
  }
  void promote() {
    standby = paused = settled = false;
    promoted_with = static_cast<int>(rows);
    ++timeline;
  }
};

struct Cluster {
  std::array<Host, size> hosts;
  unsigned acknowledged = 1;
  int batches = 1, reigns = 1, primary = 0;  // -1: none

  auto operator<=>(const Cluster&) const = default;

  bool takes_writes(int i) const {
    const Host& host = hosts[i];
    return host.on && host.server == Host::running && !host.standby && !host.witness;
  }
  bool is_up(int i) const { return hosts[i].on && hosts[i].server == Host::running; }
  // Whether that server can follow the other one with its data as they are.
  bool fits(int i, int upstream) const {
    const Host &host = hosts[i], &other = hosts[upstream];
    return i != upstream && is_up(upstream) && !host.lacks_wal && (host.rows & ~other.rows) == 0 &&
           host.timeline <= other.timeline;
  }
  bool streams(int i) const {
    const Host& host = hosts[i];
    return is_up(i) && host.standby && (hosts[host.follows].lets_in || host.attached) &&
           fits(i, host.follows);
  }
  bool is_primary(int i) const {
    if (!takes_writes(i) || !hosts[i].primgr) return false;
    int votes = 0, voters = 0;
    for (int v = 0; v < size; ++v) {
      const Host& voter = hosts[v];
      voters += voter.counts;
      const bool knows_more = voter.standby && (voter.rows & ~hosts[i].rows) != 0;  // lost_wal
      votes += voter.counts && is_up(v) && voter.primgr && voter.named == i &&
               voter.voted <= hosts[i].timeline && !knows_more;
    }
    return votes >= voters / 2 + 1;
  }

  // Lets the servers and primgr do what they do by themselves.
  void settle() {
    for (int round = 0; round < size + 1; ++round) {
      for (int i = 0; i < size; ++i) {
        Host& host = hosts[i];
        if (host.witness && is_up(i) && host.repmgrd && takes_writes(host.named)) {
          host.primaries = hosts[host.named].primaries;
          host.named = hosts[host.named].named;
        }
        host.attached &= streams(i);
        if (!streams(i)) continue;
        const Host& upstream = hosts[host.follows];
        if (host.slow) continue;
        host.rows = upstream.rows;
        if (host.paused) continue;
        host.timeline = upstream.timeline;
        host.named = upstream.named;
        host.primaries = upstream.primaries;
      }
      int now = -1;
      for (int i = 0; i < size; ++i) {
        if (is_primary(i)) now = i;
      }
      if (now >= 0 && now != primary) {
        hosts[now].reign = ++reigns;
        hosts[now].rows |= 1u << batches;
        acknowledged |= 1u << batches++;
        for (Host& host : hosts) {
          if (host.named == now) host.voted = std::max(host.voted, hosts[now].timeline);
        }
      }
      primary = now;
    }
    for (int i = 0; i < size; ++i) hosts[i].wrote = is_up(i) ? takes_writes(i) : hosts[i].wrote;
  }
  bool is_healthy() const {
    if (primary < 0 || hosts[static_cast<std::size_t>(primary)].read_only) return false;
    for (int i = 0; i < size; ++i) {
      const Host& host = hosts[i];
      if (!host.on || !host.primgr || !host.repmgrd || host.drained || host.paused || !host.active)
        return false;
      if (i != primary && !streams(i) && !(host.witness && is_up(i) && host.named == primary))
        return false;
    }
    return true;
  }
};

// ---- what the nodes tell ------------------------------------------------------------------------

std::string name_of(int i) {
  return "n" + std::to_string(i + 1);
}

Lsn position_of(unsigned rows) {
  return Lsn{0x1000000} * static_cast<unsigned>(std::bit_width(rows)) +
         0x1000u * static_cast<unsigned>(std::popcount(rows));
}

std::vector<Told_Node> tell(const Cluster& cluster, const Known& known) {
  std::vector<Told_Node> nodes;
  std::vector<Node> rows;
  for (int i = 0; i < size; ++i) {
    Node row;
    row.id = i + 1;
    row.name = row.host = name_of(i);
    row.site = "default";
    row.type = cluster.hosts[i].witness ? "witness" : "standby";
    row.active = true;
    rows.push_back(row);
  }
  for (int i = 0; i < size; ++i) {
    const Host& host = cluster.hosts[i];
    Told_Node& told = nodes.emplace_back();
    told.row = rows[i];
    told.answered = host.on && host.primgr;
    if (!told.answered) {
      told.error = host.on ? Cause::refused : Cause::timed_out;
      continue;
    }
    const bool up = cluster.is_up(i), standby = up && host.standby;
    told.server = up ? Server::up : host.server == Host::stopped ? Server::stopped : Server::silent;
    told.decision.state = !up                    ? State::down
                          : standby              ? State::standby
                          : cluster.primary == i ? State::primary
                                                 : State::unknown;
    told.time_in_state = host.settled ? known.since : 1s;
    told.in_recovery = standby;
    told.nodes = rows;
    for (Node& row : told.nodes) {
      const bool is_named = row.id == host.named + 1;
      if (host.primaries >> (row.id - 1) & 1) row.type = "primary";
      row.active = is_named || (row.type != "primary" && cluster.hosts[row.id - 1].active);
      row.upstream = is_named ? 0 : host.named + 1;
    }
    told.conf.user = "postgres";
    told.conf.no_data = !host.has_data;
    told.consensus = "site";
    told.can_repair = true;
    if (const Repair_Definition* failed = find_repair(host.failed)) {
      told.failed_repair = {failed->name, name_of(host.failed_towards), "pg_hba.conf refuses it."};
    }
    if (host.drained) told.drain.emplace();
    if (host.remembers && (host.wrote || host.witness)) told.last_position = position_of(host.rows);
    // The history: who was Primary last, and has taken no role since.
    const double ago = 1000 - 10 * host.reign;
    if (host.wrote && host.reign && cluster.primary != i && known.reigns) {
      Told_Change change;
      change.ago = from_seconds(ago);
      change.from = State::primary;
      change.to = State::down;
      told.history.push_back(change);
    } else if (!up) {
      Told_Change change;
      change.from = host.wrote || host.witness ? State::unknown : State::standby;
      change.to = State::down;
      told.history.push_back(change);
    }
    if (!up) continue;
    told.primary = known.names ? name_of(host.named) : name_of(0);
    told.notes.read_only = host.read_only;
    told.notes.oldest_wal = 0;
    told.notes.repmgrd_runs = host.repmgrd;
    told.notes.repmgrd_paused = false;
    told.conf.automatic = true;
    told.replication.known = true;
    told.replication.timeline = host.timeline;
    told.position = position_of(host.rows);
    if (!standby && host.promoted_with) told.notes.promoted_at = position_of(host.promoted_with);
    told.replication.paused = standby && host.paused;
    told.lag.streaming = cluster.streams(i);
    told.streamed = told.lag.streaming ? 0s : 1000s;
    if (told.lag.streaming) told.replication.from = name_of(host.follows);
    told.notes.configured = host.configured == Host::before ? 2000
                            : host.configured == Host::now  ? 1
                                                            : 100;
    if (standby && !cluster.streams(i)) told.lag.stale = 1000s;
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
      if (standby || host.witness) continue;
      Voter& voter = told.voters.emplace_back();
      voter.name = name_of(other);
      voter.counts =
          cluster.is_up(other) && peer.primgr && peer.named == i && peer.voted <= host.timeline;
      if (!peer.on) voter.why = Cause::timed_out;
      if (peer.voted > host.timeline) voter.why = Cause::newer_timeline;
    }
    told.votes = count_votes(told.voters);
  }
  use_newest_rows(nodes, {});
  return nodes;
}

// ---- what a command does ------------------------------------------------------------------------

// The effect of a step. Waiting lets time pass, and what is to be done by hand is done.
void type(Cluster& cluster, const Advice& advice, const Known& known) {
  const int on = advice.on->row.id - 1, other = advice.other->row.id - 1;
  Host& host = cluster.hosts[on];
  Host& peer = cluster.hosts[other];
  const auto is = [&](Repair repair) { return advice.repair == repair; };
  const auto start = [&](Host& one) {
    if (one.server == Host::stopped && one.has_data) one.server = Host::running;
  };
  for (Host& each : cluster.hosts) {
    each.settled = true, each.slow = false;
    each.configured = each.configured == Host::now ? Host::since : Host::before;
  }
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
  if (is(Repair::wait)) return;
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
  const bool logs_in = is(Repair::follow) || is(Repair::rejoin) || is(Repair::clone);
  if (logs_in && cluster.is_up(other) && !peer.lets_in) {
    if (!known.logs_in_first && !is(Repair::follow)) host.server = Host::stopped;
    host.failed = advice.repair;
    host.failed_towards = other;
    return;
  }
  if (is(Repair::forget_timeline)) host.voted = 1;
  if (is(Repair::start)) start(host), host.settled = false;
  if (is(Repair::stop)) host.server = Host::stopped;
  if (is(Repair::restart) && host.server != Host::stopped) host.server = Host::running;
  if (is(Repair::promote) && cluster.is_up(on) && host.standby) {
    host.promote();
    host.name(on);
  }
  if (is(Repair::follow) && peer.lets_in && cluster.fits(on, other)) host.follows = other;
  // A standby with a history of its own falls back to a rewind.
  const bool has_diverged =
      is(Repair::follow) && host.timeline != peer.timeline && !cluster.fits(on, other);
  if (is(Repair::rejoin) || is(Repair::clone) || has_diverged) {
    if (!cluster.is_up(other)) return;  // its login is a precondition
    const auto [reign, voted] = std::pair(host.reign, host.voted);
    peer.primaries &= ~(1u << on);  // it is registered anew
    host.rows = peer.rows;
    host.timeline = peer.timeline;
    host.named = peer.named;
    host.primaries = peer.primaries;
    host.follows = other;
    host.standby = host.has_data = host.active = true;
    if (is(Repair::clone)) host.lacks_wal = false;
    host.wrote = host.paused = false;
    host.server = Host::running;
    host.reign = reign, host.voted = voted;
  }
  if (is(Repair::declare_lost) || is(Repair::unregister_node)) {
    for (Host& each : cluster.hosts) each.counts = each.on;
  }
}

// ---- what breaks --------------------------------------------------------------------------------

struct Fault {
  std::string what;
  std::function<void(Cluster&)> happens;
  std::string line = {};  // what breaks it in the lab; empty: nothing does
};

std::vector<Fault> all_faults() {
  std::vector<Fault> faults;
  for (int i = 0; i < size; ++i) {
    const std::string name = name_of(i), psql = "postgres@" + name + "$ psql -Xc 'SELECT ",
                      root = "root@" + name + "# ";
    const auto add = [&](const std::string& what, const std::string& line,
                         const std::function<void(Host&)>& change) {
      faults.push_back({name + ": " + what, [i, change](Cluster& c) { change(c.hosts[i]); }, line});
    };
    add("its server is killed", "kill " + name, [](Host& h) { h.server = Host::stopped; });
    add("its server hangs", "", [](Host& h) { h.server = Host::hangs; });
    add("its host is lost", "", [](Host& h) { h.on = false; });
    add("its primgr is off", root + "systemctl stop primgr", [](Host& h) { h.primgr = false; });
    add("its host was restarted, and its server was not",
        root + "pkill -KILL -x postgres; systemctl restart primgr", [](Host& h) {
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
    // repmgr.nodes names the old primary.
    faults.push_back({name + ": it is promoted by hand",
                      [i](Cluster& c) {
                        if (c.is_up(i) && c.hosts[i].standby) c.hosts[i].promote();
                      },
                      i ? psql + "pg_promote()'" : ""});
    // As repmgrd does, with all that it reaches.
    faults.push_back({name + ": it takes over", [i](Cluster& c) {
                        if (!c.is_up(i) || !c.hosts[i].standby ||
                            c.takes_writes(c.hosts[i].follows))
                          return;
                        c.hosts[i].promote();
                        c.hosts[i].name(i);
                        for (int o = 0; o < size; ++o) {
                          if (c.is_up(o) && c.hosts[o].standby && c.fits(o, i))
                            c.hosts[o].follows = i, c.hosts[o].attached = false;
                          if (c.is_up(o) && c.hosts[o].witness && c.hosts[o].repmgrd)
                            c.hosts[o].named = i;
                        }
                      }});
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
    // systemd starts what it has.
    add("it starts again", "postgres@" + name + "$ repmgr node service --action=start",
        [](Host& h) {
          h.on = h.primgr = h.repmgrd = true;
          if (h.server != Host::running && h.has_data) h.server = Host::running, h.settled = false;
        });
    add("its disk is not mounted", "", [](Host& h) {
      h.server = Host::stopped;
      h.has_data = false;
    });
    // The Primary has written, and what comes next comes before the standby has it.
    faults.push_back({name + ": it lacks the last rows", [i](Cluster& c) {
                        if (c.primary < 0 || c.primary == i || !c.streams(i)) return;
                        c.hosts[i].slow = true;
                        c.hosts[c.primary].rows |= 1u << c.batches;
                        c.acknowledged |= 1u << c.batches++;
                      }});
  }
  return faults;
}

// Whether there is a primgr to ask.
bool is_answered(const Cluster& cluster) {
  return std::ranges::any_of(cluster.hosts, [](const Host& h) { return h.on && h.primgr; });
}

// The most acknowledged rows that one node has whose host is there. Another one may be gone for
// good, and so may the data of a standby without any.
unsigned most_rows(const Cluster& cluster) {
  unsigned most = 0;
  for (const Host& host : cluster.hosts) {
    const unsigned rows = host.rows & cluster.acknowledged;
    if (host.on && (host.has_data || host.reign) && std::popcount(rows) > std::popcount(most))
      most = rows;
  }
  return most;
}

std::string describe(const Cluster& cluster) {
  std::string text;
  for (int i = 0; i < size; ++i) {
    const Host& host = cluster.hosts[i];
    text += " " + name_of(i) + "=" +
            (!host.on                       ? "gone"
             : host.server == Host::stopped ? "stopped"
             : host.server == Host::hangs   ? "hangs"
             : cluster.primary == i         ? "Primary"
             : host.standby                 ? (cluster.streams(i) ? "standby" : "cut off")
                                            : "writes alone");
  }
  return text;
}

// Runs on each host what may run there out of order: the unattended repair, and every rejoin and
// clone that the host accepts. Returns what is wrong; empty: nothing.
std::string run_out_of_order(const Cluster& cluster, const Known& known) {
  const std::vector<Told_Node> told = tell(cluster, known);
  const Cluster_View view(told);
  for (const Told_Node& node : told) {
    if (!node.answered) continue;
    const Verdict unattended = find_unattended_repair(view, node);
    if (cluster.primary < 0) {
      if (unattended.approved) return "a repair runs unattended without a quorum";
      continue;
    }
    for (const Verdict& verdict :
         {unattended, judge_repair(view, node, Repair::clone, name_of(cluster.primary))}) {
      if (!verdict.approved) continue;
      Cluster after = cluster;
      type(after, *verdict.approved, known);
      after.settle();
      if (after.primary != cluster.primary) return "a repair out of order ended running writes";
    }
  }
  return "";
}

// Types the first line until all is well. Returns what is wrong; empty: nothing.
std::string operate(Cluster cluster, const Known& known, std::string& story) {
  // What a Primary lacks was lost when it took over.
  const unsigned had = cluster.primary < 0 ? most_rows(cluster) : 0;
  std::set<Cluster> seen;
  for (int step = 0; step < most_steps; ++step) {
    if (cluster.is_healthy()) {
      const Host& primary = cluster.hosts[static_cast<std::size_t>(cluster.primary)];
      return had & ~primary.rows ? "rows are lost that another order keeps" : "";
    }
    if (!seen.insert(cluster).second) return "it does not come to an end";
    const std::vector<Told_Node> told = tell(cluster, known);
    const std::vector<Advice> advices = diagnose(told);
    if (advices.empty()) return "nothing is offered";
    const Advice& advice = advices[0];
    const Step words = make_steps(advices)[0];
    const Repair_Definition* repair = find_repair(advice.repair);
    if (repair && repair->is_planned_on_host() &&
        !judge_repair(Cluster_View(told), *advice.on, advice.repair,
                      words.targets.empty() ? "" : words.targets.front())
             .approved) {
      return "the host refuses the repair that was advised";
    }
    const bool wrote = cluster.primary >= 0;
    const Cluster before = cluster;
    type(cluster, advice, known);
    cluster.settle();
    // An operator who has waited in vain takes the alternatives.
    for (std::size_t i = 1; i < advices.size() && words.command.empty(); ++i) {
      Cluster same = cluster;
      for (int h = 0; h < size; ++h) same.hosts[h].configured = before.hosts[h].configured;
      if (same != before) break;
      type(cluster, advices[i], known);
      cluster.settle();
    }
    story +=
        "  " +
        (words.command.empty() ? words.why : words.user + "@" + words.node + " " + words.command) +
        "\n     ->" + describe(cluster) + "\n";
    if (wrote && cluster.primary < 0) return "it ended writes that went on";
  }
  return "it takes too many steps";
}

}  // namespace

namespace {

Cluster healthy_cluster(bool witness) {
  Cluster well;
  if (witness) {
    well.hosts[2].witness = true;
    well.hosts[2].standby = false;
    well.hosts[2].rows = 0;
  }
  well.hosts[0].standby = false;
  well.hosts[0].reign = 1;
  well.settle();
  return well;
}

}  // namespace

Drawn_Faults draw_faults(unsigned seed) {
  std::mt19937 random(seed);
  const bool witness = seed % 2 == 1;
  std::vector<Fault> faults = all_faults();
  std::erase_if(faults, [](const Fault& fault) { return fault.line.empty(); });
  while (true) {
    Cluster cluster = healthy_cluster(witness);
    Drawn_Faults drawn;
    for (int i = 0; i < 2; ++i) {
      const Fault& fault = faults[random() % faults.size()];
      fault.happens(cluster);
      cluster.settle();
      drawn.what += (i ? ", " : "") + fault.what;
      drawn.lines.push_back(fault.line);
    }
    if (cluster.is_healthy() || !is_answered(cluster)) continue;
    for (Host& host : cluster.hosts) host.repmgrd = false;  // as in that lab
    for (int step = 0; step < most_steps && drawn.first.empty(); ++step) {
      const std::vector<Told_Node> told = tell(cluster, {.since = 8s});
      const std::vector<Advice> advices = diagnose(told);
      if (advices.empty()) break;
      drawn.first = make_steps(advices)[0].command;
      type(cluster, advices[0], {});
      cluster.settle();
    }
    return drawn;
  }
}

Operator_Result search_cures(int faults, bool witness, Known known, std::size_t most_stories) {
  const Cluster well = healthy_cluster(witness);
  const std::vector<Fault> all = all_faults();
  std::vector<std::pair<Cluster, std::string>> states = {{well, ""}};
  std::set<Cluster> seen = {well};
  Operator_Result result;
  for (std::size_t begin = 0, round = 0; round < static_cast<std::size_t>(faults); ++round) {
    const std::size_t end = states.size();
    for (std::size_t i = std::exchange(begin, end); i < end; ++i) {
      for (const Fault& fault : all) {
        Cluster broken = states[i].first;
        fault.happens(broken);
        broken.settle();
        if (is_answered(broken) && seen.insert(broken).second) {
          states.emplace_back(broken, states[i].second + "- " + fault.what + "\n");
        }
      }
    }
  }
  result.states = states.size();
  for (const auto& [state, what] : states) {
    std::string story;
    std::string wrong = run_out_of_order(state, known);
    if (wrong.empty()) wrong = operate(state, known, story);
    if (wrong.empty()) {
      ++result.healed;
    } else if (result.stories.size() < most_stories) {
      result.stories.push_back(what + "    " + describe(state) + "\n" + story +
                               "  WRONG: " + wrong + "\n");
    }
  }
  return result;
}

}  // namespace primgr::prove
