// A change of this host, as a value. apply.hpp carries it out.
//
// No operation takes a shell command, and none can add a `trust` rule. To add a kind, add a struct
// to `Operation`; the compiler then asks for its describe() and its perform().

#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "ops/host/edits.hpp"
#include "ops/host/files.hpp"
#include "ops/host/sql.hpp"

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

struct Remove_Path {
  std::string path;
};

// ---- operations on the database

// The statement is shown, its parameters are not: they may be secrets.
struct Run_Sql {
  Query query;
};

// Runs `to` with the one value that `from` returns as its parameter. The value may be a secret: it
// is not shown, and the server does not log it.
struct Copy_Value {
  Query from, to;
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

struct Control_Unit {
  Strings verb;           // {"restart"}, {"enable", "--now"}
  std::string unit = {};  // empty for daemon-reload
};

// The arguments are shown, the environment is not: a password belongs there.
struct Run_Program {
  Strings arguments;
  Environment environment = {};
  Time limit = 2min;
};

// Sends SIGTERM, and waits until the process has ended.
struct End_Process {
  int pid;
};

using Operation =
    std::variant<Set_Keys, Remove_Key, Add_Peer_Rule, Remove_Peer_Rule, Allow_Unit_Control,
                 Write_File, Install_Program, Make_Link, Remove_Path, Run_Sql, Copy_Value,
                 Alter_System, Wait_For_Sql, Control_Unit, Run_Program, End_Process>;

// What a change needs in order to take effect.
enum class Follow_Up { reload_systemd, reload_postgres, restart_primgr, restart_repmgrd };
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
