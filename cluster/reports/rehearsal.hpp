// The result of a node's last rehearsal, in which it has tried what a failover will need of it. The
// server's owner writes this file, and the daemon publishes its contents. It never affects votes.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace primgr {

class Fields;

// The timer runs once a minute, and a run may take 40 s.
constexpr Time rehearsal_lifetime = 150s;

struct Rehearsal_Failure {
  std::string check = {};  // the name of the requirement
  std::string error = {};  // whole sentences
  bool needs_setup = false;
  std::string unreachable = {};  // a running node to whose address no connection could be made
  std::string subject = {};      // of the check `timelines`: the history file
};

struct Rehearsal {
  Time age{};
  std::vector<Rehearsal_Failure> failures = {};
  std::vector<std::string> unchecked = {};  // what could not be tried, and why

  bool has_passed() const { return failures.empty(); }
  // Other failures show only when a server restarts.
  bool stops_failover() const;
  // For the problems of the node. Empty if it has passed.
  std::vector<std::string> describe() const;
};

void fields(Fields& fields, Rehearsal_Failure& failure);
void fields(Fields& fields, Rehearsal& rehearsal);

// For one cluster of a host, below /run. The rehearsal is recorded only if this directory exists.
std::string rehearsal_directory(int port);
std::string rehearsal_path(const std::string& node_name, int port);
// Beside it: what the daemon would note of repmgr.conf, in case it may not read that file.
std::string conf_notes_path(const std::string& node_name, int port);
// And what tells whether the conninfo of repmgrd's upstream has changed since repmgrd has read it.
std::string upstream_mark_path(const std::string& node_name, int port);

// `now`: by kernel_boottime(). The text is not trusted: the result is of bounded size, and a text
// that is no record gives a failure.
Rehearsal parse_rehearsal(const std::string& text, Time now);
std::string print_rehearsal(Rehearsal rehearsal, Time now);

// None: there is no such file, or its result is too old, as when the timer is turned off.
std::optional<Rehearsal> read_rehearsal(const std::string& path);
// A rehearsal that cannot read repmgr.conf does not know its node, and records an empty name.
std::optional<Rehearsal> read_rehearsal(const std::string& node_name, int port);

}  // namespace primgr
