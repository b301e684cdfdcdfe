// What a node logs and remembers of its decisions, for people and for graphs. No decision depends
// on it. It compares a Core with the Core's state at the previous event.

#pragma once

#include <deque>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/core/core.hpp"
#include "node/rules/report.hpp"

namespace primgr {

// A value without a clock. It writes nothing: a line waits until the caller takes it out, so a line
// is lost only if the process ends. If a function throws std::bad_alloc, nothing was recorded, and
// the next event records the same again.
//
// Not thread-safe. Repmgr_Node::mutex_ guards it.
class Journal {
 public:
  // `history`: the changes of state of earlier runs.
  explicit Journal(History history) : changes_(std::move(history)) {}

  // -- What happened.

  // After Looked.
  void looked(const Core& core, Time now);
  // Before and after Phase::decision. `wall`: the time by the wall clock.
  void before_decision(const Core& core, Time now);
  void decided(const Core& core, Now now, Wall_Time wall);
  // After Phase::lists.
  void settled_lists(const Core& core, Now now);
  // A question is sent; or it was answered, or failed, after `took`.
  void asked(const Question& question);
  void replied(const Replied& reply, Time took);

  // -- What the caller has to write, in this order: `lines`, the history if there is a new change,
  // `state_lines`.

  std::list<Log_Line> lines, state_lines;
  bool has_new_change = false;  // the last change of state was not passed on yet

  // -- What is remembered.

  // The last changes of state.
  const History& history() const { return changes_; }
  // The start of the present state; none: nothing was decided yet.
  std::optional<Time> state_since() const { return state_since_; }
  // All of the report, except for the connections and `drain`.
  Report report(const Core& core, Now now) const;

 private:
  // Why the list in use is stale; empty: it is not.
  Reason nodes_problem(const Core& core) const;
  // The other voters of this node, and lost voters, that report that they are Primary while this
  // node is. Only replies to questions that were sent after this node became Primary count: an
  // earlier reply may be from before a handover.
  std::vector<std::string> other_primaries(const Core& core, Now now) const;
  Reason why_clients_are_blocked(const Facts& facts) const;
  void note_cascade(const Core& core);
  void note_wal_progress(const Facts& facts);
  void note_replay_progress(const Facts& facts);
  void note_primary_position(const Core& core, Now now);
  void note_lost_wal(const Core& core);
  void note_answers(const Core& core);
  const State_Report* recent_state(const Core& core, int peer, Time now) const;
  Reason state_error(const Core& core, int peer, Time now) const;
  Failover_Votes failover_votes(const Core& core, Now now) const;

  // The last decided state, and its start.
  State state_ = State::down;
  std::optional<Time> state_since_;
  std::optional<Time> decided_at_;   // when the previous decision was made
  Time over_at_{};                   // when it ended
  std::optional<Time> named_since_;  // since when Core::names_itself() is true
  std::optional<Handover> handover_;
  // The queries of the database, and the start of the last one.
  Poll_Count looks_;
  std::optional<Time> looked_at_;
  std::size_t crashes_ = 0;  // as in Report
  bool is_down_after_crash_ = false;
  std::optional<Lsn> last_position_;          // as in Report
  std::optional<Transactions> transactions_;  // the same
  std::optional<Time> streamed_at_;           // when its server streamed WAL the last time
  std::optional<Primary_Position> primary_position_;
  Time primary_read_at_{};  // when that position was read
  // `primary_position_` when this node became the primary, until the loss is known.
  std::optional<Primary_Position> predecessor_;
  // Where the flushed WAL has ended since a process began to wait for more; none: no process waits.
  std::optional<Wal_Sample> wal_awaited_;
  std::optional<Wal_Sample> replay_;  // the start of Report::replay_idle, and the position then
  bool was_promoting_ = false;
  std::optional<Time> starting_since_;   // the start of Report::time_starting
  std::optional<Time> repmgrd_seen_at_;  // the start of Report::repmgrd_seen
  // While this node was a cascading standby: its upstream, and the process ID of its repmgrd.
  int relay_id_ = 0, relay_watcher_ = 0;
  bool repmgrd_missed_promotion_ = false;
  std::map<int, State_Report> last_states_;  // of each peer that has answered, by node_id
  std::map<int, Time> answered_at_;  // of each peer whose last request was answered, by node_id
  std::deque<std::pair<int, Time>> last_answers_;  // as in Report: the node_id, and when
  // What was logged or waits for the log, so that each change is logged once.
  bool superuser_logged_ = false;
  Cause logged_block_ = Cause::none;
  // The time at which the list that was logged as stale was read; empty: no list is logged as
  // stale.
  std::optional<Time> stale_since_;
  std::vector<std::string> logged_other_primaries_, logged_answering_lost_;
  std::string logged_;  // state and reason
  // The start of the last state of changes_, if that was logged by this process.
  std::optional<Time> logged_since_;
  History changes_;                                             // each change of logged_state_
  std::map<std::pair<int, Question_Kind>, Poll_Count> counts_;  // by node_id, and what was asked
};

}  // namespace primgr
