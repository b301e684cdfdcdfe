// Finds the sessions on a standby for which WAL replay waits.

#pragma once

#include <optional>
#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// A condition on pg_stat_activity: this is the startup process, and it waits for a session.
// BufferCleanup is PostgreSQL 19's name for BufferPin.
constexpr const char* replay_waits_sql =
    "backend_type = 'startup' AND (wait_event_type = 'Lock' OR"
    " wait_event ~ '^(RecoveryConflict|BufferPin|BufferCleanup)')";

// What a WAL record changes. All values are decimal numbers.
struct Wal_Change {
  std::string tablespace, database, file_node;  // the database is 0 for a shared catalog
  // The newest transaction whose row versions it removes; empty: it removes none.
  std::string removed_xid = {};
};

// Reads a line of pg_waldump. None: the record changes no relation.
std::optional<Wal_Change> parse_wal_change(const std::string& line);

// The process IDs of the sessions that replay waits for now. Empty: it waits for none. Throws
// std::runtime_error if it waits, but the sessions cannot be identified.
Strings find_sessions_blocking_replay(const Host& host);

}  // namespace primgr::ops
