// A change of this host, as a value. apply.hpp carries it out.
//
// No operation takes a shell command but the server's own archive_command and restore_command, and
// none can add a `trust` rule. To add a kind, add a struct to `Operation`; the compiler then asks
// for its describe() and its perform().

#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "cluster/guards/evidence.hpp"
#include "cluster/reports/node_status.hpp"
#include "ops/host/server_files/data_files.hpp"
#include "ops/host/server_files/edits.hpp"
#include "ops/host/server_files/kept_files.hpp"
#include "ops/host/server_files/wal_segments.hpp"
#include "ops/host/system/admin_socket.hpp"
#include "ops/host/system/files.hpp"
#include "ops/host/system/sql.hpp"

namespace primgr::ops {

// ---- operations on text files

struct Set_Keys {
  std::string path;
  Syntax syntax;
  std::vector<std::pair<std::string, std::string>> settings;
};

struct Remove_Key {
  std::string path;
  Syntax syntax;
  std::string key;
};

// Makes `local DATABASE ROLE peer` the first rule of a pg_hba.conf.
struct Add_Peer_Rule {
  std::string path, database, role;
};

struct Remove_Peer_Rule {
  std::string path, database, role;
};

// Lets a user start, stop, restart and reload one unit with sudo, and nothing else.
struct Allow_Unit_Control {
  std::string path, user, systemctl, unit;
};

struct Append_Line {
  std::string path, line;
};

struct Write_File {
  std::string path, contents;
};

// ---- other operations on files

// Installs the program that this process runs.
struct Install_Program {
  std::string path;
  std::string source;  // only for display
};

struct Make_Link {
  std::string path, target;
};

// A unit's last drop-in takes its directory with it.
struct Remove_Path {
  std::string path;
};

// ---- operations on the database

// A statement may wait for a lock, and its commit for a synchronous standby.
constexpr Time statement_limit = 1min;

// The statement is shown, its parameters are not: they may be secrets.
struct Run_Sql {
  Query query;
  Time limit = statement_limit;
  // The name that is shown in place of a long text. A script runs as Query::only_defines.
  std::string script = {};
};

// Runs `to` with the one value that `from` returns as its parameter. The value is not shown.
struct Copy_Value {
  Query from, to;
  bool is_secret = true;  // the server must not log it, which takes a superuser's login
};

struct Alter_System {
  Login superuser;
  std::string data_directory, name, value;
};

// Repeats a query until it returns true.
struct Wait_For_Sql {
  Query query;
  Time limit;
  std::string failure;  // the message if it does not
};

// ---- operations on processes

// A file of a unit, as it was before a plan wrote it.
struct Unit_Change {
  std::string unit, path;
  std::optional<std::string> former_text;  // none: it did not exist
};

struct Control_Unit {
  Strings verb;           // {"restart"}, {"enable", "--now"}
  std::string unit = {};  // empty for daemon-reload
  // For daemon-reload. Each is taken back if systemd then refuses to load its unit.
  std::vector<Unit_Change> changes = {};
};

// The arguments are shown, the environment is not: a password belongs there.
struct Run_Program {
  Strings arguments;
  Environment environment = {};
  Time limit = 2min;
  // If this is not empty, it is the cause of a failure, and the output is only its log.
  std::string failure = {};
};

// Sends SIGTERM, then SIGKILL if necessary, and waits until the process has ended. repmgrd records
// its shutdown on the primary, and hangs if that host is lost.
struct End_Process {
  int pid;
  Time patience = 30s;  // after each signal
};

// Sends SIGHUP.
struct Reload_Process {
  int pid;
};

// Waits until the server knows the process of repmgrd.
struct Wait_For_Repmgrd {};

// Sends commands to HAProxy's runtime API, and fails unless the answer contains `expected`.
struct Command_Haproxy {
  Admin_Socket socket;
  Strings commands;
  std::string expected = {};
};

// ---- operations on this host's server, as its owner

// Escalates to an immediate shutdown, and then to SIGKILL. It also cancels a pending start.
struct Stop_Server {
  Time patience;              // with the first shutdown
  bool is_immediate = false;  // the server must not write any more WAL
};

// Waits until it accepts connections.
struct Start_Server {
  Strings command;
  bool by_root;
  bool was_rewound = false;  // if it does not start, a clone can help
};

// Raises the limits that are below `needed`, and resets the target timeline, in a configuration
// that cannot be read until earlier actions have put it in place.
struct Fit_Standby_Settings {
  Settings needed;
};

struct Remove_Pid_File {
  std::string path;
};

// Waits until this standby has caught up, or holds WAL back on purpose. Creates the slot that it
// asks for, if that is missing.
struct Wait_For_Streaming {
  std::string upstream;
  Login login, replication;
};

// Switches the upstream's WAL until it is past `end`, the end of this standby's, and copies the
// segments since the fork. See partial_record.hpp.
struct Skip_Partial_Record {
  Login upstream;
  Lsn fork, end, segment_size;
};

// Runs a command of repmgr that rewrites postgresql.auto.conf, and corrects what that corrupts.
struct Rewrite_Auto_Conf {
  Run_Program run;
};

// Sets these values in primary_conninfo, whose others may be secrets.
struct Edit_Primary_Conninfo {
  Conninfo_Values values;
};

// The steps before and after the start of a standby; see abandoned_timeline.hpp.
struct Hide_Timeline {
  int timeline;
};
struct Resume_Restore_Command {};

// Terminates the sessions for which WAL replay waits, until there are none.
struct End_Replay_Conflicts {};

// ---- operations on its data, while it is stopped

// Runs the command unless the shutdown was clean.
struct Recover_Server {
  Strings command;
};

// Runs archive_command for the WAL before the fork that waits for the archiver. What it fails on is
// kept, and recorded as a gap in the archive.
struct Archive_Wal {
  std::string command;  // empty: there is none
  Timeline_End fork;
  std::string keep;             // empty: there is no room
  std::set<std::string> moved;  // as in Keep_Request
  bool keeps = true;            // false: Move_Kept_Wal follows
};

// Runs archive_command for what Archive_Wal has kept, and removes it and the record of the gap.
struct Archive_Kept_Wal {
  std::string command, directory;
};

// See unshare_kept_wal().
struct Unshare_Kept_Wal {
  std::string directory;
};

// Counts the commits after the fork, and records their loss for --history.
struct Record_Diverged_Wal {
  Timeline_End fork;
  std::string kept_in;  // empty: their WAL is deleted
  bool copies;          // false: a later action moves the WAL there, or deletes it
  // The plan's count, if the server was stopped already and so could commit no more.
  Diverged_Commits counted;
  Strings repmgr_files = {};  // as find_repmgr_files()
};

// Sets this node's own files aside, and runs pg_rewind.
struct Rewind_Data {
  Run_Program run;
  std::string restore_command = {};  // for its --restore-target-wal
  std::optional<Timeline_End> fork = {};
  Lsn redo = 0;  // where recovery starts afterwards, or earlier
  // The server has written WAL that could not be compared with the source's. If pg_rewind changes
  // nothing, it has seen only that this WAL does not go past the fork, which counts as a failure.
  bool must_change = false;

  // Whether recovery needs that segment of this server, which the source may no longer have.
  bool needs(const Wal_Segment& segment) const {
    return fork && segment.end > redo && segment.end <= fork->position;
  }
};

// Also creates standby.signal.
struct Restore_Own_Files {};

// Stores that server's pause of repmgrd as this node's own.
struct Adopt_Repmgrd_Pause {
  Login primary;
  // Decides until that server has read its stored pause, which it does when its repmgrd connects.
  bool is_paused_elsewhere = false;
};

// Empties pg_wal before Delete_Old_Data, on a disk that may have no room for copies. The diverged
// WAL and that which waits for the archiver are moved to these directories, unless they are empty.
struct Move_Kept_Wal {
  Timeline_End fork;
  std::string diverged, unarchived;
};

struct Delete_Old_Data {
  Data_Areas areas;
};

// Runs pg_basebackup, which fills the staging directories of the areas.
struct Take_Base_Backup {
  Run_Program run;
  Data_Areas areas;
  Login upstream, replication;  // to its source
};

struct Install_Copy {
  Data_Areas areas;
};

using Operation = std::variant<
    Set_Keys, Remove_Key, Add_Peer_Rule, Remove_Peer_Rule, Allow_Unit_Control, Write_File,
    Install_Program, Make_Link, Remove_Path, Run_Sql, Copy_Value, Alter_System, Wait_For_Sql,
    Control_Unit, Run_Program, End_Process, Wait_For_Repmgrd, Stop_Server, Start_Server,
    Remove_Pid_File, Wait_For_Streaming, End_Replay_Conflicts, Recover_Server, Rewind_Data,
    Restore_Own_Files, Delete_Old_Data, Take_Base_Backup, Install_Copy, Archive_Wal,
    Rewrite_Auto_Conf, Edit_Primary_Conninfo, Append_Line, Record_Diverged_Wal, Archive_Kept_Wal,
    Fit_Standby_Settings, Skip_Partial_Record, Unshare_Kept_Wal, Hide_Timeline,
    Resume_Restore_Command, Move_Kept_Wal, Reload_Process, Adopt_Repmgrd_Pause, Command_Haproxy>;

template <class Type, class... Types>
concept One_Of = (std::is_same_v<Type, Types> || ...);

// What a change needs in order to take effect.
enum class Follow_Up {
  reload_systemd,
  reload_postgres,
  restart_primgr,
  restart_repmgrd,
  restart_haproxy
};
using Follow_Ups = std::set<Follow_Up>;

struct Action {
  std::string description;  // an imperative sentence without its full stop
  User user;                // as whom, or on whose behalf, it is done
  Operation operation;
  Follow_Ups needs = {};
  std::optional<Follow_Up> completes = {};
  std::string requirement = {};  // the name of the row that planned it
};

// What an operation does, for people and programs. It contains no password.
struct Operation_Summary {
  const char* kind;
  std::string file = {};     // the file that it changes; empty: none
  Strings lines = {};        // that it writes to the file, removes from it, or sends to the server
  std::string command = {};  // that has the same effect in a shell; empty: none
};

// Throws std::runtime_error if a name in the operation is not safe.
Operation_Summary summarize(const Operation& operation);

// The edit that an operation on a text file makes; empty for the other operations.
Edit edit_of(const Operation& operation);

// Whether the operation would change its file, which is in that state. True if it has no file, or
// if the file's state does not tell.
bool is_needed(const Operation& operation, const File_State& file);

}  // namespace primgr::ops
