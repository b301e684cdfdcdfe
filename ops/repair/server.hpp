// This host's PostgreSQL server: its control file, and the steps that start and stop it.

#pragma once

#include <functional>
#include <optional>
#include <string>

#include "ops/repair/repair_plan.hpp"

namespace primgr::ops {

// What pg_controldata reports.
struct Control_Data {
  enum class Shutdown { clean, unclean } shutdown = Shutdown::unclean;
  bool was_in_recovery = false;
  std::string system_identifier = {};
  int timeline = 0;
  bool can_be_rewound = false;  // wal_log_hints or data checksums were on
};

// None: the output has no system identifier.
std::optional<Control_Data> parse_control_data(const std::string& output);
// None: the data directory has no readable control file.
std::optional<Control_Data> read_control_data(const Host& host);

// Whether the server ended without having been told to: it was killed, or its host lost power.
bool has_crashed(const Host& host);

// The path of one of PostgreSQL's programs. Throws Repair_Error if it is not installed.
std::string server_program(const Host& host, const std::string& name);

// The process ID of the postmaster now, unlike Postgres::pid. 0: it does not run.
int find_postmaster(const Host& host);

// A superuser's login to repmgr's database on the running server.
Login local_login(const Host& host);

// Throws Repair_Error unless the data directory, if it exists, belongs to the server's owner.
void check_data_ownership(const Host& host, Repair_Plan& plan);
// Throws Repair_Error if PostgreSQL rejects its configuration files.
void check_configuration(const Host& host, Repair_Plan& plan);
// Whether pg_rewind was started on the data directory, and did not succeed.
bool has_interrupted_rewind(const Host& host);

// Adds the steps after which no server runs, and none is kept from starting by a stale lock file.
void add_stop(const Host& host, Repair_Plan& plan);
// Adds a step that stops the running server without letting it write any more WAL.
void add_immediate_stop(const Host& host, Repair_Plan& plan);
// Adds a step that stops a server which an earlier step has started.
void add_stop_again(const Host& host, Repair_Plan& plan);
// Adds a step that starts the server and waits until it accepts connections.
void add_start(const Host& host, Repair_Plan& plan);

// Polls until the condition holds. Returns whether it did within the limit.
bool holds_within(Time limit, const std::function<bool()>& condition);

}  // namespace primgr::ops
