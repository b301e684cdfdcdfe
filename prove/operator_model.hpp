// The model of prove/operator.cpp: three hosts, what their daemons report, what their servers show
// to a repair, what each command does to them, and what can break.

#pragma once

#include <array>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cluster/advice/advice.hpp"
#include "cluster/guards/consent.hpp"
#include "prove/operator.hpp"

namespace primgr::prove::model {

constexpr int size = 3;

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
  bool has_backlog = false;               // it replays slowly, and asks for no WAL meanwhile
  bool settled = true;                    // some time has passed since its server changed
  bool remembers = true;                  // its primgr knows where the WAL of its server ended
  int timeline = 1, promoted_with = 0;    // the rows that it had then
  int follows = 0, named = 0;             // by primary_conninfo; by its repmgr.nodes
  unsigned primaries = 1;  // those that have the type primary there: one that is lost keeps it
  int voted = 1;           // the newest timeline for which it voted
  int site = 0;
  unsigned lineage = 1;  // a bit for each promotion in the history of its server
  bool has_quorum = false;
  // By the cluster's clock: when it first had a quorum after its promotion, and when it last lost
  // one. 0: never.
  int took_over = 0, lost_quorum = 0;
  int promoted = 0;      // by the same clock; 0: it is a standby, or the first primary
  int voted_for = 0;     // the last primary with a quorum that had its vote
  unsigned refused = 0;  // a bit for each node whose promotion it would refuse
  // It has its quorum again, and another node is promoted.
  enum { at_once, waits, has_waited } returns = at_once;
  bool has_passed_archive = false;  // it has replayed other WAL beyond the archived promotion
  bool is_alone = false;            // it has declared the others lost, although they are running
  bool is_stuck = false;            // its restore_command hangs, so it receives no WAL
  // Its promotion is pending. `overtaken`: since then, a repair has started another primary.
  enum { no, requested, overtaken } promoting = no;
  bool was_told_to_stop = false;  // by a repair, and it has not been started since
  bool wrote = false;             // its server took writes before it stopped
  bool counts = true;             // it was not declared lost
  unsigned rows = 1;              // a bit for each batch
  Repair failed = Repair::wait;   // the repair that has just failed here; wait: none
  int failed_towards = 0;

  auto operator<=>(const Host&) const = default;
  void name(int self) {  // as the primary
    active = true;
    named = self;
    primaries |= 1u << self;
  }
};

// Where a batch of commits was written.
struct Origin {
  int site = 0;
  unsigned lineage = 1;

  auto operator<=>(const Origin&) const = default;
};

// What the archive has of the newest timeline.
struct Archive {
  int timeline = 1, named = 0;
  unsigned lineage = 1, rows = 1, primaries = 1;

  auto operator<=>(const Archive&) const = default;
};

struct Cluster {
  std::array<Host, size> hosts;
  std::vector<Origin> batches = {{}};  // all were acknowledged
  // The batches that a failover has left behind: a node of their site lacked them when it gained
  // its first quorum, on a timeline that continues theirs. --auto-rejoin agrees to their loss.
  unsigned left_behind = 0;
  std::vector<unsigned> forks;  // for each promotion, the batches that its node had
  int clock = 1;                // advances with each promotion, and when a quorum is gained or lost
  std::optional<Archive> archive;
  bool voids = false;  // the daemons have the rules of node/rules/overtaking.hpp

  auto operator<=>(const Cluster&) const = default;

  bool is_up(int i) const { return hosts[i].on && hosts[i].server == Host::running; }
  bool takes_writes(int i) const { return is_up(i) && !hosts[i].standby && !hosts[i].witness; }
  // Whether that server can follow the other one with its data as they are.
  bool fits(int i, int upstream) const;
  bool streams(int i) const;
  // Whether that node was promoted, has never had a quorum, and another node has had one since.
  bool is_overtaken(int i) const;
  // Whether that standby has the timeline of a promoted node, or is bound to fetch it.
  bool takes_up(int i, int promoted) const;
  // The only node with a quorum; -1: there is none, or there are several.
  int primary() const;
  bool is_healthy() const;
  // Whether there is a primgr to ask.
  bool is_answered() const;

  void commit(int i);
  void promote(int i);
  // Promotes as repmgrd does: the nodes that it reaches follow.
  void take_over(int i);
  // Lets the servers and primgr do what they do by themselves.
  void settle();
  // Ends the delays, as while an operator reads --status.
  void let_time_pass();
};

Cluster healthy_cluster(Layout layout, bool voids);
std::string name_of(int i);
std::string describe(const Cluster& cluster);

// What the daemons report.
std::vector<Node_Status> tell(const Cluster& cluster, const Known& known);

// The same as a repair on that host sees it, whose own daemon may be off.
std::vector<Node_Status> tell_host(const Cluster& cluster, int i, const Known& known);

// Does what the advice says. A repair runs as on a host: with its evidence, its fallback, and the
// consent that `invocation` gives. Nobody answers a question. Returns why the host refuses
// the advice; empty: it does not.
std::string run(Cluster& cluster, const Advice& advice, const Invocation& invocation,
                const Known& known);

// What is wrong with the decision whether that standby follows for repmgrd, whatever it has beyond
// the commits that it has replayed. Empty: nothing.
std::string check_follow_for_repmgrd(const Cluster& cluster, int on, const Known& known);

struct Fault {
  std::string what;
  std::function<void(Cluster&)> happens;
  std::string line = {};  // what breaks it in the lab; empty: nothing does
};

// The faults from which the advice must lead back to a healthy cluster.
std::vector<Fault> curable_faults();
// The events that decide which nodes have which commits. Some are mistakes of an operator.
std::vector<Fault> diverging_faults();

}  // namespace primgr::prove::model
