// What the repairs on a host have left for the operator. Root writes this file, and the daemon
// publishes its contents.

#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"

namespace primgr {

class Fields;

// The commits in a server's WAL after its history has left that of the primary.
struct Diverged_Commits {
  std::optional<std::uint64_t> count = {};  // none: they could not be counted
  std::string first = {}, last = {};        // their times, in UTC: "2026-01-31 12:00:00"
  // The two-phase transactions that were prepared and are still open, or whose rollback is lost.
  std::uint64_t prepared = 0;
  // The commits that changed only repmgr's own tables. They are no loss, and no part of the above.
  std::uint64_t of_repmgr = 0;

  bool are_none() const { return count == 0U && prepared == 0; }
  bool deserve_keeping() const { return !are_none() || of_repmgr > 0; }
  // "312 commits and 1 prepared transaction, from 2026-01-31 12:03:04 to 12:03:09 UTC".
  std::string describe() const;
};

// The commits that a repair has discarded.
struct Discarded_Commits : Diverged_Commits {
  int timeline = 0;
  std::optional<Lsn> position = {};  // from which on
  std::string kept_in = {};          // the directory that has their WAL; empty: none
  std::string time = {};             // of the repair
  Time ago{};
  bool is_partly_recycled = false;  // `kept_in` lacks a part of that WAL
};

// WAL that the archive needs, and that a repair could not archive before it replaced the data.
struct Archive_Gap {
  std::string first_file = {};
  std::string kept_in = {};  // empty: there was no room to keep it, or it is damaged

  // A clause for the problems of the node.
  std::string describe() const;
};

struct Repair_Record {
  std::vector<Discarded_Commits> discarded = {};  // the oldest first
  std::optional<Archive_Gap> archive_gap = {};
  // The history file of an abandoned timeline, as a repair or --check-cluster has last found it.
  // Empty: none. On a node with only the health check, no rehearsal looks for one.
  std::string abandoned_history = {};
};

void fields(Fields& fields, Discarded_Commits& discarded);
void fields(Fields& fields, Archive_Gap& gap);

// The file for one cluster of a host.
std::string repair_record_path(const std::string& node_name, int port);

// `now`: the time since the epoch. A text that is no record gives an empty one.
Repair_Record parse_repair_record(const std::string& text, Time now);
std::string print_repair_record(Repair_Record record, Time now);

}  // namespace primgr
