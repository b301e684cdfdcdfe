// A node's last changes of state, for people who ask afterwards what happened. No decision depends
// on them.
//
// Thread-safe: functions without state. They throw std::bad_alloc only.

#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "base/text.hpp"
#include "base/time.hpp"
#include "node/rules/model.hpp"

namespace primgr {

using Wall_Time = std::chrono::system_clock::time_point;
using Wall_Clock = std::function<Wall_Time()>;

// The WAL that a primary is known to have had, and that its successor lacks.
struct Lost_Wal {
  std::string primary = {};
  Lsn bytes = 0;

  bool operator==(const Lost_Wal&) const = default;
};

// A final change of state. The state of a node before its voters have answered does not count.
struct State_Change {
  Wall_Time at{};
  std::optional<State> from = {};     // none: primgr started
  std::optional<State> to = {};       // none: primgr ended, or its end was not recorded
  std::string reason = {};            // in words; at most max_reason bytes
  std::string primary = {};           // the node that its own database names; empty: none
  Time lasted{};                      // how long it had been `from`, zero without one
  std::optional<Time> handover = {};  // from the last 200 of the Primary before to its own first
  std::optional<Lost_Wal> lost = {};  // when it first became the primary after a promotion
  bool is_last_sign = false;          // primgr ended unexpectedly, at some time after `at`

  bool operator==(const State_Change&) const = default;
};

// Oldest first, at most max_changes.
using History = std::deque<State_Change>;

inline constexpr std::size_t max_changes = 100;
inline constexpr std::size_t max_reason = 240;

// Adds a change at the end, and forgets the oldest ones.
void add_change(History& history, State_Change change);

enum class Daemon_End { stopped, unexpected };

// Ends the run in a history: adds that primgr ended, unless the history has that already.
// `last_running`: the last time at which it is known to have been running.
void end_run(History& history, Wall_Time last_running, Daemon_End how);

// The text, cut to max_reason bytes, not within a character.
std::string bounded_reason(std::string text);

}  // namespace primgr
