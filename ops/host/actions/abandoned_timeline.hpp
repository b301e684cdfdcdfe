// A standby starts towards the newest timeline whose history file it finds, in the archive or in
// its pg_wal. If a server was promoted by mistake and has archived its timeline, a standby that has
// replayed past that fork refuses to start. A running standby ignores such a timeline.
//
// So a repair removes what the standby has fetched of that timeline, and suspends the fetching of
// that one history file while it starts the standby. The standby may need any other file of the
// archive to become consistent, and the other history files to leave its timeline in time. The
// suspension must not last: a promotion would choose the abandoned number again.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// "0000000A.history".
std::string history_file_name(int timeline);

// The two functions below do no I/O except through Host.

// The ancestors of that timeline, from the history file that restore_command fetches. Empty: the
// archive has no such file. None: the command does not answer in time.
std::optional<std::vector<Timeline_End>> fetch_history(const Host& host,
                                                       const std::string& restore_command,
                                                       int timeline);

// Whether this stopped standby finds a history file of that timeline, and has replayed WAL which
// that history lacks. PostgreSQL then refuses to start it.
bool has_replayed_past_fork(const Host& host, const std::string& restore_command, int timeline);

// Sets Repair_Record::abandoned_history, if this is root. A failure is ignored: it must not keep a
// standby from starting.
void record_abandoned_history(const Host& host, const std::string& name) noexcept;

// Whether this value of restore_command is that of Hide_Timeline.
bool is_suspended(const std::string& restore_command);

// The two edits of postgresql.auto.conf. `command` is the server's restore_command, from whichever
// file; if it is not known, nothing is fetched. The suspended value tells what this file had, so an
// interrupted repair can be undone. REQUIRES of the first: the text has no suspended value.
std::string with_restore_suspended(const std::string& text, const std::string& command,
                                   int timeline);
std::string with_restore_resumed(const std::string& text);

}  // namespace primgr::ops
