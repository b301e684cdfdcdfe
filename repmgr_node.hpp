// What this node of a repmgr cluster knows and decides.
//
// Repmgr_Node keeps a cache up to date. It queries the local database, asks the other nodes which
// primary their databases name, and decides from both what this node is. All answers (HTTP, --once)
// are read from that cache, without waiting for a database or a peer.
//
// It uses libpq for its own database. Functions to ask peers and to read clocks are passed in, so
// that tests can run it without a network and in simulated time.

#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "base/mutex.hpp"
#include "node/auth/authenticator.hpp"
#include "node/core/core.hpp"
#include "node/core/journal.hpp"
#include "node/database/address_probe.hpp"
#include "node/database/database.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/history.hpp"
#include "node/rules/model.hpp"
#include "node/rules/promise.hpp"
#include "node/rules/report.hpp"
#include "node/rules/stop_detector.hpp"

namespace primgr {

struct Node_Settings : Core_Settings, Database_Settings {};

// The functions and data that a node gets from its environment. All functions must be thread-safe.
// ask, clock and log must not be empty.
struct Node_Environment {
  Ask_Peer ask;
  Resolve resolve;  // resolves the database's host; empty: libpq resolves it
  Clock clock = boottime;
  std::vector<Clock> other_clocks;  // for Stop_Detector
  Logger log;
  Grant_Store grants;
  // Saved lists of voters, and a callback that saves them; both optional. The callback returns by
  // `until`, and returns whether a restart is sure to find these lists.
  Voter_Lists voters;
  std::function<bool(const Voter_Lists&, Deadline until)> store_voters;
  // The history of earlier runs, and a callback for each change of state; the change is the last
  // entry of the history. on_change is called by the refresher, and must not block. If it throws
  // std::bad_alloc, it is called again.
  History history = {};
  std::function<void(const History&)> on_change = nullptr;
  Wall_Clock wall_clock = std::chrono::system_clock::now;
  // Shared with the HTTP client behind `ask`. The node passes it the keys of its database, and
  // calls store_keys, which is optional and must not block, when there is something to save.
  std::shared_ptr<Authenticator> authenticator = std::make_shared<Authenticator>();
  std::function<void(const Saved_Keys&)> store_keys = nullptr;
};

// The shell around the core (node/core/core.hpp). The core decides. The shell passes it the results
// of the database, the peers, the store and the clocks as events, and carries out the effects.
//
// Thread-safe, except for run(), learn(), refresh() and poll_other_nodes(): these must be called by
// one thread, the refresher. While mutex_ is held, nothing waits for the database, a peer, the
// store or the log.
//
// A promise or a list must be stored before any node receives it, and the store may take the 100 ms
// that a vote may take. While the store works, the core waits for it (Core::awaits_store()), and
// other threads that vote, or hand a vote back, wait for their turn. They get no vote if the wait
// and save() together take longer than 100 ms. So a file that hangs stops votes and nothing else.
//
// Lock order: the mutex of Connection_Pool may be taken while mutex_ is held, never the other way
// round.
class Repmgr_Node {
 public:
  Repmgr_Node(Node_Settings settings, Node_Environment environment);
  // Waits for the questions under way.
  ~Repmgr_Node();

  // The refresher: keeps the cache up to date until stop(), or until `done` returns true; `done` is
  // called after each refresh(). Blocks. If it throws std::bad_alloc, it may be called again.
  void run(const std::function<bool()>& done = nullptr);
  // Ends run() after the current refresh(). Does not block.
  void stop();
  // Makes run() query the database now; at most every 100 ms. Does not block.
  void look_now();
  // When refresh() last began. It begins at least once a refresh_interval, unless run() is stuck.
  Time refreshed_at() const { return refreshed_at_; }
  // Whether refresh() last began within cache_ttl.
  bool refreshes_in_time() const {
    return environment_.clock() - refreshed_at_.load() <= settings_.cache_ttl;
  }

  // Calls `see(const Core&, Now)`, or that function of Core, and returns what it returns. `see` may
  // not keep a reference, nor call this object.
  auto read(const auto& see) const {
    const Mutex_Lock lock(mutex_);
    return std::invoke(see, core_, now());
  }

  // This node's name: as configured, until repmgr.nodes has it under another name.
  std::string name() const {
    return read([](const Core& core, Now) { return core.settings.node_name; });
  }
  State get_state() const { return read(&Core::state_at); }
  // The node that this node's own database names as primary. None if the database names none, or if
  // the node is Down.
  std::optional<std::string> get_primary() const;
  // Votes: names a node to a candidate. If that node is the candidate, the vote is granted for
  // vote_lease, and the promise has been stored in the Grant_Store. Names none if this node is
  // Down, if its database names none, if the promise could not be stored, or if it refuses the
  // candidate. If the cache does not name the candidate, makes run() query the database again.
  // Blocks for 100 ms at most.
  Ballot grant_vote(const Vote_Question& question);
  // Passes on an order of the operator. Voters that are declared lost are asked twice first: one
  // that answers is not lost. Names that are in no list are ignored.
  void tell(const Told& order) { pass(order); }
  // Ends the promise to a candidate that hands its vote back, see hand_back(). Returns whether this
  // ended the promise. If so, run() queries the database and, as a candidate, asks for votes at
  // once. Blocks for 100 ms at most.
  bool end_promise(const Handed_Back& vote) { return in_turn(vote).accepted; }
  // Every registered node, as last read; also when the database is Down.
  std::vector<Node> get_all_nodes() const {
    return read([](const Core& core, Now) { return core.nodes; });
  }
  // The nodes of the cluster that report that they are Primary. This node is included by its own
  // state.
  Real_Primary get_real_primary() const;
  // Whether this node, if its state is Standby, is a synchronous standby. The answer is from the
  // node that its database names as primary. That node is asked once a refresh_interval from now
  // on, until this function was not called for 20 s. What it read longer ago than
  // Core::max_peer_age() is not used.
  Sync_Report request_synchrony();
  Report get_report() const;
  Authenticator& authenticator() const { return *environment_.authenticator; }
  // Stops this node from serving reads, or lets it serve them again; logs a change.
  void set_drain(std::optional<Drain> drain);
  // Also none while the node is Primary: a drain has no effect then.
  std::optional<Drain> get_drain() const;
  // The last changes of state, with those of earlier runs if the environment has them.
  History get_history() const;

  // Whether the state, and how far the node is behind, are final for now. For this the first query
  // of the database must be over. If votes matter, they must be enough, or every voter must have
  // answered or failed. For a standby, the primary must have answered or failed, or be late.
  // `cluster`: every peer must also have answered to /state or failed, for get_real_primary().
  bool settled(bool cluster = false) const;

  // -- Parts of the answers above, under the names of the original implementation, for readers who
  // know that one. Only tests call these three.

  // Whether the local database answered pg_is_in_recovery() with true when last asked.
  bool get_is_in_recovery_mode() const {
    return read([](const Core& core, Now) { return core.facts.in_recovery; });
  }
  // This node's location in repmgr.nodes as last read; none if it is not listed.
  std::optional<std::string> get_node_site() const;
  // The other registered nodes of its site, as last read.
  std::vector<Node> get_all_other_nodes_in_site() const;

  // -- The refresher's steps. They are public so that a simulation can call them without run().

  // When the next query of the database is due, if the last one began at `began_at`.
  Time look_due(Time began_at) const;
  // Must be called when a query of the database begins. Returns whether look_now() has asked for
  // it.
  bool begin_look() { return look_wanted_.exchange(false); }
  // Stores the result of a query of the database.
  void learn(Facts facts);
  // Asks the peers that are due, decides, and writes the cache. Returns the latest time for the
  // next call. Blocks for its own vote, 100 ms at most.
  Time refresh();
  // Asks each of nodes_to_poll that is due which primary it names, in parallel and without waiting.
  // Returns whether candidate_node has a majority of the votes of num_in_consensus nodes now.
  bool poll_other_nodes(const std::vector<Node>& nodes_to_poll, const std::string& candidate_node,
                        std::size_t num_in_consensus);

 private:
  // Writes these lines. May wait for the log, but holds no mutex then.
  void write_log(std::list<Log_Line> Journal::*lines);
  void wait(Time due);
  // Phase::clock.
  void notice_stop();
  void decide();
  void review_keys();
  // Passes an event to the core, with the present time, and sends the questions.
  void pass(const Event& event);
  // Passes an event to the core. Begins a query of the database or a turn if that is an effect; the
  // caller carries out the others, except for the log.
  Effects take(const Event& event) REQUIRES(mutex_);
  void take_reply(Replied&& reply, Time asked_at) noexcept;
  // The same as take() for an event that must wait while a ballot or a list waits for the store. If
  // the event has something to store, stores it, and returns the effects of Stored.
  // Effects::busy: the wait was longer than 100 ms.
  Effects in_turn(const Event& event);
  // The time that this clock missed is zero if the last decision is not Primary. If the node is not
  // Primary any more because of it, wakes the refresher, so that it asks for votes at once.
  Now now() const REQUIRES(mutex_);

  const Node_Settings settings_;
  Node_Environment environment_;  // without its lists and its history
  const Wake_Up wake_up_;
  std::atomic<bool> stopping_{false};
  std::atomic<bool> look_wanted_{false};
  std::atomic<Time> refreshed_at_;
  Database database_;
  Address_Probe address_probe_;

  mutable Mutex mutex_;
  Condition turn_over_;  // nothing waits for a store any more
  Core core_ GUARDED_BY(mutex_);
  Journal journal_ GUARDED_BY(mutex_);
  Stop_Detector stop_detector_ GUARDED_BY(mutex_);  // restarted by Phase::clock
  std::optional<Drain> drain_ GUARDED_BY(mutex_);
  std::size_t under_way_ GUARDED_BY(mutex_) = 0;  // questions to peers
  Condition none_under_way_;
};

}  // namespace primgr
